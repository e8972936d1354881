/**
 * The live queries of all clients. Equal queries run once, and again only when a block has changed what they read, or when
 * their time has come. The work is done in rounds, each in short slices, so a burst of blocks costs a query one run.
 */
import type { Readable } from "node:stream";
import { setImmediate as eventLoop, setTimeout as sleep } from "node:timers/promises";
import type { FastifyReply } from "fastify";
import { LIVE_BYTES, LIVE_PAUSE_MS } from "../../directory/limits.ts";
import { messageOf } from "../../system/systemError.ts";
import type { HttpContext } from "../context.ts";
import { httpError } from "../errors.ts";
import { StreamBudget } from "../guards/streamBudget.ts";
import { JOINED_BYTES, LiveStream } from "./liveStream.ts";
import { type Asked, type Changes, keyOf, SharedQuery } from "./sharedQuery.ts";

/** Work after which other readers may have their turn, ms. */
const SLICE_MS = 2;
/** The pause after a round is as long as its work, up to this time. */
const PAUSE_MAX_MS = 300;
/** Most changed keys that are kept for a round. With more, every query runs. */
const KEYS_MAX = 20_000;

export class LiveQueries {
  readonly #context: HttpContext;
  readonly #budget: StreamBudget;
  readonly #maxBytes: number;
  readonly #queries = new Map<string, SharedQuery>();
  readonly #streams = new Set<LiveStream>();
  readonly #unsubscribe: () => void;
  #bytes = 0;
  #height: number;
  /** Keys that have changed since the last round began; undefined if anything may have. */
  #changed: Set<string> | undefined = new Set();
  #isRunning = false;
  #workMs = 0;

  /** @param limit live queries of all streams together */
  constructor(context: HttpContext, limit: number, maxBytes = LIVE_BYTES) {
    this.#context = context;
    this.#budget = new StreamBudget(limit, "live queries", context);
    this.#maxBytes = maxBytes;
    this.#height = context.api.status().irreversible.height;
    this.#unsubscribe = context.api.onIrreversible((height, changedKeys) => {
      this.#height = height;
      if (this.#queries.size > 0 && this.#changed !== undefined)
        this.#changed = withKeys(this.#changed, changedKeys?.());
    });
  }

  /** Returns the events for some queries. Throws HttpError if the node has as many as it serves. */
  open(asked: readonly Asked[], reply: FastifyReply): Readable {
    const keys = asked.map(keyOf);
    const newBytes = keys.reduce((sum, key) => sum + (this.#queries.has(key) ? 0 : key.length), 0);
    if (reply.raw.destroyed || (newBytes > 0 && this.#bytes + newBytes > this.#maxBytes))
      throw httpError("TOO_MANY_STREAMS", "live queries take all the memory that they may; try again");
    this.#budget.hold(reply, keys.length);
    this.#context.answers.hold(reply, JOINED_BYTES);
    const stream = new LiveStream(
      keys.map((key) => this.#share(key)),
      reply,
      this.#context.answers,
    );
    this.#streams.add(stream);
    reply.raw.once("close", () => this.#end(stream));
    if (!this.#isRunning) void this.#run();
    return stream.body;
  }

  close(): void {
    this.#unsubscribe();
    for (const stream of this.#streams) this.#end(stream);
  }

  #share(key: string): SharedQuery {
    let query = this.#queries.get(key);
    if (query === undefined) {
      this.#queries.set(key, (query = new SharedQuery(key)));
      this.#bytes += query.bytes;
    }
    query.streams++;
    return query;
  }

  #end(stream: LiveStream): void {
    if (!this.#streams.delete(stream)) return;
    stream.end();
    for (const query of stream.queries) {
      if (--query.streams > 0) continue;
      this.#queries.delete(query.key);
      this.#bytes -= query.bytes;
    }
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    await eventLoop();
    while (this.#streams.size > 0) {
      this.#workMs = 0;
      try {
        const round = this.#round();
        await this.#context.readers.run(this, () => this.#slice(round), Boolean);
      } catch (error) {
        // The clients go to another node, or come again.
        this.#context.log.write("warn", "http", "live queries end", { why: messageOf(error) });
        for (const stream of this.#streams) this.#end(stream);
      }
      await sleep(Math.min(PAUSE_MAX_MS, Math.max(LIVE_PAUSE_MS, this.#workMs)), undefined, { ref: false });
    }
    this.#isRunning = false;
  }

  /** A stream that opens during a round waits for the next, so that it gets no answer from before its request. */
  *#round(): Generator<void> {
    const { api } = this.#context;
    const changes: Changes = { height: this.#height, keys: this.#changed && [...this.#changed].sort() };
    this.#changed = new Set();
    const streams = [...this.#streams];
    for (const query of Array.from(this.#queries.values())) {
      if (query.streams > 0 && query.notice(changes, performance.now())) {
        const before = query.bytes;
        query.run(api, this.#height);
        this.#bytes += query.bytes - before;
        // Its clients poll, which takes memory only while an answer is under way.
        if (query.bytes > before && this.#bytes > this.#maxBytes)
          for (const stream of this.#streams) if (stream.queries.includes(query)) this.#end(stream);
      }
      yield;
    }
    const stale = api.staleBecause();
    for (const stream of streams) {
      stream.send(stale, performance.now());
      yield;
    }
  }

  /** @returns whether the round has more work */
  #slice(round: Generator<void>): boolean {
    const began = performance.now();
    let hasMore = true;
    while (hasMore && performance.now() - began < SLICE_MS) hasMore = round.next().done !== true;
    this.#workMs += performance.now() - began;
    return hasMore;
  }
}

function withKeys(changed: Set<string>, ofBlocks: readonly Iterable<string>[] | undefined): Set<string> | undefined {
  if (ofBlocks === undefined) return undefined;
  for (const keys of ofBlocks) for (const key of keys) if (changed.add(key).size > KEYS_MAX) return undefined;
  return changed;
}
