/** Shares the threads for long queries and dry runs among clients. */
import { availableParallelism } from "node:os";
import { READER_THREADS } from "../../directory/httpLimits.ts";
import { FairQueue } from "./fairQueue.ts";

export class ThreadScheduler {
  readonly #queue = new FairQueue<() => Promise<void>>();
  #free: number;

  /** The default thread count leaves one CPU core free for consensus. */
  constructor(threads = Math.max(1, Math.min(READER_THREADS, availableParallelism() - 1))) {
    this.#free = threads;
  }

  /** Queues work that occupies one thread, and runs it in fair order among clients. */
  run<T>(client: unknown, work: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#queue.add(client, () => work().then(resolve, reject));
      if (this.#free > 0) void this.#runAll();
    });
  }

  async #runAll(): Promise<void> {
    this.#free--;
    for (let turn = this.#queue.dequeue(); turn !== undefined; turn = this.#queue.dequeue()) {
      const began = performance.now();
      await turn.job();
      turn.end(performance.now() - began);
    }
    this.#queue.resetIfIdle();
    this.#free++;
  }
}
