/** Remembered calls change no result, step count or access to the state. */
import { expect, test, vi } from "vitest";
import type { Application } from "../../../chain/execution/application.ts";
import { RuntimeCallCache } from "../../../src/runtime/isolation/runtimeCallCache.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { Machine } from "../../../src/runtime/isolation/machine.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { BLOCK, newState, outcomeOf, packSource, sourceOfBodies } from "./guests.ts";

const BODIES = [
  'state.rows.set("b", 1); const a = state.rows.get("a") ?? 0; state.rows.set("a", (a + 1) % 3); return a;',
  'console.log("listing"); return [sha256("a"), ...state.rows.entries()];',
  'if (state.rows.get("a") === 1) fail("ONE", "it is one"); return context.height;',
  'if (state.rows.get("a") === 2) for (;;) sha256("a");',
];
const packed = await packSource(sourceOfBodies(BODIES));

/** Lists all that the host sees of many calls. The state throws at times, as it does beyond a budget. */
function traceCalls(callCache: RuntimeCallCache | undefined): unknown[] {
  const [trace, state] = [[] as unknown[], newState()];
  const application = loadIsolatedApplication(packed, { callCache, print: (line) => trace.push(line) });
  const [get, put] = [state.get.bind(state), state.put.bind(state)];
  let reads = 0;
  state.put = (key, value) => (trace.push(key, String(value)), put(key, value));
  state.get = (key) => {
    trace.push(key);
    if (++reads % 17 === 0) throw new Error("over budget");
    return get(key);
  };
  for (let round = 0; round < 24; round++)
    for (const run of [0, 1, 1, 2, 2, 3, 3]) {
      const context = { ...BLOCK, height: round >> 3, stepsMax: round % 5 === 4 ? 20_000 : 1_000_000 };
      try {
        trace.push(String(application.execute(encodePayload({ run }), state, context)));
      } catch (error) {
        trace.push(String(error));
      }
      trace.push(application.usedSteps?.());
    }
  return trace;
}

test("Cached calls have the same results, steps, reads, writes and output as uncached ones", () => {
  const expected = traceCalls(undefined);
  for (const text of ["it is one", "over budget", "steps", "listing"]) expect(expected.join()).toContain(text);
  expect(traceCalls(new RuntimeCallCache())).toEqual(expected);
});

test("A call that is repeated on an equal state does not enter the runtime", () => {
  const application: Application = loadIsolatedApplication(packed, { callCache: new RuntimeCallCache() });
  const call = vi.spyOn(Machine.prototype, "call");
  expect(outcomeOf(application, { run: 0 })).toBe(outcomeOf(application, { run: 0 }));
  expect(call).toHaveBeenCalledOnce();
  call.mockRestore();
});
