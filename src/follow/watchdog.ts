/**
 * Detects a copy that stalls without an error, for example on a database lock or behind a proxy that buffers streams.
 */

const TICK_MS = 1_000;

export class Watchdog {
  readonly #stalled = new AbortController();
  /** Aborts when the copy has made no progress for the time limit. */
  readonly signal: AbortSignal = this.#stalled.signal;
  #timer: NodeJS.Timeout | undefined;
  /**
   * Timer ticks since the last progress. Ticks are counted instead of elapsed time, because a long SQLite write blocks
   * this thread.
   */
  #ticks = 0;

  /**
   * Starts watching for a stall longer than `limitMs`.
   * @param isUpToDate resolves with true if there is nothing to copy, which counts as progress
   */
  start(limitMs: number, isUpToDate: () => Promise<boolean>): void {
    let isAsking = false;
    const ask = async (): Promise<void> => {
      isAsking = true;
      if (await isUpToDate().catch(() => false)) this.reset();
      isAsking = false;
    };
    this.#timer = setInterval(() => {
      if (++this.#ticks * TICK_MS > limitMs) this.#stalled.abort();
      else if (this.#ticks > 1 && !isAsking) void ask();
    }, TICK_MS);
  }

  reset(): void {
    this.#ticks = 0;
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
