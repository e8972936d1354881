/** When a node preloads code, with fake threads. test/e2e/applications/preloadedCode.test.ts has real ones. */
import { EventEmitter } from "node:events";
import { beforeEach, expect, test, vi } from "vitest";
import { CodePreloader } from "../../../src/node/code/codePreloader.ts";
import { isolatedToy, packedToy } from "./packedToy.ts";

const [Thread, restoreMachine] = [vi.fn(), vi.fn()];
const FILES = [packedToy(2), isolatedToy(2, 1), isolatedToy(2, 2)];
const [TRUSTED, FIRST, SECOND] = FILES.map(({ code }) => code);
const findFile = (code: string) => FILES.find((file) => file.code === code);
const listStarted = () => Thread.mock.calls.map(([, file]) => file.code);
const endWorker = () => Thread.mock.results.at(-1).value.emit("exit", 0);

beforeEach(() => {
  restoreMachine.mockReset();
  Thread.mockReset().mockImplementation(function () {
    return new EventEmitter();
  });
});

test("Only isolated code is preloaded, one file at a time, as soon as its file has arrived", () => {
  const preloader = new CodePreloader({ Thread, restoreMachine });
  preloader.update([FIRST], () => undefined);
  for (let i = 0; i < 3; i++) preloader.update([TRUSTED, FIRST, SECOND], findFile);
  expect(listStarted()).toEqual([FIRST]);
  endWorker();
  preloader.update([TRUSTED, FIRST, SECOND], findFile);
  expect(listStarted()).toEqual([FIRST, SECOND]);
});

test("A proposal that is withdrawn and reopened does not make a node read or load its code again", () => {
  const [preloader, find] = [new CodePreloader({ Thread, restoreMachine }), vi.fn(findFile)];
  for (const expected of [[TRUSTED, FIRST], [], [TRUSTED, FIRST]]) {
    preloader.update(expected, find);
    endWorker();
  }
  expect(find.mock.calls.flat()).toEqual([TRUSTED, FIRST]);
});

test("A node keeps running if the system refuses a thread or memory for preloading", () => {
  function refuse(): never {
    throw new Error("no room");
  }
  const preloader = new CodePreloader({ Thread, restoreMachine });
  Thread.mockImplementationOnce(refuse);
  for (let i = 0; i < 2; i++) preloader.update([FIRST, SECOND], findFile);
  expect(listStarted()).toEqual([FIRST, SECOND]);
  restoreMachine.mockImplementationOnce(refuse);
  expect(endWorker).not.toThrow();
});
