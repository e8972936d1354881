/**
 * Index functions and converters rerun for the same entry in later blocks, so they must not depend on the time. Their
 * packages may still read the clock needlessly. So they run at a fixed time and, if they read the clock, again at a
 * second time, and both results must match.
 */
import { TransactionFailed } from "../../../chain/execution/application.ts";

/**
 * The second time used to detect dependence on the clock, ms: a date in 2201 that differs from the epoch in every
 * field.
 */
export const PROBE_TIME_MS = 7_309_403_249_500;

/** The fixed time while an index function or a converter runs; otherwise undefined. */
let fixedTime: number | undefined;
let wasClockRead = false;

export function readFixedTime(): number | undefined {
  wasClockRead = true;
  return fixedTime;
}

/**
 * Calls an index function or a migration's converter, and fails if its result depends on the clock.
 * @param reread returns a fresh copy of the value, if the function may mutate it
 */
export function callWithFixedClock<V, K, R>(run: (value: V, key: K) => R, value: V, key: K, reread?: () => V): R {
  fixedTime = 0;
  wasClockRead = false;
  try {
    const result = run(value, key);
    if (!wasClockRead) return result;
    const text = stringify(result);
    const again = reread ? reread() : value;
    fixedTime = PROBE_TIME_MS;
    if (stringify(run(again, key)) === text) return result;
  } finally {
    fixedTime = undefined;
  }
  const why = "an index or a conversion depends on the clock; use only the value and the key of the entry";
  throw new TransactionFailed("NOT_DETERMINISTIC", why);
}

/** Whether the clock was read since the previous call of this function. */
export function takeClockRead(): boolean {
  const wasRead = wasClockRead;
  wasClockRead = false;
  return wasRead;
}

/** Calls a function for which the clock shows another time. */
export function callAtTime<R>(time: number, run: () => R): R {
  fixedTime = time;
  try {
    return run();
  } finally {
    fixedTime = undefined;
  }
}

function stringify(result: unknown): string {
  return JSON.stringify(result instanceof Set ? [...result] : result);
}
