/**
 * Shares the consensus thread fairly among clients' queries, in time slices between which the node can vote. That
 * thread runs all queries of unsandboxed applications, and the short queries of sandboxed ones.
 */
import { setImmediate as eventLoop, setTimeout as sleep } from "node:timers/promises";
import { FairQueue } from "../../../base/fairQueue.ts";

/** Length of a time slice: no further job starts in the same event loop iteration after this time, ms. */
const SLICE_MS = 5;
/**
 * Work time per event loop iteration that is not throttled, ms. Any excess causes an equally long pause, which limits
 * slow unsandboxed queries to about half of the thread's time.
 */
const UNTHROTTLED_MS = 10;

export class TimeSliceScheduler {
  /** Each job returns whether it is done. */
  readonly #queue = new FairQueue<{ readonly flow: unknown; run(): boolean }>();
  #isRunning = false;

  /**
   * Queues `work` for the client `key`, and resolves with its result.
   * @param hasMore whether a result is partial, so that `work` runs again from the front of the client's queue
   */
  run<T>(key: unknown, work: () => T, hasMore: (result: T) => boolean = () => false): Promise<T> {
    return new Promise((resolve, reject) => {
      const run = (): boolean => {
        try {
          const result = work();
          if (hasMore(result)) return false;
          resolve(result);
        } catch (error) {
          reject(error as Error);
        }
        return true;
      };
      this.#queue.add({ flow: key, run });
      if (!this.#isRunning) void this.#runAll();
    });
  }

  async #runAll(): Promise<void> {
    this.#isRunning = true;
    while (this.#queue.findNext() !== undefined) {
      const pauseMs = this.#runSlice() - UNTHROTTLED_MS;
      await (pauseMs > 0 ? sleep(pauseMs) : eventLoop());
    }
    this.#isRunning = false;
  }

  /** Runs jobs for one time slice, and returns the elapsed time, ms. */
  #runSlice(): number {
    const began = performance.now();
    let now = began;
    while (now - began < SLICE_MS) {
      const job = this.#queue.findNext();
      if (job === undefined) break;
      if (job.run()) this.#queue.delete(job);
      const tookMs = performance.now() - now;
      now += tookMs;
      this.#queue.charge(job.flow, tookMs);
    }
    return now - began;
  }
}
