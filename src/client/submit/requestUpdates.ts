/**
 * Tells a repeated call what has become of the approval requests that it has opened or approved, because its receipt says
 * "waiting" for ever.
 */
import { isNonNegativeInteger, isObject, isText } from "../../../base/jsonGuards.ts";
import { findExecution } from "../../../chain/outcomes/executedApproval.ts";
import { REQUEST_QUERY } from "../../../chain/outcomes/keyedCalls.ts";
import { type Ended, isUnexecutedEnd, replaceApproval, type Waiting } from "../../application/approvalRequestSteps.ts";
import { fetchEndingTransaction } from "../approvalRequestHistory.ts";
import type { ClientError } from "../errors.ts";
import { createResponseParser, readWithFailover, WITHOUT_INITIAL_STATE } from "../request/failoverReads.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import type { Patience } from "../request/retryUntil.ts";
import { createAlreadyDoneError, type Placed } from "./outcome.ts";

type Fields = Readonly<Record<string, unknown>>;
/** Runs a linearizable query, and returns its result. */
type RunQuery = (name: string, input: object) => Promise<unknown>;

/** The codes with which an application without version 2 of accounts refuses `requestStatus`. */
const NO_SUCH_QUERY: ReadonlySet<string | undefined> = new Set([
  "UNKNOWN_QUERY",
  "INVALID_INPUT",
  "UNKNOWN_FIELD",
  "QUERY_FAILED",
]);

/**
 * Gives an outcome the results of the requests that have run since. A request that has ended otherwise stays in `waiting`
 * too, so that nobody takes it for done. Throws ClientError.
 */
export async function updateRequests(
  { waiting: steps = [], ...first }: Placed,
  query: RunQuery,
  caller: HttpCaller,
  patience: Patience,
): Promise<Placed> {
  let { result } = first.receipt as Fields;
  const [waiting, ended] = [[] as Waiting[], [] as Ended[]];
  for (const step of steps) {
    const now = await readRequest(step.request, query);
    const { status, missing, blockedBy, endHeight } = now;
    // An application with version 1 of accounts can have its own query `requestStatus`, which lacks that height.
    if (status === "executed" && endHeight !== undefined) {
      const approval = now["approval"] ?? (await fetchApproval(step.request, now, caller, patience));
      if (!isObject(approval)) throw createAlreadyDoneError(first);
      result = replaceApproval(result, step.request, approval);
      continue;
    }
    const isBlocked = isText(blockedBy);
    const isCounted = status === "waiting" && isNonNegativeInteger(missing);
    waiting.push({ ...step, ...(isCounted && { missing }), ...(isBlocked && { blockedBy }) });
    // A request that only the present code blocks shows as void, but waits again under earlier code.
    if (isUnexecutedEnd(status) && !isBlocked)
      ended.push({ status: status as Ended["status"], request: step.request, operation: step.operation });
  }
  const receipt = { ...(first.receipt as { readonly ok: true }), result };
  return { ...first, receipt, ...(waiting.length > 0 && { waiting }), ...(ended.length > 0 && { ended }) };
}

/** A chain before version 9 of the rules has only the application's own query. */
async function readRequest(request: string, query: RunQuery): Promise<Fields> {
  for (const name of [REQUEST_QUERY, "requestStatus"]) {
    try {
      return Object(await query(name, { request })) as Fields;
    } catch (error) {
      const { nodeCode, applicationCode } = (error as ClientError).details;
      if (applicationCode === undefined && !NO_SUCH_QUERY.has(nodeCode)) throw error;
    }
  }
  return {};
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
