/**
 * Sets the pace of a soak's clients. A full load takes all the CPU that it gets, so starts of nodes and commands take many
 * times as long beside it. A light load is full only while the soak awaits transactions, as it does before and after a kill.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { poll } from "../../tools/network/processes.ts";

/** A resting client waits this many times as long as its last request took, so a busy machine gets fewer requests. */
const REST_FACTOR = 10;
const SHORTEST_REST_MS = 500;
const LOOK_EVERY_MS = 25;

export class Pacer {
  #isLight: boolean;
  #waiters = 0;

  constructor(isLight: boolean) {
    this.#isLight = isLight;
  }

  get isResting(): boolean {
    return this.#isLight && this.#waiters === 0;
  }

  /** Polls while the clients work without rest. */
  pollAtFullLoad<T>(what: string, timeoutMs: number, ask: () => Promise<T | undefined>): Promise<T> {
    this.#waiters++;
    return poll(what, timeoutMs, ask).finally(() => this.#waiters--);
  }

  /** Waits until a client's next request is due. */
  async rest(lastRequestMs: number): Promise<void> {
    const dueAt = performance.now() + Math.max(SHORTEST_REST_MS, REST_FACTOR * lastRequestMs);
    while (this.isResting && performance.now() < dueAt) await sleep(LOOK_EVERY_MS);
  }

  /** Ends all rests, so that the clients can stop. */
  stop(): void {
    this.#isLight = false;
  }
}
