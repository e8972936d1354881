/** `verify --against` must execute blocks under the same conditions as a node. */
import { expect, test } from "vitest";
import type { Application } from "../../chain/execution/application.ts";
import { areCallResultsDeterministic } from "../../chain/execution/codeSelection.ts";
import { createAlternatingApplication } from "../../src/inspect/replay/blockReexecutor.ts";

const CODE = "a".repeat(64);

test.each([
  ["that the chain names", CODE, { code: CODE }],
  ["of cairn dev", undefined, { standsForIsolated: true }],
])("Isolated code %s may schedule calls under several producers, and its own steps count", (_, code, members) => {
  const define = (steps: number) => ({ ...members, usedSteps: () => steps }) as Application;
  const both = createAlternatingApplication(define(1), define(2));
  expect(areCallResultsDeterministic(both, { members: ["a", "b"], current: { code } } as never, {} as never)).toBe(
    true,
  );
  expect(both.usedSteps?.()).toBe(1);
});

test("One application makes all attempts at a piece of a job, whose steps add up", () => {
  const define = (name: string) => ({ execute: () => name }) as unknown as Application;
  const both = createAlternatingApplication(define("own"), define("other"));
  const [first, second] = [{}, {}];
  const pieces = [first, first, second, second, undefined, undefined];
  const names = pieces.map((piece) => both.execute(new Uint8Array(), {} as never, { piece } as never));
  expect(names).toEqual(["other", "other", "own", "own", "other", "own"]);
});
