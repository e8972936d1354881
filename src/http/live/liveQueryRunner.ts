/**
 * Refreshes a group (lane) of live query streams in repeated rounds. Each round reads one pinned state, so a stream's
 * answers are consistent. Identical queries run once, and rerun only when a block changes their read set or their
 * refresh time passes.
 */
import { setImmediate as eventLoop, setTimeout as sleep } from "node:timers/promises";
import { LIVE_PAUSE_MS } from "../../directory/httpLimits.ts";
import type { PinnedState } from "../../node/queries/readOnlyCall.ts";
import { ReadInterrupted } from "../../node/queries/statePins.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import type { HttpContext } from "../context.ts";
import type { LiveQueryStream } from "./liveQueryStream.ts";
import { SharedLiveQuery } from "./sharedLiveQuery.ts";

/** Time limit of one refresh round. The remaining streams wait for the next round, which reads a newer state. */
const ROUND_MS = 1_000;
/**
 * Maximum pause between refresh rounds. Up to this limit, a pause lasts as long as the round's work on the consensus
 * thread.
 */
const PAUSE_MAX_MS = 300;
/** After a refresh, a stream pauses for this multiple of its slowest query's time on the consensus thread. */
const COOLDOWN_FACTOR = 4;
/** Maximum number of changed keys that are tracked between refresh rounds. If more keys change, every query reruns. */
const CHANGED_KEYS_MAX = 20_000;
/** Number of queries that are checked against the changed keys before the round yields. */
const QUERIES_CHECKED_PER_SLICE = 32;

export interface LiveQueryRunnerHost {
  /** Whether all live queries together, short and long-running, exceed their memory limit. */
  isFull(): boolean;
  /**
   * Hands a stream with a long-running query to the scheduler (lane) for slow queries. If unset, the query runs in a
   * worker thread instead.
   */
  readonly onLongQuery?: (stream: LiveQueryStream, keys: readonly string[]) => void;
}

interface Subscription {
  readonly queries: readonly SharedLiveQuery[];
  restsUntil: number;
}

/** A coroutine that yields to let other work run, or yields a promise to await it. */
type Coroutine = Generator<Promise<void> | undefined, void, void>;

export class LiveQueryRunner {
  bytes = 0;
  readonly #context: HttpContext;
  readonly #host: LiveQueryRunnerHost;
  readonly #queries = new Map<string, SharedLiveQuery>();
  /** Open streams, least recently served first. */
  readonly #streams = new Map<LiveQueryStream, Subscription>();
  /** State keys changed since the last refresh round began; undefined if any key may have changed. */
  #changedKeys: Set<string> | undefined = new Set();
  #isRunning = false;
  #workMs = 0;

  constructor(context: HttpContext, host: LiveQueryRunnerHost) {
    this.#context = context;
    this.#host = host;
  }

  has(key: string): boolean {
    return this.#queries.has(key);
  }

