/**
 * Serves a group of live queries over one stream, which is reopened when the group changes. Falls back to polling while
 * all nodes are at capacity, stale or behind, or the browser has no free connection. Answers from the same state are
 * delivered together, so a page stays consistent.
 */
import { computeBackoffMs } from "../../../base/backoff.ts";
import { utf8 } from "../../../base/bytes.ts";
import { ClientError } from "../errors.ts";
import { type HttpCaller, getConnectionSharingKey } from "../request/httpRequest.ts";
import type { PooledNode } from "../request/nodePool.ts";
import { classifyFailure } from "../request/requestFailures.ts";
import { isNonNegativeInteger, isObject, isText, parseJson } from "../../../base/jsonGuards.ts";
import { SseConnection, IDLE_TIMEOUT_MS } from "../stream/sseConnection.ts";
import { parseQueryResponse, type QueryResponse } from "./query.ts";
import { getBrowserDocument, withConnectionLock } from "./tabConnectionLocks.ts";

export const POLL_MS = 1_000;
/** Polling interval in a hidden browser tab, which opens no stream. */
const HIDDEN_TAB_POLL_MS = 10_000;
/** Maximum time to poll before trying to open a stream again. */
const RETRY_MAX_MS = 15_000;
/** Time for which further queries are collected before a stream is opened. */
const BATCH_DELAY_MS = 10;
/** Time limit for the response headers of a stream. */
const OPEN_TIMEOUT_MS = 5_000;
/** A node's limits on the number and the total size of the queries in one stream. */
const QUERIES_MAX = 100;
const BODY_BYTES = 250 * 1024;

export interface GroupedLiveQuery {
  /** The query as JSON for the request body. */
  readonly json: string;
  /** Polling interval while there is no stream. */
  readonly pollMs: number;
  /** Returns false if an answer is older than the query's latest answer, or comes from another chain. */
  acceptsResult(answer: QueryResponse): boolean;
  /** Receives an answer or an error from the stream. */
  onStreamResult(answer: QueryResponse, error: ClientError | undefined): void;
  /** Polls the query once. Never rejects. */
  poll(): Promise<void>;
}

const activeGroups = new Map<HttpCaller | string, Set<LiveQueryGroup>>();

/** Adds a live query to a group, and returns the function that removes it. */
export function joinLiveQueryGroup(member: GroupedLiveQuery, caller: HttpCaller): () => void {
  const key = getConnectionSharingKey(caller);
  const groups = activeGroups.get(key) ?? new Set();
  activeGroups.set(key, groups);
  const bytes = utf8(member.json).length + 1;
  const group = [...groups].find((each) => each.hasCapacityFor(bytes)) ?? new LiveQueryGroup(caller);
  groups.add(group);
  group.add(member, bytes);
  return () => {
    if (group.remove(member, bytes) === 0) groups.delete(group);
    if (groups.size === 0) activeGroups.delete(key);
  };
}

