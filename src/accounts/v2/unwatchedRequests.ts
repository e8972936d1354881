/**
 * Records in passing the ends of requests that no scheduled call watches: those of earlier code, and those of a chain that
 * runs no calls. Their events lack the input, because a large one would fail the transaction that happens to end them.
 */
import { peek } from "../../application/libraryEntries.ts";
import { library } from "../../application/libraryMode.ts";
import { type Block, endRequest, findCancellation, findValidRoles, REQUESTER_CHANGED } from "./approvalRequests.ts";
import { hasInbox, type InboxState, type OpenRequest, type Signer, type State } from "./state.ts";

/** With the option `inbox`, the number of an account's requests that its change rechecks. A job checks the rest. */
const SETTLE_BATCH_SIZE = 5;
/** Number of an account's expired requests that each new one ends. More than 1, so that a backlog shrinks. */
const SWEEP_BATCH_SIZE = 2;
/** Number of requests that are rechecked before a full quota refuses a new one. */
const RECHECKS_MAX = 20;

type Entry = [id: string, request: OpenRequest];

/** Records the end of an unwatched request that has expired or is void. @returns whether the request has ended */
export function endIfExpiredOrVoid(id: string, request: OpenRequest, state: State, block: Block): boolean {
  const ending = findCancellation(request, state, block);
  if (ending && !request.isWatched) endRequest(id, request, ending, state, block);
  return ending !== undefined;
}

/** Starts a job that records the void requests of an account or an organisation. They are void even before it runs. */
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
export function endExpiredAndVoidRequests(requester: string, state: State, block: Block): number {
  let waiting = 0;
  for (const [id, request] of [...state.operationRequests.by("requester", requester).entries()] as Entry[]) {
    if (endIfExpiredOrVoid(id, request, state, block)) continue;
    if (library.followsRules9 || findValidRoles(request.approvals[0] as Signer, request.parties, state)) waiting++;
    else endRequest(id, request, REQUESTER_CHANGED, state, block);
  }
  return waiting;
}

/** With the option `inbox`, ends the requests of an account that has lost a role or a key. */
export function endFirstVoidRequests(requester: string, state: State, block: Block): void {
  const first = [...state.operationRequests.by("requester", requester).entries({ limit: SETTLE_BATCH_SIZE })];
  for (const [id, request] of first as Entry[]) endIfExpiredOrVoid(id, request, state, block);
  if (first.length === SETTLE_BATCH_SIZE) startVoidRequestsJob(requester, state);
}

/** @param quota the name of the requester's own quota, all of whose requests are counted */
export function endOldestIfExpired(quota: string, state: State & InboxState, block: Block): void {
  // Isolated code reads only expired rows. Trusted code keeps the reads for which old blocks were charged.
  if (library.isIsolated && peek(state.requestCounts, quota) === undefined) return;
  const before = library.isIsolated ? ([quota, block.version, block.time + 1] as const) : undefined;
  const oldest = [...state.operationRequests.by("quota").keys({ prefix: [quota], before, limit: SWEEP_BATCH_SIZE })];
  for (const [, version, expiresAt, id] of oldest)
    if (version < block.version || expiresAt <= block.time) endById(id, state, block);
}

/** @returns whether one of a quota's oldest requests was expired or void */
export function endOneOfOldest(quota: string, state: State, block: Block): boolean {
  const oldest = [...state.operationRequests.by("quota").keys({ prefix: [quota], limit: RECHECKS_MAX })];
  return oldest.some(([, , , id]) => endById(id, state, block));
}

function endById(id: string, state: State, block: Block): boolean {
  return endIfExpiredOrVoid(id, state.operationRequests.get(id) as OpenRequest, state, block);
}
