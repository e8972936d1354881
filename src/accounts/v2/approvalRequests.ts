/**
 * The lifecycle of an approval request, which is pending and then ends exactly once.
 *
 * Some endings are computed before they are recorded, because one deadline or one removed organisation can end too many
 * requests for one transaction. Their causes cannot be undone, so these endings are final, too.
 */
import { sha256 } from "../../application/index.ts";
import { stringifySorted } from "../../application/json.ts";
import { contains, peek, setJson } from "../../application/libraryEntries.ts";
import { library } from "../../application/libraryMode.ts";
import { getAccount, findOrganisationRemoval, listRetainedRoles } from "./members.ts";
import { isPartyMember, countApprovals, indexParties, countPossibleApprovals } from "./approvalParties.ts";
import { findSharedAdmin } from "./confirmations.ts";
import {
  type Approver,
  type Caller,
  type Cancellation,
  type Ending,
  hasInbox,
  type InboxState,
  type Moment,
  type NamedParty,
  type OpenRequest,
  listRequestQuotas,
  failOperation,
  type Signer,
  type State,
  type Terms,
  type View,
} from "./state.ts";
import { isKeptUpTo } from "./upgradeForecast.ts";

export interface Block extends Moment {
  readonly height: number;
}

/** Whether a request is unexpired at a moment: before its `expiresAt`, and preserved by every upgrade up to then. */
export function isBeforeExpiry(request: OpenRequest, moment: Moment | undefined, state: View): boolean {
  return (
    moment !== undefined && moment.time < request.expiresAt && isKeptUpTo(request, moment.version, state.keptRequests)
  );
}

/**
 * Returns a request's parties (groups of approvers) without the organisations that have declined, or that were removed
 * before the request expired.
 */
export function listRemainingParties(request: OpenRequest, state: View): NamedParty[] {
  const declines = request.declines.length > 0 && Map.groupBy(request.declines, ({ organisation }) => organisation);
  const remaining: NamedParty[] = [];
  for (let i = 0; i < request.parties.length; i++) {
    const party = request.parties[i]!;
    const organisations: string[] = [];
    for (let j = 0; j < party.organisations.length; j++) {
      const name = party.organisations[j]!;
      if (declines && hasMember(party, declines.get(name) ?? [])) continue;
      if (contains(state.organisations, name) || !isBeforeExpiry(request, findOrganisationRemoval(state, name), state))
        organisations.push(name);
    }
    remaining.push(organisations.length < party.organisations.length ? { ...party, organisations } : party);
  }
  return remaining;
}

function hasMember(party: NamedParty, signers: readonly Signer[]): boolean {
  return signers.some((signer) => isPartyMember(party, signer));
}

/**
 * Whether a request can still get enough approvals: the requester still qualifies, and enough other approvers remain.
 */
export function canReachApprovalThreshold(request: OpenRequest, state: View): boolean {
  const parties = listRemainingParties(request, state);
  return (
    isPartyMember(parties[0] as NamedParty, request.approvals[0] as Signer) &&
    countPossibleApprovals(parties) >= request.needed
  );
}

/** Computes how a request has ended whose end is not recorded; undefined if it still waits. */
export function findCancellation(request: OpenRequest, state: View, now: Moment): Cancellation | undefined {
  const change = request.untilChange === undefined ? undefined : state.organisationChanges.get(request.untilChange);
  if (isBeforeExpiry(request, change, state) || !canReachApprovalThreshold(request, state))
    return { status: "void", reason: "ORGANISATIONS_CHANGED" };
  if (!isBeforeExpiry(request, now, state))
    return { status: "expired", reason: now.time < request.expiresAt ? "UPGRADED" : "DEADLINE_PASSED" };
  const requester = request.approvals[0] as Signer;
  // Earlier code without an inbox has ended such a request together with the change of its account.
  const mayBeVoid = library.followsRules9 || hasInbox(state) || requester.loginService;
  return mayBeVoid && !findValidRoles(requester, request.parties, state) ? REQUESTER_CHANGED : undefined;
}

export const REQUESTER_CHANGED: Cancellation = { status: "void", reason: "REQUESTER_CHANGED" };

/** Returns a request by its id, and fails the transaction unless the request is waiting. */
export function requireWaitingRequest(id: string, state: View, now: Moment): OpenRequest {
  const request = peek(state.operationRequests, id) ?? failOperation("NO_REQUEST", "there is no such request");
  const ending = request.status === "waiting" ? findCancellation(request, state, now) : request;
  if (ending === undefined) return request as OpenRequest;
  const reason = library.followsRules9 && ending.reason ? ` (${ending.reason})` : "";
  return failOperation("REQUEST_ENDED", `the request has ended: ${ending.status}${reason}`);
}

/**
 * Returns the remaining roles of an approval's signer; undefined if the signer has lost its key, or a role that the
 * request requires of it. The loss of other roles is ignored, because a single administrator can revoke those, and
 * could thus block their own removal.
 */
export function findValidRoles(signer: Signer, parties: readonly NamedParty[], state: View): string[] | undefined {
  const roles = listRetainedRoles(state, signer);
  if (roles === undefined || roles.length === signer.roles.length) return roles;
  const named = parties.flatMap((party) => (isPartyMember(party, signer) ? (party.roles ?? []) : []));
  return signer.roles.every((role) => roles.includes(role) || !named.includes(role)) ? roles : undefined;
}

