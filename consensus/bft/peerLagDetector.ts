/**
 * Detects that another producer falls behind, so that the leader can slow down a state migration. A quorum commits
 * without the slow producer, so its clients would otherwise wait ever longer (docs/design/protocol.md, section 4,
 * "Scheduled calls").
 */

/** A producer counts as lagging once it is behind by this fraction of the commit timeout. */
const LAG_TIMEOUTS = 1 / 4;
/**
 * Longest pause between two batches of a migration, ms. Bounded because a Byzantine producer can trigger the pause at
 * will.
 */
const REST_MAX_MS = 500;
/**
 * Time over which the migration's pause shrinks to zero, ms. Ending it at once would let a slow producer fall far
 * behind before it reports again.
 */
const FADE_MS = 15_000;

/** This node's irreversible height, and the time at which it was reached, ms. */
interface Sample {
  readonly height: number;
  readonly at: number;
}

export class PeerLagDetector {
  readonly #now: () => number;
  readonly #getNetworkMs: () => number;
  /**
   * The last two samples of the irreversible height, newest first. They are at least the lag threshold apart in time.
   */
  #samples: readonly Sample[] = [];
  #laggedAt = Number.NEGATIVE_INFINITY;

  constructor(now: () => number, getNetworkMs: () => number) {
    this.#now = now;
    this.#getNetworkMs = getNetworkMs;
  }

  /** Pause after each batch of a migration, in whole ms; 0 unless a producer has lagged recently. */
  get restMs(): number {
    return Math.round(REST_MAX_MS * Math.max(0, 1 - (this.#now() - this.#laggedAt) / FADE_MS));
  }

  onIrreversible(height: number): void {
    const [last] = this.#samples;
    if (last === undefined || this.#isSampleOld(last))
      this.#samples = [{ height, at: this.#now() }, ...this.#samples.slice(0, 1)];
  }

  onPeerHeight(irreversibleHeight: number): void {
    if (this.#samples.some((sample) => this.#isSampleOld(sample) && irreversibleHeight < sample.height))
      this.#laggedAt = this.#now();
  }

  #isSampleOld({ at }: Sample): boolean {
    return this.#now() >= at + LAG_TIMEOUTS * this.#getNetworkMs();
  }
}
