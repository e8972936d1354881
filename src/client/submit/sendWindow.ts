/**
 * Flow control for a client's transactions. A window limits how many are in flight, and the rest wait unsigned. Each
 * kind of transaction has its own, so that quick calls open none for heavy ones. Authors are served round-robin, each in
 * order. A transaction whose signer is slow gives up its place, so that it holds up no other author.
 */
import { addCount } from "../../../base/counts.ts";
import { FairQueue } from "../../../base/fairQueue.ts";
import { type Flight, FlowWindow } from "../../../base/flowWindow.ts";
import { RecentMap } from "../../../base/recentMap.ts";
import type { Platform } from "../request/platform.ts";
import { REQUEST_TRANSACTIONS } from "./requestBatcher.ts";

/**
 * Limits of a window, in transactions. The maximum allows 50,000 a second at a latency of 0.3 s, and the target is a
 * node's.
 */
const LIMITS = { min: 16, first: 2 * REQUEST_TRANSACTIONS, max: 16_000, targetMs: 5_000, growthMax: 2 };
/**
 * Initial in-flight limit for signed transactions. It is small because their expiry cannot be renewed, so even a slow
 * chain must finish them in time.
 */
const INITIAL_SIGNED_WINDOW = 32;
const WINDOW_BYTES = 32 * 1024 * 1024;
/** Number of kinds whose windows are remembered. */
const KINDS_MAX = 256;
/** Below this number of active authors, a new author's first transaction bypasses the window and any pause. */
const BYPASS_AUTHORS_MAX = 64;
/**
 * Interval for checking queued calls for abort or timeout, ms. Polling is cheaper than a timer and a listener for each
 * call.
 */
const CHECK_INTERVAL_MS = 50;
/** Time for which a transaction keeps its place in the window while it waits for its signer, ms. */
const SLOW_SIGNER_MS = 1_000;

export interface QueuedItem {
  /** Key of the author; empty for unsigned transactions. */
  readonly flow: string;
  /** Key of the window; empty for unsigned transactions. */
  readonly kind: string;
  readonly bytes: number;
  /** Sequence number among all transactions of the client. */
  readonly rank: number;
  /** The place that {@link SendWindow} has given the transaction while it is in flight. */
  slot: { readonly owner: FlowWindow; readonly flight: Flight } | undefined;
}

export interface SendWindowCallbacks<T> {
  /** Sends transactions. The host must later call `finish` or `requeue` for each. */
  send(items: readonly T[]): void;
  /**
   * Ends a transaction that is queued or waits for its signer, if its call was aborted or has timed out.
   * @param signingSince the time since which it waits for its signer, if it does
   * @returns whether the transaction was ended
   */
  endIfCancelled(item: T, now: number, signingSince?: number): boolean;
}

export class SendWindow<T extends QueuedItem> {
  readonly #host: SendWindowCallbacks<T>;
  readonly #platform: Pick<Platform, "now" | "sleep">;
  readonly #queue = new FairQueue<T>();
  readonly #windows = new RecentMap<string, FlowWindow>(KINDS_MAX);
  /** Number of queued or in-flight transactions, by author. */
  readonly #activeByAuthor = new Map<string, number>();
  /** The batches that wait for their signers, with the time since which they do. */
  readonly #signing = new Map<readonly T[], number>();
  /** Number of transactions that have given up their places, by author. */
  readonly #asideByAuthor = new Map<string, number>();
  #bytes = 0;
  #pausedUntil = 0;
  #isScheduled = false;
  #isWatching = false;

  constructor(host: SendWindowCallbacks<T>, platform: Pick<Platform, "now" | "sleep">) {
    this.#host = host;
    this.#platform = platform;
  }

