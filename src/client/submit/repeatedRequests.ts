/**
 * Tells a repeated call what has become of the approval requests that its first transaction has opened or approved. That
 * transaction's receipt says "waiting" for ever, and its key says "used" even while the operation has not run.
 */
import { isObject } from "../../../base/jsonGuards.ts";
import {
  describeRequestStep,
  type Ended,
  isUnexecutedEnd,
  type Waiting,
} from "../../application/approvalRequestSteps.ts";
import { stringifySorted } from "../../application/json.ts";
import type { fetchEndingTransaction } from "../approvalRequestHistory.ts";
import { describeDoneCall, findDoubt, type Placed, type Warned } from "./outcome.ts";

/** Maximum number of pages of waiting requests that are searched for one call. */
const PAGES_MAX = 25;

/** The reads that this file needs. They throw ClientError. */
export interface RequestReader {
  /** Runs a linearizable query; undefined if the application lacks it. */
  readonly query: (name: string, input: unknown) => Promise<unknown>;
  /** Fetches the transaction that has ended a request; undefined if no node has it. */
  readonly findEnding: (request: string, endHeight: unknown) => ReturnType<typeof fetchEndingTransaction>;
}

type Fields = Readonly<Record<string, unknown>>;

/**
 * Gives an outcome the results of the requests that have been executed since. A request that has ended without running stays
 * in `waiting`, so that nobody takes it for done, and gets a warning.
 * A request that was executed during the call stays too, so that a quick approver does not change a first submission's answer.
 * If no node has the result of an executed request, the outcome loses its receipt, which would say that it waits.
 */
export async function updateRequests(first: Placed, reader: RequestReader): Promise<Placed & Warned> {
  const { waiting: steps = [], receipt, ...outcome } = first;
  if (steps.length === 0 || !isObject(receipt)) return first;
  let { result } = receipt as Fields;
  let lacksResult = false;
  const [waiting, warnings] = [[] as Waiting[], [] as string[]];
  for (const step of steps) {
    const { request } = step;
    const now = Object(await reader.query("requestStatus", { request })) as Fields;
    const { status, blockedBy, endHeight } = now;
    // An application with version 1 of accounts can have its own query of that name, with other fields and statuses.
    if (status === "executed" && endHeight !== undefined) {
      const ending = await reader.findEnding(request, endHeight);
      if (ending && findDoubt(first)?.isDuringCall?.(ending.time)) {
        waiting.push(step);
        continue;
      }
      const approval = findExecution((Object(ending?.receipt) as Fields)["result"], request);
      lacksResult ||= approval === undefined;
      // The outcomes of `approveEach` lack these fields of an approval.
      result = replaceApproval(result, request, { approvedBy: now["approvedBy"], missing: 0, ...approval });
      continue;
    }
    waiting.push(step);
    // A request that only the present code blocks shows as void, but waits again under earlier code.
    if (isUnexecutedEnd(status) && blockedBy === undefined)
      warnings.push(`${step.operation} ${describeRequestStep({ ...step, status } as Ended)} (request ${request})`);
  }
  if (lacksResult && waiting.length === 0) return { ...outcome, warning: describeDoneCall(first) };
  return {
    ...outcome,
    ...(!lacksResult && { receipt: { ...receipt, result } }),
    ...(waiting.length > 0 && { waiting }),
    ...(warnings.length > 0 && { warning: warnings.join("; ") }),
  };
}

/** Finds the approval that has executed a request in the result of one operation, of a list, or of `approveEach`. */
export function findExecution(result: unknown, request: string): Fields | undefined {
  return [result]
    .flat(2)
    .find((each): each is Fields => isObject(each) && each["request"] === request && each["status"] === "executed");
}

function replaceApproval(result: unknown, request: string, approval: unknown): unknown {
  if (Array.isArray(result)) return result.map((each) => replaceApproval(each, request, approval));
  return isObject(result) && result["request"] === request && result["status"] === "waiting" ? approval : result;
}

/** Finds the requests that a call without a receipt has opened or joined at a height, and that still wait. */
export async function findWaitingRequests(
  { author, operations }: { readonly author: string; readonly operations: readonly Fields[] },
  height: number,
  reader: RequestReader,
): Promise<Waiting[]> {
  const account = await reader.query("accountOfKey", { key: author });
  if (!isObject(account) || account["organisation"] === undefined) return [];
  const calls = new Set(operations.map(({ name, value }) => stringifySorted([name, value])));
  const { name: caller, organisation } = account;
  // Only with the option `inbox` does a call join an identical request, and only then does the query take a limit.
  const mayJoin = (await reader.query("pendingApprovals", { organisation, limit: 1 })) !== undefined;
  const isOfCall = ({ requester, height: openedAt }: Fields): boolean =>
    mayJoin
      ? String(requester).split("/")[0] === organisation && Number(openedAt) <= height
      : requester === caller && openedAt === height;
  const found: Waiting[] = [];
  for (let left = PAGES_MAX, after: unknown; left > 0; left--) {
    const page = await reader.query("pendingApprovals", { organisation, after });
    const { requests = [], next } = Object(page) as {
      readonly requests?: (Waiting & Fields)[];
      readonly next?: string;
    };
    for (const { request, operation, missing, ...rest } of requests) {
      if (isOfCall(rest) && calls.has(stringifySorted([operation, rest["input"]])))
        found.push({ status: "waiting", request, operation, missing });
    }
    if ((after = next) === undefined) break;
  }
  return found;
}
