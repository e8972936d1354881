/**
 * Measures the duration of steps, to divide execution into steps and blocks so that consensus messages are handled in
 * between, and the speed of metered code on this machine. No execution result depends on it.
 */
import { STEPS_PER_MS } from "../../chain/execution/isolationLimits.ts";

/**
 * Maximum number of transactions and execution time (ms) per replica step, so that consensus messages are handled in
 * between, however slow the application is.
 */
export const EXECUTION_SLICE_TRANSACTIONS = 1_000;
export const STEP_BUDGET_MS = 5;
/** Time after which a node that is still executing committed blocks moves its head to the block that it has reached, ms. */
export const HEAD_OVERDUE_MS = 1_000;
/**
 * Time after which a leader ends a block, ms, so that voters execute it while the leader builds the next. BLOCK_MAX_MS
 * applies instead while voters are still busy with earlier blocks, when smaller blocks would only add work.
 */
export const BLOCK_BUDGET_MS = 100;
export const BLOCK_MAX_MS = 500;
/**
 * A block with fewer execution steps than this may stay open longer, so that nodes short of CPU do not spend it on
 * votes for tiny blocks.
 */
export const BLOCK_STEPS_MIN = 2_000_000;

/** For `withinMs` after a new head, execution yields every `sliceMs`, so that the head's votes are handled promptly. */
const VOTING_WINDOW = { withinMs: 15, sliceMs: 2 } as const;

/** Steps of the application over which its speed is averaged: few enough that one slow transaction decides. */
const SPEED_SPAN_STEPS = 10_000_000;
/** Time around a call of the application that says nothing about the speed of its steps, ms. */
const CALL_OVERHEAD_MS = 1;
/** Greatest slowness that one call can show. Beyond it, the process was suspended. */
const SLOWNESS_MAX = 1_000;

export class StepTimer {
  readonly #now: () => number;
  readonly #nowWithin: () => number;
  /** Time since which execution towards the next head has been unfinished, ms; Infinity if none is. */
  #unfinishedSince = Number.POSITIVE_INFINITY;
  #headMovedAt = Number.NEGATIVE_INFINITY;
  readonly #usedSteps: () => number | undefined;
  /** The clock and the application's count of steps at the last reading. Steps before the first one take no time. */
  readonly #read = { at: Number.POSITIVE_INFINITY, steps: 0 };
  #waitedMs = 0;
  #msPerStep = 1 / STEPS_PER_MS;

  /**
   * @param now returns the step's start time
   * @param nowWithin reads the same clock during the step
   * @param usedSteps returns the application's count of steps, if it is metered
   */
  constructor(now: () => number, nowWithin: () => number = now, usedSteps = (): number | undefined => undefined) {
    this.#now = now;
    this.#nowWithin = nowWithin;
    this.#usedSteps = usedSteps;
  }

  /** Keeps what the application has done between two steps, such as queries, out of the samples. */
  onStepBegun(): void {
    this.#waitedMs = 0;
    this.#read.at = this.#now();
    this.#read.steps = this.#usedSteps() ?? 0;
  }

  /** Time that the step under way has taken so far, ms. It is read after each transaction, which samples the speed. */
  get lastedMs(): number {
    this.#sampleSpeed(this.#nowWithin());
    return this.lastReadingMs;
  }

  /** The last result of {@link lastedMs} in this step, for a caller that has done no work since. */
  get lastReadingMs(): number {
    return Math.max(0, this.#read.at - this.#now());
  }

  /** Factor by which metered code has lately been slower on this machine than on the nominal one; at least 1. */
  get slowness(): number {
    return Math.max(1, this.#msPerStep * STEPS_PER_MS);
  }

  #sampleSpeed(at: number): void {
    const steps = (this.#usedSteps() ?? 0) - this.#read.steps;
    const ms = Math.min(Math.max(0, at - this.#read.at - CALL_OVERHEAD_MS), (SLOWNESS_MAX * steps) / STEPS_PER_MS);
    if (steps > 0) this.#msPerStep += (ms - steps * this.#msPerStep) / Math.max(steps, SPEED_SPAN_STEPS);
    this.#read.at = at;
    this.#read.steps += steps;
  }

  /** Whether this step has used its time, so that remaining work goes to the next step. */
  readonly isLong = (): boolean => this.lastedMs >= STEP_BUDGET_MS;

  /**
   * Whether the execution of a block must yield. Its slices are shorter while votes for the parent are expected. They
   * grow on a slow machine, where the other inputs between two slices would otherwise get nearly all of the time.
   */
  readonly isSliceOver = (): boolean => {
    const sliceMs = this.#now() < this.#headMovedAt + VOTING_WINDOW.withinMs ? VOTING_WINDOW.sliceMs : STEP_BUDGET_MS;
    return this.lastedMs >= Math.max(sliceMs, this.#waitedMs);
  };

  /** Lets the next slice take as long as unfinished work has waited for it, up to the time of a block. */
  onWorkResumed(pausedAt: number): void {
    this.#waitedMs = Math.min(this.#now() - pausedAt, BLOCK_BUDGET_MS * this.slowness);
  }

  /** Records whether this step leaves block execution unfinished, to track how long the next head takes. */
  onWorkSlice(hasMore: boolean): void {
    this.#unfinishedSince = hasMore ? Math.min(this.#unfinishedSince, this.#now()) : Number.POSITIVE_INFINITY;
  }

  /** Whether the work towards the next head has taken longer than an ordinary block does. */
  get isHeadSlow(): boolean {
    return this.#now() >= this.#unfinishedSince + BLOCK_BUDGET_MS;
  }

  get isHeadOverdue(): boolean {
    return this.#now() >= this.#unfinishedSince + HEAD_OVERDUE_MS;
  }

  onHeadMoved(): void {
    this.#headMovedAt = this.#now();
    this.#unfinishedSince = Number.POSITIVE_INFINITY;
  }
}
