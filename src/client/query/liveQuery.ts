/**
 * A live query as its user sees it. Its answers come from a stream or by polling, as its {@link LiveGroup} decides. They never
 * go back to an earlier block or time.
 */
import { ClientError } from "../errors.ts";
import type { Caller } from "../request/httpRequest.ts";
import { backoffMs } from "../request/platform.ts";
import { begun, type ReadOptions, TIMEOUT_MS } from "../request/reads.ts";
import type { LiveOptions } from "../typedApplication.ts";
import { joinGroup, type Member, POLL_MS } from "./liveGroup.ts";
import { askQuery, type Query, type QueryAnswer } from "./query.ts";

/** Time without any node after which a query that has an answer reports an error. A restart takes less. */
const OUTAGE_MS = 10_000;
const REFRESH_MIN_MS = 100;

/** A polled answer, with a STALE error if its node was stale. */
type Polled = QueryAnswer & { readonly stale: ClientError | undefined };

export class LiveQuery implements Member {
  readonly json: string;
  readonly #query: Query;
  readonly #onAnswer: (answer: unknown) => void;
  readonly #options: LiveOptions;
  readonly #caller: Caller;
  /**
   * Height of the client's last write when the query began. It is fixed, because a stream would never catch up with a
   * client that keeps writing.
   */
  readonly #writtenHeight: number;
  readonly #stopped = new AbortController();
  /** The newest answer; undefined before the first. */
  #newest: QueryAnswer | undefined;
  /** The last answer and error that were delivered to the callbacks, used to suppress duplicates. */
  #told: { answer?: string; error?: string } = {};
  #silentSince: number | undefined;

  constructor(query: Query, onAnswer: (answer: unknown) => void, options: LiveOptions, caller: Caller) {
    const refreshMs = Number.isNaN(options.refreshMs ?? Number.NaN) ? "" : `,"refreshMs":${this.#bounded(options)}`;
    this.json = `{"name":${JSON.stringify(query.name)},"input":${query.input}${refreshMs}}`;
    this.#query = query;
    this.#onAnswer = onAnswer;
    this.#options = options;
    this.#caller = caller;
    this.#writtenHeight = caller.writtenHeight;
  }

