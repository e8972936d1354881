/**
 * Flow control for a client's transactions. A window limits how many are in flight, and the rest wait unsigned. The
 * window grows with each outcome, and shrinks with each refusal by a full node. Authors are served round-robin, each in
 * order.
 */
import { addCount } from "../../../base/counts.ts";
import type { Platform } from "../request/platform.ts";
import { REQUEST_TRANSACTIONS } from "./requestBatcher.ts";

/**
 * Minimum, initial and maximum number of transactions in flight. The maximum allows 50,000 transactions a second at a
 * latency of 0.3 s.
 */
const WINDOW_SIZES = { least: 16, first: 2 * REQUEST_TRANSACTIONS, most: 16_000 };
/**
 * Initial in-flight limit for signed transactions. It is small because their expiry cannot be renewed, so even a slow
 * chain must finish them in time.
 */
const INITIAL_SIGNED_WINDOW = 32;
const WINDOW_BYTES = 32 * 1024 * 1024;
/**
 * Growth of the in-flight limit for each outcome. A latency above `quickMs` means that the node's queue is filling, so
 * the `slow` rate applies.
 */
const WINDOW_GROWTH = { quickMs: 2_000, quick: 1 / 2, slow: 1 / 32 };
/** Below this number of active authors, a new author's first transaction bypasses the window and any pause. */
const BYPASS_AUTHORS_MAX = 64;
/**
 * Interval for checking queued calls for abort or timeout, ms. Polling is cheaper than a timer and a listener for each
 * call.
 */
const CHECK_INTERVAL_MS = 50;

export interface QueuedItem {
  /** Key of the author; empty for unsigned transactions. */
  readonly author: string;
  readonly bytes: number;
  /** Sequence number among all transactions of the client. */
  readonly number: number;
}

export interface SendWindowCallbacks<T> {
  /** Sends transactions. The host must later call `finish` or `requeue` for each. */
  send(items: readonly T[]): void;
  /**
   * Ends a queued transaction if its call was aborted or has timed out.
   * @returns whether the transaction was ended
   */
  endIfCancelled(item: T, now: number): boolean;
}

/** An author's queue, made of two stacks. The next transaction is at the end of `front`. */
interface AuthorQueue<T> {
  front: T[];
  back: T[];
  isSorted: boolean;
}

export class SendWindow<T extends QueuedItem> {
  readonly #host: SendWindowCallbacks<T>;
  readonly #platform: Pick<Platform, "now" | "sleep">;
  /** Non-empty queues by author, in round-robin order. */
  readonly #queues = new Map<string, AuthorQueue<T>>();
  /** Number of queued or in-flight transactions, by author. */
  readonly #activeByAuthor = new Map<string, number>();
  #size = 0;
  #underWay = 0;
  #bytes = 0;
  /** Number of transactions in flight right after the latest send. */
  #lastInFlight = 0;
  #pausedUntil = 0;
  #isScheduled = false;
  #isWatching = false;

  constructor(host: SendWindowCallbacks<T>, platform: Pick<Platform, "now" | "sleep">) {
    this.#host = host;
    this.#platform = platform;
  }

