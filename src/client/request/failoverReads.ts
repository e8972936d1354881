/** Reads from one node after another until one answers. */
import type { NodeResponse, HttpCaller, HttpRequest, NoResponse } from "./httpRequest.ts";
import { RESPONSE_MAX_BYTES } from "./responseLimits.ts";
import { checkOptions } from "../arguments.ts";
import { ClientError } from "../errors.ts";
import type { PooledNode } from "./nodePool.ts";
import { type RequestFailure, classifyFailure } from "./requestFailures.ts";
import { explainIfUnsupportedRelease } from "./unsupportedRelease.ts";
import { backoffMs, type Platform } from "./platform.ts";
import { type OnStale, createStaleNodeError } from "./staleResponses.ts";
import { parseJson } from "../../../base/jsonGuards.ts";

export interface ReadOptions {
  /** Time limit for the read, ms. Default: 30,000. */
  readonly timeoutMs?: number | undefined;
  /** Size limit of an answer. Default: 500 MiB. */
  readonly maxBytes?: number;
  readonly signal?: AbortSignal | undefined;
  /**
   * Whether to skip stale nodes (which may lack the newest blocks), and to call `onStale` if all are stale. Default:
   * true for blocks, transactions, proofs and the state; false for data about the node itself, such as its status.
   */
  readonly current?: boolean;
}

/** Request paths whose responses depend on the newest blocks, so that by default reads avoid stale nodes. */
const CHAIN_DEPENDENT_PATHS = /^\/v1\/(?:kv|query|collections\/|changes|transactions|proofs|blocks(?!\/rejected))/;
/** Time limit for a node that is tried in place of a stale node, and the pause before it is tried again. */
const STALE_FAILOVER_MS = 3_000;

/** Options of a call whose requests share one deadline. */
export interface WithDeadline {
  /** Deadline of the whole call, ms since the epoch. */
  readonly deadline?: number;
}

export function withDeadline<T extends { readonly timeoutMs?: number | undefined }>(
  options: T,
  defaultMs: number,
  { now }: Pick<Platform, "now">,
): T & WithDeadline {
  return { ...options, deadline: now() + (options.timeoutMs ?? defaultMs) };
}

/** Value of the header `accept` that requests the genesis without its initial state. */
export const WITHOUT_INITIAL_STATE = "application/json; initial-state=omit";

/** Attempts per node before a read fails. The number is small, so that a permanent failure is reported early. */
const ATTEMPTS_PER_NODE = 2;
export const TIMEOUT_MS = 30_000;
/** Timeout of a request to one node when the client has other nodes to fail over to. */
const NODE_TIMEOUT_MS = 10_000;
/** How long a read waits for a node to reach the required height, and the longest pause between retries meanwhile. */
export const CATCH_UP_TIMEOUT_MS = 10_000;
const CATCH_UP_POLL_MS = 200;

/**
 * Result of parsing a response. On `behind` (node below the required height) or `invalid`, the read tries the next
 * node.
 */
export type ReadResult<T> =
  | { readonly kind: "value"; readonly value: T }
  | { readonly kind: "behind"; readonly height: number; readonly minHeight: number }
  | { readonly kind: "invalid" };

/**
 * Sends a read to one node after another until one gives a value. `take` parses a successful response, and `refused`
 * may turn an error response into a value. Throws ClientError: UNREACHABLE, TIMEOUT, ABORTED, REFUSED, ANSWER_INVALID,
 * BEHIND, UNSUPPORTED.
 */
