/** Shares the threads for long queries and dry runs among clients. */
import { availableParallelism } from "node:os";
import { FairQueue } from "../../../base/fairQueue.ts";
import { READER_THREADS } from "../../directory/httpLimits.ts";
import { countAffordableReaders } from "../../system/memoryBudget.ts";

export class ThreadScheduler {
  readonly #queue = new FairQueue<{ readonly flow: unknown; run(): Promise<void> }>();
  #free: number;

  /** The default thread count leaves one CPU core free for consensus. */
  constructor(threads = Math.max(1, Math.min(READER_THREADS, countAffordableReaders(), availableParallelism() - 1))) {
    this.#free = threads;
  }

  /** Queues work that occupies one thread, and runs it in fair order among clients. */
  run<T>(client: unknown, work: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#queue.add({ flow: client, run: () => work().then(resolve, reject) });
      if (this.#free > 0) void this.#runAll();
    });
  }

  async #runAll(): Promise<void> {
    this.#free--;
    for (let job = this.#queue.findNext(); job !== undefined; job = this.#queue.findNext()) {
      const began = performance.now();
      this.#queue.delete(job);
      await job.run();
      this.#queue.charge(job.flow, performance.now() - began);
    }
    this.#free++;
  }
}