  add(items: readonly T[]): void {
    const now = this.#platform.now();
    const sent: T[] = [];
    for (const item of items) {
      const mayPass = !this.#activeByAuthor.has(item.flow) && this.#activeByAuthor.size < BYPASS_AUTHORS_MAX;
      addCount(this.#activeByAuthor, item.flow, 1);
      if (mayPass || (this.#queue.count === 0 && this.#hasRoom(item, now) && !this.#isSignerBehind(item)))
        sent.push(this.#addInFlight(item, now));
      else this.#queue.add(item);
    }
    this.#host.send(sent);
    this.#scheduleRefill();
  }

  /** Waits for the signatures of one call's transactions. Resolves with false if the call has ended meanwhile. */
  async awaitSigner(items: readonly T[], signing: Promise<unknown>): Promise<boolean> {
    this.#signing.set(items, this.#platform.now());
    this.#scheduleRefill();
    await signing.catch(() => undefined);
    if (!this.#endSigning(items)) return false;
    await signing;
    return true;
  }

  /** Gives the transactions their places back. Returns false if they did not wait for their signer any more. */
  #endSigning(items: readonly T[]): boolean {
    if (!this.#signing.delete(items)) return false;
    for (const item of items) {
      if (item.slot !== undefined) continue;
      addCount(this.#asideByAuthor, item.flow, -1);
      this.#queue.charge(item.flow, 0);
      this.#addInFlight(item, this.#platform.now());
    }
    return true;
  }

  #checkSigners(now: number): void {
    for (const [items, since] of this.#signing) {
      // The transactions belong to one call, so all or none of them end.
      if (items.filter((item) => this.#host.endIfCancelled(item, now, since)).length > 0) {
        this.#endSigning(items);
        for (const item of items) this.finish(item, false);
      } else if (now > since + SLOW_SIGNER_MS) for (const item of items) this.#setAside(item);
    }
  }

  #setAside(item: T): void {
    if (item.slot === undefined) return;
    item.slot.owner.cancel(item.slot.flight);
    item.slot = undefined;
    addCount(this.#asideByAuthor, item.flow, 1);
    this.#removeInFlight(item);
  }

  /** Whether an author's signer owes so many signatures that it is not asked for more. */
  #isSignerBehind({ flow }: T): boolean {
    return (this.#asideByAuthor.get(flow) ?? 0) >= INITIAL_SIGNED_WINDOW;
  }

  /** Removes a finished transaction from the window. */
  finish(item: T, hasOutcome: boolean): void {
    if (hasOutcome) item.slot?.owner.finish(item.slot.flight, this.#platform.now());
    else item.slot?.owner.cancel(item.slot.flight);
    addCount(this.#activeByAuthor, item.flow, -1);
    this.#removeInFlight(item);
  }

  /**
   * Requeues a refused transaction in its original order, shrinks the window, and pauses until `retryAt` (ms since the
   * epoch).
   */
  requeue(item: T, retryAt: number): void {
    item.slot?.owner.fail(item.slot.flight, this.#platform.now());
    this.#pausedUntil = Math.max(this.#pausedUntil, retryAt);
    this.#queue.add(item);
    this.#removeInFlight(item);
  }

  #hasRoom(item: T, now: number): boolean {
    return now >= this.#pausedUntil && this.#bytes < WINDOW_BYTES && this.#findWindow(item).hasRoom(now);
  }

  #addInFlight(item: T, now: number): T {
    const owner = this.#findWindow(item);
    item.slot = { owner, flight: owner.begin(1, now) };
    this.#bytes += item.bytes;
    return item;
  }

  #removeInFlight(item: T): void {
    this.#bytes -= item.bytes;
    this.#scheduleRefill();
  }

  #findWindow({ kind }: T): FlowWindow {
    const found =
      this.#windows.get(kind) ?? new FlowWindow(kind === "" ? LIMITS : { ...LIMITS, first: INITIAL_SIGNED_WINDOW });
    this.#windows.set(kind, found);
    return found;
  }

  /**
   * Sends more queued transactions only after the whole response is handled, so that none overtakes a refused and
   * requeued transaction.
   */
  #scheduleRefill(): void {
    if (this.#isScheduled || !this.#hasWaiting()) return;
    this.#isScheduled = true;
    void this.#platform.sleep(0).then(() => {
      this.#isScheduled = false;
      this.#refillWindow();
      if (!this.#isWatching) void this.#pollCancellations();
    });
  }

  #refillWindow(): void {
    const now = this.#platform.now();
    const sent: T[] = [];
    for (let item = this.#queue.findNext(false); item && this.#hasRoom(item, now); item = this.#queue.findNext(false)) {
      const isHeld = this.#isSignerBehind(item);
      if (!isHeld) this.#queue.delete(item);
      this.#queue.charge(item.flow, isHeld ? 0 : 1, isHeld);
      if (!isHeld && this.#retainUnlessCancelled(item, now)) sent.push(this.#addInFlight(item, now));
    }
    this.#host.send(sent.sort((a, b) => a.rank - b.rank));
  }

  #retainUnlessCancelled(item: T, now: number): boolean {
    const isOver = this.#host.endIfCancelled(item, now);
    if (isOver) addCount(this.#activeByAuthor, item.flow, -1);
    return !isOver;
  }

  #hasWaiting(): boolean {
    return this.#queue.count + this.#signing.size > 0;
  }

  async #pollCancellations(): Promise<void> {
    this.#isWatching = true;
    while (this.#hasWaiting()) {
      await this.#platform.sleep(CHECK_INTERVAL_MS);
      const now = this.#platform.now();
      this.#checkSigners(now);
      this.#queue.deleteWhere((item) => !this.#retainUnlessCancelled(item, now));
      this.#refillWindow();
    }
    this.#isWatching = false;
  }
}
