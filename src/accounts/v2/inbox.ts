/** The operations and the job that the option `inbox` adds. */
import type { AboutRequests } from "../../application/approvalTypes.ts";
import { type CallContext, type DefinedApplication, fail } from "../../application/index.ts";
import { getExecutionContext, findOperation, currentCall } from "../../application/running/operations.ts";
import { runBatchItems } from "../../application/running/runBatchItems.ts";
import { object, shape, type Shape, text } from "../v1/shapes.ts";
import { allow, approveGuard } from "./guards.ts";
import type { Approval, Voided } from "./approvalRule.ts";
import { approveRequest, failIfVoid, runWithApprovals } from "./approving.ts";
import { findRequestBlocker } from "./requestObstacles.ts";
import { findLoginSigner, findSigner, requireSigner } from "./members.ts";
import { countApprovals } from "./approvalParties.ts";
import {
  listValidApprovals,
  hasFreePlace,
  isApprovalNeeded,
  isSecondLogin,
  listRemainingParties,
  requireWaitingRequest,
} from "./approvalRequests.ts";
import { type FindObstacle, PAGE_SIZE } from "./requestViews.ts";
import { endIfExpiredOrVoid } from "./unwatchedRequests.ts";
import { failUnconfirmed, findSharedAdmin, type SharedAdmin } from "./confirmations.ts";
import {
  type AccountParts,
  INBOX_PARTS,
  type NamedParty,
  type OpenRequest,
  failOperation,
  type Signer,
  type State,
  type View,
} from "./state.ts";

/**
 * The outcome of one request in `approveEach`. `failed` has changed nothing. `skipped` exceeded the transaction's
 * capacity, so send it again.
 */
export type ApprovalOutcome =
  | { readonly request: string; readonly status: "executed"; readonly result?: unknown }
  | { readonly request: string; readonly status: "waiting"; readonly missing: number }
  | Voided
  | {
      readonly request: string;
      readonly status: "failed";
      readonly error: { readonly code: string; readonly message: string };
    }
  | { readonly request: string; readonly status: "skipped" };

export type InboxOperations = {
  readonly approveEach: {
    readonly input: { requests: readonly string[] };
    readonly result: ApprovalOutcome[];
  } & AboutRequests;
  /** Runs a pending request as if all required accounts had approved it. Succeeds only in a dry run. */
  readonly previewRequest: { readonly input: { request: string }; readonly result: Approval } & AboutRequests;
};

export const requestIdShape = text(/^[0-9a-f]{64}$/, "the id of a request, 64 hex digits");

const isPageSize = (size: unknown): boolean => Number.isInteger(size) && Number(size) >= 1 && Number(size) <= PAGE_SIZE;

export const pageSizeShape: Shape<number> = shape({ type: "integer", minimum: 1, maximum: PAGE_SIZE }, (value) =>
  isPageSize(value) ? undefined : { message: `must be a whole number from 1 to ${PAGE_SIZE}`, path: [] },
);

const requestIdsShape: Shape<readonly string[]> = shape(
  { type: "array", items: requestIdShape.json, minItems: 1, maxItems: PAGE_SIZE },
  (value) =>
    Array.isArray(value) && isPageSize(value.length) && !value.some(requestIdShape.issueOf)
      ? undefined
      : { message: `must be a list of 1 to ${PAGE_SIZE} ids of requests`, path: [] },
);

export const findRequestBlockerInQuery: FindObstacle = (id, request, state, now) =>
  findRequestBlocker(id, request, currentCall.operations?.get(request.operation), state, now);

export function addInbox(application: DefinedApplication<AccountParts, {}, {}>): void {
  application.parts(INBOX_PARTS).failures("ONLY_DRY_RUN", "REQUEST_EXISTS");
  application.job("$voidRequests", object({ name: text(/^[a-z0-9/-]+$/, "an account or an organisation") }), {
    over: ({ name }, { operationRequests }) => operationRequests.by(name.includes("/") ? "requester" : "party"),
    range: ({ name }) => ({ prefix: [name] as const }),
    each: ([key, request], state, context) =>
      void endIfExpiredOrVoid(key.at(-1) as string, request as OpenRequest, state, context),
  });
  application
    .operation("approveEach", object({ requests: requestIdsShape }), approveGuard, (input, state, context) =>
      approveEach(input.requests, state, context),
    )
    .operation("previewRequest", object({ request: requestIdShape }), allow(), (input, state, context) =>
      previewRequest(input.request, state, context),
    );
}