  add(stream: LiveQueryStream, keys: readonly string[]): void {
    this.#streams.set(stream, { queries: keys.map((key) => this.#acquireQuery(key)), restsUntil: 0 });
    if (!this.#isRunning) void this.#run();
  }

  remove(stream: LiveQueryStream): void {
    for (const query of this.#streams.get(stream)?.queries ?? []) {
      if (--query.streams > 0) continue;
      this.#queries.delete(query.key);
      this.bytes -= query.bytes;
    }
    this.#streams.delete(stream);
  }

  /** Ends all streams. Their clients fail over, or poll and reconnect. */
  endAllStreams(): void {
    for (const stream of this.#streams.keys()) this.#endStream(stream);
  }

  onIrreversible(changedKeys?: () => readonly Iterable<string>[] | undefined): void {
    if (this.#queries.size > 0 && this.#changedKeys !== undefined)
      this.#changedKeys = addChangedKeys(this.#changedKeys, changedKeys?.());
  }

  #acquireQuery(key: string): SharedLiveQuery {
    let query = this.#queries.get(key);
    if (query === undefined) {
      this.#queries.set(key, (query = new SharedLiveQuery(key)));
      this.bytes += query.bytes;
    }
    query.streams++;
    return query;
  }

  #endStream(stream: LiveQueryStream): void {
    this.remove(stream);
    stream.end();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    await eventLoop();
    while (this.#streams.size > 0) {
      this.#workMs = 0;
      try {
        await this.#runCoroutine(this.#refreshAllStreams());
      } catch (error) {
        this.#context.log.write("warn", "http", "live queries end", { why: getErrorMessage(error) });
        this.endAllStreams();
      }
      await sleep(Math.min(PAUSE_MAX_MS, Math.max(LIVE_PAUSE_MS, this.#workMs)), undefined, { ref: false });
    }
    this.#isRunning = false;
  }

  /** Runs a coroutine in the time slices that queries get on the consensus thread. */
  async #runCoroutine(work: Coroutine): Promise<void> {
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

  /**
   * Refreshes the streams from one pinned state. A stream opened during the round waits for the next round, so that its
   * answers are not older than its request.
   */
  *#refreshAllStreams(): Coroutine {
    const { api } = this.#context;
    const stale = api.staleBecause();
    const streams = [...this.#streams];
    const keys = this.#changedKeys && [...this.#changedKeys].sort();
    this.#changedKeys = new Set();
    const state = api.pinState("irreversible");
    const served: LiveQueryStream[] = [];
    try {
      const began = performance.now();
      for (const [index, query] of [...this.#queries.values()].entries()) {
        query.onKeysChanged({ height: state.height, keys }, began);
        if (index % QUERIES_CHECKED_PER_SLICE === 0) yield;
      }
      let endsAt = Number.POSITIVE_INFINITY;
      for (const [stream, subscription] of streams) {
        const { queries } = subscription;
        const now = performance.now();
        if (now < endsAt && now >= subscription.restsUntil && queries.some(({ isDue }) => isDue)) {
          served.push(stream);
          yield* this.#refreshStream(stream, subscription, state);
          if (this.#streams.delete(stream)) this.#streams.set(stream, subscription);
          // Start the round's time limit only after the first stream is refreshed. Otherwise a slow shared query would
          // rerun for every stream.
          endsAt = Math.min(endsAt, performance.now() + Math.max(ROUND_MS, performance.now() - now));
        }
        // Update the stream's cooldown only while none of its queries needs a rerun. Otherwise reruns of shared queries
        // could extend the cooldown forever.
        if (!queries.some(({ isDue }) => isDue))
          subscription.restsUntil = queries.reduce((latest, query) => Math.max(latest, query.restsUntil), 0);
        if (!this.#streams.has(stream) || !stream.send(queries, stale, now)) continue;
        if (stream.isComplete) this.#endStream(stream);
        yield;
      }
    } catch (error) {
      if (!(error instanceof ReadInterrupted)) throw error;
      // A stream whose read was interrupted is served first in the next round. If it was already first, it may never
      // finish, so end it.
      if (served.length === 1) this.#endStream(served[0] as LiveQueryStream);
    } finally {
      state.release();
    }
  }

  /** Runs the outdated queries of a stream. */
  *#refreshStream(stream: LiveQueryStream, subscription: Subscription, state: PinnedState): Coroutine {
    for (const query of subscription.queries) {
      if (!query.isDue || !this.#streams.has(stream)) continue;
      const [{ call }, began] = [query, performance.now()];
      const outcome = state.runInLine(call);
      if (outcome !== undefined) {
        this.#updateQuery(query, outcome, state.height, began);
        query.restsUntil = began + (1 + COOLDOWN_FACTOR) * (performance.now() - began);
        yield;
      } else if (this.#host.onLongQuery === undefined)
        yield state.runInThread(call).then((late) => this.#updateQuery(query, late, state.height, began));
      else {
        for (const [each, { queries }] of this.#findStreams(query)) {
          this.remove(each);
          this.#host.onLongQuery(
            each,
            queries.map(({ key }) => key),
          );
        }
        yield;
      }
    }
  }

  #updateQuery(query: SharedLiveQuery, ...run: Parameters<SharedLiveQuery["update"]>): void {
    if (query.streams === 0) return;
    const before = query.bytes;
    query.update(...run);
    this.bytes += query.bytes - before;
    // Above the memory limit, the query's streams end. Their clients fall back to polling, which needs no lasting
    // memory.
    if (query.bytes > before && this.#host.isFull())
      for (const [stream] of this.#findStreams(query)) this.#endStream(stream);
  }

  #findStreams(query: SharedLiveQuery): [LiveQueryStream, Subscription][] {
    return [...this.#streams].filter(([, { queries }]) => queries.includes(query));
  }
}

function addChangedKeys(
  changed: Set<string>,
  ofBlocks: readonly Iterable<string>[] | undefined,
): Set<string> | undefined {
  if (ofBlocks === undefined) return undefined;
  for (const keys of ofBlocks) for (const key of keys) if (changed.add(key).size > CHANGED_KEYS_MAX) return undefined;
  return changed;
}