class LiveQueryGroup {
  readonly #caller: HttpCaller;
  readonly #page = getBrowserDocument();
  /** Maps each query to the time of its last poll, or to infinity while a poll is in flight. */
  readonly #members = new Map<GroupedLiveQuery, number>();
  #bytes = 0;
  /** Aborts when the queries or the visibility of the page change. */
  #changeController = new AbortController();
  /** Aborts when no query is left. */
  readonly #endController = new AbortController();
  /** Ends the pause between two rounds of polling. */
  #pauseController = new AbortController();
  readonly #change = (): void => {
    this.#changeController.abort();
    this.#pauseController.abort();
  };

  constructor(caller: HttpCaller) {
    this.#caller = caller;
    this.#page?.addEventListener("visibilitychange", this.#change);
    void this.#run();
  }

  hasCapacityFor(bytes: number): boolean {
    return this.#members.size < QUERIES_MAX && this.#bytes + bytes <= BODY_BYTES;
  }

  add(member: GroupedLiveQuery, bytes: number): void {
    this.#members.set(member, Number.NEGATIVE_INFINITY);
    this.#bytes += bytes;
    this.#change();
  }

  /** @returns the number of queries that are left */
  remove(member: GroupedLiveQuery, bytes: number): number {
    this.#members.delete(member);
    this.#bytes -= bytes;
    if (this.#members.size === 0) {
      this.#page?.removeEventListener("visibilitychange", this.#change);
      this.#endController.abort();
    }
    this.#change();
    return this.#members.size;
  }

  async #run(): Promise<void> {
    const { platform } = this.#caller;
    const { signal: ended } = this.#endController;
    let [streamAt, failures] = [0, 0];
    for (await platform.sleep(BATCH_DELAY_MS, ended); !ended.aborted; await platform.sleep(BATCH_DELAY_MS, ended)) {
      this.#changeController = new AbortController();
      const began = platform.now();
      if (began >= streamAt && this.#page?.hidden !== true) {
        if ((await withConnectionLock(this.#caller, () => this.#streamWithFailover())) === true || ended.aborted)
          continue;
        failures = platform.now() - began > RETRY_MAX_MS ? 0 : failures + 1;
        streamAt = platform.now() + computeBackoffMs(POLL_MS, RETRY_MAX_MS, failures) * (0.5 + platform.random() / 2);
      }
      await this.#pollUntilStreamRetry(streamAt);
    }
  }

  /**
   * Polls until `streamAt`, and then until no request is in flight, so that a late response cannot overwrite a streamed
   * answer.
   */
  async #pollUntilStreamRetry(streamAt: number): Promise<void> {
    const { platform } = this.#caller;
    let togetherAt = 0;
    for (let isFirst = true; !this.#endController.signal.aborted; isFirst = false) {
      const now = platform.now();
      const isHidden = this.#page?.hidden === true;
      const isOver = !isFirst && !isHidden && now >= streamAt;
      const isAsking = [...this.#members.values()].includes(Number.POSITIVE_INFINITY);
      if (isOver && !isAsking) return;
      this.#pauseController = new AbortController();
      let pauseMs = isHidden ? HIDDEN_TAB_POLL_MS : POLL_MS;
      const due: GroupedLiveQuery[] = [];
      for (const [member, askedAt] of isOver ? [] : this.#members) {
        const waitMs = askedAt + (isHidden ? HIDDEN_TAB_POLL_MS : member.pollMs) - now;
        if (waitMs <= 0) due.push(member);
        else pauseMs = Math.min(pauseMs, waitMs);
      }
      if (due.length > 0 && this.#members.size > 1 && !isAsking && now >= togetherAt) {
        if (await this.#pollBatch()) continue;
        togetherAt = platform.now() + POLL_MS;
      }
      for (const member of due) if (this.#members.has(member)) void this.#pollSingleQuery(member);
      await platform.sleep(pauseMs, this.#pauseController.signal);
    }
  }

  /** Polls all queries with one request. Resolves with false if no node answers the batch. */
  async #pollBatch(): Promise<boolean> {
    const asked = [...this.#members.keys()];
    if (!(await this.#streamWithFailover(true))) return false;
    for (const member of asked) if (this.#members.has(member)) this.#members.set(member, this.#caller.platform.now());
    return true;
  }

  async #pollSingleQuery(member: GroupedLiveQuery): Promise<void> {
    this.#members.set(member, Number.POSITIVE_INFINITY);
    await member.poll();
    if (this.#members.has(member)) this.#members.set(member, this.#caller.platform.now());
    this.#pauseController.abort();
  }

  /**
   * Streams the answers, failing over from node to node. Resolves with false if no node could serve the queries.
   * @param isOnce whether to stop after the first answer to each query
   */
  async #streamWithFailover(isOnce = false): Promise<boolean> {
    const caller = this.#caller;
    const { nodes } = caller;
    const tried = new Set<PooledNode>();
    for (
      let node = nodes.selectNode();
      node !== undefined;
      node = nodes.all.find((each) => !tried.has(each) && each.tryAcquire())
    ) {
      tried.add(node);
      const members = [...this.#members.keys()];
      const queries = members.map(({ json }) => json).join();
      const request = { path: "/v1/live", body: `{"queries":[${queries}]${isOnce ? ',"once":true' : ""}}` };
      const opened = await SseConnection.open(
        node,
        request,
        { timeoutMs: OPEN_TIMEOUT_MS, signal: this.#endController.signal },
        caller,
      );
      // A node that refuses a stream still answers single queries, so the refusal does not count as a failure.
      if (opened instanceof SseConnection || opened.kind === "answer") node.breaker.onSuccess();
      else classifyFailure(node, opened, nodes);
      if (this.#endController.signal.aborted) return true;
      if (!(opened instanceof SseConnection)) {
        // A gateway's pause holds for all requests. The node's own concerns only streams, which are retried later.
        if (opened.kind === "answer" && opened.chainId === undefined) node.heedRetryAfter(opened);
        continue;
      }
      try {
        if (!opened.isStale && (await this.#readStream(opened, node, members, isOnce))) return true;
      } finally {
        opened.close();
      }
    }
    return false;
  }

  /**
   * Delivers a stream's answers to the queries. Resolves with false if the stream ends, stalls, or sends a stale or
   * invalid answer.
   */
  async #readStream(
    connection: SseConnection,
    node: PooledNode,
    members: readonly GroupedLiveQuery[],
    isOnce: boolean,
  ): Promise<boolean> {
    const { nodes, platform } = this.#caller;
    const { signal: changed } = this.#changeController;
    const unanswered = new Set(members);
    const together = new Map<GroupedLiveQuery, Parameters<GroupedLiveQuery["onStreamResult"]>>();
    // Wait until this time for first answers before reopening the stream, so that a constantly changing group still
    // gets answers.
    const settledAt = isOnce ? Number.POSITIVE_INFINITY : platform.now() + POLL_MS;
    for (let heardAt = platform.now(); !this.#endController.signal.aborted;) {
      const isSettled = unanswered.size === 0 || platform.now() >= settledAt;
      if (isSettled && (isOnce || changed.aborted)) break;
      const arrival = await (isSettled ? connection.next(IDLE_TIMEOUT_MS, changed) : connection.next(POLL_MS));
      if (arrival.kind === "end") return false;
      if (arrival.kind === "event" || arrival.hadBytes) heardAt = platform.now();
      else if (platform.now() - heardAt >= IDLE_TIMEOUT_MS) {
        nodes.onFailure(node);
        return false;
      }
      if (arrival.kind !== "event") continue;
      const { data = "", stale } = arrival.event;
      const body = parseJson(data);
      if (stale !== undefined || !isObject(body) || !isNonNegativeInteger(body["index"])) return false;
      const error = toClientError(body["error"], node);
      const answer = parseQueryResponse(
        error === undefined ? body : { ...body, result: undefined },
        connection.chainId,
      );
      const member = members[body["index"]];
      if (answer === undefined || member?.acceptsResult(answer) !== true) return false;
      together.set(member, [answer, error]);
      if (body["more"] === true) continue;
      for (const [each, taken] of together) {
        each.onStreamResult(...taken);
        unanswered.delete(each);
      }
      together.clear();
    }
    return true;
  }
}

/** Converts a streamed error to the ClientError that a single query would throw. */
function toClientError(error: unknown, { url }: PooledNode): ClientError | undefined {
  if (!isObject(error) || !isText(error["code"]) || !isText(error["message"])) return undefined;
  const { code: nodeCode, message, details: nodeDetails } = error;
  const { applicationCode } = isObject(nodeDetails) ? nodeDetails : {};
  const own = isText(applicationCode) && { nodeDetails, applicationCode };
  return new ClientError("REFUSED", message, {
    url,
    httpStatus: nodeCode === "UNKNOWN_QUERY" ? 404 : 400,
    nodeCode,
    ...own,
  });
}
