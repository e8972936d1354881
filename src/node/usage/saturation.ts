/** Tells whether more is submitted than the chain can take. A chain that commits nothing is stalled, and not saturated. */

/** Time for which blocks must have skipped a transaction before it counts as a backlog, ms. Forwarding takes less. */
const BACKLOG_AGE_MS = 1_000;
/** The chain is saturated if so many of the last samples show it. One burst or election does not count. */
const SAMPLE_THRESHOLD = { needed: 3, kept: 10 };

export class Saturation {
  #samples: boolean[] = [];
  #hasCommitted = false;
  #hasBacklog = false;
  #isCapped = false;

  get isSaturated(): boolean {
    return this.#samples.filter(Boolean).length >= SAMPLE_THRESHOLD.needed;
  }

  /** @param passedOverMs longest time that one of a block's transactions had waited when the block before it was made */
  onCommitted(passedOverMs: number): void {
    this.#hasCommitted = true;
    if (passedOverMs >= BACKLOG_AGE_MS) this.#hasBacklog = true;
  }

  /** Notes that a submission has found no room. The backlog of a member at its cap says nothing about the chain. */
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
