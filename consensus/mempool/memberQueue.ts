/**
 * Queues one member's transactions, by deficit round robin among its flows. A flow is an author at the member's
 * producer, or one of its followers. Transactions leave in order of arrival, because they may depend on each other. A
 * flow moves to the back only after it has used a quantum of steps.
 */
import { Heap, type HeapItem } from "../../base/heap.ts";

/** The quantum of deficit round robin: work after which a flow moves to the back of the queue. */
export const QUANTUM_STEPS = 2_000_000;

export interface QueueEntry {
  readonly bytes: Uint8Array;
  readonly flow: string;
  /**
   * Sequence number of arrival. It is set only once, so a transaction from an undone block regains its position in the
   * queue.
   */
  rank?: number | undefined;
}

interface Flow<T> extends HeapItem {
  readonly name: string;
  readonly entries: Heap<T & HeapItem>;
  bytes: number;
  debt: number;
  /** Sequence number from the flow's last move to the back of the queue. */
  ticket: number;
  /** Whether the flow's last transaction was slow, so that the next one probably is. */
  isSlow: boolean;
}

export interface QueueSize {
  readonly count: number;
  readonly bytes: number;
}

export class MemberQueue<T extends QueueEntry> implements QueueSize {
  readonly #drawTicket: () => number;
  /**
   * The senders' queues (flows) that have transactions or at least one quantum of used time to repay. Each is in either
   * the quick or the slow heap.
   */
  readonly #flows = new Map<string, Flow<T>>();
  readonly #quickLine = new Heap<Flow<T>>();
  readonly #slowLine = new Heap<Flow<T>>();
  #count = 0;
  #bytes = 0;
  #quickCount = 0;

  /** @param drawTicket returns a greater number each time */
  constructor(drawTicket: () => number) {
    this.#drawTicket = drawTicket;
  }

  get count(): number {
    return this.#count;
  }
  get bytes(): number {
    return this.#bytes;
  }
  /** Whether the queue has a transaction that is not expected to be slow. */
  get hasQuick(): boolean {
    return this.#quickCount > 0;
  }

  add(entry: T): void {
    const flow = this.#detachFlow(entry.flow);
    entry.rank ??= this.#drawTicket();
    flow.entries.add(entry as T & HeapItem);
    flow.bytes += entry.bytes.length;
    this.#attachFlow(flow);
  }

  /** Removes a transaction from the queue. @returns whether it was in the queue */
  delete(entry: T): boolean {
    const flow = this.#detachFlow(entry.flow);
    const wasThere = flow.entries.delete(entry as T & HeapItem);
    if (wasThere) flow.bytes -= entry.bytes.length;
    this.#attachFlow(flow);
    return wasThere;
  }

  /**
   * Finds the next transaction to serve. A sender's queue (flow) that has used up its quantum moves to the back, and
   * its deficit shrinks by one quantum.
   */
  findNext(allowsSlow: boolean): T | undefined {
    for (;;) {
      const quick = this.#quickLine.first;
      const slow = allowsSlow ? this.#slowLine.first : undefined;
      const flow = slow !== undefined && (quick === undefined || slow.rank < quick.rank) ? slow : quick;
      if (flow === undefined || flow.debt < QUANTUM_STEPS) return flow?.entries.first;
      this.#detachFlow(flow.name);
      flow.debt -= QUANTUM_STEPS;
      flow.ticket = this.#drawTicket();
      this.#attachFlow(flow);
    }
  }

  charge(name: string, steps: number, isSlow: boolean): void {
    const flow = this.#detachFlow(name);
    flow.debt += steps;
    flow.isSlow = isSlow;
    this.#attachFlow(flow);
  }

  getFlowSize(name: string): QueueSize {
    const flow = this.#flows.get(name);
    return { count: flow?.entries.items.length ?? 0, bytes: flow?.bytes ?? 0 };
  }

  /** The first transaction of each flow. */
  *listFlowHeads(): Generator<T> {
    for (const { entries } of this.#flows.values()) if (entries.first !== undefined) yield entries.first;
  }

  /**
   * Yields all transactions: first the oldest of each sender (flow), so that no sender can crowd out the others, and
   * then the rest.
   */
  *listAll(): Generator<T> {
    yield* this.listFlowHeads();
    for (const { entries } of this.#flows.values()) yield* entries.items.slice(1).sort((a, b) => a.rank - b.rank);
  }

  /** Removes a flow from its heap and from the totals, so that it can be changed. */
  #detachFlow(name: string): Flow<T> {
    let flow = this.#flows.get(name);
    if (flow === undefined) {
      flow = { name, entries: new Heap(), bytes: 0, debt: 0, ticket: 0, isSlow: false, rank: 0, index: 0 };
      this.#flows.set(name, flow);
    }
    (flow.isSlow ? this.#slowLine : this.#quickLine).delete(flow);
    this.#count -= flow.entries.items.length;
    this.#bytes -= flow.bytes;
    if (!flow.isSlow) this.#quickCount -= flow.entries.items.length;
    return flow;
  }

  #attachFlow(flow: Flow<T>): void {
    const { first } = flow.entries;
    if (first === undefined && flow.debt < QUANTUM_STEPS) return void this.#flows.delete(flow.name);
    flow.rank = Math.max(flow.ticket, first?.rank ?? 0);
    (flow.isSlow ? this.#slowLine : this.#quickLine).add(flow);
    this.#count += flow.entries.items.length;
    this.#bytes += flow.bytes;
    if (!flow.isSlow) this.#quickCount += flow.entries.items.length;
  }
}
