/**
 * Schedules *sweeps*, the background calls that record the ends of requests (`sweeps.ts` runs them). A sweep belongs to the
 * organisation that causes it, so it takes turns with the work of the others, and never delays submitted transactions.
 */
import type { CallContext } from "../../application/index.ts";
import { findDueTime, type Refusal, scheduleBackgroundCall } from "../../application/jobs/backgroundCalls.ts";
import type { PieceCall } from "../../application/jobs/pieces.ts";
import { library } from "../../application/libraryMode.ts";
import { ANY_PARTY, type View } from "./state.ts";

export const SWEEP_OPERATION = "cairn.requests";

/** The input of a sweep. `after` is the place in an index up to which it has come. */
export type Sweep =
  /**
   * Ends the requests that an organisation has opened, as their deadlines pass. With an empty name, it ends those of earlier
   * code, up to the deadline `until`.
   */
  | {
      readonly kind: "expiry";
      readonly name: string;
      readonly after?: readonly [number, string];
      readonly until?: number;
    }
  /** Ends the void requests that name an organisation, or all of them if the name is empty. */
  | { readonly kind: "organisation"; readonly name: string; readonly after?: readonly [number, string] }
  /** Ends the void requests of an account. */
  | { readonly kind: "account"; readonly name: string; readonly after?: string }
  /** Ends a request that an approval has found void. That transaction has failed, so it could not record the end. */
  | { readonly kind: "request"; readonly name: string; readonly reason: string }
  /** Releases the reservation of an ended request, so that a failure shows as a failed call. */
  | { readonly kind: "release"; readonly name: string };

export function toSweepKey({ kind, name }: Pick<Sweep, "kind" | "name">): string {
  return `cairn/requests/${kind}/${name}`;
}

/**
 * Schedules a sweep, in place of a waiting one of the same kind and name.
 * @param party the organisation that owns it. Default: the one for which the operation runs
 * @returns the refusal, or undefined if the sweep is scheduled
 */
export function scheduleSweep(sweep: Sweep, context: CallContext, at = 0, party?: string): Refusal | undefined {
  return scheduleBackgroundCall(context, { ...toCall(sweep), party }, at, sweep.kind === "request");
}

function toCall(sweep: Sweep): PieceCall {
  return { key: toSweepKey(sweep), name: SWEEP_OPERATION, input: sweep };
}

/** Plans the sweep for the requests that wait when new code takes effect, since earlier code may have watched none. */
export function planCatchUp({
  operationRequests,
}: View): { readonly call: PieceCall; readonly at: number } | undefined {
  const [at, until] = [false, true].map(
    (reverse) => [...operationRequests.by("party").keys({ prefix: [ANY_PARTY], reverse, limit: 1 })][0]?.[1],
  );
  if (at === undefined || until === undefined) return undefined;
  return { call: toCall({ kind: "expiry", name: ANY_PARTY, until }), at };
}

/** Makes sure that an organisation's sweep of expired requests runs at a deadline or before. @returns the refusal */
export function watchDeadline(organisation: string, at: number, context: CallContext): Refusal | undefined {
  const sweep = { kind: "expiry", name: organisation } as const;
  if (library.followsRules9 && findDueTime(context, toSweepKey(sweep)) <= at) return undefined;
  return scheduleSweep(sweep, context, at, organisation);
}
