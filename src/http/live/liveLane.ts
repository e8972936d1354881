/**
 * Streams of live queries that are served one after the other, in rounds. A round reads one pinned state, so the answers of
 * a stream fit together. Equal queries run once, and again only when a block has changed what they read, or when their time
 * has come. So a burst of blocks costs a query one run.
 */
import { setImmediate as eventLoop, setTimeout as sleep } from "node:timers/promises";
import { LIVE_PAUSE_MS } from "../../directory/limits.ts";
import type { PinnedState } from "../../node/api.ts";
import { ReadInterrupted } from "../../node/queries/statePins.ts";
import { messageOf } from "../../system/systemError.ts";
import type { HttpContext } from "../context.ts";
import type { LiveStream } from "./liveStream.ts";
import { SharedQuery } from "./sharedQuery.ts";

/** Time after which a round begins no further stream, so that the others get a newer state. */
const ROUND_MS = 1_000;
/** The pause after a round is as long as its work on the consensus thread, up to this time. */
const PAUSE_MAX_MS = 300;
/** A stream rests this many times as long as its slowest query took there, which for trusted code may be long. */
const REST_FACTOR = 4;
/** Most changed keys that are kept for a round. With more, every query runs. */
const KEYS_MAX = 20_000;
/** Queries that are compared with these keys before other work may come first. */
const CHECKED_AT_ONCE = 32;

export interface LaneHost {
  /** Whether the live queries of all lanes take more memory than they may. */
  isFull(): boolean;
  /** Takes over a stream that has a long query. Without this function, the lane waits for a thread itself. */
  readonly onLong?: (stream: LiveStream, keys: readonly string[]) => void;
}

interface Subscription {
  readonly queries: readonly SharedQuery[];
  restsUntil: number;
}

/** Work that yields whenever other work may come first, with a promise if it has to wait for one. */
type Work = Generator<Promise<void> | undefined, void, void>;

export class LiveLane {
  bytes = 0;
  readonly #context: HttpContext;
  readonly #host: LaneHost;
  readonly #queries = new Map<string, SharedQuery>();
  /** The stream that was served last is at the end. */
  readonly #streams = new Map<LiveStream, Subscription>();
  /** Keys that have changed since the last round began; undefined if anything may have. */
  #changed: Set<string> | undefined = new Set();
  #isRunning = false;
  #workMs = 0;

  constructor(context: HttpContext, host: LaneHost) {
    this.#context = context;
    this.#host = host;
  }

  has(key: string): boolean {
    return this.#queries.has(key);
  }

