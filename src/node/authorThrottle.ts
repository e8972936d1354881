/**
 * Throttles submissions by author, so that no author holds up another. Each author has a bounded number of transactions
 * in the signature checks, where refused ones keep counting for a while, so that a retry loop takes little of the node's time. Authors
 * are not verified yet, and unsigned transactions count as one author's.
 */
import { addCount } from "../../base/counts.ts";
import { readAuthor } from "../../chain/block/transaction.ts";

/** Once an author has this many transactions in flight to the replica, the author's next submission waits. */
export const IN_FLIGHT_MAX = 500;
/** Time for which refused transactions keep counting, ms. */
const REFUSAL_MS = 100;
/** Number of transactions that a refusal counts as at least, because a request costs as much as that many. */
const REFUSAL_COUNT_MIN = 25;

interface QueuedSubmission {
  /** Number of transactions by author. */
  readonly counts: ReadonlyMap<string, number>;
  readonly onAdmitted: (leave: () => void) => void;
}

export class AuthorThrottle {
  readonly #soon: (run: () => void) => void;
  #waiting: QueuedSubmission[] = [];
  readonly #waitingAuthors = new Set<string>();
  readonly #passed = new Map<string, number>();
  #isScheduled = false;
  #isStopped = false;

  /** @param soon calls `run` at the end of the current event loop iteration */
  constructor(soon: (run: () => void) => void) {
    this.#soon = soon;
  }

  /**
   * Calls `onAdmitted` once the submission is admitted, after earlier submissions of the same authors. The HTTP server's
   * limits bound the queue. The caller calls `leave` when the replica has answered; further calls are ignored.
   */
  acquire(transactions: readonly Uint8Array[], pass: QueuedSubmission["onAdmitted"]): void {
    this.#admitOrQueue({ counts: countByAuthor(transactions), onAdmitted: pass });
  }

  /** Reports transactions that were refused because the mempool was full. */
  onMempoolFull(transactions: readonly Uint8Array[]): void {
    const counts = countByAuthor(transactions);
    for (const [author, count] of counts) counts.set(author, Math.max(count, REFUSAL_COUNT_MIN));
    setTimeout(this.#occupy(counts), REFUSAL_MS).unref();
  }

  /** Releases all waiting submissions, and stops throttling. */
  stop(): void {
    this.#isStopped = true;
    this.#processQueue();
  }

  #admitOrQueue(submission: QueuedSubmission): void {
    const { counts, onAdmitted } = submission;
    if (!this.#isStopped && counts.keys().some((author) => this.#mustWait(author))) {
      for (const author of counts.keys()) this.#waitingAuthors.add(author);
      return void this.#waiting.push(submission);
    }
    onAdmitted(this.#occupy(counts));
  }

  #mustWait(author: string): boolean {
    return this.#waitingAuthors.has(author) || (this.#passed.get(author) ?? 0) >= IN_FLIGHT_MAX;
  }

  /** Counts transactions as in flight, until the result is called. */
  #occupy(counts: QueuedSubmission["counts"]): () => void {
    for (const [author, count] of counts) addCount(this.#passed, author, count);
    let hasLeft = false;
    return () => {
      if (hasLeft) return;
      hasLeft = true;
      for (const [author, count] of counts) addCount(this.#passed, author, -count);
      if (this.#isScheduled || !counts.keys().some((author) => this.#waitingAuthors.has(author))) return;
      this.#isScheduled = true;
      this.#soon(() => this.#processQueue());
    };
  }

  #processQueue(): void {
    const waiting = this.#waiting;
    this.#isScheduled = false;
    this.#waiting = [];
    this.#waitingAuthors.clear();
    for (const submission of waiting) this.#admitOrQueue(submission);
  }
}

function countByAuthor(transactions: readonly Uint8Array[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const bytes of transactions) addCount(counts, readAuthor(bytes), 1);
  return counts;
}
