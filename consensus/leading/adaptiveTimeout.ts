/**
 * A failure detector's timeout that adapts to load. On a busy machine messages arrive late, and replacing the leader
 * would not help. So the timeout grows with the longest recent silence, and decays with each timely message. It also
 * grows with the time for which this node was itself blocked, because other nodes execute the same transactions.
 */
export interface AdaptiveTimeoutLimits {
  /** Minimum timeout, while all messages arrive in time, and maximum, ms. */
  readonly minMs: number;
  readonly maxMs: number;
  /** The timeout as a multiple of the longest recent silence. */
  readonly silences: number;
  /** Factor by which the longest silence decays with each message. */
  readonly fade: number;
}

/**
 * The timeout as a multiple of the longest time for which this node was recently blocked, and the upper bound of that
 * product, ms.
 */
const BUSY_FACTOR = 3;
const BUSY_MAX_MS = 10_000;
/** Factor by which the recorded longest blocking time decays with each message. */
const BUSY_DECAY = 0.99;

export class AdaptiveTimeout {
  readonly #limits: AdaptiveTimeoutLimits;
  #silenceMs = 0;
  #busyMs = 0;

  constructor(limits: AdaptiveTimeoutLimits) {
    this.#limits = limits;
  }

  get ms(): number {
    const { minMs, maxMs, silences } = this.#limits;
    const forSilence = Math.min(maxMs, Math.max(minMs, silences * this.#silenceMs));
    return Math.max(forSilence, Math.min(BUSY_MAX_MS, BUSY_FACTOR * this.#busyMs));
  }

  /** Reports the time between two messages, ms. */
  onMessageGap(silenceMs: number): void {
    this.#silenceMs = Math.max(Math.min(silenceMs, this.#limits.maxMs), this.#silenceMs * this.#limits.fade);
    this.#busyMs *= BUSY_DECAY;
  }

  /** Reports that this node was blocked for `ms`, and could neither receive nor send. */
  onEventLoopStall(ms: number): void {
    this.#busyMs = Math.max(this.#busyMs, ms);
  }
}
