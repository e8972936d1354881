/** Ends a request without running its operation, and releases its reservation in the same transaction. */
import type { CallContext } from "../../application/index.ts";
import { library } from "../../application/libraryMode.ts";
import { findScope, getExecutionContext } from "../../application/running/operations.ts";
import { prepareRollback, toItemFailure } from "../../application/running/runBatchItems.ts";
import { isPartyMember } from "./approvalParties.ts";
import {
  canReachApprovalThreshold,
  endRequest,
  listRemainingParties,
  requireWaitingRequest,
} from "./approvalRequests.ts";
import { toCaller } from "./members.ts";
import { release } from "./reservations.ts";
import {
  type Caller,
  type Cancellation,
  failOperation,
  type OpenRequest,
  type Signer,
  type State,
  type UnreleasedRequest,
} from "./state.ts";
import { scheduleSweep } from "./sweepCalls.ts";

const DECLINED: Cancellation = { status: "declined", reason: "DECLINED" };
const WITHDRAWN: Cancellation = { status: "withdrawn", reason: "WITHDRAWN" };

/** @param defersRelease true if `release` has just failed a background call, which cannot catch every failure */
export function cancelRequest(
  id: string,
  request: OpenRequest,
  cancellation: Cancellation,
  state: State,
  context: CallContext,
  defersRelease = false,
): void {
  if (!library.followsRules9) return endRequest(id, request, cancellation, state, context);
  const { input, reservation } = state.requestInputs.get(id) ?? {};
  if (reservation === undefined) return endRequest(id, request, cancellation, state, context, { input });
  const requester = request.approvals[0] as Signer;
  const ended: UnreleasedRequest = {
    ...cancellation,
    operation: request.operation,
    caller: toCaller(requester),
    author: requester.key,
    reserved: reservation.value,
    reservedIn: reservation.version,
  };
  if (!defersRelease && tryRelease(id, ended, context))
    return endRequest(id, request, cancellation, state, context, { input });
  state.unreleasedRequests.set(id, ended);
  scheduleSweep({ kind: "release", name: id }, context, 0, requester.organisation);
  endRequest(id, request, { ...cancellation, isUnreleased: true }, state, context, { input });
}

/**
 * Runs `release`, and undoes it if it fails. A transaction has one savepoint, which an outer operation may be using, and
 * a scheduled call has none. There a failure is thrown.
 */
function tryRelease(id: string, ended: UnreleasedRequest, context: CallContext): boolean {
  const { isNested, context: execution } = findScope(context);
  const savepoint = isNested ? undefined : execution.savepoint;
  savepoint?.set();
  const undo = savepoint && prepareRollback(context);
  try {
    release(id, ended, context);
    return true;
  } catch (error) {
    if (undo === undefined) throw error;
    // This rethrows a fault of the node.
    toItemFailure(error);
    undo();
    return false;
  }
}

const lastAttempts = new WeakMap<CallContext, boolean>();

/**
 * Tells a background call whether it has failed at its first entry, so that it must defer that entry's release. The chain
 * then repeats the call with room for one entry, so the first entry asks for the room of a second.
 */
export function isLastAttempt(context: CallContext): boolean {
  if (!library.followsRules9) return false;
  if (!lastAttempts.has(context)) lastAttempts.set(context, getExecutionContext(context).piece?.admit() === false);
  return lastAttempts.get(context) === true;
}

/** Withdraws an account's approval. If the account is the requester, ends the whole request. */
export function withdrawApproval(id: string, { name }: Caller, state: State, context: CallContext): void {
  const request = requireWaitingRequest(id, state, context);
  if (request.requester === name) return cancelRequest(id, request, WITHDRAWN, state, context);
  const approvals = request.approvals.filter((signer) => signer.name !== name);
  if (approvals.length === request.approvals.length)
    failOperation("NO_APPROVAL", `${name} has not approved this request`);
  state.operationRequests.set(id, { ...request, approvals });
}

/**
 * Declines a request on behalf of the signer's organisation. The request ends unless the remaining parties can give
 * enough approvals.
 */
export function declineRequest(
  id: string,
  signer: Signer,
  state: State,
  context: CallContext,
): { status: "waiting" | "declined" } {
  const before = requireWaitingRequest(id, state, context);
  if (!listRemainingParties(before, state).some((party) => isPartyMember(party, signer)))
    failOperation("NOT_A_PARTY", `${signer.name} is no party of this request, or its party has declined already`);
  // An account cannot decline a change to itself, or the thief of its key could block every replacement.
  if (signer.name === before.subject)
    failOperation("OWN_ACCOUNT", `${signer.name} cannot decline a change of its own account`);
  const request = { ...before, declines: [...before.declines, signer] };
  const status = canReachApprovalThreshold(request, state) ? "waiting" : "declined";
  if (status === "waiting") state.operationRequests.set(id, request);
  else cancelRequest(id, request, DECLINED, state, context);
  return { status };
}
