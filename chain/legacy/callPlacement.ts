/**
 * Assigns a new call its priority, due time and capacity under rules version 6. Must not change, because old blocks are
 * replayed with it.
 */
import { err, ok, type Result } from "../../base/result.ts";
import { encodeScheduledNonce } from "../block/scheduledCall.ts";
import type { StateView } from "../execution/application.ts";
import type { WaitingCall } from "../execution/schedule.ts";
import { SCHEDULE_LIMITS } from "../execution/calls/limits.ts";
import type { CallRequest } from "../execution/calls/callPlacement.ts";
import { hasCapacity } from "../execution/calls/scheduleCapacity.ts";

/**
 * Priority credit of a call that a submitted transaction schedules. Each descendant call gets less credit and has
 * priority only above 0, so at most 128 calls of the tree have priority.
 */
export const INITIAL_CREDIT = 8;

const SECOND_FULL_MESSAGE = "the scheduler has used its share of that second; choose another second, or fewer steps";
const QUEUE_FULL_MESSAGE = "the scheduler has used its share of the calls without priority";

/**
 * Assigns a new call its priority and due time under rules version 6. @returns the call, or a message saying which
 * capacity is exhausted
 */
export function placeCallUnderRules6(
  state: StateView,
  { call, at, origin, parent }: CallRequest,
): Result<WaitingCall, string> {
  const place = (credit: number): WaitingCall => {
    const dueAt = Math.max(Math.ceil(at), origin.time + (credit === 0 ? SCHEDULE_LIMITS.pauseMs : 1));
    return { ...call, kind: undefined, credit, nonce: encodeScheduledNonce(dueAt, origin) };
  };
  const credit = parent === undefined ? INITIAL_CREDIT : (parent.credit ?? 0) - origin.ordinal - 1;
  if (credit > 0 && hasCapacity(state, place(credit))) return ok(place(credit));
  if (parent === undefined) return err(SECOND_FULL_MESSAGE);
  if (hasCapacity(state, place(0))) return ok(place(0));
  // The first call that a running call schedules takes the running call's place, so it needs no further capacity.
  return origin.ordinal === 0 ? ok({ ...place(0), booked: 0 }) : err(QUEUE_FULL_MESSAGE);
}
