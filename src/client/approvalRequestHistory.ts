/** Finds the state of an approval request, and the transactions that opened and ended it. */
import type { SearchAnswer } from "../api/transactions.ts";
import { REQUEST_QUERY } from "../../chain/outcomes/keyedCalls.ts";
import {
  parseRequestState,
  readApproversAndDecliners,
  type RequestStep,
  requestStepsOf,
} from "../application/approvalRequestSteps.ts";
import { isNonNegativeInteger, isObject, toFields } from "../../base/jsonGuards.ts";
import { ClientError } from "./errors.ts";

/**
 * The history of an approval request, as reported by a node. It is unverified: check the transactions' proofs before
 * relying on it.
 */
export interface RequestHistory {
  readonly request: string;
  /**
   * `unknown` means that the chain has no record of the request (version 1 of accounts stores none), and that no
   * transaction executed it.
   */
  readonly status: RequestStep["status"] | "unknown";
  /** Why the request has ended without running, as in `requestStatus`. */
  readonly reason?: string;
  /** True while the reservation of an ended request is still held, because the application's `release` has failed. */
  readonly isUnreleased?: true;
  /** The failure code for which the operation of a waiting request cannot run at present. */
  readonly blockedBy?: string;
  /** Ids of the transactions that opened and ended the request; each is absent if the search did not find it. */
  readonly requestedIn?: string;
  readonly endedIn?: string;
  /** The operation with its input, such as `{ transfer: { lot: "a" } }`; absent without `requestedIn`. */
  readonly operation?: Readonly<Record<string, unknown>>;
  /**
   * Accounts that approved and declined. Once the request ends, they are retained only with the accounts option
   * `inbox`.
   */
  readonly approvedBy?: readonly string[];
  readonly declinedBy?: readonly string[];
}

/** False for an id that is no request's, such as a mistyped one in an `approve` that has failed. */
export function isKnownRequest({ status, requestedIn }: RequestHistory): boolean {
  return status !== "unknown" || requestedIn !== undefined;
}

/** Runs a query, and returns its result. */
export type RunQuery = (name: string, input: object) => Promise<unknown>;

/** @param get fetches a path from a node as JSON */
export function toRunQuery(get: (path: string) => Promise<unknown>): RunQuery {
  return async (name, input) =>
    toFields(await get(`/v1/query/${name}?input=${encodeURIComponent(JSON.stringify(input))}`))["result"];
}

/**
 * Fetches the record of a request; `{}` if there is none.
 * @param hasNoRecords whether an error means that the chain lacks a query
 * @param queries the queries to try. A chain before version 9 of the rules has only the application's own.
 */
export async function fetchRequestRecord(
  request: string,
  query: RunQuery,
  hasNoRecords: (error: unknown) => boolean,
  queries = [REQUEST_QUERY, "requestStatus"],
): Promise<Readonly<Record<string, unknown>>> {
  for (const name of queries) {
    try {
      return toFields(await query(name, { request }));
    } catch (error) {
      if (!hasNoRecords(error)) throw error;
    }
  }
  return {};
}

/** Maximum number of searches for one approval request. Each scans up to 2,000 blocks. */
const SEARCHES_MAX = 25;

/**
 * Fetches the status of an approval request, and searches for the transactions that opened and ended it.
 * @param get fetches a path from a node as JSON
 * @param hasNoRecords whether an error from `get` means that the application lacks the query `requestStatus`
 */
export async function fetchRequestHistory(
  request: string,
  get: (path: string) => Promise<unknown>,
  hasNoRecords: (error: unknown) => boolean,
): Promise<RequestHistory> {
  const record = await fetchRequestRecord(request, toRunQuery(get), hasNoRecords, ["requestStatus"]);
  const { height, endHeight } = record;
  const { missing: _missing, ...state }: { missing?: number } & Pick<RequestHistory, "status"> = parseRequestState(
    record,
  ) ?? { status: "unknown" };
  let history: RequestHistory = { request, ...state, ...readApproversAndDecliners(record) };

  /** Searches one page of transactions, and returns the next cursor, or null at the end. */
  const search = async (before: string): Promise<string | null> => {
    const page = (await get(
      `/v1/transactions?request=${request}&limit=100${before && `&before=${before}`}`,
    )) as SearchAnswer;
    for (const { id, receipt, transaction, height: foundAt } of page.transactions) {
      const steps = requestStepsOf(receipt).filter((each) => each.request === request);
      const end = steps.find((each) => each.status !== "waiting");
      if (end !== undefined) history = { ...history, status: end.status, endedIn: id };
      // Skip transactions above the height at which the request was opened: they can only have joined the existing
      // request.
      if (isNonNegativeInteger(height) && foundAt > height) continue;
      const mayBeSingle = height === endHeight && end?.status === "executed" && end.declinedBy !== undefined;
      const step = steps.find((each) => each.status === "waiting") ?? (mayBeSingle ? end : undefined);
      if (step === undefined) continue;
      const operations = transaction.operations ?? [];
      // Skip transactions that approve the request. The opening transaction may mention the request's id, but never
      // approves it.
      if (!mayBeSingle && operations.some((each) => approvesRequest(request, each))) continue;
      const named = operations.filter((each) => isObject(each) && step.operation in each);
      if (named.length === 0 && !mayBeSingle) continue;
      const isOnly = named.length === 1;
      const { operation: _, ...known } = history;
      history = { ...known, requestedIn: id, ...(isOnly && { operation: named[0] as Record<string, unknown> }) };
    }
    return page.next;
  };

  if (isNonNegativeInteger(endHeight)) await search(String(endHeight + 1));
  let next: string | null = isNonNegativeInteger(height) ? String(height + 1) : "";
  for (let left = SEARCHES_MAX; left > 0 && next !== null && history.requestedIn === undefined; left--)
    next = await search(next);
  return history;
}

/**
 * Fetches the transaction that has ended a request; undefined if the node lacks it.
 * @param endHeight the field of `requestStatus`, which also counts the blocks of the chains before a recovery
 */
export async function fetchEndingTransaction(
  request: string,
  endHeight: unknown,
  genesis: Readonly<Record<string, unknown>>,
  get: (path: string) => Promise<unknown>,
): Promise<SearchAnswer["transactions"][number] | undefined> {
  const { applicationHeight = 0 } = Object(genesis["continues"]) as { readonly applicationHeight?: number };
  if (!isNonNegativeInteger(endHeight) || endHeight <= applicationHeight) return undefined;
  const height = endHeight - applicationHeight;
  const page = await get(`/v1/transactions?request=${request}&limit=100&before=${height + 1}`).catch((error: unknown) =>
    error instanceof ClientError && error.details.nodeCode === "BLOCKS_GONE"
      ? undefined
      : Promise.reject(error as Error),
  );
  // Approvals that have failed can follow it in its block.
  return (page as SearchAnswer | undefined)?.transactions.find(
    (each) => each.height === height && requestStepsOf(each.receipt).some((step) => step.request === request),
  );
}

function approvesRequest(request: string, operation: unknown): boolean {
  return isObject(operation) && isObject(operation["approve"]) && operation["approve"]["request"] === request;
}
