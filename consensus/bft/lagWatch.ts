/**
 * Notices that another producer falls behind. A quorum commits without it, so nothing else slows a migration down to its speed,
 * and its clients would wait ever longer (docs/design/protocol.md, section 4, "Scheduled calls").
 */

/** Delay from which a producer lags, as a share of the network's timeout. */
const LAG_TIMEOUTS = 1 / 4;
/** Longest pause between two pieces, ms. A Byzantine producer can cause it at will, so it leaves the migration a fair pace. */
const REST_MAX_MS = 500;
/** Time in which the pause fades, ms. A sudden end would let a slow producer fall far behind before it reports again. */
const FADE_MS = 15_000;

/** A height that was irreversible here from a time on, ms. */
interface Sample {
  readonly height: number;
  readonly at: number;
}

export class LagWatch {
  readonly #now: () => number;
  readonly #getNetworkMs: () => number;
  /** The last two samples, the newer one first. They are at least the delay of a lag apart. */
  #samples: readonly Sample[] = [];
  #laggedAt = Number.NEGATIVE_INFINITY;

  constructor(now: () => number, getNetworkMs: () => number) {
    this.#now = now;
    this.#getNetworkMs = getNetworkMs;
  }

  /** Pause after each piece of a migration, in whole ms. */
  get restMs(): number {
    return Math.round(REST_MAX_MS * Math.max(0, 1 - (this.#now() - this.#laggedAt) / FADE_MS));
  }

  onIrreversible(height: number): void {
    const [last] = this.#samples;
    if (last === undefined || this.#isOld(last))
      this.#samples = [{ height, at: this.#now() }, ...this.#samples.slice(0, 1)];
  }

  onSummary(irreversibleHeight: number): void {
    if (this.#samples.some((sample) => this.#isOld(sample) && irreversibleHeight < sample.height))
      this.#laggedAt = this.#now();
  }

  #isOld({ at }: Sample): boolean {
    return this.#now() >= at + LAG_TIMEOUTS * this.#getNetworkMs();
  }
}
