/** Queries of an application. A short input goes into the URL, and a long input into the body of a POST. */
import type { HttpCaller } from "../request/httpRequest.ts";
import { type WithDeadline, readWithFailover, type ReadResult } from "../request/failoverReads.ts";
import type { OnStale } from "../request/staleResponses.ts";
import { isNonNegativeInteger, isObject } from "../../../base/jsonGuards.ts";
import type { QueryOptions } from "../typedApplication.ts";
import type { QueryBatcher } from "./queryBatcher.ts";

/** Longest URL of a GET, in characters. Proxies commonly refuse more than 8,000. */
const URL_LENGTH_MAX = 4_000;

export interface Query {
  readonly name: string;
  /** The input as JSON. */
  readonly input: string;
}

/** The option by which `seal` asks only the nodes of the user's organisation. */
export interface OwnNodesOption {
  readonly own?: { readonly urls: readonly string[] | undefined; readonly refuse: (message: string) => never };
}

export interface QueryResponse {
  readonly result: unknown;
  /** Height and chain of the state that was read. */
  readonly height: number;
  readonly chainId: string | undefined;
  /** The node's current time; undefined if the query did not read the time. */
  readonly now: number | undefined;
}

/**
 * Tries the nodes in turn until an answer is recent enough. Throws ClientError.
 * @param minHeightOf returns the lowest acceptable height for an answer from the given chain
 */
export async function sendQuery(
  { name, input }: Query,
  options: QueryOptions & WithDeadline & { readonly onStale?: OnStale; readonly batcher?: QueryBatcher },
  caller: HttpCaller,
  minHeightOf = (_chainId: string | undefined): number => options.minHeight ?? caller.writtenHeight,
): Promise<QueryResponse> {
  const take = (body: unknown, chainId: string | undefined): ReadResult<QueryResponse> => {
    const value = parseQueryResponse(body, chainId);
    if (value === undefined) return { kind: "invalid" };
    const minHeight = minHeightOf(chainId);
    return value.height < minHeight ? { kind: "behind", height: value.height, minHeight } : { kind: "value", value };
  };
  const { at = "irreversible", linearizable = false, batcher } = options;
  const state = `at=${at}${linearizable ? "&linearizable=true" : ""}`;
  const withInput = `/v1/query/${name}?input=${encodeURIComponent(input)}&${state}`;
  if (withInput.length <= URL_LENGTH_MAX) {
    const json = `{"name":${JSON.stringify(name)},"input":${input}}`;
    const exchange: HttpCaller["exchange"] = (node, request) =>
      batcher?.exchange(node, request, json, state) ?? caller.exchange(node, request);
    return readWithFailover(withInput, { ...options, sender: { exchange } }, caller, take);
  }

  return readWithFailover(`/v1/query/${name}?${state}`, { ...options, method: "POST", body: input }, caller, take);
}

/** Parses the response to a query; undefined if it is malformed. */
export function parseQueryResponse(body: unknown, chainId: string | undefined): QueryResponse | undefined {
  if (!isObject(body) || !("result" in body) || !isNonNegativeInteger(body["height"])) return undefined;
  const result = body["isUndefined"] === true ? undefined : body["result"];
  return { result, height: body["height"], chainId, now: typeof body["now"] === "number" ? body["now"] : undefined };
}
