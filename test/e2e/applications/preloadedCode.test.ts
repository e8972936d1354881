/** Only the built package has a cache of images. */
import { expect, test, vi } from "vitest";
import { sha256Hex } from "../../../base/hash.ts";
import { CALL_STEPS_MAX } from "../../../chain/execution/isolationLimits.ts";
import type * as Loading from "../../../src/runtime/isolation/loadMachine.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { isolatedToy, packedToy } from "../../node/code/packedToy.ts";

const NESTED = "(function nest(depth) { return depth && 1 + nest(depth - 1); })(2000);";

test("Preloaded code has the memory, results and steps of code that a block loads, also if it needs a deep stack", async () => {
  vi.stubEnv("NODE_COMPILE_CACHE", scratchDirectory());
  const importBuilt = (path: string) => import(new URL(`../../../dist/src/${path}`, import.meta.url).href);
  const { CodePreloader } = await importBuilt("node/code/codePreloader.js");
  const loading: typeof Loading = await importBuilt("runtime/isolation/loadMachine.js");
  const deep = { ...isolatedToy(2, 1, [], NESTED), loadsDeeply: true as const };
  const files = [packedToy(2), isolatedToy(2, 2, [], "throw new Error();"), deep, isolatedToy(2, 3)];
  const codes = files.map(({ code }) => code);
  const preloader = new CodePreloader();

  await vi.waitUntil(() => {
    preloader.update(codes, (code: string) => files[codes.indexOf(code)]);
    return loading.restoreMachine(codes[3]);
  }, 60_000);
  await preloader.stop();
  expect(codes.map(loading.restoreMachine)).toEqual([false, false, true, true]);
  expect(() => loading.loadMachine({ ...deep, loadsDeeply: undefined }, undefined)).toThrow("too many");
  for (const file of files.slice(2)) {
    const [preloaded, fresh] = [loading.getMachine(file), loading.loadMachine(file, undefined)].map((machine) => [
      sha256Hex(machine.image.memory),
      machine.call(["execute", "", "[]"], CALL_STEPS_MAX, () => undefined),
      machine.usedSteps,
    ]);
    expect(preloaded).toEqual(fresh);
  }
});
