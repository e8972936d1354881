import { expect, test } from "vitest";
import { ok } from "../../../base/result.ts";
import type { Application, QueryContext } from "../../../chain/execution/application.ts";
import { runReadOnlyCall } from "../../../src/node/queries/readOnlyCall.ts";
import { MemoryState } from "../../fixtures/memoryLedger.ts";

test("Queries share the getters of their contexts, and each context copies like a plain object", () => {
  const given = [1, 2].map((height) => ({ height, time: 10 * height, now: 100 * height, version: 1, rules: 8 }));
  const seen: QueryContext[] = [];
  const application = { ask: (_name, _input, _state, context) => ok(seen.push(context)) } as Application;
  for (const context of given)
    runReadOnlyCall(application, new MemoryState(), { query: { name: "any", input: {} }, context });
  expect(seen.map((context) => ({ ...context }))).toStrictEqual(given);
  expect(JSON.stringify(seen)).toBe(JSON.stringify(given));
  const [first, second] = seen.map((context) => Object.getOwnPropertyDescriptors(context));
  for (const name of ["height", "time", "now"] as const) expect(first![name]).toEqual(second![name]);
});
