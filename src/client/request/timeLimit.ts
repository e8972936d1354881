/** Aborts a request on timeout or on the caller's signal, even if `fetch` ignores abort signals. */
import type { Platform } from "./platform.ts";
import type { Patience } from "./retryUntil.ts";

/** Reason with which finished work is aborted. Without a reason, each abort would make an error with a stack trace. */
const FINISHED_REASON = new DOMException("the work has ended", "AbortError");

export class TimeLimit {
  readonly #ended = new AbortController();
  readonly #timer = new AbortController();
  readonly #caller: AbortSignal | undefined;
  readonly #abort = (): void => this.#ended.abort();
  #isOver = false;

  constructor(ms: number, caller: AbortSignal | undefined, { sleep }: Pick<Platform, "sleep">) {
    this.#caller = caller;
    caller?.addEventListener("abort", this.#abort);
    if (caller?.aborted) this.#abort();
    void sleep(ms, this.#timer.signal).then(() => {
      if (this.#timer.signal.aborted) return;
      this.#isOver = true;
      this.#abort();
    });
  }

  /** Aborts when the time is over, and when the caller's signal aborts. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** Awaits `work`, and rejects as soon as {@link signal} aborts. */
  async race<T>(work: Promise<T>): Promise<T> {
    const result = await untilAborted(
      work.then((value) => ({ value })),
      this.signal,
    );
    if (result === undefined) throw new Error("it took too long");
    return result.value;
  }

  /** Stops the timer, and aborts any unfinished request. */
  end(): void {
    this.#timer.abort(FINISHED_REASON);
    this.#caller?.removeEventListener("abort", this.#abort);
    this.#ended.abort(FINISHED_REASON);
  }
}

/** Awaits `work`, and resolves with undefined at the deadline, or as soon as the signal aborts. */
export function untilDeadline<T>(
  work: Promise<T>,
  { deadline, signal }: Patience,
  platform: Platform,
): Promise<T | undefined> {
  const limit = Number.isFinite(deadline) ? new TimeLimit(deadline - platform.now(), signal, platform) : undefined;
  return untilAborted(work, limit?.signal ?? signal).finally(() => limit?.end());
}

/** Awaits `work`, and resolves with undefined as soon as the signal aborts. */
export async function untilAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T | undefined> {
  if (signal === undefined) return work;
  let leave = (): void => undefined;
  const left = new Promise<undefined>((resolve) => {
    leave = () => resolve(undefined);
    if (signal.aborted) leave();
    else signal.addEventListener("abort", leave);
  });
  try {
    return await Promise.race([left, work]);
  } finally {
    signal.removeEventListener("abort", leave);
  }
}
