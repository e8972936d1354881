/**
 * A query that is asked again after new blocks, and at intervals if it reads the present time. It has one request under way
 * at most, so its answers keep their order and a burst of blocks costs few requests.
 */
import { ClientError } from "../errors.ts";
import type { Caller } from "../request/httpRequest.ts";
import { backoffMs } from "../request/platform.ts";
import { begun, type ReadOptions, TIMEOUT_MS } from "../request/reads.ts";
import { followBlocks } from "../stream/sharedStreams.ts";
import type { LiveOptions } from "../typedApplication.ts";
import { askQuery, type Query, type QueryAnswer } from "./query.ts";

/** Shortest time between two requests. */
const GAP_MS = 100;
const REFRESH_MS = 1_000;
/** Time without a stream after which the user gets an error. All live queries use the same time, and so the same stream. */
const GIVE_UP_MS = 10_000;
/** Time between the requests of a hidden tab. It holds no stream, because all tabs together have only six connections. */
const HIDDEN_MS = 10_000;

interface Page extends EventTarget {
  readonly hidden: boolean;
}

export class LiveQuery {
  readonly #query: Query;
  readonly #onAnswer: (answer: unknown) => void;
  readonly #options: LiveOptions;
  readonly #caller: Caller;
  readonly #page = (globalThis as { readonly document?: Page }).document;
  readonly #stopped = new AbortController();
  /** Ends the present wait. */
  #wake = new AbortController();
  /** The newest answer; undefined before the first. */
  #newest: QueryAnswer | undefined;
  /** Height of the newest block that is known on the chain of that answer. */
  #knownHeight = 0;
  /** The last thing that the user was told: the JSON of an answer, or the message of an error. */
  #told: string | undefined;
  #failures = 0;

  constructor(query: Query, onAnswer: (answer: unknown) => void, options: LiveOptions, caller: Caller) {
    this.#query = query;
    this.#onAnswer = onAnswer;
    this.#options = options;
    this.#caller = caller;
  }

  /**
   * Starts the query, and returns the function that stops it.
   * @param checkApplication rejects if the chain runs another application
   */
  start(checkApplication: (options: ReadOptions) => Promise<unknown>): () => void {
    const { signal } = this.#options;
    const wake = (): void => this.#wake.abort();
    const stop = (): void => {
      signal?.removeEventListener("abort", stop);
      this.#page?.removeEventListener("visibilitychange", wake);
      this.#stopped.abort();
      wake();
    };
    signal?.addEventListener("abort", stop);
    this.#page?.addEventListener("visibilitychange", wake);
    if (signal?.aborted) stop();
    void this.#run(checkApplication);
    return stop;
  }

  async #run(checkApplication: (options: ReadOptions) => Promise<unknown>): Promise<void> {
    const { signal } = this.#stopped;
    const { platform } = this.#caller;
    while (!signal.aborted) {
      try {
        await checkApplication({ signal });
        const answer = await this.#ask();
        if (this.#page?.hidden) await this.#wait(HIDDEN_MS);
        else await this.#follow(answer);
      } catch (error) {
        const { onError = warn } = this.#options;
        this.#tell(`error ${(error as Error).message}`, () => onError(error as ClientError));
        await platform.sleep(REFRESH_MS + backoffMs(this.#failures++, platform), signal);
      }
    }
  }

  /** Keeps the answer current until the query is stopped, its tab is hidden, or the nodes run another chain. */
  async #follow({ height, chainId }: QueryAnswer): Promise<void> {
    const { signal } = this.#stopped;
    const { refreshMs = REFRESH_MS } = this.#options;
    if (signal.aborted) return;
    const ended = new AbortController();
    let hasEnded = false;
    const stream = this.#watchBlocks(height + 1, chainId, ended.signal).finally(() => {
      hasEnded = true;
      if (!ended.signal.aborted) this.#wake.abort();
    });
    stream.catch(() => undefined); // its error is thrown below
    const isOver = (): boolean => signal.aborted || this.#page?.hidden === true || hasEnded;
    try {
      while (this.#newest?.chainId === chainId) {
        await this.#caller.platform.sleep(GAP_MS, signal);
        const newest = this.#newest as QueryAnswer;
        if (!isOver() && newest.height >= this.#knownHeight)
          await this.#wait(newest.now === undefined ? Number.POSITIVE_INFINITY : refreshMs - GAP_MS);
        if (isOver()) return hasEnded ? await stream : undefined;
        await this.#ask();
      }
    } finally {
      ended.abort();
    }
  }

  /** Notes each new block. Resolves when a recovered chain continues this chain. */
  async #watchBlocks(from: number, chainId: string | undefined, signal: AbortSignal): Promise<void> {
    for await (const streamed of followBlocks(
      { next: from, chainId },
      { topic: undefined, needsReceipts: () => false, signal, giveUpMs: GIVE_UP_MS },
      this.#caller,
    )) {
      if (streamed.chainId !== chainId) return;
      if (streamed.height <= this.#knownHeight) continue;
      this.#knownHeight = streamed.height;
      this.#wake.abort();
    }
  }

  async #wait(ms: number): Promise<void> {
    this.#wake = new AbortController();
    if (!this.#stopped.signal.aborted) await this.#caller.platform.sleep(ms, this.#wake.signal);
  }

  /** Asks the nodes, and tells the user a changed answer. Returns the newest answer. */
  async #ask(): Promise<QueryAnswer> {
    const answer = await this.#askOfSameChain();
    const before = this.#newest?.chainId === answer.chainId ? this.#newest : undefined;
    // For the same block, the answer of a node whose clock is behind would be an older answer.
    const isOlder = before?.height === answer.height && (answer.now ?? 0) < (before.now ?? 0);
    const newest = isOlder ? before : answer;
    this.#newest = newest;
    this.#knownHeight = Math.max(before === undefined ? 0 : this.#knownHeight, newest.height);
    this.#failures = 0;
    this.#tell(`answer ${JSON.stringify(newest.result)}`, () => this.#onAnswer(structuredClone(newest.result)));
    return newest;
  }

  /** Heights of different chains cannot be compared. So another chain counts only when no node answers for the known one. */
  async #askOfSameChain(): Promise<QueryAnswer> {
    const caller = this.#caller;
    const options = () => begun<ReadOptions>({ signal: this.#stopped.signal }, TIMEOUT_MS, caller.platform);
    const before = this.#newest;
    if (before === undefined) return askQuery(this.#query, options(), caller);
    const minHeight = this.#knownHeight;
    let isChainThere = false;
    try {
      return await askQuery(this.#query, options(), caller, (chainId) => {
        if (chainId !== before.chainId) return caller.nodes.all.length === 1 ? 0 : Number.POSITIVE_INFINITY;
        isChainThere = true;
        return minHeight;
      });
    } catch (error) {
      if (isChainThere || !(error instanceof ClientError) || error.code !== "BEHIND") throw error;
      return askQuery(this.#query, options(), caller, (chainId) => (chainId === before.chainId ? minHeight : 0));
    }
  }

  #tell(what: string, callBack: () => void): void {
    if (what === this.#told || this.#stopped.signal.aborted) return;
    this.#told = what;
    try {
      callBack();
    } catch (error) {
      // The platform reports the exception as it does that of an event listener, and the query goes on.
      void Promise.reject(error);
    }
  }
}

function warn({ message }: ClientError): void {
  // oxlint-disable-next-line no-console
  console.warn(`cairn: a live query failed, and is tried again: ${message}`);
}
