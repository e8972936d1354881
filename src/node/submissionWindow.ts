/**
 * Limits the submitted transactions that are in the signature and admission checks. The backlog cannot do that, because
 * a transaction enters it only after its checks, and a refused one never. Without this limit, concurrent requests would
 * delay the signature checks of blocks, and hold the event loop until other producers replace the leader.
 */

/** Further submissions wait while so many transactions are in the checks: two steps of the replica. */
export const WINDOW_TRANSACTIONS = 500;

interface WaitingSubmission {
  readonly count: number;
  readonly begin: (leave: () => void) => void;
}

export class SubmissionWindow {
  readonly #soon: (run: () => void) => void;
  /** The HTTP server's limits on requests and bodies bound this queue. */
  readonly #waiting: WaitingSubmission[] = [];
  #count = 0;
  /** Transactions that have been answered. They keep counting until `soon`, so that other work runs in between. */
  #answered = 0;

  /** @param soon calls `run` at the end of the current event loop iteration */
  constructor(soon: (run: () => void) => void) {
    this.#soon = soon;
  }

  /**
   * Calls `begin` when it is the turn of a submission of `count` transactions, in order of arrival. The caller calls
   * `leave` when they are answered; further calls are ignored.
   */
  enter(count: number, begin: WaitingSubmission["begin"]): void {
    this.#waiting.push({ count, begin });
    this.#beginWaiting();
  }

  #beginWaiting(): void {
    while (this.#count < WINDOW_TRANSACTIONS) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      next.begin(this.#occupy(next.count));
    }
  }

  #occupy(count: number): () => void {
    this.#count += count;
    let held = count;
    return () => {
      const isFirst = this.#answered === 0 && held > 0;
      this.#answered += held;
      held = 0;
      if (isFirst) this.#soon(() => this.#releaseAnswered());
    };
  }

  #releaseAnswered(): void {
    this.#count -= this.#answered;
    this.#answered = 0;
    this.#beginWaiting();
  }
}
