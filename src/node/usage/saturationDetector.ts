/**
 * Detects saturation: transactions arrive faster than the chain commits them. A chain that commits nothing counts as
 * stalled instead.
 */

/**
 * A transaction counts as backlog once blocks have left it out for this long, ms. Forwarding it to the leader takes
 * less time.
 */
const BACKLOG_AGE_MS = 1_000;
/**
 * The chain is saturated if `needed` of the last `kept` samples show a backlog, so one burst or election is not enough.
 */
const SAMPLE_THRESHOLD = { needed: 3, kept: 10 };

export class SaturationDetector {
  #samples: boolean[] = [];
  #hasCommitted = false;
  #hasBacklog = false;
  #isCapped = false;

  get isSaturated(): boolean {
    return this.#samples.filter(Boolean).length >= SAMPLE_THRESHOLD.needed;
  }

  /**
   * Records a committed block.
   * @param passedOverMs longest time that any of the block's transactions had already waited when the parent block was
   * produced
   */
  onCommitted(passedOverMs: number): void {
    this.#hasCommitted = true;
    if (passedOverMs >= BACKLOG_AGE_MS) this.#hasBacklog = true;
  }

  /**
   * Records a submission refused as `full`. If a member's quota (cap) caused it, the sample does not count as
   * saturated.
   */
  onMempoolFull(isCapped = false): void {
    this.#isCapped ||= isCapped;
    this.#hasBacklog = true;
  }

  /** Ends the current sampling interval. The node calls this every second. */
  sample(): void {
    this.#samples = [...this.#samples, this.#hasCommitted && this.#hasBacklog && !this.#isCapped].slice(
      -SAMPLE_THRESHOLD.kept,
    );
    this.#hasCommitted = this.#hasBacklog = this.#isCapped = false;
  }
}
