/** Adds an approval to a waiting request, and hands the request to the guard of its operation. */
import { type CallContext, fail } from "../../application/index.ts";
import { findOperation, getExecutionContext } from "../../application/running/operations.ts";
import { prepareRollback } from "../../application/running/runBatchItems.ts";
import { library } from "../../application/libraryMode.ts";
import { isPartyMember, countApprovals } from "./approvalParties.ts";
import {
  listValidApprovals,
  hasFreePlace,
  isSecondLogin,
  listNames,
  listRemainingParties,
  requireWaitingRequest,
} from "./approvalRequests.ts";
import { cancelRequest } from "./cancellations.ts";
import { requireNoSharedAdmin } from "./confirmations.ts";
import { type OpenRequest, failOperation, type Signer, type State } from "./state.ts";
import { scheduleSweep } from "./sweepCalls.ts";
import type { Approval, Voided, RequestWithId } from "./approvalRule.ts";
import { findPostUpgradeRejection, findCodeChange } from "./requestObstacles.ts";

/** Passes a request with its new approval from `approve` to the guard of the requested operation. */
export class ApprovalInProgress implements RequestWithId {
  readonly id: string;
  readonly request: OpenRequest;
  /** Whether the request keeps its rows in the indexes, which depend on its version and its first signer. */
  readonly hasSameRows: boolean;
  /** Whether an `approvedBy` guard has received this approval. */
  isReceived = false;
  constructor(id: string, stored: OpenRequest, approvals: readonly Signer[], version: number) {
    this.id = id;
    this.request = { ...stored, version, approvals };
    this.hasSameRows = stored.version === version && stored.approvals[0]?.name === approvals[0]?.name;
  }
}

/** Treats a call as an approval of an identical pending request, if that request still needs this signer. */
export function approveIdenticalRequest(
  { id, request }: RequestWithId,
  signer: Signer,
  state: State,
  context: CallContext,
): Approval | Voided {
  const parties = listRemainingParties(request, state);
  const approvals = listValidApprovals(request, parties, state);
  if (hasFreePlace(signer, parties, approvals)) {
    requireNoSharedAdmin(signer, parties, approvals, state);
    return runWithApprovals(id, request, [...approvals, signer], state, context);
  }
  // The call may be another order with the same input, which must not count as done when the request runs.
  if (library.followsRules9)
    fail("REQUEST_EXISTS", `request ${id} waits with the same input; put your order's number into the input`);
  const missing = request.needed - countApprovals(parties, approvals);
  // Under earlier rules, trusted code says by an empty `account` that no approval was added.
  state.approvalGiven({ request: id, operation: request.operation, account: "", missing });
  return { status: "waiting", request: id, approvedBy: listNames(approvals), missing };
}

/** @param isInList whether the caller reports an outcome for each of several requests, so that a void one fails nothing */
export function approveRequest(
  id: string,
  signer: Signer,
  state: State,
  context: CallContext & { readonly isAlone: boolean },
  isInList = false,
): Approval | Voided {
  const request = requireWaitingRequest(id, state, context);
  const parties = listRemainingParties(request, state);
  if (!parties.some((party) => isPartyMember(party, signer)))
    failOperation("NOT_A_PARTY", `${signer.name} is no party of this request, or its party has declined`);
  const approvals = listValidApprovals(request, parties, state);
  if (isSecondLogin(signer, approvals))
    failOperation(
      "ALREADY_APPROVED",
      `a login of ${signer.organisation} has approved already; its further approvals need accounts with their own keys`,
    );
  if (!hasFreePlace(signer, parties, approvals))
    failOperation("ALREADY_APPROVED", `${signer.name} or its party has approved already; the request waits for others`);
  requireNoSharedAdmin(signer, parties, approvals, state);
  const { version } = context;
  const reason =
    request.version < version &&
    findPostUpgradeRejection(id, request, findOperation(context, request.operation), state);
  const mayUndo = library.followsRules9 && context.isAlone;
  const result: Approval | Voided = reason
    ? { status: "void", request: id, reason }
    : runWithApprovals(id, request, [...approvals, signer], state, context, mayUndo);
  return result.status === "void" ? endRequestAsVoid(result, request, state, context, isInList) : result;
}

/** Hands a request with these approvals to the guard of its operation, which runs the operation if they are enough. */
export function runWithApprovals(
  id: string,
  request: OpenRequest,
  approvals: readonly Signer[],
  state: State,
  context: CallContext,
  mayUndo = false,
): Approval | Voided {
  const operation = findOperation(context, request.operation);
  const reason = findCodeChange(id, operation, state, context.version);
  if (reason !== undefined) return { status: "void", request: id, reason };
  // Only running an application's own guard shows whether it wraps one that takes approvals.
  const savepoint = mayUndo && !("rule" in (operation?.guard ?? {})) && getExecutionContext(context).savepoint;
  if (savepoint) savepoint.set();
  const undo = savepoint && prepareRollback(context);
  const approving = new ApprovalInProgress(id, request, approvals, context.version);
  const result = context.call(request.operation, state.requestInputs.get(id)?.input, approving) as Approval | Voided;
  if (!approving.isReceived && undo) {
    undo();
    return { status: "void", request: id, reason: "PARTIES_CHANGED" };
  }
  // Fail if no approval guard received the request, as after a code change within a version. The operation would
  // otherwise have run with the approver as its caller.
  if (!approving.isReceived)
    failOperation(
      "PARTIES_CHANGED",
      `${request.operation} takes no approvals in the present code; decline the request`,
    );
  return result;
}

function endRequestAsVoid(
  result: Voided,
  request: OpenRequest,
  state: State,
  context: CallContext & { readonly isAlone: boolean },
  isInList: boolean,
): Voided {
  const { request: id, reason } = result;
  // Other operations of the transaction, such as a payment, would proceed as if the approved one had run. They may also
  // have caused the policy's failure, so the request goes on waiting.
  if (!context.isAlone) {
    failIfVoid(result);
    failOperation(
      "PARTIES_CHANGED",
      "the policy names other parties at present; the request waits until approve, sent alone, ends it",
    );
  }
  // The sweep outlasts the failure. Earlier rules lack that, so there the approval succeeds, and says `void`.
  if (!isInList && library.followsRules9) {
    scheduleSweep({ kind: "request", name: id, reason }, context);
    failIfVoid(result);
  }
  cancelRequest(id, request, { status: "void", reason }, state, context);
  return result;
}

const VOID_MESSAGES: Readonly<Record<string, string>> = {
  PARTIES_CHANGED: "the request cannot run, because its policy names other approvers than when it was opened",
  INVALID_INPUT: "the request cannot run, because the present code refuses or changes its input",
  NO_RELEASE: "the request cannot run, because it has a reservation, and the present code takes none",
};

/** Fails an approval that does not count, with the code and the message of the policy. Earlier code returns it. */
export function failIfVoid(result: Approval | Voided): Approval | Voided {
  if (result.status !== "void" || !library.followsRules9) return result;
  const { reason, message = VOID_MESSAGES[reason] ?? "the request cannot run, because its policy fails" } = result;
  return fail(reason, message);
}
