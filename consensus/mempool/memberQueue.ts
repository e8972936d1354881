/**
 * The waiting transactions of one member, by deficit round robin among its flows. A flow is an author at the member's producer,
 * or one of its followers. Transactions leave in their order of arrival, because they may depend on each other. Only a flow that
 * has used a quantum of time goes to the back of the line.
 */
import { Heap, type HeapItem } from "../../base/heap.ts";

/** Work after which a flow lets all others go first, ms. */
export const QUANTUM_MS = 25;

export interface Queued {
  readonly bytes: Uint8Array;
  readonly flow: string;
  /** Number of the arrival. It is set once, so a transaction that comes back from a block gets its old place. */
  rank?: number | undefined;
}

interface Flow<T> extends HeapItem {
  readonly name: string;
  readonly entries: Heap<T & HeapItem>;
  bytes: number;
  debtMs: number;
  /** Number that the flow drew when it last went to the back of the line. */
  ticket: number;
  /** Whether its last transaction was slow, so that the next one probably is. */
  isSlow: boolean;
}

export interface QueueSize {
  readonly count: number;
  readonly bytes: number;
}

export class MemberQueue<T extends Queued> implements QueueSize {
  readonly #drawTicket: () => number;
  /** Flows with transactions, and those that still owe a quantum. Each is in one of the two lines. */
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
  /** Whether a transaction waits that is not expected to be slow. */
  get hasQuick(): boolean {
    return this.#quickCount > 0;
  }

  add(entry: T): void {
    const flow = this.#leaveLine(entry.flow);
    entry.rank ??= this.#drawTicket();
    flow.entries.add(entry as T & HeapItem);
    flow.bytes += entry.bytes.length;
    this.#joinLine(flow);
  }

  /** @returns whether the transaction was in the queue */
  delete(entry: T): boolean {
    const flow = this.#leaveLine(entry.flow);
    const wasThere = flow.entries.delete(entry as T & HeapItem);
    if (wasThere) flow.bytes -= entry.bytes.length;
    this.#joinLine(flow);
    return wasThere;
  }

  /** Finds the transaction whose turn it is. Flows that it passes pay a quantum of their debt. */
  findNext(allowsSlow: boolean): T | undefined {
    for (;;) {
      const quick = this.#quickLine.first;
      const slow = allowsSlow ? this.#slowLine.first : undefined;
      const flow = slow !== undefined && (quick === undefined || slow.rank < quick.rank) ? slow : quick;
      if (flow === undefined || flow.debtMs < QUANTUM_MS) return flow?.entries.first;
      this.#leaveLine(flow.name);
      flow.debtMs -= QUANTUM_MS;
      flow.ticket = this.#drawTicket();
      this.#joinLine(flow);
    }
  }

  charge(name: string, ms: number, isSlow: boolean): void {
    const flow = this.#leaveLine(name);
    flow.debtMs += ms;
    flow.isSlow = isSlow;
    this.#joinLine(flow);
  }

  measureFlow(name: string): QueueSize {
    const flow = this.#flows.get(name);
    return { count: flow?.entries.items.length ?? 0, bytes: flow?.bytes ?? 0 };
  }

  /** The first transaction of each flow. */
  *listHeads(): Generator<T> {
    for (const { entries } of this.#flows.values()) if (entries.first !== undefined) yield entries.first;
  }

  /** All transactions: first the head of each flow, so that no flow can hide another, and then the rest. */
  *listAll(): Generator<T> {
    yield* this.listHeads();
    for (const { entries } of this.#flows.values()) yield* entries.items.slice(1).sort((a, b) => a.rank - b.rank);
  }

  /** Takes a flow out of its line and out of the sums, so that it can be changed. */
  #leaveLine(name: string): Flow<T> {
    let flow = this.#flows.get(name);
    if (flow === undefined) {
      flow = { name, entries: new Heap(), bytes: 0, debtMs: 0, ticket: 0, isSlow: false, rank: 0, index: 0 };
      this.#flows.set(name, flow);
    }
    (flow.isSlow ? this.#slowLine : this.#quickLine).delete(flow);
    this.#count -= flow.entries.items.length;
    this.#bytes -= flow.bytes;
    if (!flow.isSlow) this.#quickCount -= flow.entries.items.length;
    return flow;
  }

  #joinLine(flow: Flow<T>): void {
    const { first } = flow.entries;
    if (first === undefined && flow.debtMs < QUANTUM_MS) return void this.#flows.delete(flow.name);
    flow.rank = Math.max(flow.ticket, first?.rank ?? 0);
    (flow.isSlow ? this.#slowLine : this.#quickLine).add(flow);
    this.#count += flow.entries.items.length;
    this.#bytes += flow.bytes;
    if (!flow.isSlow) this.#quickCount += flow.entries.items.length;
  }
}
