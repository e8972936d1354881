/**
 * Checks that the initial state does not depend on the clock, which npm packages may read incidentally. If the clock
 * was read, initialization is replayed with a different time, and must make the same reads and writes.
 */
import { createHash } from "node:crypto";
import type { StateAccess } from "../../../chain/execution/application.ts";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { PROBE_TIME_MS } from "../../application/running/fixedClock.ts";
import { Stopped } from "./runtimeErrors.ts";

/**
 * Writes the initial state, and throws if it depends on the clock.
 * @param initialize returns whether it has read the clock
 */
export function initializeWithoutClock(
  state: StateAccess,
  initialize: (state: StateAccess, time?: number) => boolean,
): void {
  const answers: unknown[] = [];
  const first = traceStateAccess(state, (ask) => (answers[answers.length] = ask()));
  if (!initialize(first.state)) return;
  let at = 0;
  const second = traceStateAccess(state, () => answers[at++]);
  try {
    initialize(second.state, PROBE_TIME_MS);
    if (first.digest() === second.digest()) return;
  } catch (error) {
    if (error instanceof NodeFault) throw error;
  }
  const why = "the initial state depends on the clock, which a package reads; put a time into initialState";
  throw new Stopped("NOT_DETERMINISTIC", why);
}

function traceStateAccess(
  state: StateAccess,
  answer: (ask: () => unknown) => unknown,
): { readonly state: StateAccess; readonly digest: () => string } {
  const hash = createHash("sha256");
  const trace = <T>(question: readonly unknown[], ask: () => T, value?: Uint8Array): T => {
    hash.update(JSON.stringify(question));
    if (value !== undefined) hash.update(value);
    return answer(ask) as T;
  };
  return {
    state: {
      get: (key) => trace(["get", key], () => state.get(key)),
      range: (...range) => trace(["range", range], () => state.range(...range)),
      put: (key, value) => trace(["put", key, value.length], () => state.put(key, value), value),
      delete: (key) => trace(["delete", key], () => state.delete(key)),
    },
    digest: () => hash.digest("hex"),
  };
}
