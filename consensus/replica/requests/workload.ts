/**
 * Bounds the work that waits for an isolated application, and the work of checking transactions. The mempool's own limits are
 * in bytes and entries, and it could hold more than the chain executes before they expire. Other applications take no steps,
 * so nothing here limits them.
 */
import { BLOCK_STEPS_MAX, STEPS_A_MS } from "../../../chain/execution/isolation.ts";
import type { BlockNode } from "../../../chain/forkDatabase.ts";
import type { PoolEntry } from "../../mempool/mempool.ts";
import type { Core } from "../core.ts";

/** Expected steps of the transactions that this node's submitters have under way: two full blocks. */
export const WAITING_STEPS_MAX = 2 * BLOCK_STEPS_MAX;
/** Number of transactions that may be under way, however many steps they take. */
const WAITING_MIN = 16;
/** Steps that a transaction is expected to take before the first block, and the number of transactions in the average. */
const FIRST_AVERAGE = 100_000;
const AVERAGED = 256;
/** Steps of checks after which the rest of a batch is left, so that votes get their turn. */
export const BATCH_STEPS_MAX = BLOCK_STEPS_MAX;
/** Steps of checks after which a forwarded batch ends. If the leader left a part, the next batch would overtake it. */
export const FORWARD_STEPS_MAX = BATCH_STEPS_MAX / 10;
/** Steps a millisecond for repeated checks, and for each neighbour's refused transactions: about a twentieth of a core. */
export const WASTED_STEPS_A_MS = STEPS_A_MS / 20;
/** Time for which a neighbour may waste steps in advance, ms. */
const WASTE_RESERVE_MS = 1_000;

const SET_ASIDE: ReadonlySet<PoolEntry["state"]> = new Set(["refused", "doomed", "leftOut"]);

export class Workload {
  readonly #core: Pick<Core, "start" | "mempool" | "now">;
  readonly #waiting = new Set<PoolEntry>();
  readonly #checkSteps = new WeakMap<PoolEntry, number>();
  #averageSteps = FIRST_AVERAGE;
  /** Time at which each neighbour has paid for the steps that it wasted, ms. Under BFT each of its queues pays by itself. */
  readonly #paidAt = new Map<string, number>();

  constructor(core: Pick<Core, "start" | "mempool" | "now">) {
    this.#core = core;
  }

  /** Steps that the application has taken so far. */
  get steps(): number {
    return this.#core.start.application.usedSteps?.() ?? 0;
  }

  /** Returns a function that says whether the checks since this call have used up the steps of a batch. */
  beginBatch(): () => boolean {
    const end = this.steps + BATCH_STEPS_MAX;
    return () => this.steps >= end;
  }

  /** Only this node's own submissions count, so that a member's flood cannot lock them out. */
  get isFull(): boolean {
    const { size } = this.#waiting;
    return size >= WAITING_MIN && size * this.#averageSteps >= WAITING_STEPS_MAX;
  }

  submitted(entry: PoolEntry, checkSteps: number): void {
    if (this.#core.start.application.usedSteps === undefined) return;
    this.#waiting.add(entry);
    this.#checkSteps.set(entry, checkSteps);
  }

  /** Steps that the check of a submitted transaction has taken. */
  checkStepsOf(entry: PoolEntry): number {
    return this.#checkSteps.get(entry) ?? 0;
  }

  executed({ block, execution }: Pick<BlockNode, "block" | "execution">): void {
    const [{ count }, steps] = [block.transactions, execution?.steps ?? 0];
    if (steps > 0) this.#averageSteps = (AVERAGED * this.#averageSteps + steps) / (AVERAGED + count);
  }

  /** Forgets the transactions that have left the mempool or only wait for their expiry, and the neighbours that have paid. */
  tidy(): void {
    const { mempool } = this.#core;
    for (const entry of this.#waiting)
      if (mempool.get(entry.id) !== entry || SET_ASIDE.has(entry.state)) this.#waiting.delete(entry);
    for (const [peer, at] of this.#paidAt) if (at <= this.#core.now()) this.#paidAt.delete(peer);
  }

  /** Notes the steps of a check that has refused a neighbour's transaction. No block bounds that work. */
  wasted(neighbour: string, steps: number): void {
    if (steps === 0) return;
    const from = Math.max(this.#paidAt.get(neighbour) ?? 0, this.#core.now());
    this.#paidAt.set(neighbour, from + steps / WASTED_STEPS_A_MS);
  }

  /** Whether a neighbour's transactions are dropped unchecked. An honest one sends them again. */
  isWasteful(neighbour: string): boolean {
    return (this.#paidAt.get(neighbour) ?? 0) > this.#core.now() + WASTE_RESERVE_MS;
  }
}
