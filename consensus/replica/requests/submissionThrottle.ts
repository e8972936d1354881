/**
 * Limits local submissions to what the chain can commit well before they expire, at the rate that this node measures.
 * Only local transactions count, so that another member's flood cannot lock submitters out. Costs are in execution
 * steps.
 */
import { addCount } from "../../../base/counts.ts";
import type { Transaction } from "../../../chain/block/transaction.ts";
import type { Cost } from "../../../chain/execution/capAccounts.ts";
import { computeFee } from "../../../chain/execution/cost.ts";
import { BLOCK_STEPS_MAX, STEPS_PER_MS } from "../../../chain/execution/isolationLimits.ts";
import type { BlockNode } from "../../../chain/forkDatabase.ts";
import { INCLUSION_MAX_MS } from "../../bft/guarantees.ts";
import type { LocalOutcome, PoolEntry } from "../../mempool/mempool.ts";
import { SLOW_STEPS } from "../../mempool/fairScheduler.ts";
import type { Core } from "../replicaContext.ts";
import { TransactionCostEstimator } from "./transactionCostEstimator.ts";

/** Steps of admission checks after which the rest of a batch is refused, so that votes are not delayed. */
export const BATCH_STEPS_MAX = BLOCK_STEPS_MAX;

/**
 * Maximum expected wait of a transaction, as a share of its lifetime. A member's rate can fall to a sixth when others
 * get busy.
 */
const WAIT_SHARE_MAX = 1 / 8;
/**
 * Share of a node's execution speed that sandboxed applications are assumed to reach, until a higher throughput is
 * measured.
 */
const ISOLATED_SPEED_SHARE = 1 / 6;
/** Backlog in steps that is accepted however slow the chain is: some dozens of ordinary operations. */
const BACKLOG_MIN_STEPS = 4_000_000;
/** Time in which a measurement decays to 1/e, ms. */
const DECAY_MS = 10_000;
/**
 * Weight of the assumed speed relative to measurements, as ms of samples. BLOCK_OVERHEAD_MS is the time that a block
 * takes without its transactions.
 */
const NOMINAL_WEIGHT_MS = 20;
const BLOCK_OVERHEAD_MS = 2;
/** Minimum retry delay that is reported to a throttled submitter, ms. */
const RETRY_MIN_MS = 50;

interface PendingCost {
  readonly author: string;
  readonly cost: number;
  /** The payload, kept only if steps are estimated, because each retained subarray burdens the garbage collector. */
  readonly payload: Uint8Array | undefined;
}

export class SubmissionThrottle {
  readonly #core: Pick<Core, "start" | "now" | "getCommonTime">;
  readonly #waiting = new Map<PoolEntry, PendingCost>();
  /** Estimated cost of each author's waiting transactions. */
  readonly #costByAuthor = new Map<string, number>();
  /** Waiting transactions whose operation had never run when they arrived, so that its cost is unknown. */
  readonly #untried = new Set<PoolEntry>();
  #waitingCost = 0;
  #waitingBytes = 0;
  /** Estimates of the steps of operations; undefined unless the application counts steps. */
  readonly #stepEstimates: TransactionCostEstimator | undefined;
  /** This node's execution speed: the cost of checks and blocks over the time that they took. */
  readonly #speed = new DecayingRate(DECAY_MS);
  readonly #recentSpeed = new DecayingRate(DECAY_MS / 20);
  /**
   * Throughput for local submitters: the cost of their finished transactions over the time in which any were pending.
   */
  readonly #completionRate = new DecayingRate(DECAY_MS);
  #countedAt = 0;
  #executedMs = 0;
  /**
   * Set when a transaction commits late, and cleared when one commits promptly. Meanwhile only the chain's measured
   * throughput counts.
   */
  #isCongested = false;

  constructor(core: Pick<Core, "start" | "now" | "getCommonTime">) {
    this.#core = core;
    this.#stepEstimates = core.start.application.usedSteps && new TransactionCostEstimator();
  }

