/** Refuses a request that names too many approvers, or that exceeds a quota of waiting requests. */
import { peek } from "../../application/libraryEntries.ts";
import type { Block } from "./approvalRequests.ts";
import { failOperation, hasInbox, type InboxState, listRequestQuotas, type OpenRequest, type State } from "./state.ts";
import { endExpiredAndVoidRequests, endOldestIfExpired, endOneOfOldest } from "./unwatchedRequests.ts";

/** Maximum number of pending requests per account, without the option `inbox`. */
const REQUESTS_MAX = 20;
/** Maximum number of organisations and roles in a request's parties. Bounds the reads needed to check the request. */
const NAMES_MAX = 500;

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
  if (!request.isWatched) endOldestIfExpired(quotas[0]!.name, state, block);
  for (let i = 0; i < quotas.length; i++) {
    const { name, most } = quotas[i]!;
    if ((peek(state.requestCounts, name) ?? 0) >= most && !endOneOfOldest(name, state, block))
      failOperation(
        "TOO_MANY_REQUESTS",
        `${most} requests ${name} wait; their requesters can end some with withdrawApproval`,
      );
  }
}
