/** The guard (middleware) that makes a scheduled operation recur. */
import { PIECE_RULES } from "../../../chain/versions.ts";
import { type Guard, onlyScheduled } from "../guard.ts";
import { REPEATING_GUARD_SOURCE } from "../scheduling.ts";
import { getExecutionContext, failTransaction } from "./operations.ts";

const INTERVAL_MIN_MS = 1_000;

/** Returns the time of the first run after `after`, in ms; or null to stop repeating. */
type NextTime<Input> = (after: number, input: Input) => number | null;

/**
 * The guard of an operation that repeats once it is scheduled, until its key is cancelled. Nobody may submit it. Each time
 * follows from the planned time of the run before, which is `scheduledFor` in the context. A failed run does not end the others.
 * If the first time has passed, the call runs once for it, and goes on with the first time after it was scheduled.
 * @param every an interval in ms, or a function that returns the first time after a given one, or null for none
 * @param options `skipMissed` leaves out the times that have passed when a late run begins. By default each gets its run
 * @example
 * import { application, collection, repeating } from "cairn-ledger/application";
 * import { z } from "zod";
 *
 * const DAY = 86_400_000;
 * const bike = z.object({ bike: z.string() });
 *
 * export default application("bikes", { days: collection<number>() })
 *   .operation("rent", bike, (input, _, { time, schedule }) => schedule(`day/${input.bike}`, time, "day", input))
 *   .operation("giveBack", bike, (input, _, { cancel }) => cancel(`day/${input.bike}`))
 *   .operation("day", bike, repeating(DAY), (input, { days }) => days.set(input.bike, (days.get(input.bike) ?? 0) + 1));
 */
export function repeating<Input = unknown>(
  every: number | NextTime<Input>,
  { skipMissed = false }: { readonly skipMissed?: boolean } = {},
): Guard<unknown, Input, { readonly scheduledFor: number }> {
  if (typeof every !== "function" && !(Number.isSafeInteger(every) && every >= INTERVAL_MIN_MS))
    throw new TypeError(`repeating takes a function, or a whole number of at least ${INTERVAL_MIN_MS} ms`);
  const findNextTime = (plannedAt: number, after: number, input: Input): number | null => {
    if (typeof every === "number") return after - ((after - plannedAt) % every) + every;
    const next = every(after, input);
    if (next === null || (Number.isFinite(next) && next > after)) return next;
    return failTransaction(
      "INVALID_SCHEDULE",
      `a repeating call: its function must return null, or a time in ms after ${after}`,
    );
  };
  return {
    ...onlyScheduled,
    source: REPEATING_GUARD_SOURCE,
    ...(typeof every === "function" && { timeFunction: every }),
    run: (call, state, context, next) =>
      onlyScheduled.run(call, state, context, () => {
        const execution = getExecutionContext(context);
        const running = call.isNested || execution.rules < PIECE_RULES ? undefined : execution.runningCall;
        if (running === undefined) return next({ scheduledFor: context.time });
        const { key, steps, plannedAt, hasRepeated, scheduledAt = plannedAt } = running;
        const at = hasRepeated ? null : findNextTime(plannedAt, skipMissed ? context.time : scheduledAt, call.input);
        if (at !== null) {
          const payload = JSON.stringify({ [call.name]: call.sent });
          const refusal = execution.scheduler?.schedule(key, at, payload, { steps, kind: "flexible", repeats: true });
          if (refusal !== undefined) failTransaction(refusal.code, refusal.message);
        }
        return next({ scheduledFor: plannedAt });
      }),
  };
}