export async function readWithFailover<T>(
  path: string,
  given: ReadOptions &
    WithDeadline & {
      readonly method?: "POST";
      readonly body?: string | undefined;
      readonly accept?: string;
      readonly onStale?: OnStale;
      /** Replaces the default transport, for instance to batch queries. */
      readonly sender?: Pick<HttpCaller, "exchange">;
    },
  caller: HttpCaller,
  take: (body: unknown, chainId: string | undefined) => ReadResult<T>,
  refused?: (failure: Extract<RequestFailure, { readonly kind: "refused" }>) => ReadResult<T> | undefined,
): Promise<T> {
  const options = checkOptions(given);
  const { nodes, platform } = caller;
  const { maxBytes = RESPONSE_MAX_BYTES, signal, method = "GET", body, accept, sender = caller } = options;
  const now = platform.now();
  const { deadline = now + (options.timeoutMs ?? TIMEOUT_MS), timeoutMs = Math.max(0, deadline - now) } = options;
  const { current = CHAIN_DEPENDENT_PATHS.test(path) && (method === "GET" || path.startsWith("/v1/query/")) } = options;
  const valueIn = (node: PooledNode, answer: NodeResponse | NoResponse): ReadResult<T> | undefined => {
    if (answer.kind === "answer" && answer.status === 200) return parseResponseBody(answer, take);
    const failure = classifyFailure(node, answer, nodes);
    return failure.kind === "refused" ? refused?.(failure) : undefined;
  };
  /** Tries the other nodes once if a response is stale. If none is current, calls `onStale` and returns undefined. */
  const instead = async (
    node: PooledNode,
    answer: NodeResponse | NoResponse,
  ): Promise<{ readonly value: T } | undefined> => {
    if (!current || answer.kind !== "answer" || answer.stale === undefined) return undefined;
    const asking = { path, method, body, accept, maxBytes, signal } as const;
    const better = await readFromFreshNode(node, asking, deadline, caller, valueIn);
    if (better === undefined) (options.onStale ?? caller.onStale)(createStaleNodeError(node.url, answer.stale));
    return better;
  };
  const causes: string[] = [];
  let last: ClientError | undefined;
  let avoid: PooledNode | undefined;
  const behindUntil = Math.min(deadline, platform.now() + CATCH_UP_TIMEOUT_MS);
  let tooOld: ClientError | undefined;
  const isWaiting = (): boolean => tooOld !== undefined && platform.now() < behindUntil;
  for (let attempt = 0; attempt < ATTEMPTS_PER_NODE * nodes.all.length || isWaiting(); attempt++) {
    const pauseMs = isWaiting() ? CATCH_UP_POLL_MS : deadline - platform.now();
    if (attempt > 0) await platform.sleep(backoffMs(attempt - 1, platform, pauseMs), signal);
    const node = await nodes.acquire(deadline, signal, avoid);
    if (node === undefined) break;
    avoid = node;
    const left = nodes.computeAttemptTimeout(deadline - platform.now(), attempt);
    const nodeMs = nodes.all.length === 1 ? left : Math.min(left, NODE_TIMEOUT_MS);
    const answer = await sender.exchange(node, { path, method, body, accept, timeoutMs: nodeMs, maxBytes, signal });
    const isAnswer = answer.kind === "answer" && answer.status === 200;
    const taken = isAnswer ? parseResponseBody(answer, take) : undefined;
    if (taken === undefined || taken.kind === "invalid") {
      const failure = classifyFailure(node, answer, nodes);
      const value = failure.kind === "refused" ? refused?.(failure) : undefined;
      if (value?.kind === "value") return ((await instead(node, answer)) ?? value).value;
      last = value?.kind === "behind" ? (tooOld = createNodeBehindError(node, value)) : toClientError(failure, node);
      // If this node has pruned the requested blocks, try the next node, which may still have them.
      const isGone = failure.kind === "refused" && failure.refusal.code === "BLOCKS_GONE";
      if (isGone) nodes.preferNextNode(node);
      else if (value === undefined && failure.kind === "refused") {
        // A stale node may lack the requested data, so try a current node before failing.
        const better =
          failure.httpStatus === 404 || failure.httpStatus === 400 ? await instead(node, answer) : undefined;
        if (better === undefined) throw await explainIfUnsupportedRelease(last, node, caller, { deadline, signal });
        return better.value;
      }
    } else {
      nodes.onSuccess(node);
      if (taken.kind === "value") return ((await instead(node, answer)) ?? taken).value;
      nodes.preferNextNode(node);
      last = tooOld = createNodeBehindError(node, taken);
    }
    if (causes.at(-1) !== last.message) causes.push(last.message);
  }
  if (signal?.aborted) throw new ClientError("ABORTED", "the request was aborted");
  if (tooOld !== undefined) throw withCauses(tooOld, causes);
  if (platform.now() >= deadline) {
    const asked = nodes.all.map(({ url }) => url).join(", ");
    const pauses = nodes.all.flatMap((node) => (node.pauseMs > 0 ? `; ${node.describePause()}` : [])).join("");
    throw new ClientError("TIMEOUT", `${asked}: no answer within ${timeoutMs} ms${pauses}`, { causes });
  }
  if (last === undefined || avoid === undefined) throw new ClientError("UNREACHABLE", "no node could be asked");
  throw withCauses(await explainIfUnsupportedRelease(last, avoid, caller, { deadline, signal }), causes);
}