  #bounded({ refreshMs = POLL_MS }: LiveOptions): number {
    return Math.min(Number.MAX_SAFE_INTEGER, Math.max(REFRESH_MIN_MS, refreshMs));
  }

  get pollMs(): number {
    return this.#newest?.now === undefined ? POLL_MS : Math.min(POLL_MS, this.#bounded(this.#options));
  }

  /**
   * Starts the query, and returns the function that stops it.
   * @param checkApplication rejects if the chain runs another application
   */
  start(checkApplication: (options: ReadOptions) => Promise<unknown>): () => void {
    const { signal } = this.#options;
    const stop = (): void => {
      signal?.removeEventListener("abort", stop);
      this.#stopped.abort();
    };
    signal?.addEventListener("abort", stop);
    if (signal?.aborted) stop();
    void this.#join(checkApplication);
    return stop;
  }

  async #join(checkApplication: (options: ReadOptions) => Promise<unknown>): Promise<void> {
    const { signal } = this.#stopped;
    const { platform } = this.#caller;
    for (let failures = 0; !signal.aborted; failures++) {
      try {
        await checkApplication({ signal });
        if (!signal.aborted) signal.addEventListener("abort", joinGroup(this, this.#caller));
        return;
      } catch (error) {
        this.#tellError(error as ClientError);
        await platform.sleep(POLL_MS + backoffMs(failures, platform), signal);
      }
    }
  }

  accepts(answer: QueryAnswer): boolean {
    if (this.#newest !== undefined) return isNotOlder(answer, this.#newest);
    // The client forgets its writes when its nodes go on with another chain.
    return answer.height >= Math.min(this.#writtenHeight, this.#caller.writtenHeight);
  }

  take(answer: QueryAnswer, error: ClientError | undefined): void {
    this.#newest = answer;
    this.#silentSince = undefined;
    if (error === undefined) this.#tellAnswer(answer, undefined);
    else this.#tellError(error);
  }

  async poll(): Promise<void> {
    const { platform } = this.#caller;
    const askedAt = platform.now();
    try {
      const answer = await this.#askCurrent();
      const before = this.#newest;
      this.#silentSince = undefined;
      // For the same block, the answer of a node whose clock is behind would be an older answer.
      if (before !== undefined && before.chainId === answer.chainId && !isNotOlder(answer, before)) {
        if (answer.stale !== undefined) this.#tellError(answer.stale);
        return;
      }
      this.#newest = answer;
      this.#tellAnswer(answer, answer.stale);
    } catch (thrown) {
      const error = thrown as ClientError;
      const isSilence = this.#newest !== undefined && (error.code === "UNREACHABLE" || error.code === "TIMEOUT");
      this.#silentSince = isSilence ? (this.#silentSince ?? askedAt) : undefined;
      if (this.#silentSince === undefined || platform.now() - this.#silentSince >= OUTAGE_MS) this.#tellError(error);
    }
  }

  /**
   * Polls the query, and prefers the chain of the previous answer, because heights of different chains are not
   * comparable. Another chain is accepted only if that chain has no current node, as after a recovery.
   */
  async #askCurrent(): Promise<Polled> {
    const before = this.#newest;
    if (before === undefined) return this.#ask();
    const isAlone = this.#caller.nodes.all.length === 1;
    const minHeight = before.height;
    const ofAnyChain = (chainId: string | undefined): number => (chainId === before.chainId ? minHeight : 0);
    let isChainThere = false;
    try {
      const answer = await this.#ask((chainId) => {
        isChainThere ||= chainId === before.chainId;
        return chainId === before.chainId || isAlone ? ofAnyChain(chainId) : Number.POSITIVE_INFINITY;
      });
      if (answer.stale === undefined || isAlone) return answer;
      const other = await this.#ask(ofAnyChain);
      return other.stale === undefined ? other : answer;
    } catch (error) {
      if (isChainThere || !(error instanceof ClientError) || error.code !== "BEHIND") throw error;
      return this.#ask(ofAnyChain);
    }
  }

  async #ask(minHeightOf?: (chainId: string | undefined) => number): Promise<Polled> {
    let stale: ClientError | undefined;
    const how = {
      signal: this.#stopped.signal,
      timeoutMs: TIMEOUT_MS,
      onStale: (error: ClientError) => void (stale = error),
    };
    const answer = await askQuery(
      this.#query,
      begun(how, TIMEOUT_MS, this.#caller.platform),
      this.#caller,
      minHeightOf,
    );
    return { ...answer, stale };
  }

  /**
   * Delivers a changed answer. An unchanged answer is delivered after an error, to show that the query has recovered.
   */
  #tellAnswer({ result }: QueryAnswer, stale: ClientError | undefined): void {
    const answer = `${JSON.stringify(result)}`;
    if (answer !== this.#told.answer || (this.#told.error !== undefined && stale === undefined)) {
      this.#told = { answer };
      this.#callBack(() => this.#onAnswer(structuredClone(result)));
    }
    if (stale !== undefined) this.#tellError(stale);
  }

  #tellError(error: ClientError): void {
    const { onError = warn } = this.#options;
    // STALE errors are deduplicated by code, because each stale node gives a different message.
    const what = error.code === "STALE" ? error.code : error.message;
    if (what === this.#told.error) return;
    this.#told.error = what;
    this.#callBack(() => onError(error));
  }

  #callBack(callBack: () => void): void {
    if (this.#stopped.signal.aborted) return;
    try {
      callBack();
    } catch (error) {
      // The platform reports the exception as it does that of an event listener, and the query goes on.
      void Promise.reject(error);
    }
  }
}

function isNotOlder(answer: QueryAnswer, before: QueryAnswer): boolean {
  if (answer.chainId !== before.chainId) return false;
  return answer.height === before.height ? (answer.now ?? 0) >= (before.now ?? 0) : answer.height > before.height;
}

function warn({ message }: ClientError): void {
  // oxlint-disable-next-line no-console
  console.warn(`cairn: a live query failed, and is tried again: ${message}`);
}
