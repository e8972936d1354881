/** The kind, time and room that a new call gets from rules 7 on [Q5]. Receipts contain the messages, so they have to stay. */
import { utf8 } from "../../../base/bytes.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import { scheduledNonce } from "../../block/scheduledCall.ts";
import type { StateView } from "../application.ts";
import { hasPriority, type WaitingCall } from "../schedule.ts";
import { findCapRecovery, type Moment } from "./lanes.ts";
import { SCHEDULE_LIMITS } from "./limits.ts";
import { hasRoom } from "./scheduleRoom.ts";

export interface CallRequest {
  /** The call as the application wants it, with the steps that it would book for priority. */
  readonly call: Omit<WaitingCall, "nonce">;
  readonly at: number;
  readonly origin: Moment & { readonly ordinal: number };
  /** The call that schedules it. */
  readonly parent: WaitingCall | undefined;
}

const PERIOD_IS_FULL = "the scheduler has used its share of those five seconds; choose another time, or fewer steps";
const CAP_IS_USED = "the scheduler's member has used its cap until after that deadline; choose a later time";
const NO_PLACE = "the scheduler has used its share of the waiting calls; cancel some, or let them run first";

/** @returns the call as it waits, or why there is no room for it */
export function placeCall(state: StateView, request: CallRequest): Result<WaitingCall, string> {
  const { call: wanted, origin, parent } = request;
  const dueAt = Math.max(Math.ceil(request.at), origin.time + 1);
  const call = { ...wanted, kind: wanted.kind ?? "deadline", nonce: scheduledNonce(dueAt, origin) };
  // A submitted deadline needs no place, so no backlog can keep it out.
  if (call.kind === "deadline" && parent === undefined) return hasRoom(state, call) ? ok(call) : err(PERIOD_IS_FULL);
  const places = findPlaces(state, call, request);
  if (places === undefined) return err(NO_PLACE);
  if (call.kind === "background") return ok({ ...call, places, booked: 0 });
  const isPaid = findCapRecovery(origin, call.account) <= dueAt;
  // In code that names no kind, calls that never end would otherwise take the room of their party's deadlines for ever.
  const hasLostPriority = wanted.kind === undefined && parent !== undefined && !hasPriority(parent);
  if (isPaid && !hasLostPriority && hasRoom(state, call)) return ok({ ...call, places });
  if (wanted.kind === "deadline") return err(isPaid ? PERIOD_IS_FULL : CAP_IS_USED);
  // A call that polls would otherwise keep an idle chain busy. Code that names no kind expects the pause for every call.
  const pauseMs = wanted.kind === undefined || call.key === parent?.key ? SCHEDULE_LIMITS.pauseMs : 0;
  const nonce = scheduledNonce(Math.max(dueAt, origin.time + pauseMs), origin);
  return ok({ ...call, kind: "flexible", nonce, places, booked: 0 });
}

/** The places that a call takes; undefined if its party has too few left. */
function findPlaces(state: StateView, call: WaitingCall, { parent, origin }: CallRequest): number | undefined {
  const places = Math.ceil(utf8(call.key + call.payload).length / SCHEDULE_LIMITS.placeBytes);
  if (hasRoom(state, { ...call, booked: 0, places })) return places;
  if (parent === undefined) return undefined;
  // If a successor needed room, a debtor could end its payments by filling its own share.
  const isSuccessor = parent.kind === "background" ? call.key === parent.key : origin.ordinal === 0;
  return isSuccessor ? (parent.places ?? 0) : undefined;
}