  add(items: readonly T[]): void {
    this.#size ||= items[0]?.author === "" ? WINDOW_SIZES.first : INITIAL_SIGNED_WINDOW;
    const isPaused = this.#pausedUntil > 0 && this.#platform.now() < this.#pausedUntil;
    const sent: T[] = [];
    for (const item of items) {
      const mayPass = !this.#activeByAuthor.has(item.author) && this.#activeByAuthor.size < BYPASS_AUTHORS_MAX;
      addCount(this.#activeByAuthor, item.author, 1);
      if (mayPass || (!isPaused && this.#queues.size === 0 && this.#hasRoom)) sent.push(this.#addInFlight(item));
      else this.#getAuthorQueue(item).back.push(item);
    }
    this.#host.send(sent);
    this.#scheduleRefill();
  }

  /** Removes a finished transaction from the window. `latencyMs` is undefined if it has no certain outcome. */
  finish(item: T, latencyMs: number | undefined): void {
    if (latencyMs !== undefined && this.#queues.size > 0)
      this.#size = Math.min(
        WINDOW_SIZES.most,
        this.#size + (latencyMs < WINDOW_GROWTH.quickMs ? WINDOW_GROWTH.quick : WINDOW_GROWTH.slow),
      );
    addCount(this.#activeByAuthor, item.author, -1);
    this.#removeInFlight(item);
  }

  /**
   * Requeues a refused transaction in its original order, shrinks the window, and pauses until `retryAt` (ms since the
   * epoch).
   */
  requeue(item: T, retryAt: number): void {
    this.#size = Math.max(WINDOW_SIZES.least, Math.min(this.#size, this.#lastInFlight) - 1);
    this.#pausedUntil = Math.max(this.#pausedUntil, retryAt);
    const queue = this.#getAuthorQueue(item);
    queue.front.push(item);
    queue.isSorted = false;
    this.#removeInFlight(item);
  }

  get #hasRoom(): boolean {
    return this.#underWay < this.#size && this.#bytes < WINDOW_BYTES;
  }

  #addInFlight(item: T): T {
    this.#lastInFlight = ++this.#underWay;
    this.#bytes += item.bytes;
    return item;
  }

  #removeInFlight(item: T): void {
    this.#underWay--;
    this.#bytes -= item.bytes;
    this.#scheduleRefill();
  }

  #getAuthorQueue({ author }: T): AuthorQueue<T> {
    const queue = this.#queues.get(author) ?? { front: [], back: [], isSorted: true };
    this.#queues.set(author, queue);
    return queue;
  }

  /**
   * Sends more queued transactions only after the whole response is handled, so that none overtakes a refused and
   * requeued transaction.
   */
  #scheduleRefill(): void {
    if (this.#isScheduled || this.#queues.size === 0) return;
    this.#isScheduled = true;
    void this.#platform.sleep(0).then(() => {
      this.#isScheduled = false;
      this.#refillWindow();
      if (!this.#isWatching) void this.#pollCancellations();
    });
  }

  #refillWindow(): void {
    const now = this.#platform.now();
    if (now < this.#pausedUntil) return;
    const sent: T[] = [];
    // Reinserting a queue moves it to the end of the map, so the loop is round-robin.
    for (const [author, queue] of this.#queues) {
      if (!this.#hasRoom) break;
      const item = dequeue(queue);
      if (this.#retainUnlessCancelled(item, now)) sent.push(this.#addInFlight(item));
      this.#queues.delete(author);
      if (queue.front.length + queue.back.length > 0) this.#queues.set(author, queue);
    }
    this.#host.send(sent.sort((a, b) => a.number - b.number));
  }

  #retainUnlessCancelled(item: T, now: number): boolean {
    const isOver = this.#host.endIfCancelled(item, now);
    if (isOver) addCount(this.#activeByAuthor, item.author, -1);
    return !isOver;
  }

  async #pollCancellations(): Promise<void> {
    this.#isWatching = true;
    while (this.#queues.size > 0) {
      await this.#platform.sleep(CHECK_INTERVAL_MS);
      const now = this.#platform.now();
      const keep = (item: T): boolean => this.#retainUnlessCancelled(item, now);
      for (const [author, queue] of this.#queues) {
        filterInPlace(queue.front, keep);
        filterInPlace(queue.back, keep);
        if (queue.front.length + queue.back.length === 0) this.#queues.delete(author);
      }
      this.#refillWindow();
    }
    this.#isWatching = false;
  }
}

function filterInPlace<T>(items: T[], keep: (item: T) => boolean): void {
  let kept = 0;
  for (const item of items) if (keep(item)) items[kept++] = item;
  items.length = kept;
}

function dequeue<T extends QueuedItem>(queue: AuthorQueue<T>): T {
  if (queue.front.length === 0) [queue.front, queue.back] = [queue.back.toReversed(), []];
  else if (!queue.isSorted) queue.front.sort((a, b) => b.number - a.number);
  queue.isSorted = true;
  return queue.front.pop() as T;
}
