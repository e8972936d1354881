/**
 * A query that delivers a new answer whenever its result changes. Its {@link LiveQueryGroup} streams or polls the
 * answers. An answer from an earlier block or time than the previous answer is dropped.
 */
import { ClientError } from "../errors.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import { backoffMs } from "../request/platform.ts";
import { withDeadline, type ReadOptions, TIMEOUT_MS } from "../request/failoverReads.ts";
import type { LiveOptions } from "../typedApplication.ts";
import { joinLiveQueryGroup, type GroupedLiveQuery, POLL_MS } from "./liveQueryGroup.ts";
import { sendQuery, type Query, type QueryResponse } from "./query.ts";

/**
 * How long all nodes may be unreachable before a query that has an answer reports an error. Longer than a node restart.
 */
const OUTAGE_TIMEOUT_MS = 10_000;
const REFRESH_MIN_MS = 100;

/** A polled answer, with a STALE error if its node was stale. */
type PollResult = QueryResponse & { readonly stale: ClientError | undefined };

export class LiveQuery implements GroupedLiveQuery {
  readonly json: string;
  readonly #query: Query;
  readonly #onAnswer: (answer: unknown) => void;
  readonly #options: LiveOptions;
  readonly #caller: HttpCaller;
  /**
   * Height of the client's last write when the query began; the minimum for the first streamed answer. Later writes do
   * not raise it, or a stream might never catch up.
   */
  readonly #writtenHeight: number;
  readonly #stopped = new AbortController();
  /** The newest answer; undefined before the first. */
  #newest: QueryResponse | undefined;
  /** The last answer and error that were delivered to the callbacks, used to suppress duplicates. */
  #lastEmitted: { answer?: string; error?: string } = {};
  #silentSince: number | undefined;

  constructor(query: Query, onAnswer: (answer: unknown) => void, options: LiveOptions, caller: HttpCaller) {
    const refreshMs = Number.isNaN(options.refreshMs ?? Number.NaN)
      ? ""
      : `,"refreshMs":${this.#clampRefreshMs(options)}`;
    this.json = `{"name":${JSON.stringify(query.name)},"input":${query.input}${refreshMs}}`;
    this.#query = query;
    this.#onAnswer = onAnswer;
    this.#options = options;
    this.#caller = caller;
    this.#writtenHeight = caller.writtenHeight;
  }

