/**
 * Throttles submissions by author, so that no author holds up another. Each author has a bounded number of transactions
 * in the signature checks, and a cooldown after refusals, so that a retry loop takes little of the node's time. Authors
 * are not verified yet, and unsigned transactions count as one author's.
 */
import { addCount } from "../../base/counts.ts";
import { readAuthor } from "../../chain/block/transaction.ts";

/** Once an author has this many transactions in flight to the replica, the author's next submission waits. */
export const IN_FLIGHT_MAX = 500;
/**
 * Cooldown added per refused submission, transaction, byte and signature, ms. Each is many times the CPU time spent.
 */
const COOLDOWN_MS = { submission: 5, transaction: 0.1, byte: 0.000_05, signature: 0.5 };
/** Cooldown allowance, so that occasional refusals cause no delay; then the minimum and maximum cooldown. All in ms. */
const WAIVED_COOLDOWN_MS = 100;
const COOLDOWN_MIN_MS = 20;
const COOLDOWN_MAX_MS = 500;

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
  readonly #resting = new Set<string>();
  /** Time at which the accumulated cooldown ends, ms. All authors share it, so that using many keys gains nothing. */
  #cooldownEndsAt = 0;
  #timer: NodeJS.Timeout | undefined;
  #isScheduled = false;
  #isStopped = false;

  /** @param soon calls `run` at the end of the current event loop iteration */
  constructor(soon: (run: () => void) => void) {
    this.#soon = soon;
  }

  /**
   * Calls `pass` once the submission is admitted, after earlier submissions of the same authors. The HTTP server's
   * limits bound the queue. The caller calls `leave` when the replica has answered; further calls are ignored.
   */
  acquire(transactions: readonly Uint8Array[], pass: QueuedSubmission["onAdmitted"]): void {
    const counts = new Map<string, number>();
    for (const bytes of transactions) addCount(counts, readAuthor(bytes), 1);
    this.#admitOrQueue({ counts, onAdmitted: pass });
  }

  /**
   * Adds a cooldown for the authors of transactions that were refused because the mempool was full.
   * @param wereChecked whether their signatures were checked
   */
  onMempoolFull(transactions: readonly Uint8Array[], wereChecked: boolean): void {
    const now = performance.now();
    const authors = transactions.map(readAuthor);
    const checks = wereChecked ? authors.filter((author) => author !== "").length : 0;
    const ms = transactions.reduce((sum, { length }) => sum + COOLDOWN_MS.transaction + length * COOLDOWN_MS.byte, 0);
    const paidAt =
      Math.max(this.#cooldownEndsAt, now - WAIVED_COOLDOWN_MS) +
      COOLDOWN_MS.submission +
      ms +
      checks * COOLDOWN_MS.signature;
    this.#cooldownEndsAt = Math.min(paidAt, now + COOLDOWN_MAX_MS);
    if (this.#cooldownEndsAt <= now || this.#isStopped) return;
    for (const author of authors) this.#resting.add(author);
    this.#timer ??= setTimeout(() => this.#endCooldown(), this.#cooldownEndsAt - now + COOLDOWN_MIN_MS);
  }

  /** Releases all waiting submissions, and stops throttling. */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    this.#processQueue();
  }

  #endCooldown(): void {
    this.#timer = undefined;
    this.#resting.clear();
    this.#processQueue();
  }

  #admitOrQueue(submission: QueuedSubmission): void {
    const { counts, onAdmitted: pass } = submission;
    if (!this.#isStopped && counts.keys().some((author) => this.#mustWait(author))) {
      for (const author of counts.keys()) this.#waitingAuthors.add(author);
      return void this.#waiting.push(submission);
    }
    for (const [author, count] of counts) addCount(this.#passed, author, count);
    pass(this.#createReleaseCallback(counts));
  }

  #mustWait(author: string): boolean {
    return (
      this.#waitingAuthors.has(author) || this.#resting.has(author) || (this.#passed.get(author) ?? 0) >= IN_FLIGHT_MAX
    );
  }

  #createReleaseCallback(counts: QueuedSubmission["counts"]): () => void {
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
