/** Shows and lists approval requests for queries. */
import { rememberReads } from "../../application/libraryEntries.ts";
import { countApprovals } from "./approvalParties.ts";
import {
  findCancellation,
  hasFreePlace,
  listNames,
  listRemainingParties,
  listSignerNames,
  listValidApprovals,
} from "./approvalRequests.ts";
import { findRolesInForce, getAccount, requireKnownOrganisation } from "./members.ts";
import {
  ANY_PARTY,
  type Caller,
  type EndedRequest,
  FIRST_QUOTA,
  hasInbox,
  type Moment,
  type OpenRequest,
  type Signer,
  toInboxName,
  type View,
} from "./state.ts";

/** Maximum number of entries in one page of a query's result. */
export const PAGE_SIZE = 100;
/**
 * Number of characters of requests and inputs after which a page ends. Bounds the query's cost, since other
 * organisations control these sizes.
 */
const PAGE_CHARACTERS = 32_768;
/** The page size limit with the option `inbox`, enough for a hundred ordinary requests. */
const INBOX_PAGE_CHARACTERS = 81_920;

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
  /** The failure code if the present code or state lets no approval succeed. `pendingApprovals` then omits the request. */
  readonly blockedBy?: string;
}

/** A request as queries show it. `endHeight` is absent until a transaction has recorded the end. */
export type RequestView =
  | WaitingRequest
  | (Omit<EndedRequest, "endHeight"> & { readonly request: string; readonly endHeight?: number });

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
  const ending = findCancellation(request, state, now);
  if (ending)
    return { request: id, ...ending, operation, requester, height, ...(hasInbox(state) && listSignerNames(request)) };
  const blockedBy = findCodeChange?.(request) ?? findObstacle?.(id, request, state, now);
  const left = listRemainingParties(request, state);
  const approvals = listValidApprovals(request, left, state);
  return {
    request: id,
    status: "waiting",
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
  const last = lastId === undefined ? undefined : ([Number(lastExpiry), lastId] as const);
  const places =
    caller && !organisation && !loginsOf && areAllInInboxes(state)
      ? listInboxPlaces(caller, last, limit + 1, state, now)
      : listPartyPlaces(party, last, state, now);
  const requests: WaitingRequest[] = [];
  const read = { count: 0, characters: 0, last: "" };
  for (const [expiresAt, id] of places) {
    if (read.count++ === limit || read.characters >= characters) return { requests, next: read.last };
    const request = state.operationRequests.get(id) as OpenRequest | EndedRequest;
    read.characters += JSON.stringify(request).length;
    read.last = `${expiresAt}-${id}`;
    // Code of release 0.8.0 leaves the rows of inboxes behind when it ends a request.
    if (request.status !== "waiting") continue;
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

/** The position of a request in a list. */
type Place = readonly [expiresAt: number, id: string];

function* listPartyPlaces(party: string, last: Place | undefined, state: View, now: Moment): Generator<Place> {
  const range = { prefix: [party], from: [party, now.time + 1], after: last && [party, ...last] } as const;
  for (const [, expiresAt, id] of state.operationRequests.by("party").keys(range as never)) yield [expiresAt, id];
}

/** Whether every waiting request is listed by those who can approve it. Unwatched ones are listed by quotas instead. */
function areAllInInboxes(state: View): boolean {
  return hasInbox(state) && state.operationRequests.by("quota").count({ from: [FIRST_QUOTA], limit: 1 }) === 0;
}

/** Lists the first requests that name an account, one of its roles, or any account of its organisation. */
function listInboxPlaces(caller: Caller, last: Place | undefined, limit: number, state: View, now: Moment): Place[] {
  const { name, organisation, roles } = caller;
  const inboxes = [
    toInboxName(name),
    toInboxName(organisation),
    ...roles.map((each) => toInboxName(organisation, each)),
  ];
  const places = new Map<string, Place>();
  for (const inbox of inboxes) {
    const range = { prefix: [inbox], from: [inbox, 0, now.time + 1], after: last && [inbox, 0, ...last], limit };
    for (const [, , expiresAt, id] of state.operationRequests.by("quota").keys(range as never))
      places.set(id, [expiresAt, id]);
  }
  return [...places.values()].sort((a, b) => a[0] - b[0] || (a[1] < b[1] ? -1 : 1));
}
