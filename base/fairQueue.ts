/**
 * Start-time fair queueing (Goyal, Vin and Cheng, 1996) for work whose cost is known only afterwards. A flow is the
 * entries of one sender. Its cost moves its start forward in virtual time, and the flow with the earliest start is next.
 */
import { Heap, type HeapItem } from "./heap.ts";

/** The queue sets a missing `rank` and `start`. An entry keeps them, so it regains its place if it is added again. */
export interface FairQueueEntry {
  readonly flow: unknown;
  /** Sequence number of arrival, which orders the entries of a flow. */
  rank?: number | undefined;
  /** Virtual time of arrival. */
  start?: number | undefined;
}

export interface QueueSize {
  readonly count: number;
  readonly bytes: number;
}

interface FairQueueOptions<T> {
  /** Cost that a flow may cause before it loses its place. Until then, entries leave in order of arrival. */
  readonly quantum?: number;
  /** Greatest cost by which a flow can fall behind a new one. */
  readonly debtMax?: number;
  /** The counter of arrivals. Queues share one if an entry of one may return to another. */
  readonly ranks?: { last: number };
  readonly countBytes?: (entry: T) => number;
}

interface Flow<T> extends HeapItem {
  readonly key: unknown;
  readonly entries: Heap<T & HeapItem>;
  bytes: number;
  start: number;
  /** Cost since the flow last lost its place. */
  cost: number;
  /** The start and the rank to which the flow last moved back; 0 if it never did. */
  minStart: number;
  minRank: number;
  isSlow: boolean;
}

export class FairQueue<T extends FairQueueEntry> implements QueueSize {
  readonly #options: FairQueueOptions<T>;
  readonly #ranks: { last: number };
  /** The flows that have entries, or that have moved back and not yet reached the front. Each is in one of the heaps. */
  readonly #flows = new Map<unknown, Flow<T>>();
  readonly #quick = new Heap<Flow<T>>(startsBefore);
  readonly #slow = new Heap<Flow<T>>(startsBefore);
  /** The latest start that has been served, and the start of an entry that arrives. */
  #servedStart = 0;
  #arrivalStart = 0;
  #nonEmptyFlows = 0;
  #count = 0;
  #quickCount = 0;
  #bytes = 0;

  constructor(options: FairQueueOptions<T> = {}) {
    this.#options = options;
    this.#ranks = options.ranks ?? { last: 0 };
  }

  get count(): number {
    return this.#count;
  }
  get bytes(): number {
    return this.#bytes;
  }
  /** Whether a flow that is not marked as slow has an entry. */
  get hasQuick(): boolean {
    return this.#quickCount > 0;
  }
  get hasSlow(): boolean {
    return this.#count > this.#quickCount;
  }

