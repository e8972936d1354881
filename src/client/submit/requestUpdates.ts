/**
 * Tells what has become of the approval requests that a transaction has opened or approved, because its receipt says
 * "waiting" for ever.
 */
import { isObject } from "../../../base/jsonGuards.ts";
import { findExecution } from "../../../chain/outcomes/executedApproval.ts";
import {
  type Ended,
  parseRequestState,
  replaceApproval,
  updateRequestStep,
  type Waiting,
} from "../../application/approvalRequestSteps.ts";
import { fetchEndingTransaction, fetchRequestRecord, type RunQuery } from "../approvalRequestHistory.ts";
import type { ClientError } from "../errors.ts";
import { createResponseParser, readWithFailover, WITHOUT_INITIAL_STATE } from "../request/failoverReads.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import type { Patience } from "../request/retryUntil.ts";
import { createAlreadyDoneError, type Placed } from "./outcome.ts";

type Fields = Readonly<Record<string, unknown>>;

/** The codes with which an application without version 2 of accounts refuses `requestStatus`. */
const NO_SUCH_QUERY: ReadonlySet<string | undefined> = new Set([
  "UNKNOWN_QUERY",
  "INVALID_INPUT",
  "UNKNOWN_FIELD",
  "QUERY_FAILED",
]);

/** Whether a query has failed because the chain keeps no such record of requests. */
export function lacksRequestRecords(error: unknown): boolean {
  const { nodeCode, applicationCode } = (error as ClientError).details ?? {};
  return applicationCode !== undefined || NO_SUCH_QUERY.has(nodeCode);
}

/**
 * Takes the requests that have run since out of `waiting`. A request that has ended otherwise is in `ended`, and stays
 * in `waiting` too, so that nobody takes it for done. Throws ClientError.
 * @param onExecuted receives the record of each request that has run
 */
export async function updateRequests<T extends Placed>(
  { waiting: steps = [], ...placed }: T,
  query: RunQuery,
  onExecuted?: (request: string, record: Fields) => Promise<void>,
): Promise<T> {
  const [waiting, ended] = [[] as Waiting[], [] as Ended[]];
  for (const step of steps) {
    const record = await fetchRequestRecord(step.request, query, lacksRequestRecords);
    const now = updateRequestStep(step, parseRequestState(record));
    if (now.status === "executed") await onExecuted?.(step.request, record);
    else if (now.status === "waiting") waiting.push(now);
    else {
      waiting.push(step);
      ended.push(now);
    }
  }
  return { ...placed, ...(waiting.length > 0 && { waiting }), ...(ended.length > 0 && { ended }) } as Placed as T;
}

/** Updates the requests of a repeated call, and gives it the results of those that have run. Throws ClientError. */
export async function updateRepeatedCall(
  first: Placed,
  query: RunQuery,
  caller: HttpCaller,
  patience: Patience,
): Promise<Placed> {
  let { result } = first.receipt as Fields;
  const updated = await updateRequests(first, query, async (request, record) => {
    const approval = record["approval"] ?? (await fetchApproval(request, record, caller, patience));
    if (!isObject(approval)) throw createAlreadyDoneError(first);
    result = replaceApproval(result, request, approval);
  });
  return { ...updated, receipt: { ...(first.receipt as { readonly ok: true }), result } };
}

/** Before version 9 of the rules, only the block of the last approval has a request's result. */
async function fetchApproval(
  request: string,
  { endHeight, approvedBy }: Fields,
  caller: HttpCaller,
  patience: Patience,
): Promise<Fields | undefined> {
  const get = (path: string, more = {}) =>
    readWithFailover(path, { ...patience, ...more }, caller, createResponseParser(isObject));
  const genesis = await get("/v1/genesis", { accept: WITHOUT_INITIAL_STATE });
  const ending = await fetchEndingTransaction(request, endHeight, genesis, get);
  const approval = findExecution((Object(ending?.receipt) as Fields)["result"], request);
  // The outcomes of `approveEach` lack these fields of an approval.
  return approval && { approvedBy, missing: 0, ...approval };
}
