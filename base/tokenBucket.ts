/** A token bucket that begins full and can be overdrawn. */
export class TokenBucket {
  readonly #getCapacity: () => number;
  readonly #clock: () => number;
  readonly #interval: number;
  /** Number of tokens that the bucket lacked after its last charge. */
  #debt = 0;
  #chargedAt = Number.NEGATIVE_INFINITY;

  /**
   * @param clock returns the time, or any other count that never falls
   * @param interval advance of the clock that adds one token
   */
  constructor(capacity: number | (() => number), clock: () => number, interval = 1) {
    this.#getCapacity = typeof capacity === "number" ? () => capacity : capacity;
    this.#clock = clock;
    this.#interval = interval;
  }

  /** Number of tokens that the bucket lacks to be full. */
  get debt(): number {
    return Math.max(0, this.#debt - (this.#clock() - this.#chargedAt) / this.#interval);
  }
  /** Reading of the clock from which the bucket has a whole token. */
  get tokenAt(): number {
    return this.#chargedAt + (this.#debt + 1 - this.#getCapacity()) * this.#interval;
  }
  get hasToken(): boolean {
    return this.#clock() >= this.tokenAt;
  }

  /** Takes tokens even if the bucket lacks them. A negative number is a refund. */
  charge(tokens: number): void {
    this.#debt = this.debt + tokens;
    this.#chargedAt = this.#clock();
  }

  /** Takes a token if there is one. */
  tryTake(): boolean {
    const { hasToken } = this;
    if (hasToken) this.charge(1);
    return hasToken;
  }
}