  #clampRefreshMs({ refreshMs = POLL_MS }: LiveOptions): number {
    return Math.min(Number.MAX_SAFE_INTEGER, Math.max(REFRESH_MIN_MS, refreshMs));
  }

  get pollMs(): number {
    return this.#newest?.now === undefined ? POLL_MS : Math.min(POLL_MS, this.#clampRefreshMs(this.#options));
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
    void this.#joinGroup(checkApplication);
    return stop;
  }

  async #joinGroup(checkApplication: (options: ReadOptions) => Promise<unknown>): Promise<void> {
    const { signal } = this.#stopped;
    const { platform } = this.#caller;
    for (let failures = 0; !signal.aborted; failures++) {
      try {
        await checkApplication({ signal });
        if (!signal.aborted) signal.addEventListener("abort", joinLiveQueryGroup(this, this.#caller));
        return;
      } catch (error) {
        this.#emitError(error as ClientError);
        await platform.sleep(POLL_MS + backoffMs(failures, platform), signal);
      }
    }
  }

  acceptsResult(answer: QueryResponse): boolean {
    if (this.#newest !== undefined) return isResultAtLeastAsNew(answer, this.#newest);
    // The client resets `writtenHeight` when its nodes switch to another chain, so require the lower of its initial and
    // current values.
    return answer.height >= Math.min(this.#writtenHeight, this.#caller.writtenHeight);
  }

  onStreamResult(answer: QueryResponse, error: ClientError | undefined): void {
    this.#newest = answer;
    this.#silentSince = undefined;
    if (error === undefined) this.#emitResult(answer, undefined);
    else this.#emitError(error);
  }

  async poll(): Promise<void> {
    const { platform } = this.#caller;
    const askedAt = platform.now();
    try {
      const answer = await this.#fetchPreferringSameChain();
      const before = this.#newest;
      this.#silentSince = undefined;
      // Ignore an answer that is older than the last one: from a lower block, or from the same block with an earlier
      // node clock.
      if (before !== undefined && before.chainId === answer.chainId && !isResultAtLeastAsNew(answer, before)) {
        if (answer.stale !== undefined) this.#emitError(answer.stale);
        return;
      }
      this.#newest = answer;
      this.#emitResult(answer, answer.stale);
    } catch (thrown) {
      const error = thrown as ClientError;
      const isSilence = this.#newest !== undefined && (error.code === "UNREACHABLE" || error.code === "TIMEOUT");
      this.#silentSince = isSilence ? (this.#silentSince ?? askedAt) : undefined;
      if (this.#silentSince === undefined || platform.now() - this.#silentSince >= OUTAGE_TIMEOUT_MS)
        this.#emitError(error);
    }
  }

  /**
   * Polls the query, preferring nodes on the chain of the previous answer, because heights of different chains are not
   * comparable. Switches chains only if the previous chain has no up-to-date node, as after a recovery.
   */
  async #fetchPreferringSameChain(): Promise<PollResult> {
    const before = this.#newest;
    if (before === undefined) return this.#fetchResult();
    const isAlone = this.#caller.nodes.all.length === 1;
    const minHeight = before.height;
    const ofAnyChain = (chainId: string | undefined): number => (chainId === before.chainId ? minHeight : 0);
    let isChainThere = false;
    try {
      const answer = await this.#fetchResult((chainId) => {
        isChainThere ||= chainId === before.chainId;
        return chainId === before.chainId || isAlone ? ofAnyChain(chainId) : Number.POSITIVE_INFINITY;
      });
      if (answer.stale === undefined || isAlone) return answer;
      const other = await this.#fetchResult(ofAnyChain);
      return other.stale === undefined ? other : answer;
    } catch (error) {
      if (isChainThere || !(error instanceof ClientError) || error.code !== "BEHIND") throw error;
      return this.#fetchResult(ofAnyChain);
    }
  }

  async #fetchResult(minHeightOf?: (chainId: string | undefined) => number): Promise<PollResult> {
    let stale: ClientError | undefined;
    const how = {
      signal: this.#stopped.signal,
      timeoutMs: TIMEOUT_MS,
      onStale: (error: ClientError) => void (stale = error),
    };
    const answer = await sendQuery(
      this.#query,
      withDeadline(how, TIMEOUT_MS, this.#caller.platform),
      this.#caller,
      minHeightOf,
    );
    return { ...answer, stale };
  }

  /**
   * Delivers a changed answer. An unchanged answer is delivered after an error, to show that the query has recovered.
   */
  #emitResult({ result }: QueryResponse, stale: ClientError | undefined): void {
    const answer = `${JSON.stringify(result)}`;
    if (answer !== this.#lastEmitted.answer || (this.#lastEmitted.error !== undefined && stale === undefined)) {
      this.#lastEmitted = { answer };
      this.#invokeCallback(() => this.#onAnswer(structuredClone(result)));
    }
    if (stale !== undefined) this.#emitError(stale);
  }

  #emitError(error: ClientError): void {
    const { onError = warnOfQueryFailure } = this.#options;
    // STALE errors are deduplicated by code, because each stale node gives a different message.
    const what = error.code === "STALE" ? error.code : error.message;
    if (what === this.#lastEmitted.error) return;
    this.#lastEmitted.error = what;
    this.#invokeCallback(() => onError(error));
  }

  #invokeCallback(callBack: () => void): void {
    if (this.#stopped.signal.aborted) return;
    try {
      callBack();
    } catch (error) {
      // Rethrow as an unhandled rejection, so that the platform reports the error and the query continues.
      void Promise.reject(error);
    }
  }
}

function isResultAtLeastAsNew(answer: QueryResponse, before: QueryResponse): boolean {
  if (answer.chainId !== before.chainId) return false;
  return answer.height === before.height ? (answer.now ?? 0) >= (before.now ?? 0) : answer.height > before.height;
}

function warnOfQueryFailure({ message }: ClientError): void {
  // oxlint-disable-next-line no-console
  console.warn(`cairn: a live query failed, and is tried again: ${message}`);
}