/** Retries a read on the nodes other than `stale`, and returns the first current value, or undefined. */
async function readFromFreshNode<T>(
  stale: PooledNode,
  asking: Omit<HttpRequest, "timeoutMs">,
  deadline: number,
  caller: HttpCaller,
  valueIn: (node: PooledNode, answer: NodeResponse | NoResponse) => ReadResult<T> | undefined,
): Promise<{ readonly value: T } | undefined> {
  const { nodes, platform } = caller;
  for (const node of nodes.all) {
    const now = platform.now();
    const isDue = node !== stale && now < deadline && now >= node.noBetterBefore;
    if (!isDue || !node.tryAcquire()) continue;
    const answer = await caller.exchange(node, { ...asking, timeoutMs: Math.min(STALE_FAILOVER_MS, deadline - now) });
    const isCurrent = answer.kind === "answer" && answer.stale === undefined;
    if (answer.kind === "answer" && answer.status === 200) node.breaker.onSuccess();
    const taken = valueIn(node, answer);
    if (!isCurrent) node.noBetterBefore = platform.now() + STALE_FAILOVER_MS;
    else if (taken?.kind === "value") {
      nodes.onSuccess(node);
      return taken;
    }
  }
  return undefined;
}

function parseResponseBody<T>(
  { text, chainId }: NodeResponse,
  take: (body: unknown, chainId: string | undefined) => ReadResult<T>,
): ReadResult<T> {
  const body = parseJson(text);
  return body === undefined ? { kind: "invalid" } : take(body, chainId);
}

function createNodeBehindError(
  { url }: PooledNode,
  { height, minHeight }: Extract<ReadResult<never>, { kind: "behind" }>,
): ClientError {
  const message = `${url} is at block ${height}, and block ${minHeight} has to be seen; try again, or set minHeight: 0`;
  return new ClientError("BEHIND", message, { url, height });
}

function toClientError(failure: RequestFailure, { url }: PooledNode): ClientError {
  if (failure.kind !== "refused") {
    const code = failure.kind === "lost" && failure.isGarbage ? "ANSWER_INVALID" : "UNREACHABLE";
    return new ClientError(code, failure.message, { url, systemCode: failure.systemCode });
  }
  const { httpStatus, refusal, details } = failure;
  const nodeDetails = details === undefined ? {} : { nodeDetails: details };
  const { applicationCode } = Object(details) as { readonly applicationCode?: unknown };
  const own = typeof applicationCode === "string" && { applicationCode };
  return new ClientError("REFUSED", refusal.message, {
    url,
    httpStatus,
    nodeCode: refusal.code,
    ...nodeDetails,
    ...own,
  });
}

function withCauses({ code, message, details }: ClientError, causes: readonly string[]): ClientError {
  return new ClientError(code, message, { ...details, causes });
}

/** Creates a response parser from a type guard. */
export function createResponseParser<T>(isShape: (value: unknown) => value is T): (body: unknown) => ReadResult<T> {
  return (body) => (isShape(body) ? { kind: "value", value: body } : { kind: "invalid" });
}