/**
 * Lists the approvals that are still valid: their signers belong to a remaining party, and retain their keys and roles.
 */
export function listValidApprovals(request: OpenRequest, parties: readonly NamedParty[], state: View): Signer[] {
  const findLeft = indexParties(parties);
  const findNamed = indexParties(request.parties);
  const valid: Signer[] = [];
  for (let i = 0; i < request.approvals.length; i++) {
    const signer = request.approvals[i]!;
    const roles = findLeft(signer).length > 0 && findValidRoles(signer, findNamed(signer), state);
    if (!roles) continue;
    // A confirmation also counts for earlier approvals. A later grant does not, because they lack its role.
    if (signer.unconfirmed === undefined) valid.push({ ...signer, roles });
    else valid.push({ ...signer, roles, unconfirmed: getAccount(state, signer.name).unconfirmed ?? [] });
  }
  return valid;
}

/** Whether a login would join another login of its organisation. One login service could have made both keys. */
export function isSecondLogin({ loginService, organisation }: Caller, approvals: readonly Caller[]): boolean {
  return !!loginService && approvals.some((each) => !!each.loginService && each.organisation === organisation);
}

/** Whether an account's approval would raise the number of approvals that count. */
export function isApprovalNeeded(
  caller: Approver,
  parties: readonly NamedParty[],
  approvals: readonly Approver[],
): boolean {
  return hasFreePlace(caller, parties, approvals) && findSharedAdmin(caller, parties, approvals) === undefined;
}

/** Whether a request needs an account's approval, provided that all accounts are confirmed. */
export function hasFreePlace(caller: Caller, parties: readonly NamedParty[], approvals: readonly Caller[]): boolean {
  for (let i = 0; i < approvals.length; i++) if (approvals[i]!.name === caller.name) return false;
  if (isSecondLogin(caller, approvals)) return false;
  return countApprovals(parties, [...approvals, caller]) > countApprovals(parties, approvals);
}

export const EXECUTED: Ending = { status: "executed" };

/**
 * Records the end of a request, and emits its event. One that ends without running goes through `cancelRequest`.
 * @param told the input of an unexecuted request, for the event
 */
export function endRequest(
  id: string,
  request: OpenRequest,
  given: Ending,
  state: State,
  block: Block,
  told?: { readonly input: unknown },
): void {
  const { operation, requester, height, approvals } = request;
  const ending = library.followsRules9 ? given : { status: given.status };
  const names = hasInbox(state) && listSignerNames(request);
  setJson(state.operationRequests, id, { ...ending, operation, requester, height, endHeight: block.height, ...names });
  if (request.digest !== undefined && hasInbox(state)) {
    if (state.requestDigests.get(request.digest) === id) state.requestDigests.delete(request.digest);
    adjustQuotaCounts(request, -1, state);
  }
  const call =
    given === EXECUTED ? { input: peek(state.requestInputs, id)?.input, approvedBy: listNames(approvals) } : told;
  state.requestInputs.delete(id);
  state.requestEnded({ request: id, ...ending, operation, requester, height, ...call, ...names });
}

export function listSignerNames({ approvals, declines }: OpenRequest): Record<"approvedBy" | "declinedBy", string[]> {
  return { approvedBy: listNames(approvals), declinedBy: listNames(declines) };
}

export function listNames(signers: readonly Caller[]): string[] {
  const names: string[] = [];
  for (let i = 0; i < signers.length; i++) names[i] = signers[i]!.name;
  return names;
}

/**
 * Computes the digest that matches identical calls to one request. Includes the caller's organisation, because an
 * operation runs on behalf of its requester.
 */
export function hashOperationCall(operation: string, input: unknown, { organisation }: Caller, terms: Terms): string {
  return sha256(JSON.stringify([operation, organisation, terms.parties, terms.needed]) + stringifySorted(input));
}

/** Indexes a request by its digest, so that identical calls find it, and adds it to the quota counts. */
export function registerRequest(id: string, request: OpenRequest, state: State): void {
  if (request.digest === undefined || !hasInbox(state)) return;
  state.requestDigests.set(request.digest, id);
  adjustQuotaCounts(request, 1, state);
}

function adjustQuotaCounts(request: OpenRequest, more: number, { requestCounts }: InboxState): void {
  const quotas = listRequestQuotas(request);
  for (let i = 0; i < quotas.length; i++) {
    const { name } = quotas[i]!;
    const count = (peek(requestCounts, name) ?? 0) + more;
    if (count === 0) requestCounts.delete(name);
    else requestCounts.set(name, count);
  }
}

/**
 * Fails if another account's pending request assigns one of these keys. Requests are public, so the thief of a key
 * could otherwise register each replacement key first.
 */
export function requireKeysNotReserved(keys: readonly string[], { name }: Caller, state: View, now: Moment): void {
  for (const key of keys)
    for (const request of state.operationRequests.by("key", key).values() as Iterable<OpenRequest>)
      if (request.requester !== name && !findCancellation(request, state, now))
        failOperation("KEY_TAKEN", `a request of ${request.requester} waits to give out this key; make a new key`);
}
