/**
 * Assigns a new call its kind, due time and capacity, from rules 7 on [Q5]. The error messages are part of receipts,
 * and must not change.
 */
import { utf8 } from "../../../base/bytes.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import { encodeScheduledNonce } from "../../block/scheduledCall.ts";
import type { StateView } from "../application.ts";
import { hasPriority, type WaitingCall } from "../schedule.ts";
import { computeCapRecoveryTime, type ScheduleChangeContext } from "./roundRobinQueues.ts";
import { SCHEDULE_LIMITS } from "./limits.ts";
import { hasCapacity } from "./scheduleCapacity.ts";

export interface CallRequest {
  /** The call as the application requested it, with the steps that it reserves if it gets priority. */
  readonly call: Omit<WaitingCall, "nonce">;
  readonly at: number;
  readonly origin: ScheduleChangeContext & { readonly ordinal: number };
  /** The running call that schedules the new one; undefined for a submitted transaction or a migration. */
  readonly parent: WaitingCall | undefined;
}

const PERIOD_FULL_MESSAGE =
  "the scheduler has used its share of those five seconds; choose another time, or fewer steps";
const CAP_EXHAUSTED_MESSAGE = "the scheduler's member has used its cap until after that deadline; choose a later time";
const NO_SLOT_MESSAGE = "the scheduler has used its share of the waiting calls; cancel some, or let them run first";

/** Assigns a new call its kind and due time. @returns the call, or a message saying which capacity is exhausted */
export function placeScheduledCall(state: StateView, request: CallRequest): Result<WaitingCall, string> {
  const { call: wanted, origin, parent } = request;
  const dueAt = Math.max(Math.ceil(request.at), origin.time + 1);
  const call = { ...wanted, kind: wanted.kind ?? "deadline", nonce: encodeScheduledNonce(dueAt, origin) };
  // A deadline call from a submitted transaction uses no storage slot, so a backlog of waiting calls cannot block it.
  if (call.kind === "deadline" && parent === undefined)
    return hasCapacity(state, call) ? ok(call) : err(PERIOD_FULL_MESSAGE);
  const places = countRequiredStorageSlots(state, call, request);
  if (places === undefined) return err(NO_SLOT_MESSAGE);
  if (call.kind === "background") return ok({ ...call, places, booked: 0 });
  const isPaid = computeCapRecoveryTime(origin, call.account) <= dueAt;
  // A call without a `kind` gets no priority if its parent call had none. Otherwise endless repetitions would
  // permanently use their party's capacity for deadlines.
  const hasLostPriority = wanted.kind === undefined && parent !== undefined && !hasPriority(parent);
  if (isPaid && !hasLostPriority && hasCapacity(state, call)) return ok({ ...call, places });
  if (wanted.kind === "deadline") return err(isPaid ? PERIOD_FULL_MESSAGE : CAP_EXHAUSTED_MESSAGE);
  // Delay a call that reschedules itself, so that polling cannot keep an idle chain busy. Calls without a `kind` are
  // always delayed.
  const pauseMs = wanted.kind === undefined || call.key === parent?.key ? SCHEDULE_LIMITS.pauseMs : 0;
  const nonce = encodeScheduledNonce(Math.max(dueAt, origin.time + pauseMs), origin);
  return ok({ ...call, kind: "flexible", nonce, places, booked: 0 });
}

/** Counts the storage slots that a call needs; undefined if its party has too few left. */
function countRequiredStorageSlots(
  state: StateView,
  call: WaitingCall,
  { parent, origin }: CallRequest,
): number | undefined {
  const places = Math.ceil(utf8(call.key + call.payload).length / SCHEDULE_LIMITS.placeBytes);
  if (hasCapacity(state, { ...call, booked: 0, places })) return places;
  if (parent === undefined) return undefined;
  // A call's successor inherits its storage slots. Otherwise a party could stop its own recurring payments by
  // exhausting its quota.
  const isSuccessor = parent.kind === "background" ? call.key === parent.key : origin.ordinal === 0;
  return isSuccessor ? (parent.places ?? 0) : undefined;
}
