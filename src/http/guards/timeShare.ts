/**
 * Readers can make a node run its application's code, which blocks the event loop. A producer has to vote in between, so
 * all such work shares a part of the node's time.
 */
import { setImmediate as eventLoop, setTimeout as sleep } from "node:timers/promises";

/** Time after which no further work begins in a turn of the event loop, ms. */
const SLICE_MS = 5;
/** Work in one turn that causes no pause, ms. The pause is as long as the rest, so slow work gets about half of the time. */
const FREE_MS = 10;

export class TimeShare {
  /** Work by client, in the order of their turns. The budget of requests bounds it. */
  readonly #waiting = new Map<unknown, (() => void)[]>();
  #isRunning = false;

  /** Runs work when its turn has come. Clients take turns, so nobody waits for the whole backlog of another. */
  run<T>(client: unknown, work: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const own = this.#waiting.get(client) ?? [];
      own.push(() => {
        try {
          resolve(work());
        } catch (error) {
          reject(error as Error);
        }
      });
      this.#waiting.set(client, own);
      if (!this.#isRunning) void this.#runAll();
    });
  }

  async #runAll(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiting.size > 0) {
      const pauseMs = this.#slice() - FREE_MS;
      await (pauseMs > 0 ? sleep(pauseMs) : eventLoop());
    }
    this.#isRunning = false;
  }

  /** @returns time that the work took, ms */
  #slice(): number {
    const began = performance.now();
    const hasTime = (): boolean => performance.now() - began < SLICE_MS;
    for (const [client, own] of this.#waiting) {
      do own.shift()?.();
      while (own.length > 0 && hasTime());
      this.#waiting.delete(client);
      if (own.length > 0) this.#waiting.set(client, own);
      if (!hasTime()) break;
    }
    return performance.now() - began;
  }
}
