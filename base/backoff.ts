/** Exponential backoff. Callers add their own jitter, because the core draws no randomness by itself. */

/** Returns `firstMs`, doubled for each earlier attempt, and at most `maxMs`. */
export function computeBackoffMs(firstMs: number, maxMs: number, attempts: number): number {
  return Math.min(maxMs, firstMs * 2 ** attempts);
}

/** An exponential backoff that counts its own attempts. */
export class Backoff {
  readonly #firstMs: number;
  readonly #maxMs: number;
  #attempts = 0;

  constructor(firstMs: number, maxMs: number) {
    this.#firstMs = firstMs;
    this.#maxMs = maxMs;
  }

  get delayMs(): number {
    return computeBackoffMs(this.#firstMs, this.#maxMs, this.#attempts);
  }

  /** Returns the current delay in ms, and doubles it for the next attempt. */
  getDelayAndDouble(): number {
    return computeBackoffMs(this.#firstMs, this.#maxMs, this.#attempts++);
  }

  reset(): void {
    this.#attempts = 0;
  }
}
