/**
 * Forwards this node's transactions to the leader, fairly by author, and within a window of bytes. A transaction is in
 * flight until a block has it. It is sent again when its time is over, and when the leader or the route changes.
 */
import { FairQueue, type FairQueueEntry } from "../../base/fairQueue.ts";
import { type Flight, FlowWindow } from "../../base/flowWindow.ts";
import type { PeerKey } from "../../base/key.ts";
import type { Transport } from "../../net/transport/types.ts";
import { FORWARD_MAX_BYTES, FORWARD_RETRY_MS } from "../constants.ts";
import type { Engine } from "../engine.ts";
import { isAwaitingInclusion, type LocalOutcome, type PoolEntry } from "./mempool.ts";
import { computeCrossingMs, LINK_WINDOW } from "../linkCapacity.ts";
import { estimateRoundTripMs } from "../peers/roundTrip.ts";
import { encodeForwardedBatch, listForwardTargets } from "./payerVouchers.ts";
import { recordCopy } from "./transactionRebroadcast.ts";
import type { MempoolContext } from "./context.ts";

/** Greatest window: half the capacity of a connection's `bulk` channel. */
const WINDOW_MAX_BYTES = 8 * 1024 * 1024;
/** Number of authors that may each have one transaction beyond the window. They share the smallest window. */
const BYPASS_AUTHORS_MAX = 8;

interface Item extends FairQueueEntry {
  readonly entry: PoolEntry;
  flight: Flight | undefined;
  /** Time at which the transaction counts as lost, ms; 0 until it is sent. */
  retryAt: number;
}

export class TransactionForwarder {
  readonly #core: MempoolContext;
  readonly #transport: Transport;
  readonly #engine: () => Engine;
  readonly #window = new FlowWindow({ ...LINK_WINDOW, max: WINDOW_MAX_BYTES });
  /** Each item is either in the queue or among the sent ones, which are in order of sending. */
  readonly #items = new Map<PoolEntry, Item>();
  readonly #queue = new FairQueue<Item>({ quantum: LINK_WINDOW.min });
  readonly #sent = new Set<Item>();
  readonly #bypassing = new Map<unknown, Item>();
  #retryAt = Number.POSITIVE_INFINITY;
  #target = { leader: "", view: 0, isReachable: false };
  #mustRestart = false;

  constructor(core: MempoolContext, transport: Transport, engine: () => Engine) {
    this.#core = core;
    this.#transport = transport;
    this.#engine = engine;
  }

  get deadline(): number {
    return this.#retryAt;
  }

  /** Queues a transaction, even if it was sent before. */
  add(entry: PoolEntry): void {
    const { leader, isReachable } = this.#target;
    const isSendable = isReachable && leader !== this.#core.options.self;
    if (!isSendable) return void (entry.forwardedAt = entry.arrivedAt);
    this.remove(entry);
    const item = { entry, flow: entry.flow, flight: undefined, retryAt: 0, rank: undefined, start: undefined };
    entry.forwardedAt ??= Number.POSITIVE_INFINITY;
    this.#items.set(entry, item);
    this.#queue.add(item);
  }

  /** Has all waiting transactions sent again, in order of arrival. */
  restart(): void {
    this.#mustRestart = true;
  }

  /** Frees the room of a transaction that no block is going to take soon. */
  release(entry: PoolEntry): void {
    const item = this.#items.get(entry);
    if (item?.flight === undefined) return;
    this.#window.cancel(item.flight);
    item.flight = undefined;
  }

