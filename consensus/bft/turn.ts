/**
 * Tracks a BFT leader's turn (docs/design/protocol.md, section 7, "Turns"). The leader closes its view after working
 * for one view timeout, however many blocks it made. Voters measure the turn by their own clocks, and no block extends
 * it [B12].
 */
import type { Block } from "../../chain/block/block.ts";
import type { ConsensusSettings } from "../constants.ts";
import { EMPTY_BLOCKS_MAX } from "./guarantees.ts";

/**
 * Part of each idle period that counts towards a turn, as a fraction of the view timeout. A leader thus gains nothing
 * by withholding a transaction, which voters receive within {@link REBROADCAST_DELAY_SHARE}. The leader counts the sum
 * of both, so it never measures a shorter turn than the voters.
 */
const VOTER_PAUSE_SHARE = 0.15;
export const REBROADCAST_DELAY_SHARE = 0.1;
const LEADER_PAUSE_SHARE = VOTER_PAUSE_SHARE + REBROADCAST_DELAY_SHARE;
/**
 * Length from which a pause shows that no transaction was pending, as a fraction of the view timeout. The leader's
 * threshold is higher, because it may receive a transaction only when it is resent.
 */
const VOTER_IDLE_SHARE = 0.17;
const LEADER_IDLE_SHARE = 0.29;
/**
 * Time that a long pause adds to a turn, as a fraction of the view timeout. At this cost a Byzantine leader can delay
 * each write by two resends, so a lower value would let it cut a client's throughput by more than half.
 */
const IDLE_CHARGE_SHARE = 0.075;

/** Factor by which a turn may be longer for the voters. The closing block needs time to reach them. */
export const VOTER_GRACE_FACTOR = 1.5;
/**
 * Factor by which voters extend a turn once the closing block is certified, to give that block time to commit. An
 * honest successor opens its view with that certificate, so a Byzantine leader gains this time only if its successor
 * fails, too.
 */
export const CLOSING_GRACE_FACTOR = 1.25;

export type TurnSettings = Pick<ConsensusSettings, "tenureBlocks" | "tenureMs" | "viewTimeoutMs">;

export class Turn {
  readonly #settings: TurnSettings;
  readonly #isIdleFree: () => boolean;
  #view = -1;
  #isOwn = false;
  /** Time of work in this turn, ms. */
  #usedMs = 0;
  #blocks = 0;
  #emptyBlocks = 0;
  /** Time up to which the work is counted, ms. */
  #countedAt = 0;
  /** Length of the current pause, ms; undefined while there is work. */
  #pausedMs: number | undefined;
  /** A voter's counters from before the current work began. They are restored if the work ends without a block. */
  #savedCounters: { readonly usedMs: number; readonly pausedMs: number } | undefined;

  /** @param isIdleFree whether a long pause adds only `IDLE_CHARGE_SHARE` of the view timeout to the turn */
  constructor(settings: TurnSettings, isIdleFree = (): boolean => false) {
    this.#isIdleFree = isIdleFree;
    this.#settings = settings;
  }

  get usedMs(): number {
    return this.#usedMs;
  }

  /** Adds the time since the last call to the turn. A new view starts a new turn. */
  addElapsed(view: number, isOwn: boolean, now: number): void {
    const passedMs = Math.max(0, now - this.#countedAt);
    this.#countedAt += passedMs;
    this.#isOwn = isOwn;
    if (view !== this.#view) {
      this.#view = view;
      this.#usedMs = this.#blocks = this.#emptyBlocks = 0;
      this.#savedCounters = undefined;
    } else if (this.#pausedMs === undefined) this.#usedMs += passedMs;
    else {
      const countedMs = this.#countPause(this.#pausedMs);
      this.#pausedMs += passedMs;
      this.#usedMs = Math.max(0, this.#usedMs + this.#countPause(this.#pausedMs) - countedMs);
    }
  }

  /** Returns the part of a pause that counts as work, ms. */
  #countPause(pausedMs: number): number {
    if (this.#isIdle(pausedMs)) return IDLE_CHARGE_SHARE * this.#settings.viewTimeoutMs;
    return Math.min(pausedMs, this.#countedPauseMs);
  }

  #isIdle(pausedMs: number): boolean {
    return (
      pausedMs >= (this.#isOwn ? LEADER_IDLE_SHARE : VOTER_IDLE_SHARE) * this.#settings.viewTimeoutMs &&
      this.#isIdleFree()
    );
  }

  /** Sets whether work is pending, which decides how the following time counts towards the turn. */
  setHasWork(hasWork: boolean): void {
    const before = this.#savedCounters;
    if (hasWork) {
      if (this.#pausedMs !== undefined && !this.#isOwn)
        this.#savedCounters = { usedMs: this.#usedMs, pausedMs: this.#pausedMs };
      this.#pausedMs = undefined;
    } else if (before === undefined) this.#pausedMs ??= 0;
    else {
      // The pending work disappeared without a block. Restore the counters, because the leader may never have received
      // that work.
      [this.#usedMs, this.#pausedMs, this.#savedCounters] = [before.usedMs, before.pausedMs, undefined];
    }
  }

  onBlockArrived({ header, transactions }: Pick<Block, "header" | "transactions">): void {
    if (header.view !== this.#view) return;
    if (this.#savedCounters !== undefined && this.#isIdle(this.#savedCounters.pausedMs))
      this.#usedMs = Math.max(
        this.#savedCounters.usedMs,
        this.#usedMs - REBROADCAST_DELAY_SHARE * this.#settings.viewTimeoutMs,
      );
    this.#pausedMs = this.#savedCounters = undefined;
    this.#blocks++;
    if (transactions.count === 0) this.#emptyBlocks++;
  }

  /** Whether the current pause has stopped counting as work. */
  get isResting(): boolean {
    return (this.#pausedMs ?? 0) >= this.#countedPauseMs;
  }

  /**
   * Whether the turn is over. The leader then closes its view, and a voter wants a view change.
   * @param turnMs length of a turn on this network
   */
  isOver(turnMs: number): boolean {
    const isFull = this.#blocks > this.#settings.tenureBlocks || 2 * this.#emptyBlocks >= EMPTY_BLOCKS_MAX;
    return (this.#isOwn && isFull) || this.#usedMs >= this.#computeLimitMs(turnMs);
  }

  /** Time at which the turn is over, ms; Infinity during a pause, or if it is over already. */
  computeEndTime(turnMs: number): number {
    const leftMs = this.#computeLimitMs(turnMs) - this.#usedMs;
    return this.#pausedMs === undefined && leftMs > 0
      ? this.#countedAt + Math.max(1, leftMs)
      : Number.POSITIVE_INFINITY;
  }

  /** Returns the turn's time limit. Settings can shorten a leader's own turn, but cannot extend it. */
  #computeLimitMs(turnMs: number): number {
    return this.#isOwn ? Math.min(this.#settings.tenureMs, turnMs) : VOTER_GRACE_FACTOR * turnMs;
  }

  get #countedPauseMs(): number {
    return (this.#isOwn ? LEADER_PAUSE_SHARE : VOTER_PAUSE_SHARE) * this.#settings.viewTimeoutMs;
  }
}