  add(stream: LiveStream, keys: readonly string[]): void {
    this.#streams.set(stream, { queries: keys.map((key) => this.#share(key)), restsUntil: 0 });
    if (!this.#isRunning) void this.#run();
  }

  remove(stream: LiveStream): void {
    for (const query of this.#streams.get(stream)?.queries ?? []) {
      if (--query.streams > 0) continue;
      this.#queries.delete(query.key);
      this.bytes -= query.bytes;
    }
    this.#streams.delete(stream);
  }

  /** The clients go to another node, or poll and come again. */
  endAll(): void {
    for (const stream of this.#streams.keys()) this.#end(stream);
  }

  onIrreversible(changedKeys?: () => readonly Iterable<string>[] | undefined): void {
    if (this.#queries.size > 0 && this.#changed !== undefined) this.#changed = withKeys(this.#changed, changedKeys?.());
  }

  #share(key: string): SharedQuery {
    let query = this.#queries.get(key);
    if (query === undefined) {
      this.#queries.set(key, (query = new SharedQuery(key)));
      this.bytes += query.bytes;
    }
    query.streams++;
    return query;
  }

  #end(stream: LiveStream): void {
    this.remove(stream);
    stream.end();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    await eventLoop();
    while (this.#streams.size > 0) {
      this.#workMs = 0;
      try {
        await this.#drive(this.#round());
      } catch (error) {
        this.#context.log.write("warn", "http", "live queries end", { why: messageOf(error) });
        this.endAll();
      }
      await sleep(Math.min(PAUSE_MAX_MS, Math.max(LIVE_PAUSE_MS, this.#workMs)), undefined, { ref: false });
    }
    this.#isRunning = false;
  }

  /** Does work in the readers' share of the consensus thread. */
  async #drive(work: Work): Promise<void> {
    const step = () => {
      const began = performance.now();
      const next = work.next();
      this.#workMs += performance.now() - began;
      return next;
    };
    for (;;) {
      const next = await this.#context.readers.run(this, step, ({ done, value }) => !done && value === undefined);
      if (next.done === true) return;
      await next.value?.catch((error: unknown) => work.throw(error));
    }
  }

  /** A stream that opens during a round waits for the next, so that it gets no answer from before its request. */
  *#round(): Work {
    const { api } = this.#context;
    const stale = api.staleBecause();
    const streams = [...this.#streams];
    const keys = this.#changed && [...this.#changed].sort();
    this.#changed = new Set();
    const state = api.pinState("irreversible");
    const served: LiveStream[] = [];
    try {
      const began = performance.now();
      for (const [index, query] of [...this.#queries.values()].entries()) {
        query.notice({ height: state.height, keys }, began);
        if (index % CHECKED_AT_ONCE === 0) yield;
      }
      let endsAt = Number.POSITIVE_INFINITY;
      for (const [stream, subscription] of streams) {
        const { queries } = subscription;
        const now = performance.now();
        if (now < endsAt && now >= subscription.restsUntil && queries.some(({ isDue }) => isDue)) {
          served.push(stream);
          yield* this.#refresh(stream, subscription, state);
          if (this.#streams.delete(stream)) this.#streams.set(stream, subscription);
          // The first stream does not count, or a slow query that all share would run anew for each of them.
          endsAt = Math.min(endsAt, performance.now() + Math.max(ROUND_MS, performance.now() - now));
        }
        // A stream that waited for each query to have rested might never find them all ready.
        if (!queries.some(({ isDue }) => isDue))
          subscription.restsUntil = queries.reduce((latest, query) => Math.max(latest, query.restsUntil), 0);
        if (!this.#streams.has(stream) || !stream.send(queries, stale, now)) continue;
        if (stream.isComplete) this.#end(stream);
        yield;
      }
    } catch (error) {
      if (!(error instanceof ReadInterrupted)) throw error;
      // The interrupted stream is first in the next round. If it was in this one, no pin may last long enough for it.
      if (served.length === 1) this.#end(served[0] as LiveStream);
    } finally {
      state.release();
    }
  }

  /** Runs the outdated queries of a stream. */
  *#refresh(stream: LiveStream, subscription: Subscription, state: PinnedState): Work {
    for (const query of subscription.queries) {
      if (!query.isDue || !this.#streams.has(stream)) continue;
      const [{ call }, began] = [query, performance.now()];
      const outcome = state.runInLine(call);
      if (outcome !== undefined) {
        this.#update(query, outcome, state.height, began);
        query.restsUntil = began + (1 + REST_FACTOR) * (performance.now() - began);
        yield;
      } else if (this.#host.onLong === undefined)
        yield state.runInThread(call).then((late) => this.#update(query, late, state.height, began));
      else {
        for (const [each, { queries }] of this.#findStreams(query)) {
          this.remove(each);
          this.#host.onLong(
            each,
            queries.map(({ key }) => key),
          );
        }
        yield;
      }
    }
  }

  #update(query: SharedQuery, ...run: Parameters<SharedQuery["update"]>): void {
    if (query.streams === 0) return;
    const before = query.bytes;
    query.update(...run);
    this.bytes += query.bytes - before;
    // Its clients poll, which takes memory only while an answer is under way.
    if (query.bytes > before && this.#host.isFull()) for (const [stream] of this.#findStreams(query)) this.#end(stream);
  }

  #findStreams(query: SharedQuery): [LiveStream, Subscription][] {
    return [...this.#streams].filter(([, { queries }]) => queries.includes(query));
  }
}

function withKeys(changed: Set<string>, ofBlocks: readonly Iterable<string>[] | undefined): Set<string> | undefined {
  if (ofBlocks === undefined) return undefined;
  for (const keys of ofBlocks) for (const key of keys) if (changed.add(key).size > KEYS_MAX) return undefined;
  return changed;
}
