/**
 * The lifecycle of an approval request, which is pending and then ends exactly once.
 *
 * Some endings are computed on reading rather than written at once: no transaction records an expiry, and a removed
 * organisation can have too many requests for one transaction. Their causes cannot be undone, so these endings are
 * final, too.
 */
import { sha256 } from "../../application/index.ts";
import { stringifySorted } from "../../application/json.ts";
import { contains, peek, rememberReads, setJson } from "../../application/libraryEntries.ts";
import { library } from "../../application/libraryMode.ts";
import {
  getAccount,
  findDemotion,
  findOrganisationRemoval,
  findRolesInForce,
  listRetainedRoles,
  requireKnownOrganisation,
} from "./members.ts";
import { isPartyMember, countApprovals, indexParties, countPossibleApprovals } from "./approvalParties.ts";
import { findSharedAdmin } from "./confirmations.ts";
import {
  type Account,
  ANY_PARTY,
  type Approver,
  type Caller,
  type EndedRequest,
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

/** Maximum number of pending requests per account, without the option `inbox`. */
const REQUESTS_MAX = 20;
/**
 * With the option `inbox`, the maximum number of an account's requests that are rechecked at once when the account
 * changes. A background job checks the rest.
 */
const SETTLE_BATCH_SIZE = 5;
/**
 * Number of an account's expired requests that each of its new requests cleans up. More than 1, so that a backlog
 * shrinks.
 */
const SWEEP_BATCH_SIZE = 2;
/**
 * Maximum number of organisations and roles in a request's parties. Bounds the reads needed to remove its requester.
 */
const NAMES_MAX = 500;
/** Maximum number of entries in one page of a query's result. */
export const PAGE_SIZE = 100;
/**
 * Number of characters of requests and inputs after which a page ends. Bounds the query's cost, since other
 * organisations control these sizes.
 */
const PAGE_CHARACTERS = 32_768;
/** The page size limit with the option `inbox`, enough for a hundred ordinary requests. */
const INBOX_PAGE_CHARACTERS = 81_920;

export interface Block extends Moment {
  readonly height: number;
}

/** A pending approval request, as queries return it. */
export interface WaitingRequest extends Pick<
  OpenRequest,
  "status" | "operation" | "requester" | "height" | "expiresAt" | "parties"
> {
  readonly request: string;
  readonly input: unknown;
  /** Accounts whose approvals count, beginning with the requester. */
  readonly approvedBy: readonly string[];
  readonly declinedBy: readonly string[];
  readonly missing: number;
  /**
   * With the option `inbox`, the failure code if the request cannot currently succeed. `pendingApprovals` then omits
   * it.
   */
  readonly blockedBy?: string;
}

/**
 * A request as queries show it. `endHeight` is absent if no transaction has recorded the end. A void request that earlier
 * code would revive also has the fields of a waiting one, with `blockedBy`.
 */
export type RequestView =
  | WaitingRequest
  | (Omit<EndedRequest, "endHeight"> & { readonly request: string; readonly endHeight?: number });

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

export function computeStatus(request: OpenRequest, state: View, now: Moment): "waiting" | "expired" | "void" {
  const change = request.untilChange === undefined ? undefined : state.organisationChanges.get(request.untilChange);
  if (isBeforeExpiry(request, change, state) || !canReachApprovalThreshold(request, state)) return "void";
  if (!isBeforeExpiry(request, now, state)) return "expired";
  const requester = request.approvals[0] as Signer;
  return (hasInbox(state) || requester.loginService) && !findValidRoles(requester, request.parties, state)
    ? "void"
    : "waiting";
}

/** Returns a request by its id, and fails the transaction unless the request is waiting. */
export function requireWaitingRequest(id: string, state: View, now: Moment): OpenRequest {
  const request = peek(state.operationRequests, id) ?? failOperation("NO_REQUEST", "there is no such request");
  const status = request.status === "waiting" ? computeStatus(request, state, now) : request.status;
  return status === "waiting"
    ? (request as OpenRequest)
    : failOperation("REQUEST_ENDED", `the request has ended: ${status}`);
}

/**
 * Returns the remaining roles of an approval's signer; undefined if the signer has lost its key, or a role that the
 * request requires of it. The loss of other roles is ignored, because a single administrator can revoke those, and
 * could thus block their own removal.
 */
function findValidRoles(signer: Signer, parties: readonly NamedParty[], state: View): string[] | undefined {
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

export function endRequest(id: string, request: OpenRequest, status: Ending, state: State, block: Block): void {
  const { operation, requester, height, approvals } = request;
  const names = hasInbox(state) && listSignerNames(request);
  setJson(state.operationRequests, id, { status, operation, requester, height, endHeight: block.height, ...names });
  if (request.digest !== undefined && hasInbox(state)) {
    if (state.requestDigests.get(request.digest) === id) state.requestDigests.delete(request.digest);
    adjustQuotaCounts(request, -1, state);
  }
  const ran = status === "executed" && {
    input: peek(state.requestInputs, id)?.input,
    approvedBy: listNames(approvals),
  };
  state.requestInputs.delete(id);
  state.requestEnded({ request: id, status, operation, requester, height, ...ran, ...names });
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

/** Records the end of a request that has expired or is void. @returns whether it has ended */
export function endIfExpiredOrVoid(id: string, request: OpenRequest, state: State, block: Block): boolean {
  const status = computeStatus(request, state, block);
  if (status !== "waiting") endRequest(id, request, status, state, block);
  return status !== "waiting";
}

/**
 * Starts a job that records the voided requests of an account or an organisation. They are void even before it runs.
 */
export function startVoidRequestsJob(name: string, state: State): void {
  if (!hasInbox(state)) return;
  try {
    state.$voidRequests.cancel(name);
    state.$voidRequests.start(name, { name });
  } catch (error) {
    // Ignore a failure to start the job: a chain without jobs or a full schedule must not prevent a removal.
    if ((error as Error).name !== "TransactionFailed") throw error;
  }
}

/** Ends an account's expired and void requests. @returns the number of those that still wait */
function endExpiredAndVoidRequests(requester: string, state: State, block: Block): number {
  let waiting = 0;
  for (const [id, request] of [...state.operationRequests.by("requester", requester).entries()] as Entry[]) {
    const status = computeStatus(request, state, block);
    if (status !== "waiting") endRequest(id, request, status, state, block);
    else if (findValidRoles(request.approvals[0] as Signer, request.parties, state) !== undefined) waiting++;
    else endRequest(id, request, "void", state, block);
  }
  return waiting;
}

type Entry = [id: string, request: OpenRequest];

export function requireRequestWithinLimits(request: OpenRequest, state: State, block: Block): void {
  const { requester, version, parties } = request;
  let names = 0;
  for (let i = 0; i < parties.length; i++) names += parties[i]!.organisations.length + (parties[i]!.roles?.length ?? 0);
  if (names > NAMES_MAX)
    failOperation(
      "TOO_MANY_ORGANISATIONS",
      `the parties of a request list at most ${NAMES_MAX} organisations and roles in all`,
    );
  if (hasInbox(state)) return enforceQuotas(request, state, block);
  if (endExpiredAndVoidRequests(requester, state, block) >= REQUESTS_MAX)
    failOperation("TOO_MANY_REQUESTS", `${REQUESTS_MAX} requests of ${requester} wait; end some with withdrawApproval`);
  for (const { name, most } of listRequestQuotas(request)) {
    const range = { prefix: [name, version], from: [name, version, block.time + 1], limit: most } as const;
    if (state.operationRequests.by("quota").count(range) === most)
      failOperation(
        "TOO_MANY_REQUESTS",
        `${most} requests ${name} wait; their requesters can end some with withdrawApproval`,
      );
  }
}

/**
 * Fails if a quota of pending requests is full, after ending expired requests. Reads only the oldest requests, so its
 * cost is bounded.
 */
function enforceQuotas(request: OpenRequest, state: State & InboxState, block: Block): void {
  const quotas = listRequestQuotas(request);
  endOldestIfExpired(quotas[0]!.name, state, block);
  for (let i = 0; i < quotas.length; i++) {
    const { name, most } = quotas[i]!;
    if ((peek(state.requestCounts, name) ?? 0) >= most && !endOneOfOldest(name, state, block))
      failOperation(
        "TOO_MANY_REQUESTS",
        `${most} requests ${name} wait; their requesters can end some with withdrawApproval`,
      );
  }
}

/** @param quota the name of the requester's own quota, all of whose requests are counted */
function endOldestIfExpired(quota: string, state: State & InboxState, block: Block): void {
  // Isolated code reads only expired rows. Trusted code keeps the reads for which old blocks were charged.
  if (library.isIsolated && peek(state.requestCounts, quota) === undefined) return;
  const before = library.isIsolated ? ([quota, block.version, block.time + 1] as const) : undefined;
  const oldest = [...state.operationRequests.by("quota").keys({ prefix: [quota], before, limit: SWEEP_BATCH_SIZE })];
  for (const [, version, expiresAt, id] of oldest)
    if (version < block.version || expiresAt <= block.time) endById(id, state, block);
}

/** @returns whether one of a quota's oldest requests was expired or void */
function endOneOfOldest(quota: string, state: State, block: Block): boolean {
  const oldest = [...state.operationRequests.by("quota").keys({ prefix: [quota], limit: REQUESTS_MAX })];
  return oldest.some(([, , , id]) => endById(id, state, block));
}

function endById(id: string, state: State, block: Block): boolean {
  return endIfExpiredOrVoid(id, state.operationRequests.get(id) as OpenRequest, state, block);
}

/** Changes an account. Its requests become void if it loses a role that they require, or the key that signed them. */
export function changeAccount(
  name: string,
  what: "removed" | "roles" | "keys",
  change: Partial<Account>,
  state: State,
  block: Block,
): void {
  const before = getAccount(state, name);
  // A change by an administrator ends the account's logins. Otherwise the next login would return roles to a lost key.
  const after = { ...before, ...(before.logins && { logins: [] }), ...change };
  if (what === "removed") delete after.unconfirmed;
  const demotion = findDemotion(before, after.roles);
  state.namedAccounts.set(name, { ...after, ...demotion });
  state.accountChanged({ account: name, what });
  if (!hasInbox(state)) endExpiredAndVoidRequests(name, state, block);
  else if (demotion || before.keys.some((key) => !after.keys.includes(key))) {
    const first = [...state.operationRequests.by("requester", name).entries({ limit: SETTLE_BATCH_SIZE })] as Entry[];
    for (const [id, request] of first) endIfExpiredOrVoid(id, request, state, block);
    if (first.length === SETTLE_BATCH_SIZE) startVoidRequestsJob(name, state);
  }
}

/**
 * Fails if another account's pending request assigns one of these keys. Requests are public, so the thief of a key
 * could otherwise register each replacement key first.
 */
export function requireKeysNotReserved(keys: readonly string[], { name }: Caller, state: View, now: Moment): void {
  for (const key of keys)
    for (const request of state.operationRequests.by("key", key).values() as Iterable<OpenRequest>)
      if (request.requester !== name && computeStatus(request, state, now) === "waiting")
        failOperation("KEY_TAKEN", `a request of ${request.requester} waits to give out this key; make a new key`);
}

/** Withdraws an account's approval. If the account is the requester, ends the whole request. */
export function withdrawApproval(id: string, { name }: Caller, state: State, block: Block): void {
  const request = requireWaitingRequest(id, state, block);
  if (request.requester === name) return endRequest(id, request, "withdrawn", state, block);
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
  block: Block,
): { status: "waiting" | "declined" } {
  const before = requireWaitingRequest(id, state, block);
  if (!listRemainingParties(before, state).some((party) => isPartyMember(party, signer)))
    failOperation("NOT_A_PARTY", `${signer.name} is no party of this request, or its party has declined already`);
  // An account cannot decline a change to itself, or the thief of its key could block every replacement.
  if (signer.name === before.subject)
    failOperation("OWN_ACCOUNT", `${signer.name} cannot decline a change of its own account`);
  const request = { ...before, declines: [...before.declines, signer] };
  const status = canReachApprovalThreshold(request, state) ? "waiting" : "declined";
  if (status === "waiting") state.operationRequests.set(id, request);
  else endRequest(id, request, status, state, block);
  return { status };
}

/** Returns a failure code if a pending request cannot currently succeed. */
export type FindObstacle = (id: string, request: OpenRequest, state: View, now: Moment) => string | undefined;

export function toRequestView(
  id: string,
  request: OpenRequest | EndedRequest,
  state: View,
  now: Moment,
  findObstacle?: FindObstacle,
  findCodeChange?: (request: OpenRequest) => string | undefined,
): RequestView {
  if (request.status !== "waiting") return { request: id, ...request };
  const { operation, requester, height, expiresAt, parties } = request;
  const status = computeStatus(request, state, now);
  if (status !== "waiting")
    return { request: id, status, operation, requester, height, ...(hasInbox(state) && listSignerNames(request)) };
  const change = findCodeChange?.(request);
  const blockedBy = change ?? findObstacle?.(id, request, state, now);
  const left = listRemainingParties(request, state);
  const approvals = listValidApprovals(request, left, state);
  return {
    request: id,
    status: change === undefined ? status : "void",
    operation,
    requester,
    height,
    input: state.requestInputs.get(id)?.input,
    expiresAt,
    parties,
    approvedBy: listNames(approvals),
    declinedBy: listNames(request.declines),
    missing: request.needed - countApprovals(left, approvals),
    ...(blockedBy !== undefined && { blockedBy }),
  };
}

export interface PendingFilter {
  /** Lists the requests that name this organisation among their approvers. */
  readonly organisation?: string | undefined;
  /** Lists the requests that wait for the approval of this account. */
  readonly account?: string | undefined;
  /**
   * With the option `logins`, lists the requests that logins of this organisation have opened, blocked ones included.
   * They end if its login service is removed or gets another key.
   */
  readonly loginsOf?: string | undefined;
  /** Cursor for paging: the field `next` of the previous page. */
  readonly after?: string | undefined;
  /** With the option `inbox`, the maximum number of requests that the page reads. Default and maximum: 100. */
  readonly limit?: number | undefined;
}

export interface PendingPage {
  /** The waiting requests, in the order in which they expire. */
  readonly requests: readonly WaitingRequest[];
  /** The value of `after` for the next page, if there may be more. Even a short or empty page can have one. */
  readonly next?: string;
}

/**
 * Lists waiting requests. A page is limited by the entries read, not by those returned. Its cursor is an index
 * position, so it stays valid when a request ends.
 */
export function listPendingRequests(
  { organisation, account, loginsOf, after, limit = PAGE_SIZE }: PendingFilter,
  state: View,
  now: Moment,
  findObstacle?: FindObstacle,
): PendingPage {
  rememberReads();
  requireKnownOrganisation(state, organisation);
  requireKnownOrganisation(state, loginsOf);
  const characters = hasInbox(state) ? INBOX_PAGE_CHARACTERS : PAGE_CHARACTERS;
  const caller = account === undefined ? undefined : { name: account, ...getAccount(state, account) };
  if (caller !== undefined) caller.roles = findRolesInForce(state, caller) ?? [];
  const party = organisation ?? loginsOf ?? caller?.organisation ?? ANY_PARTY;
  const [lastExpiry, lastId] = after?.split("-") ?? [];
  const range = {
    prefix: [party] as const,
    from: [party, now.time + 1] as const,
    after: lastId === undefined ? undefined : ([party, Number(lastExpiry), lastId] as const),
  };
  const requests: WaitingRequest[] = [];
  const read = { count: 0, characters: 0, last: "" };
  for (const [, expiresAt, id] of state.operationRequests.by("party").keys(range)) {
    if (read.count++ === limit || read.characters >= characters) return { requests, next: read.last };
    const request = state.operationRequests.get(id) as OpenRequest;
    read.characters += JSON.stringify(request).length;
    read.last = `${expiresAt}-${id}`;
    const requester = request.approvals[0] as Signer;
    if (loginsOf !== undefined && !(requester.loginService && requester.organisation === loginsOf)) continue;
    if (caller !== undefined) {
      if (caller.name === request.requester) continue;
      const parties = listRemainingParties(request, state);
      if (!hasFreePlace(caller, parties, listValidApprovals(request, parties, state))) continue;
    }
    const view = toRequestView(id, request, state, now, findObstacle);
    if (view.status !== "waiting") continue;
    read.characters += JSON.stringify(view.input).length;
    if (view.blockedBy === undefined || loginsOf !== undefined) requests.push(view);
  }
  return { requests };
}
