/**
 * Measures the duration of steps, to divide execution into steps and blocks so that consensus messages are handled in
 * between. No execution result depends on it.
 */
import { BLOCK_BUDGET_MS, HEAD_OVERDUE_MS, STEP_BUDGET_MS } from "./constants.ts";

/** For `withinMs` after a new head, execution yields every `sliceMs`, so that the head's votes are handled promptly. */
const VOTING_WINDOW = { withinMs: 15, sliceMs: 2 } as const;

export class StepTimer {
  readonly #now: () => number;
  readonly #nowWithin: () => number;
  /** Time since which execution towards the next head has been unfinished, ms; Infinity if none is. */
  #unfinishedSince = Number.POSITIVE_INFINITY;
  #headMovedAt = Number.NEGATIVE_INFINITY;

  /** @param now returns the step's start time @param nowWithin reads the same clock during the step */
  constructor(now: () => number, nowWithin: () => number = now) {
    this.#now = now;
    this.#nowWithin = nowWithin;
  }

  /** Time that the step under way has taken so far, ms. */
  get lastedMs(): number {
    return Math.max(0, this.#nowWithin() - this.#now());
  }

  /** Whether this step has used its time, so that remaining work goes to the next step. */
  readonly isLong = (): boolean => this.lastedMs >= STEP_BUDGET_MS;

  /** Whether the execution of a block must yield. Its slices are shorter while votes for the parent are expected. */
  readonly isSliceOver = (): boolean =>
    this.lastedMs >=
    (this.#now() < this.#headMovedAt + VOTING_WINDOW.withinMs ? VOTING_WINDOW.sliceMs : STEP_BUDGET_MS);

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
