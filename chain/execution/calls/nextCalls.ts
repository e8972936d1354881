/** Finds the scheduled calls that may run next: the first call of each tier [Q2]. */
import { fromBinaryString, toBinaryString } from "../../../base/bytes.ts";
import { readDueTimeFromNonce } from "../../block/scheduledCall.ts";
import type { StateView } from "../application.ts";
import { countCalls, listQueue, type WaitingCall } from "../schedule.ts";
import { computeNextCallAllowedAt, IDLE_PACE } from "./callRateLimit.ts";
import { findNextRoundRobinCall, type Tier, TIERS } from "./roundRobinQueues.ts";

export interface NextCall extends WaitingCall {
  readonly tier: Tier;
  /** Time from which the call may run, ms. */
  readonly readyAt: number;
}

/** For each tier, the number of the queue whose calls run in time order, without a round robin between parties. */
const LANELESS_QUEUES = { priority: 0, chain: undefined, parties: 1 } as const;

/** Lists the first call of each tier. An empty schedule costs one state read and no range scan. */
export function listNextCalls(state: StateView): NextCall[] {
  const counts = countCalls(state);
  return TIERS.flatMap((tier) => {
    const queue = LANELESS_QUEUES[tier];
    const [call] = queue !== undefined && counts[queue] > 0 ? listQueue(state, queue, 1) : [];
    const plain = call && { call, start: toBinaryString(call.nonce) };
    const turn = counts[2] > 0 ? findNextRoundRobinCall(state, tier) : undefined;
    const first = turn === undefined || (plain !== undefined && plain.start < turn.start) ? plain : turn;
    return first === undefined
      ? []
      : { ...first.call, tier, readyAt: readDueTimeFromNonce(fromBinaryString(first.start)) };
  });
}

/** Lists the due calls that may run next. A call with priority excludes all others. */
export function findDueCalls(state: StateView, time: number): NextCall[] {
  const due = listNextCalls(state).filter(({ readyAt }) => readyAt <= time);
  return due[0]?.tier === "priority" ? [due[0]] : due;
}

/** Time from which a leader runs the next call, ms; Infinity if none waits. */
export function findNextCallTime(state: StateView): number {
  return findFirstCallTime(listNextCalls(state));
}

/** Time from which a leader runs the first of these calls, ms; Infinity if there is none. */
export function findFirstCallTime(calls: readonly NextCall[], pace = IDLE_PACE, chainRestMs = 0): number {
  let first = Number.POSITIVE_INFINITY;
  for (const { tier, readyAt } of calls)
    first = Math.min(first, Math.max(readyAt, computeNextCallAllowedAt(pace, tier, chainRestMs)));
  return first;
}
