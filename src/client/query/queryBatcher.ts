/**
 * Sends concurrent queries to a node in one request, because a request costs both sides more than a short query does. A
 * query that the batch does not answer falls back to its own request.
 */
import type { NodeResponse, HttpCaller, HttpRequest, NoResponse } from "../request/httpRequest.ts";
import type { PooledNode } from "../request/nodePool.ts";
import { canBypassFetch } from "../request/directRequest.ts";

/** Minimum and maximum number of queries in a batch. */
const BATCH_MIN = 4;
const BATCH_MAX = 32;
/** Once this many requests are in flight, further queries are delayed to form a batch. */
const PARALLEL_REQUESTS = 8;
const BATCH_DELAY_MS = 1;
/** Queries are batched together only if their timeouts differ by less than this. */
const TIMEOUT_STEP_MS = 50;
/** Queries with a shorter timeout are not batched, because a batch waits for its slowest query. */
const TIMEOUT_MIN_MS = 2_000;
/**
 * Error codes of a failed linearizable read, which apply to every query in the batch. Other errors may be caused by
 * batching itself.
 */
const LINEARIZABLE_READ_ERRORS = /"code":"(?:NO_LEADER|NO_QUORUM|BEHIND)"/;
/** How long batching stays off for a node that failed to answer a batch, as behind a proxy that refuses the route. */
const BATCHING_PAUSE_MS = 60_000;

interface WaitingQuery {
  /** Name and input as JSON. */
  readonly json: string;
  readonly request: HttpRequest;
  readonly resolve: (answer: NodeResponse | NoResponse | undefined) => void;
}

export class QueryBatcher {
  readonly #caller: HttpCaller;
  readonly #waiting = new Map<string, WaitingQuery[]>();
  readonly #pausedUntil = new Map<PooledNode, number>();
  #underWay = 0;

  constructor(caller: HttpCaller) {
    this.#caller = caller;
  }

  /**
   * Replaces {@link HttpCaller.exchange} for a query, and batches the request if possible.
   * @param state the URL parameters that select the state to read
   */
  async exchange(
    node: PooledNode,
    request: HttpRequest,
    json: string,
    state: string,
  ): Promise<NodeResponse | NoResponse> {
    const { platform } = this.#caller;
    const began = platform.now();
    // Do not batch a query with an abort signal (it could not be aborted alone), a short timeout, or a custom `fetch`
    // (which may authorize each query differently).
    const canShare = request.signal === undefined && request.timeoutMs >= TIMEOUT_MIN_MS && canBypassFetch(platform);
    if (!canShare || began < (this.#pausedUntil.get(node) ?? 0)) return this.#caller.exchange(node, request);
    const answer = await new Promise<NodeResponse | NoResponse | undefined>((resolve) =>
      this.#enqueue(node, { json, request, resolve }, state),
    );
    // The fallback request is sent after the `await`, so that it runs in its caller's asynchronous context.
    return (
      answer ?? this.#send(node, { ...request, timeoutMs: Math.max(0, began + request.timeoutMs - platform.now()) })
    );
  }

  #enqueue(node: PooledNode, query: WaitingQuery, state: string): void {
    const { platform } = this.#caller;
    const key = `${Math.round(query.request.timeoutMs / TIMEOUT_STEP_MS)} ${state} ${node.url}`;
    const waiting = this.#waiting.get(key) ?? [];
    if (waiting.length === 0) {
      this.#waiting.set(key, waiting);
      void (this.#underWay < PARALLEL_REQUESTS ? Promise.resolve() : platform.sleep(BATCH_DELAY_MS)).then(() => {
        this.#waiting.delete(key);
        for (let i = 0; i < waiting.length; i += BATCH_MAX)
          void this.#resolveQueries(node, waiting.slice(i, i + BATCH_MAX), state);
      });
    }
    waiting.push(query);
  }

  async #resolveQueries(node: PooledNode, queries: readonly WaitingQuery[], state: string): Promise<void> {
    const answers = queries.length < BATCH_MIN ? [] : await this.#sendBatch(node, queries, state);
    for (const [i, { resolve }] of queries.entries()) resolve(answers[i]);
  }

  async #sendBatch(
    node: PooledNode,
    queries: readonly WaitingQuery[],
    state: string,
  ): Promise<(NodeResponse | NoResponse | undefined)[]> {
    const answer = await this.#send(node, {
      path: `/v1/queries?${state}`,
      method: "POST",
      body: `{"queries":[${queries.map(({ json }) => json).join()}]}`,
      timeoutMs: Math.max(...queries.map(({ request }) => request.timeoutMs)),
      maxBytes: Math.min(...queries.map(({ request }) => request.maxBytes)),
    });
    if (answer.kind === "answer") {
      if (answer.status === 429 || answer.status === 503)
        return LINEARIZABLE_READ_ERRORS.test(answer.text) ? queries.map(() => answer) : [];
      const lines = answer.status === 200 ? answer.text.split("\n", queries.length + 2) : [];
      if (lines.length === queries.length + 1) return lines.map((line) => parseBatchResponseLine(line, answer));
    } else if (answer.wasNotSent) return queries.map(() => answer);
    this.#pausedUntil.set(node, this.#caller.platform.now() + BATCHING_PAUSE_MS);
    return answer.kind === "lost" && answer.why === "timeout" ? queries.map(() => answer) : [];
  }

  async #send(node: PooledNode, request: HttpRequest): Promise<NodeResponse | NoResponse> {
    this.#underWay++;
    const answer = await this.#caller.exchange(node, request);
    this.#underWay--;
    return answer;
  }
}

function parseBatchResponseLine(text: string, batch: NodeResponse): NodeResponse | undefined {
  const status = /^\{"status":(\d{3}),/.exec(text)?.[1];
  return status === undefined ? undefined : { ...batch, status: Number(status), text };
}
