/** Makes the request for a call, and stores it if it has to wait. */
import { type CallContext, fail, type GuardedCall, sha256 } from "../../application/index.ts";
import { setJson } from "../../application/libraryEntries.ts";
import { findOperation, type Operation } from "../../application/running/operations.ts";
import { library } from "../../application/libraryMode.ts";
import { makeFingerprint } from "../../application/storedInputs.ts";
import { getAccount, toCaller, getNextChangeNumber } from "./members.ts";
import { isPartyMember, requireRole, describeParty, resolveApprovalPolicy } from "./approvalParties.ts";
import {
  canReachApprovalThreshold,
  findCancellation,
  hashOperationCall,
  registerRequest,
  requireKeysNotReserved,
} from "./approvalRequests.ts";
import { cancelRequest } from "./cancellations.ts";
import {
  ACCOUNT_PARTS,
  type Caller,
  hasInbox,
  type NamedParty,
  type OpenRequest,
  failOperation,
  type Reservation,
  type Signer,
  type State,
  type Terms,
  type View,
} from "./state.ts";
import { requireInputWithinLimits } from "./requestInputLimits.ts";
import { requireRequestWithinLimits } from "./requestQuotas.ts";
import { reserve } from "./reservations.ts";
import { watchDeadline } from "./sweepCalls.ts";
import { WEEK_MS, type ApprovalRule, type RequestWithId } from "./approvalRule.ts";
import { findRequestBlocker } from "./requestObstacles.ts";

/** Stores the input of a request that has to wait, has its deadline watched, and reserves for it. */
export function openRequest<Input>(
  id: string,
  request: NewRequest,
  call: GuardedCall<Input>,
  json: string,
  rule: ApprovalRule<Input>,
  state: State,
  context: CallContext,
): void {
  const { name, sent: input } = call;
  requireRequestCanBePending(call, json, request, state);
  const refusal = watchDeadline((request.approvals[0] as Signer).organisation, request.expiresAt, context);
  if (refusal === undefined) request.isWatched = true;
  // No transaction would release the reservation at the deadline.
  else if (rule.reserve) fail(refusal.code, `${name} cannot reserve: ${refusal.message}`);
  requireRequestWithinLimits(request, state, context);
  const { schema } = findOperation(context, name) as Operation;
  const fingerprint = library.followsRules9 && makeFingerprint(name, schema, json, context);
  const reservation: Reservation | undefined = rule.reserve && reserve(rule, id, request, call.input, context);
  if (reservation) request.hasReservation = true;
  // With a fingerprint, the schema has had only a copy, so the input is still JSON.
  if (fingerprint)
    setJson(state.requestInputs, id, reservation ? { input, fingerprint, reservation } : { input, fingerprint });
  else state.requestInputs.set(id, { input, ...(reservation && { reservation }) });
  registerRequest(id, request, state);
}

function requireCallerInFirstParty(caller: Caller, { parties }: Terms): void {
  const first = parties[0] as NamedParty;
  requireRole(caller, first.roles);
  if (isPartyMember(first, caller)) return;
  const code = first.organisations.includes(caller.organisation) ? "NOT_A_PARTY" : "OTHER_ORGANISATION";
  failOperation(code, `${first.account ?? describeParty(first)} has to ask for this, and not ${caller.name}`);
}

/** Finds the pending request with this digest. Ends it if it cannot succeed, so that a new request can replace it. */
function findIdenticalRequest(digest: string, state: State, context: CallContext): RequestWithId | undefined {
  const id = hasInbox(state) ? state.requestDigests.get(digest) : undefined;
  if (id === undefined) return undefined;
  const request = state.operationRequests.get(id) as OpenRequest;
  const over = findCancellation(request, state, context);
  const reason =
    over?.reason ?? findRequestBlocker(id, request, findOperation(context, request.operation), state, context);
  if (!reason) return { id, request };
  cancelRequest(id, request, over ?? { status: "void", reason }, state, context);
  return undefined;
}

function requireRequestCanBePending(call: GuardedCall<unknown>, json: string, request: OpenRequest, state: View): void {
  if (!canReachApprovalThreshold(request, state))
    failOperation("NO_ORGANISATION", "an organisation that has to approve was removed");
  // A nested call cannot wait for approvals, because its caller would go on as if it had run.
  if (call.isNested)
    failOperation("APPROVALS_MISSING", `${call.name} needs more approvals than the operation that calls it has`);
  requireInputWithinLimits(call.sent, json, state);
}

function requireFutureDeadline(operation: string, deadline: unknown, context: CallContext): number {
  if (!library.followsRules9)
    fail("INVALID_SCHEDULE", "a deadline needs version 9 of the rules; cairn producers propose --upgrade brings it");
  if (typeof deadline !== "number" || !Number.isFinite(deadline))
    throw new TypeError(`${operation}: its deadline must be a number of milliseconds since the epoch`);
  if (deadline <= context.time)
    failOperation(
      "DEADLINE_PASSED",
      `the deadline for this ${operation} was ${deadline} ms, and the time is ${context.time} ms`,
    );
  return Math.ceil(deadline);
}

type NewRequest = { -readonly [Field in keyof OpenRequest]: OpenRequest[Field] };

/** A new request comes with the JSON of its input. */
export function findOrMakeRequest<Input>(
  { name: operation, input: parsed, sent: input, isNested }: GuardedCall<Input>,
  approvals: readonly Signer[],
  { demand, deadline, withinMs = WEEK_MS, isAdministration = false }: ApprovalRule<Input>,
  state: State,
  context: CallContext,
): RequestWithId & { readonly isEqual?: true; readonly json?: string } {
  const { version, time, height } = context;
  const caller = toCaller(approvals[0] as Signer);
  const { parties, atLeast, keys, subject, occasion, namesAll = false } = demand(parsed, state, caller);
  const terms = resolveApprovalPolicy(parties, atLeast, caller, state);
  requireCallerInFirstParty(caller, terms);
  const digest = hasInbox(state) && !isNested && terms.needed > 1 && hashOperationCall(operation, input, caller, terms);
  const equal = digest && findIdenticalRequest(digest, state, context);
  if (equal) return { ...equal, isEqual: true };
  if (keys !== undefined) requireKeysNotReserved(keys, caller, state, context);
  const requester = caller.name;
  const account = getAccount(state, requester);
  const requests = account.requests + 1;
  setJson(state.namedAccounts, requester, { ...account, requests }, ACCOUNT_PARTS.namedAccounts.kept);
  const request: NewRequest = {
    status: "waiting",
    operation,
    requester,
    height,
    version,
    expiresAt: Math.min(time + withinMs, Number.MAX_SAFE_INTEGER),
    parties: terms.parties,
    needed: terms.needed,
    approvals,
    declines: [],
  };
  if (deadline) {
    const at = requireFutureDeadline(operation, deadline(parsed, state, caller), context);
    request.expiresAt = Math.min(request.expiresAt, at);
  }
  if (keys !== undefined) request.keys = keys;
  if (subject !== undefined) request.subject = subject;
  if (occasion !== undefined) request.occasion = occasion;
  if (namesAll) request.untilChange = getNextChangeNumber(state);
  if (isAdministration) request.isAdministration = true;
  if (digest) request.digest = digest;
  const json = (JSON.stringify(input) as string | undefined) ?? "null";
  const id = sha256(`[${JSON.stringify(operation)},${json},${JSON.stringify([version, requester, requests]).slice(1)}`);
  return { id, request, json };
}