function approveEach(
  ids: readonly string[],
  state: State,
  context: CallContext & { readonly isAlone: boolean },
): ApprovalOutcome[] {
  const run = (request: string): ApprovalOutcome => {
    // Look up the signer each time, because an earlier request in the list may have revoked the approver's role or key.
    const approval = approveRequest(request, requireSigner(state, context), state, context, true);
    if (approval.status === "void") return approval;
    if (approval.status === "waiting") return { request, status: "waiting", missing: approval.missing };
    return { request, status: "executed", ...(approval.result !== undefined && { result: approval.result }) };
  };
  // If the transaction has other operations, they may rely on the approvals, so any failure fails the whole
  // transaction.
  if (!context.isAlone) return ids.map(run);
  return runBatchItems<string, ApprovalOutcome>(ids, context, {
    run,
    onFailed: (request, error) => ({ request, status: "failed", error }),
    onSkipped: (request) => ({ request, status: "skipped" }),
  });
}

/**
 * Runs a request in a dry run as if it were approved. The missing approvals come from the author and other real
 * accounts, because operations and nested guards read them.
 */
function previewRequest(id: string, state: State, context: CallContext): Approval | Voided {
  if (getExecutionContext(context).isDryRun !== true) fail("ONLY_DRY_RUN", "previewRequest works only in a dry run");
  const request = requireWaitingRequest(id, state, context);
  const obstacle = findRequestBlocker(id, request, findOperation(context, request.operation), state, context);
  if (obstacle !== undefined) fail(obstacle, "the request cannot succeed at present");
  const parties = listRemainingParties(request, state);
  const approvals = listValidApprovals(request, parties, state);
  const isComplete = (): boolean => countApprovals(parties, approvals) >= request.needed;
  const author = requireSigner(state, context);
  if (isApprovalNeeded(author, parties, approvals)) approvals.push(author);
  let unconfirmed: SharedAdmin | undefined;
  for (const party of parties) {
    // Try at most `needed` accounts per party. That suffices even if some already count for another party.
    const tried = new Set<string>();
    for (const signer of listSignersInParty(party, state)) {
      if (isComplete()) break;
      if (isSecondLogin(signer, approvals)) continue;
      const shared = findSharedAdmin(signer, parties, approvals);
      if (shared && hasFreePlace(signer, parties, approvals)) unconfirmed ??= shared;
      if (shared) continue;
      if (tried.add(signer.name).size > request.needed) break;
      if (isApprovalNeeded(signer, parties, approvals)) approvals.push(signer);
    }
  }
  if (!isComplete() && unconfirmed) failUnconfirmed(unconfirmed, state);
  if (!isComplete()) failOperation("APPROVALS_MISSING", "the parties have too few accounts that could approve");
  return failIfVoid(runWithApprovals(id, request, approvals, state, context));
}

function* listSignersInParty({ organisations, roles, account }: NamedParty, state: View): Generator<Signer> {
  const { namedAccounts } = state;
  const listNames = (organisation: string): Iterable<string>[] =>
    roles?.map((role) => namedAccounts.by("role", [organisation, role]).keys()) ?? [
      namedAccounts.keys({ prefix: `${organisation}/` }),
    ];
  for (const names of account === undefined ? organisations.flatMap(listNames) : [[account]])
    for (const name of names) {
      const found = namedAccounts.get(name);
      const signer = found?.logins?.[0]
        ? findLoginSigner(state, name, found, found.logins[0].key)
        : findSigner(state, found?.keys[0] ?? "");
      if (signer !== undefined) yield signer;
    }
}