  /** Estimates the time until a transaction would be accepted, ms; 0 if it can be accepted at once. */
  estimateRetryAfterMs({ author = "", payload, expiresAt }: Transaction, fee: number): number {
    // One transaction is no backlog, however large it is.
    if (this.#waiting.size < 2 || this.#waitingCost < BACKLOG_MIN_STEPS) return 0;
    const rate = this.#rate;
    const room = Math.max(
      BACKLOG_MIN_STEPS,
      rate * Math.min(INCLUSION_MAX_MS, WAIT_SHARE_MAX * (expiresAt - this.#core.getCommonTime())),
    );
    if (this.#waitingCost < room) return 0;
    // Accept an author with a small backlog anyway, because leaders schedule it ahead of the others.
    const known = this.#costByAuthor.get(author);
    const own = known ?? fee + (this.#stepEstimates?.estimate(payload) ?? 0);
    if (2 * own * this.#costByAuthor.size < room || (known === undefined && this.#costByAuthor.size === 1)) return 0;
    return Math.ceil(Math.max(RETRY_MIN_MS, Math.min(INCLUSION_MAX_MS, (this.#waitingCost - 0.75 * room) / rate)));
  }

  /**
   * Estimates how much of a usage cap the waiting transactions will use. Bytes count twice, to cover receipts and
   * state. An operation that has never run counts as slow, because a cap leaves no slack for an underestimate.
   */
  get waiting(): Cost {
    return { steps: this.#waitingCost + SLOW_STEPS * this.#untried.size, bytes: 2 * this.#waitingBytes };
  }

  /** Estimated throughput for this node's submitters, in steps per ms. */
  get #rate(): number {
    const finished = this.#completionRate.cost / Math.max(NOMINAL_WEIGHT_MS, this.#completionRate.ms);
    if (this.#isCongested) return finished;
    const speed = this.#speed.estimateWithPrior(STEPS_PER_MS);
    if (this.#stepEstimates === undefined) return Math.max(finished, speed);
    // Scale by the recent speed, because a machine can lose most of its CPU faster than the long-term averages react.
    return (
      Math.max(finished, ISOLATED_SPEED_SHARE * speed) *
      Math.min(1, (1.5 * this.#recentSpeed.estimateWithPrior(speed)) / speed)
    );
  }

  /**
   * Counts an accepted transaction as waiting.
   * @param checkSteps steps of its admission check, which the leader repeats
   */
  add(entry: PoolEntry, { author = "", payload }: Transaction, checkSteps = 0): void {
    if (this.#waiting.size === 0) this.#countedAt = this.#core.now();
    const cost = computeFee(entry.bytes) + Math.max(checkSteps, this.#stepEstimates?.estimate(payload) ?? 0);
    this.#waiting.set(entry, { author, cost, payload: this.#stepEstimates && payload });
    if (this.#stepEstimates?.hasNoSamples(payload) === true) this.#untried.add(entry);
    addCount(this.#costByAuthor, author, cost);
    this.#waitingBytes += entry.bytes.length;
    this.#waitingCost += cost;
  }

  /**
   * Stops counting a transaction as waiting. @returns whether it was counted
   * @param steps the steps that its execution used, which update the estimates
   */
  remove(entry: PoolEntry, steps?: number): boolean {
    const waiting = this.#waiting.get(entry);
    if (waiting === undefined) return false;
    const { author, cost, payload } = waiting;
    this.#waiting.delete(entry);
    this.#untried.delete(entry);
    addCount(this.#costByAuthor, author, -cost);
    this.#waitingBytes -= entry.bytes.length;
    this.#waitingCost -= cost;
    if (steps !== undefined && payload !== undefined) this.#stepEstimates?.addSample(payload, steps);
    return true;
  }

  /** Samples this node's speed from an admission check, so that it is known before the first block. */
  onAdmissionCheckTimed(steps: number, ms: number): void {
    if (steps > 0) this.#measureSpeed(steps, ms);
  }

  #measureSpeed(cost: number, ms: number): void {
    for (const speed of [this.#speed, this.#recentSpeed]) speed.add(cost, ms, this.#core.now());
  }

  /** Adds execution time spent on the next block, for the speed estimate. */
  addExecutionTime(ms: number): void {
    this.#executedMs += ms;
  }

  onBlockApplied({ block: { transactions }, execution }: Pick<BlockNode, "block" | "execution">): void {
    let cost = execution?.steps ?? 0;
    const { buffer, offsets, count } = transactions;
    for (let i = 0; i < count; i++) cost += computeFee(buffer, offsets[2 * i], offsets[2 * i + 1]);
    if (cost > 0) this.#measureSpeed(cost, Math.max(0, this.#executedMs - BLOCK_OVERHEAD_MS));
    this.#executedMs = 0;
  }

  onIrreversible({ execution }: Pick<BlockNode, "execution">, outcomes: readonly LocalOutcome[]): void {
    if (this.#waiting.size === 0) return;
    const now = this.#core.now();
    let [cost, waitedMs] = [0, -1];
    for (const { entry, status } of outcomes) {
      const steps = entry.place && execution?.transactionSteps?.[entry.place.index];
      if (!this.remove(entry, steps) || status === "expired") continue;
      cost += computeFee(entry.bytes) + (steps ?? 0);
      waitedMs = Math.max(waitedMs, now - entry.arrivedAt);
    }
    this.#completionRate.add(cost, now - this.#countedAt, now);
    this.#countedAt = now;
    if (waitedMs > INCLUSION_MAX_MS) this.#isCongested = true;
    if (this.#waiting.size === 0 || (waitedMs >= 0 && waitedMs < INCLUSION_MAX_MS / 10)) this.#isCongested = false;
  }
}

/** Sums of cost and time, in which old samples fade. */
class DecayingRate {
  cost = 0;
  ms = 0;
  #at = 0;
  readonly #fadeMs: number;

  constructor(fadeMs: number) {
    this.#fadeMs = fadeMs;
  }

  /** Returns the cost per millisecond, weighted towards `expected` while there are few samples. */
  estimateWithPrior(expected: number): number {
    return (this.cost + NOMINAL_WEIGHT_MS * expected) / (this.ms + NOMINAL_WEIGHT_MS);
  }

  add(cost: number, ms: number, now: number): void {
    const kept = this.#fadeMs / (this.#fadeMs + now - this.#at);
    this.cost = kept * this.cost + cost;
    this.ms = kept * this.ms + ms;
    this.#at = now;
  }
}