  add(entry: T): void {
    const flow = this.#findFlow(entry.flow);
    entry.rank ??= ++this.#ranks.last;
    entry.start = Math.min(entry.start ?? this.#arrivalStart, this.#arrivalStart);
    flow.entries.add(entry as T & HeapItem);
    this.#countEntry(flow, entry, 1);
    if (flow.entries.first === entry) this.#placeFlow(flow);
  }

  /** @returns whether the queue had the entry */
  delete(entry: T): boolean {
    const flow = this.#flows.get(entry.flow);
    if (flow?.entries.delete(entry as T & HeapItem) !== true) return false;
    this.#countEntry(flow, entry, -1);
    this.#placeFlow(flow);
    return true;
  }

  /** Finds the entry to serve, which stays in the queue. If there is none, the flows' debts are forgotten. */
  findNext(allowsSlow = true): T | undefined {
    for (;;) {
      const quick = this.#quick.first;
      const slow = allowsSlow ? this.#slow.first : undefined;
      const flow = slow !== undefined && (quick === undefined || startsBefore(slow, quick)) ? slow : quick;
      if (flow === undefined) return undefined;
      this.#servedStart = Math.max(this.#servedStart, flow.start);
      this.#arrivalStart = Math.max(this.#arrivalStart, this.#servedStart + (this.#options.quantum ?? 0));
      if (flow.entries.first !== undefined) return flow.entries.first;
      this.forgetEmptyFlow(flow.key);
    }
  }

  /** @param isSlow marks the flow until its next charge, so that {@link findNext} can pass over it */
  charge(key: unknown, cost: number, isSlow = false): void {
    const { quantum = 0, debtMax = Number.POSITIVE_INFINITY } = this.#options;
    const flow = this.#findFlow(key);
    flow.cost += cost;
    if (flow.cost >= quantum) {
      // Without a quantum a new flow starts at once, so its cost must advance the time, or new flows would starve others.
      if (quantum === 0 && flow.minRank === 0)
        this.#arrivalStart += Math.min(cost, debtMax) / (this.#nonEmptyFlows + (flow.entries.first ? 0 : 1));
      const start = Math.max(flow.minStart, this.#servedStart) + flow.cost;
      flow.minStart = Math.min(start, this.#arrivalStart + debtMax);
      flow.minRank = ++this.#ranks.last;
      flow.cost = 0;
    } else if (isSlow === flow.isSlow && flow.entries.first !== undefined) return;
    this.#placeFlow(flow, isSlow);
  }

  /** Forgets the debt of a flow, unless it has entries. */
  forgetEmptyFlow(key: unknown): void {
    const flow = this.#flows.get(key);
    if (flow === undefined) return;
    flow.minRank = 0;
    this.#placeFlow(flow);
  }

  getFlowSize(key: unknown): QueueSize {
    const flow = this.#flows.get(key);
    return { count: flow?.entries.items.length ?? 0, bytes: flow?.bytes ?? 0 };
  }

  /** Yields the first entry of each flow. */
  *listFlowHeads(): Generator<T> {
    for (const { entries } of this.#flows.values()) if (entries.first !== undefined) yield entries.first;
  }

  /** Yields the first entry of each flow, so that no flow can crowd out the others, and then the rest. */
  *listAll(): Generator<T> {
    yield* this.listFlowHeads();
    for (const { entries } of this.#flows.values()) yield* entries.items.slice(1).sort((a, b) => a.rank - b.rank);
  }

  /** Deletes the entries that a predicate selects. It sees each entry once, in no useful order. */
  deleteWhere(isUnwanted: (entry: T) => boolean): void {
    for (const { entries } of this.#flows.values())
      for (const entry of entries.items.filter(isUnwanted)) this.delete(entry);
  }

  #findFlow(key: unknown): Flow<T> {
    let flow = this.#flows.get(key);
    if (flow === undefined) {
      const entries = new Heap<T & HeapItem>();
      flow = { key, entries, bytes: 0, start: 0, rank: 0, index: 0, cost: 0, minStart: 0, minRank: 0, isSlow: false };
      this.#flows.set(key, flow);
    }
    return flow;
  }

  #countEntry(flow: Flow<T>, entry: T, sign: 1 | -1): void {
    const bytes = sign * (this.#options.countBytes?.(entry) ?? 0);
    flow.bytes += bytes;
    this.#bytes += bytes;
    this.#count += sign;
    if (flow.entries.items.length === Math.max(0, sign)) this.#nonEmptyFlows += sign;
    if (!flow.isSlow) this.#quickCount += sign;
  }

  /** Moves a changed flow to its place in its heap, or drops it if it has neither entries nor a debt. */
  #placeFlow(flow: Flow<T>, isSlow = flow.isSlow): void {
    const { first, items } = flow.entries;
    (flow.isSlow ? this.#slow : this.#quick).delete(flow);
    if (first === undefined && flow.minRank === 0) return void this.#flows.delete(flow.key);
    if (isSlow !== flow.isSlow) this.#quickCount += isSlow ? -items.length : items.length;
    flow.isSlow = isSlow;
    flow.start = Math.max(flow.minStart, first?.start ?? 0);
    flow.rank = Math.max(flow.minRank, first?.rank ?? 0);
    (isSlow ? this.#slow : this.#quick).add(flow);
  }
}

function startsBefore<T>(a: Flow<T>, b: Flow<T>): boolean {
  return a.start === b.start ? a.rank < b.rank : a.start < b.start;
}
