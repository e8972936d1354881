/** Finds out why a waiting request cannot run under the present code and state. */
import { takesNoApprovals } from "../../application/guard.ts";
import { isFingerprint } from "../../application/inputFingerprints.ts";
import { peek } from "../../application/libraryEntries.ts";
import { type Operation, currentCall } from "../../application/running/operations.ts";
import { toItemFailure } from "../../application/running/runBatchItems.ts";
import { validate } from "../../application/schema.ts";
import { library } from "../../application/libraryMode.ts";
import { hasOwnStamp, readWaitingInput } from "../../application/storedInputs.ts";
import { dropUnknownFields } from "../../application/unknownFields.ts";
import { toCaller } from "./members.ts";
import { countPossibleApprovals, resolveApprovalPolicy } from "./approvalParties.ts";
import { listRemainingParties } from "./approvalRequests.ts";
import type { Caller, Moment, NamedParty, OpenRequest, Signer, View } from "./state.ts";
import type { Voided, ApprovalRule, WithApprovalRule } from "./approvalRule.ts";

/** Tells why a request is void if its rule now fails or requires different parties, and returns undefined otherwise. */
export function findApprovalPolicyChange<Input>(
  request: OpenRequest,
  rule: ApprovalRule<Input>,
  input: Input,
  caller: Caller,
  state: View,
): Pick<Voided, "reason" | "message"> | undefined {
  if (request.hasReservation && !rule.release) return { reason: "NO_RELEASE" };
  const outer = currentCall.state;
  currentCall.state = state;
  try {
    const demand = rule.demand(input, state, caller);
    if (demand.occasion !== request.occasion)
      return { reason: "NOT_SUSPENDED", message: "the request is for an earlier suspension; ask again" };
    const { parties, needed } = resolveApprovalPolicy(demand.parties, demand.atLeast, caller, state);
    if (JSON.stringify(request.parties) === JSON.stringify(parties) && request.needed === needed) return undefined;
  } catch (error) {
    const { name, code } = Object(error) as { readonly name?: string; readonly code: string };
    if (name === "TransactionFailed")
      return library.followsRules9
        ? { reason: toItemFailure(error).code, message: toItemFailure(error).message }
        : { reason: code };
    // Treat a TypeError as a change of the required approvers, since a failed lookup in the policy throws one. Rethrow
    // other errors, which may be node faults.
    if (name !== "TypeError") throw error;
  } finally {
    currentCall.state = outer;
  }
  return { reason: "PARTIES_CHANGED" };
}

/**
 * Returns the failure code with which a new version rejects a request preserved by its upgrade; undefined if it is
 * accepted.
 * @param operation the request's operation in that version
 */
export function findPostUpgradeRejection(
  id: string,
  request: OpenRequest,
  operation: Operation | undefined,
  state: View,
  checksParties = true,
): string | undefined {
  const rule = (operation?.guard as Partial<WithApprovalRule<unknown>> | undefined)?.rule;
  if (operation === undefined || rule === undefined) return "PARTIES_CHANGED";
  const { input: sent, fingerprint } = state.requestInputs.get(id) ?? {};
  try {
    const isChecked = library.followsRules9 && isFingerprint(fingerprint);
    const read = isChecked ? readWaitingInput(operation.schema, sent, fingerprint) : validate(operation.schema, sent);
    if ("problem" in read) return "INVALID_INPUT";
    // Without a fingerprint, reject the input if the new schema drops any field, because the parties approved all of them.
    if (!isChecked && dropUnknownFields(operation.schema, sent, read.value).length > 0) return "INVALID_INPUT";
    if (!checksParties) return undefined;
    return findApprovalPolicyChange(request, rule, read.value, toCaller(request.approvals[0] as Signer), state)?.reason;
  } catch (error) {
    // Treat an exception from the new code as invalid input, so that one request cannot stop the job that reviews all
    // requests. Rethrow only state read errors.
    if ((Object(error) as Error).name === "StateReadError") throw error;
    return "INVALID_INPUT";
  }
}

/** Returns a failure code if the code has no operation that takes a request's approvals. */
export function findLostOperation(operation: Operation | undefined): string | undefined {
  return library.followsRules9 && takesNoApprovals(operation?.guard) ? "PARTIES_CHANGED" : undefined;
}

/** Returns a failure code if the code cannot run a request, or only with another input than the approved one. */
export function findCodeChange(
  id: string,
  operation: Operation | undefined,
  state: View,
  version: number,
): string | undefined {
  if (!library.followsRules9) return undefined;
  const { input = null, fingerprint } = peek(state.requestInputs, id) ?? {};
  if (hasOwnStamp(fingerprint, version)) return undefined;
  const lost = findLostOperation(operation);
  return lost ?? ("problem" in readWaitingInput(operation?.schema, input, fingerprint) ? "INVALID_INPUT" : undefined);
}

/** Returns a failure code if a pending request cannot currently run even with all approvals; otherwise undefined. */
export function findRequestBlocker(
  id: string,
  request: OpenRequest,
  operation: Operation | undefined,
  state: View,
  now: Moment,
): string | undefined {
  const isRemoved = ({ account }: NamedParty) => account !== undefined && !state.namedAccounts.get(account)?.active;
  if (
    request.parties.some(isRemoved) &&
    countPossibleApprovals(listRemainingParties(request, state).filter((each) => !isRemoved(each))) < request.needed
  )
    return "NO_ACCOUNT";
  if (request.version < now.version || operation === undefined)
    return findPostUpgradeRejection(id, request, operation, state);
  if (findLostOperation(operation)) return "PARTIES_CHANGED";
  // The rule is missing if an application's own guard wraps the approval guard. The parties are not checked then.
  const rule = (operation.guard as Partial<WithApprovalRule<unknown>> | undefined)?.rule;
  try {
    const { input, fingerprint } = state.requestInputs.get(id) ?? {};
    const read =
      fingerprint && library.followsRules9 && !hasOwnStamp(fingerprint, now.version)
        ? readWaitingInput(operation.schema, input, fingerprint)
        : validate(operation.schema, input);
    if ("problem" in read) return "INVALID_INPUT";
    return (
      rule &&
      findApprovalPolicyChange(request, rule, read.value, toCaller(request.approvals[0] as Signer), state)?.reason
    );
  } catch (error) {
    return toItemFailure(error).code;
  }
}