  onOutcomes(outcomes: readonly LocalOutcome[]): void {
    if (this.#items.size === 0) return;
    let baseMs: number | undefined;
    for (const { entry, status } of outcomes) {
      const item = this.#items.get(entry);
      if (item?.flight !== undefined && status === "included") {
        baseMs ??= estimateRoundTripMs(this.#transport, [this.#target.leader]);
        this.#window.finish(item.flight, this.#core.now(), baseMs);
        item.flight = undefined;
      }
      if (item !== undefined) this.remove(entry);
    }
  }

  tick(): void {
    const now = this.#core.now();
    if (now < this.#retryAt) return;
    this.#retryAt = Number.POSITIVE_INFINITY;
    for (const item of this.#sent) {
      if (now < item.retryAt) {
        this.#retryAt = Math.min(this.#retryAt, item.retryAt);
        // Only a large transaction is due much later than those that follow it.
        if (item.entry.bytes.length > LINK_WINDOW.min) continue;
        return;
      }
      this.#bypassing.delete(item.flow);
      if (item.flight !== undefined) this.#window.fail(item.flight, now);
      item.flight = undefined;
      this.#sent.delete(item);
      this.#queue.add(item);
    }
  }

  /** Follows the leader and the route to it. @returns whether there is something to {@link send} */
  setLeader(leader: PeerKey): boolean {
    const { mempool, ledger, options, now } = this.#core;
    const isBft = this.#engine().bft !== undefined;
    // Under Raft and VSR, even the same leader may have dropped the transactions of an earlier view.
    const view = isBft ? 0 : this.#engine().state.view;
    const isReachable = leader === options.self || this.#transport.canReach(leader);
    const isNew = leader !== this.#target.leader || view !== this.#target.view;
    const isLost = this.#mustRestart || isReachable !== this.#target.isReachable;
    if (isNew || isLost) {
      this.#target = { leader, view, isReachable };
      this.#mustRestart = false;
      // Only a block of the new leader proves the expiry of transactions that this node found too old as leader.
      if (isNew) mempool.requeueExpiring(now());
      // A follower does not chase BFT leaders with a transaction that exceeds a frame and its window. The last one passes it on.
      const mayStay = isBft && !isLost && !ledger.isVoter(options.self);
      for (const { entry, flight } of this.#items.values())
        if (!mayStay || (flight?.amount ?? 0) <= Math.max(FORWARD_MAX_BYTES, this.#window.getSize(now())))
          this.remove(entry);
      for (const entry of mempool.listLocalTransactions())
        if (entry.state !== "included" && !this.#items.has(entry)) this.add(entry);
    }
    return this.#findNext() !== undefined;
  }

  /** A small transaction passes a full window, whose contents may wait at the leader for their author's share. */
  #findNext(): Item | undefined {
    if (this.#queue.count === 0 || this.#window.hasRoom(this.#core.now())) return this.#queue.findNext();
    if (this.#bypassing.size < BYPASS_AUTHORS_MAX)
      for (const item of this.#queue.listFlowHeads())
        if (!this.#bypassing.has(item.flow) && item.entry.bytes.length <= LINK_WINDOW.min / BYPASS_AUTHORS_MAX)
          return item;
    return undefined;
  }

  /** Sends as much as the window has room for. */
  send(): void {
    const now = this.#core.now();
    const batches: PoolEntry[][] = [];
    let [batchBytes, setAsideBytes] = [Number.POSITIVE_INFINITY, 0];
    for (let item = this.#findNext(); item !== undefined; item = this.#findNext()) {
      if (!this.#window.hasRoom(now)) this.#bypassing.set(item.flow, item);
      const { entry } = item;
      const { length } = entry.bytes;
      // A transaction that is set aside takes no room. A BFT leader gets it once, as it answers each copy with a block.
      const isNeeded = isAwaitingInclusion(entry) && (item.retryAt === 0 || this.#engine().bft === undefined);
      this.#queue.charge(item.flow, length);
      this.#queue.delete(item);
      this.#sent.add(item);
      const aheadBytes = Math.min(this.#window.inFlight, LINK_WINDOW.first);
      item.retryAt = now + FORWARD_RETRY_MS + computeCrossingMs(aheadBytes + 2 * length);
      this.#retryAt = Math.min(this.#retryAt, item.retryAt);
      entry.forwardedAt = Math.min(entry.forwardedAt ?? now, now);
      if (entry.state === "pending") item.flight = this.#window.begin(length, now);
      else if (isNeeded && setAsideBytes < LINK_WINDOW.min) setAsideBytes += length;
      else continue;
      batchBytes += length;
      if (batchBytes <= FORWARD_MAX_BYTES) batches.at(-1)?.push(entry);
      else {
        batches.push([entry]);
        batchBytes = length;
      }
    }
    for (const batch of batches) this.#sendBatch(batch);
  }

  #sendBatch(batch: readonly PoolEntry[]): void {
    const payload = encodeForwardedBatch(this.#core, batch);
    for (const to of listForwardTargets(this.#core, this.#target.leader, (node) => this.#transport.canReach(node))) {
      this.#transport.unicast(to, "bulk", payload, { durable: false });
      for (const entry of batch) recordCopy(entry, to, this.#core.now());
    }
    this.#engine().onRequestToLeader?.();
  }

  /** Stops forwarding a transaction. */
  remove(entry: PoolEntry): void {
    const item = this.#items.get(entry);
    if (item === undefined) return;
    if (item.flight !== undefined) this.#window.cancel(item.flight);
    this.#items.delete(entry);
    if (this.#bypassing.get(item.flow) === item) this.#bypassing.delete(item.flow);
    if (!this.#sent.delete(item)) this.#queue.delete(item);
  }
}
