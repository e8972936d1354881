/** Lets an extension, such as accounts, schedule its own background calls. Only code that follows rules 9 has them. */
import { fromUtf8 } from "../../../base/bytes.ts";
import type { ApplicationRefusal } from "../../../chain/execution/application.ts";
import { toCallIndexKey } from "../../../chain/execution/calls/scheduleRecords.ts";
import { PIECE_RULES } from "../../../chain/versions.ts";
import type { CallContext } from "../guard.ts";
import { library } from "../libraryMode.ts";
import { findScope } from "../running/operations.ts";
import { type PieceCall, trySchedulePiece } from "./pieces.ts";

export type Refusal = ApplicationRefusal;

const NEEDS_RULES: Refusal = {
  code: "INVALID_SCHEDULE",
  message: "this needs newer rules of the chain; cairn producers propose --upgrade brings them",
};

/**
 * Schedules a call, by default for the party for which the operation runs.
 * @param isFollowUp whether the call stays scheduled if the transaction fails
 * @returns the refusal, or undefined if the call is scheduled
 */
export function scheduleBackgroundCall(
  context: CallContext,
  call: PieceCall,
  at: number,
  isFollowUp: boolean,
): Refusal | undefined {
  const { context: execution, principal } = findScope(context);
  if (!library.followsRules9 || execution.rules < PIECE_RULES || !execution.scheduler) return NEEDS_RULES;
  const owned = { ...call, party: call.party ?? principal?.party };
  return trySchedulePiece(execution.scheduler, owned, at, isFollowUp);
}

/** Returns the time for which a call is scheduled, ms; Infinity if none waits under this key. */
export function findDueTime(context: CallContext, key: string): number {
  const stored = findScope(context).access.get(toCallIndexKey(key));
  if (stored === undefined) return Number.POSITIVE_INFINITY;
  // The entry has a digit for the call's queue, and then its nonce, which begins with the time.
  const place = JSON.parse(fromUtf8(stored) as string) as string;
  let time = 0;
  for (let i = 1; i <= 6; i++) time = 256 * time + place.charCodeAt(i);
  return time;
}
