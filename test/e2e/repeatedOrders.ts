/** A load of keyed calls that several programs make at once and repeat later. Each order must have one outcome. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";

/** Makes the call of an order, with the order as its idempotency key. */
type Program = (order: string) => Promise<{ readonly id: string; readonly height: number; readonly result?: unknown }>;

const LOOPS = 4;
const REST_MS = 100;
/** Number of new orders that counts as progress. */
const PROGRESS_ORDERS = 20;

export class RepeatedOrders {
  /** The first answer for each order, as JSON. */
  readonly outcomes = new Map<string, string>();
  readonly #programs: readonly Program[];
  readonly #faults: string[] = [];
  readonly #running: Promise<unknown>;
  #begun = 0;
  #isStopped = false;

  constructor(programs: readonly Program[]) {
    this.#programs = programs;
    this.#running = Promise.all(Array.from({ length: LOOPS }, () => this.#run()));
  }

  async awaitProgress(): Promise<void> {
    const wanted = this.outcomes.size + PROGRESS_ORDERS;
    await expect.poll(() => this.outcomes.size >= wanted || this.#faults.length > 0, { timeout: 180_000 }).toBe(true);
    expect(this.#faults).toEqual([]);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async repeatAll(): Promise<void> {
    await Promise.all(this.outcomes.keys().map((order) => this.#callFromAll(order)));
    expect(this.#faults).toEqual([]);
  }

  async #run(): Promise<void> {
    for (; !this.#isStopped; await sleep(REST_MS)) {
      const number = this.#begun++;
      await Promise.all([number, Math.floor(number / 2)].map((each) => this.#callFromAll(`order-${each}`)));
    }
  }

  async #callFromAll(order: string): Promise<void> {
    const call = async (program: Program, index: number): Promise<void> => {
      try {
        const { id, height, result } = await program(order);
        const outcome = JSON.stringify({ id, height, result });
        expect(outcome).toBe(this.outcomes.getOrInsert(order, outcome));
      } catch (error) {
        this.#faults.push(`${order} by program ${index}: ${String(error)}`);
      }
    };
    await Promise.all(this.#programs.map(call));
  }
}
