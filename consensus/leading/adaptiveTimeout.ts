/**
 * A failure detector's timeout that adapts to load. On a slow machine messages arrive late, and replacing the leader
 * would not help. So the timeout grows with the longest recent silence, and decays with each timely message. It also
 * grows with the time for which this node was itself blocked, because other nodes execute the same transactions.
 */
export interface AdaptiveTimeoutLimits {
  /** The timeout while all messages arrive in time, ms. */
  readonly minMs: number;
  /** The most that silences can make of the timeout, ms. By default there is no limit. */
  readonly maxMs?: number;
  /** The timeout as a multiple of the longest recent silence. */
  readonly silences: number;
  /** Factor by which the timeout decays with each message. */
  readonly fade: number;
}

/** The timeout as a multiple of the time for which this node was blocked. */
const BUSY_FACTOR = 3;
/**
 * One delay may be a suspended process, so it raises the timeout at most to `ms`, or by `factor`. Repeated delays raise
 * it without a limit.
 */
const RAISE_MAX = { ms: 10_000, factor: 10 };
/** The timeout falls by at most this share of the time that passes, because long delays recur at long intervals. */
const DECAY_MAX = 1 / 8;

export class AdaptiveTimeout {
  readonly #limits: AdaptiveTimeoutLimits;
  #ms = 0;

  constructor(limits: AdaptiveTimeoutLimits) {
    this.#limits = limits;
  }

  get ms(): number {
    return Math.max(this.#limits.minMs, this.#ms);
  }

  /** Reports the time between two messages, ms. */
  onMessageGap(silenceMs: number): void {
    const { maxMs = Number.POSITIVE_INFINITY, silences, fade } = this.#limits;
    this.#ms = Math.max(fade * this.#ms, this.#ms - DECAY_MAX * silenceMs);
    this.#raiseTo(Math.min(maxMs, silences * silenceMs));
  }

  /** Reports that this node was blocked for `ms`, and could neither receive nor send. */
  onEventLoopStall(ms: number): void {
    this.#raiseTo(BUSY_FACTOR * ms);
  }

  #raiseTo(ms: number): void {
    if (ms > this.#ms) this.#ms = Math.min(ms, Math.max(RAISE_MAX.ms, RAISE_MAX.factor * this.#ms));
  }
}
