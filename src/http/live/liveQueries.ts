/**
 * Manages the live queries of all clients, and enforces their limits. A stream with a long-running query moves to a
 * second scheduler (lane) that uses a worker thread, so that it does not delay the other streams.
 */
import type { Readable } from "node:stream";
import type { FastifyReply } from "fastify";
import { LIVE_BYTES } from "../../directory/httpLimits.ts";
import type { HttpContext } from "../context.ts";
import { createHttpError } from "../errors.ts";
import { StreamBudget } from "../guards/streamBudget.ts";
import { LiveQueryRunner } from "./liveQueryRunner.ts";
import { COALESCE_BYTES, LiveQueryStream } from "./liveQueryStream.ts";
import { type LiveQueryRequest, toLiveQueryKey } from "./sharedLiveQuery.ts";

export class LiveQueries {
  readonly #context: HttpContext;
  readonly #budget: StreamBudget;
  readonly #maxBytes: number;
  readonly #lanes: readonly [short: LiveQueryRunner, long: LiveQueryRunner];
  readonly #unsubscribe: () => void;

  /**
   * Creates two schedulers (lanes), one for short and one for long-running queries.
   * @param limit maximum number of live queries across all streams
   */
  constructor(context: HttpContext, limit: number, maxBytes = LIVE_BYTES) {
    this.#context = context;
    this.#budget = new StreamBudget(limit, "live queries", context);
    this.#maxBytes = maxBytes;
    const isFull = (): boolean => this.#freeBytes < 0;
    const long = new LiveQueryRunner(context, { isFull });
    this.#lanes = [
      new LiveQueryRunner(context, { isFull, onLongQuery: (stream, keys) => long.add(stream, keys) }),
      long,
    ];
    this.#unsubscribe = context.api.onIrreversible((_, changedKeys) => {
      for (const lane of this.#lanes) lane.onIrreversible(changedKeys);
    });
  }

  get #freeBytes(): number {
    return this.#lanes.reduce((room, { bytes }) => room - bytes, this.#maxBytes);
  }

  /** Opens an event stream for live queries. Throws HttpError if the node is at its limit. */
  open(asked: readonly LiveQueryRequest[], reply: FastifyReply, isOnce: boolean): Readable {
    const [short] = this.#lanes;
    const keys = asked.map(toLiveQueryKey);
    const newBytes = keys.reduce((sum, key) => sum + (short.has(key) ? 0 : key.length), 0);
    if (reply.raw.destroyed || (newBytes > 0 && newBytes > this.#freeBytes))
      throw createHttpError("TOO_MANY_STREAMS", "live queries take all the memory that they may; try again");
    if (!isOnce) this.#budget.reserve(reply, keys.length);
    this.#context.answers.reserve(reply, COALESCE_BYTES);
    const stream = new LiveQueryStream(reply, this.#context.answers, isOnce);
    short.add(stream, keys);
    reply.raw.once("close", () => {
      for (const lane of this.#lanes) lane.remove(stream);
      stream.end();
    });
    return stream.body;
  }

  close(): void {
    this.#unsubscribe();
    for (const lane of this.#lanes) lane.endAllStreams();
  }
}
