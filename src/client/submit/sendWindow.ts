/**
 * Flow control for a client's transactions. A window limits how many are in flight, and the rest wait unsigned. The
 * window grows with each outcome, and shrinks with each refusal by a full node. Authors are served round-robin, each in
 * order.
 */
import { addCount } from "../../../base/counts.ts";
import type { Platform } from "../request/platform.ts";
import { REQUEST_TRANSACTIONS } from "./requestBatcher.ts";

/**
 * Minimum, initial and maximum number of transactions in flight. The maximum allows 50,000 a second at a latency of 0.3
 * s.
 */
const WINDOW = { least: 16, first: 2 * REQUEST_TRANSACTIONS, most: 16_000 };
/**
 * Initial window for signed transactions. Their expiry cannot be renewed, so even a slow chain must finish this many in
 * time.
 */
const FIRST_SIGNED = 32;
const WINDOW_BYTES = 32 * 1024 * 1024;
/**
 * Growth of the window for each outcome. A latency above `quickMs` means that the node's queue is filling, and slows
 * the growth.
 */
const GROWTH = { quickMs: 2_000, quick: 1 / 2, slow: 1 / 32 };
/** Below this number of active authors, a new author's first transaction bypasses the window and any pause. */
const PASSING_AUTHORS = 64;
/** Interval at which waiting calls are checked, ms. A timer and an abort listener for each would cost more than sending it. */
const CHECK_MS = 50;

export interface Queued {
  /** Key of the author; empty for unsigned transactions. */
  readonly author: string;
  readonly bytes: number;
  /** Sequence number among all transactions of the client. */
  readonly number: number;
}

export interface WindowHost<T> {
  /** Sends transactions. Each comes back by `finish` or `putBack`. */
  send(items: readonly T[]): void;
  /** Ends a waiting transaction if its call was aborted or is out of time. @returns whether it did */
  endIfOver(item: T, now: number): boolean;
}

/** An author's queue, made of two stacks. The next transaction is at the end of `front`. */
interface AuthorQueue<T> {
  front: T[];
  back: T[];
  isSorted: boolean;
}

export class SendWindow<T extends Queued> {
  readonly #host: WindowHost<T>;
  readonly #platform: Pick<Platform, "now" | "sleep">;
  /** Queues that are not empty, in the order of their turns. */
  readonly #queues = new Map<string, AuthorQueue<T>>();
  /** Number of transactions that wait or are under way, by author. */
  readonly #active = new Map<string, number>();
  #size = 0;
  #underWay = 0;
  #bytes = 0;
  /** Number of transactions in flight right after the latest send. */
  #lastUnderWay = 0;
  #pausedUntil = 0;
  #isScheduled = false;
  #isWatching = false;

  constructor(host: WindowHost<T>, platform: Pick<Platform, "now" | "sleep">) {
    this.#host = host;
    this.#platform = platform;
  }

  add(items: readonly T[]): void {
    this.#size ||= items[0]?.author === "" ? WINDOW.first : FIRST_SIGNED;
    const isPaused = this.#pausedUntil > 0 && this.#platform.now() < this.#pausedUntil;
    const sent: T[] = [];
    for (const item of items) {
      const mayPass = !this.#active.has(item.author) && this.#active.size < PASSING_AUTHORS;
      addCount(this.#active, item.author, 1);
      if (mayPass || (!isPaused && this.#queues.size === 0 && this.#hasRoom)) sent.push(this.#enter(item));
      else this.#findQueue(item).back.push(item);
    }
    this.#host.send(sent);
    this.#schedule();
  }

  /** Removes a finished transaction from the window. `latencyMs` is undefined if it has no certain outcome. */
  finish(item: T, latencyMs: number | undefined): void {
    if (latencyMs !== undefined && this.#queues.size > 0)
      this.#size = Math.min(WINDOW.most, this.#size + (latencyMs < GROWTH.quickMs ? GROWTH.quick : GROWTH.slow));
    addCount(this.#active, item.author, -1);
    this.#leave(item);
  }

  /** Returns a refused transaction to its place, and sends nothing before `retryAt`, ms since the epoch. */
  putBack(item: T, retryAt: number): void {
    this.#size = Math.max(WINDOW.least, Math.min(this.#size, this.#lastUnderWay) - 1);
    this.#pausedUntil = Math.max(this.#pausedUntil, retryAt);
    const queue = this.#findQueue(item);
    queue.front.push(item);
    queue.isSorted = false;
    this.#leave(item);
  }

  get #hasRoom(): boolean {
    return this.#underWay < this.#size && this.#bytes < WINDOW_BYTES;
  }

  #enter(item: T): T {
    this.#lastUnderWay = ++this.#underWay;
    this.#bytes += item.bytes;
    return item;
  }

  #leave(item: T): void {
    this.#underWay--;
    this.#bytes -= item.bytes;
    this.#schedule();
  }

  #findQueue({ author }: T): AuthorQueue<T> {
    const queue = this.#queues.get(author) ?? { front: [], back: [], isSorted: true };
    this.#queues.set(author, queue);
    return queue;
  }

  /** Refills the window after the whole response is handled, so that no transaction overtakes a refused transaction. */
  #schedule(): void {
    if (this.#isScheduled || this.#queues.size === 0) return;
    this.#isScheduled = true;
    void this.#platform.sleep(0).then(() => {
      this.#isScheduled = false;
      this.#fill();
      if (!this.#isWatching) void this.#watch();
    });
  }

  #fill(): void {
    const now = this.#platform.now();
    if (now < this.#pausedUntil) return;
    const sent: T[] = [];
    // Reinserting a queue moves it to the end of the map, so the loop is round-robin.
    for (const [author, queue] of this.#queues) {
      if (!this.#hasRoom) break;
      const item = takeFirst(queue);
      if (this.#keepIfWanted(item, now)) sent.push(this.#enter(item));
      this.#queues.delete(author);
      if (queue.front.length + queue.back.length > 0) this.#queues.set(author, queue);
    }
    this.#host.send(sent.sort((a, b) => a.number - b.number));
  }

  #keepIfWanted(item: T, now: number): boolean {
    const isOver = this.#host.endIfOver(item, now);
    if (isOver) addCount(this.#active, item.author, -1);
    return !isOver;
  }

  async #watch(): Promise<void> {
    this.#isWatching = true;
    while (this.#queues.size > 0) {
      await this.#platform.sleep(CHECK_MS);
      const now = this.#platform.now();
      const keep = (item: T): boolean => this.#keepIfWanted(item, now);
      for (const [author, queue] of this.#queues) {
        filterInPlace(queue.front, keep);
        filterInPlace(queue.back, keep);
        if (queue.front.length + queue.back.length === 0) this.#queues.delete(author);
      }
      this.#fill();
    }
    this.#isWatching = false;
  }
}

function filterInPlace<T>(items: T[], keep: (item: T) => boolean): void {
  let kept = 0;
  for (const item of items) if (keep(item)) items[kept++] = item;
  items.length = kept;
}

function takeFirst<T extends Queued>(queue: AuthorQueue<T>): T {
  if (queue.front.length === 0) [queue.front, queue.back] = [queue.back.toReversed(), []];
  else if (!queue.isSorted) queue.front.sort((a, b) => b.number - a.number);
  queue.isSorted = true;
  return queue.front.pop() as T;
}
