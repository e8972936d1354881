/**
 * Queues messages until their signatures are verified, in concurrent batches outside this module. Each queue releases
 * its messages in order of arrival, which the sync state machine relies on.
 */
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import { shiftWhile } from "../../../base/shiftWhile.ts";

/**
 * Number of signatures verified in one batch. SIGNATURE_CHECKS_MAX limits the checks in flight per flow (one kind of
 * traffic from one peer).
 */
export const SIGNATURE_BATCH_SIZE = 128;
export const SIGNATURE_CHECKS_MAX = 1_024;

/** A message, and the state of the signatures (claims) in it. */
interface PendingMessage<T> {
  readonly item: T;
  readonly bytes: number;
  readonly claims: readonly SignatureClaim[];
  /** Number of signatures that were submitted for verification, or need none any more. */
  asked: number;
  /** Number of batches of this message that are being checked. */
  open: number;
  valid: boolean;
}

interface Queue<T> {
  readonly waiting: PendingMessage<T>[];
  bytes: number;
  /** Index of the first message with signatures that are not submitted for verification yet. */
  next: number;
  /** Number of signatures that are being verified. */
  inCheck: number;
}

export interface GateOutput<T> {
  readonly item: T;
  readonly valid: boolean;
}

/** Limits of each queue. */
export interface GateLimits {
  readonly maxWaiting: number;
  readonly maxBytes: number;
}

interface BatchVerifier<T> {
  /**
   * Whether more signatures of a message may be verified. If not, its queue pauses until `resume`.
   * @param isBegun whether some of its signatures were submitted before
   */
  canCheck(item: T, isBegun: boolean): boolean;
  /** Starts the verification of a batch of signatures. */
  check(batch: number, claims: readonly SignatureClaim[], item: T): void;
}

export class SignatureVerifyQueue<Name, T> {
  readonly #queues = new Map<Name, Queue<T>>();
  readonly #batches = new Map<
    number,
    { readonly queue: Queue<T>; readonly entry: PendingMessage<T>; readonly claims: number }
  >();
  readonly #bounds: GateLimits;
  readonly #checker: BatchVerifier<T>;
  #nextBatch = 1;
  #waiting = 0;

  constructor(bounds: GateLimits, checker: BatchVerifier<T>) {
    this.#bounds = bounds;
    this.#checker = checker;
  }

  /** Number of messages that await signature verification, in all queues. */
  get waiting(): number {
    return this.#waiting;
  }

  /**
   * Queues a message for the verification of its signatures.
   * @param name queue that keeps the order of its messages
   * @param bytes approximate memory of the message
   * @returns "pass" if it need not wait; "full" if it was dropped
   */
  submit(name: Name, item: T, bytes: number, claims: readonly SignatureClaim[]): "pass" | "full" | "waits" {
    const queue = this.#queues.get(name) ?? createQueue<T>();
    if (claims.length === 0 && queue.waiting.length === 0) return "pass";
    const { maxWaiting, maxBytes } = this.#bounds;
    if (queue.waiting.length >= maxWaiting || (queue.bytes > 0 && queue.bytes + bytes > maxBytes)) return "full";
    queue.waiting.push({ item, bytes, claims, asked: 0, open: 0, valid: true });
    queue.bytes += bytes;
    this.#waiting++;
    this.#queues.set(name, queue);
    this.#submitBatches(queue);
    return "waits";
  }

  /** Applies the result of a batch of signature checks. @returns the messages that are finished, in order */
  onBatchChecked(batch: number, valid: boolean): GateOutput<T>[] {
    const checked = this.#batches.get(batch);
    if (checked === undefined) return [];
    this.#batches.delete(batch);
    const { queue, entry, claims } = checked;
    entry.open--;
    queue.inCheck -= claims;
    if (!valid) {
      entry.valid = false;
      // After one invalid signature, the message's other signatures need no check.
      entry.asked = entry.claims.length;
    }
    const released = shiftWhile(queue.waiting, (each) => each.open === 0 && each.asked >= each.claims.length);
    for (const each of released) queue.bytes -= each.bytes;
    this.#waiting -= released.length;
    queue.next = Math.max(0, queue.next - released.length);
    this.#submitBatches(queue);
    return released.map(({ item, valid: isValid }) => ({ item, valid: isValid }));
  }

  *listItems(): Generator<T> {
    for (const { waiting } of this.#queues.values()) for (const { item } of waiting) yield item;
  }

  /** Resumes a paused queue. @returns whether a batch was submitted */
  resume(name: Name): boolean {
    const [queue, batch] = [this.#queues.get(name), this.#nextBatch];
    if (queue !== undefined) this.#submitBatches(queue);
    return this.#nextBatch > batch;
  }

  /** Deletes a queue, for example when its peer disconnects. @returns its messages */
  drop(name: Name): T[] {
    const queue = this.#queues.get(name);
    if (queue === undefined) return [];
    this.#waiting -= queue.waiting.length;
    this.#queues.delete(name);
    for (const [batch, { queue: its }] of this.#batches) if (its === queue) this.#batches.delete(batch);
    return queue.waiting.map(({ item }) => item);
  }

  /** Submits batches of signatures for verification, as far as the checker allows. */
  #submitBatches(queue: Queue<T>): void {
    while (queue.inCheck < SIGNATURE_CHECKS_MAX && queue.next < queue.waiting.length) {
      const entry = queue.waiting[queue.next] as PendingMessage<T>;
      const claims = entry.claims.slice(entry.asked, entry.asked + SIGNATURE_BATCH_SIZE);
      if (claims.length > 0) {
        if (!this.#checker.canCheck(entry.item, entry.asked > 0)) return;
        const batch = this.#nextBatch++;
        entry.asked += claims.length;
        entry.open++;
        queue.inCheck += claims.length;
        this.#batches.set(batch, { queue, entry, claims: claims.length });
        this.#checker.check(batch, claims, entry.item);
      }
      if (entry.asked === entry.claims.length) queue.next++;
    }
  }
}

function createQueue<T>(): Queue<T> {
  return { waiting: [], bytes: 0, next: 0, inCheck: 0 };
}
