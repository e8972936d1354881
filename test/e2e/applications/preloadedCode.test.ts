/** Only the built package has a cache of images. */
import { expect, test, vi } from "vitest";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { isolatedToy, packedToy } from "../../node/code/packedToy.ts";

test("A node loads expected isolated code in advance and once, and no other code", async () => {
  const cache = scratchDirectory();
  vi.stubEnv("NODE_COMPILE_CACHE", cache);
  const importBuilt = (path: string) => import(new URL(`../../../dist/src/${path}`, import.meta.url).href);
  const { CodePreloader } = await importBuilt("node/code/codePreloader.js");
  const { restoreMachine } = await importBuilt("application/isolation/loadMachine.js");
  const files = [isolatedToy(2, 1), packedToy(2), isolatedToy(2, 2, [], "throw new Error();"), isolatedToy(2, 3)];
  const proposed = files.map(({ code }) => code);
  const expected = proposed.slice(1);
  const findFile = vi.fn((code: string) => files[proposed.indexOf(code)]);
  const preloader = new CodePreloader();

  await vi.waitUntil(() => {
    preloader.update(proposed, expected, findFile);
    return restoreMachine(expected[2]);
  }, 60_000);
  await preloader.stop();
  preloader.update(proposed, expected, findFile);
  expect(findFile.mock.calls.flat()).toEqual(expected);
  expect(proposed.map(restoreMachine)).toEqual([false, false, false, true]);
});
