/**
 * Readers can make a node run its application's code, which blocks the event loop. A producer has to vote in between, so
 * all such work shares a part of the node's time.
 */
import { setImmediate as eventLoop, setTimeout as sleep } from "node:timers/promises";

/** Time after which no further work begins in a turn of the event loop, ms. */
const SLICE_MS = 5;
/** Work in one turn that causes no pause, ms. The pause is as long as the rest, so slow work gets about half of the time. */
const FREE_MS = 10;

interface Client {
  /** Each returns whether it is done. */
  readonly jobs: (() => boolean)[];
  /** Time that it has had, on the scale of the fair share, ms. */
  usedMs: number;
}

export class TimeShare {
  /** Clients that wait, or have had more than their share. The budget of requests bounds their work. */
  readonly #clients = new Map<unknown, Client>();
  /** Time that a client which always waits has had so far if all get the same, ms. */
  #shareMs = 0;
  #waiting = 0;
  #isRunning = false;

  /**
   * Runs work when its turn has come. The client that has had the least time is next (fair queuing).
   * @param hasMore says of a result that the work is to run again, without losing its place
   */
  run<T>(key: unknown, work: () => T, hasMore: (result: T) => boolean = () => false): Promise<T> {
    return new Promise((resolve, reject) => {
      const client = this.#clients.get(key) ?? { jobs: [], usedMs: 0 };
      this.#clients.set(key, client);
      if (client.jobs.length === 0) {
        client.usedMs = Math.max(client.usedMs, this.#shareMs);
        this.#waiting++;
      }
      client.jobs.push(() => {
        try {
          const result = work();
          if (hasMore(result)) return false;
          resolve(result);
        } catch (error) {
          reject(error as Error);
        }
        return true;
      });
      if (!this.#isRunning) void this.#runAll();
    });
  }

  async #runAll(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiting > 0) {
      const pauseMs = this.#slice() - FREE_MS;
      await (pauseMs > 0 ? sleep(pauseMs) : eventLoop());
    }
    this.#clients.clear();
    this.#isRunning = false;
  }

  /** @returns time that the work took, ms */
  #slice(): number {
    const began = performance.now();
    let now = began;
    while (this.#waiting > 0 && now - began < SLICE_MS) {
      const client = this.#next() as Client;
      const isDone = client.jobs[0]?.() === true;
      const tookMs = performance.now() - now;
      now += tookMs;
      client.usedMs += tookMs;
      this.#shareMs += tookMs / this.#waiting;
      if (isDone) client.jobs.shift();
      if (client.jobs.length === 0) this.#waiting--;
    }
    return now - began;
  }

  #next(): Client | undefined {
    let next: Client | undefined;
    for (const [key, client] of this.#clients) {
      if (client.jobs.length > 0 && (next === undefined || client.usedMs < next.usedMs)) next = client;
      if (client.jobs.length === 0 && client.usedMs <= this.#shareMs) this.#clients.delete(key);
    }
    return next;
  }
}
