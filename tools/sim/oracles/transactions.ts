/**
 * Oracle 2: a transaction that a node has reported as irreversible is in the chain, at the reported position. The chain
 * contains each transaction at most once, only if a client submitted it, and never if it was reported as expired or
 * refused. Linearizable reads see all irreversible transactions.
 */
import { RuleBroken } from "../violation.ts";

export interface ChainPosition {
  readonly height: number;
  readonly index: number;
}

export class TransactionOracle {
  readonly #submitted = new Set<string>();
  readonly #places = new Map<string, ChainPosition>();
  /** Transactions that were reported as expired or refused, with the node that said so. */
  readonly #dropped = new Map<string, { readonly node: number; readonly status: string }>();
  #acknowledged = 0;
  #calls = 0;
  /** If true, scheduled calls are expected even though the run does not test a user's application. */
  allowsCalls = false;

  get acknowledged(): number {
    return this.#acknowledged;
  }
  get placed(): number {
    return this.#places.size;
  }
  findPosition(id: string): ChainPosition | undefined {
    return this.#places.get(id);
  }

  onSubmit(id: string): void {
    this.#submitted.add(id);
  }

  /** Number of scheduled calls in the chain. */
  get calls(): number {
    return this.#calls;
  }

  onScheduledCall(id: string): void {
    this.#calls++;
    this.#submitted.add(id);
  }

  /** Checks the transactions of a block that has become irreversible. */
  onCommit(height: number, ids: readonly string[], node: number): void {
    for (const [index, id] of ids.entries()) {
      if (!this.#submitted.has(id)) {
        throw new RuleBroken(
          "transactions",
          "only submitted transactions are executed",
          `${id} at ${height}/${index}`,
          [node],
        );
      }
      const before = this.#places.get(id);
      if (before !== undefined) {
        const detail = `${id} at ${before.height}/${before.index} and at ${height}/${index}`;
        throw new RuleBroken("transactions", "a transaction is executed at most once", detail, [node]);
      }
      const dead = this.#dropped.get(id);
      if (dead !== undefined) {
        const detail = `${id} at ${height}/${index}, told ${dead.status} by node ${dead.node}`;
        throw new RuleBroken("transactions", "an expired or refused transaction is in no chain", detail, [
          node,
          dead.node,
        ]);
      }
      this.#places.set(id, { height, index });
    }
  }

  /**
   * Checks that a transaction that a node has reported as irreversible is in the chain at the reported height and
   * index.
   */
  onReportedIrreversible(node: number, id: string, { height, index }: ChainPosition): void {
    const place = this.#places.get(id);
    if (place?.height !== height || place.index !== index) {
      const detail = `${id} told at ${height}/${index}, is ${place ? `at ${place.height}/${place.index}` : "in no block"}`;
      throw new RuleBroken("transactions", "a transaction that was reported as irreversible is in the chain", detail, [
        node,
      ]);
    }
    this.#acknowledged++;
  }

  /**
   * Checks a node's report that a transaction has expired or was refused: the transaction must never be in the chain.
   */
  onReportedDropped(node: number, id: string, status: string): void {
    const place = this.#places.get(id);
    if (place !== undefined) {
      const detail = `${id} told ${status}, is at ${place.height}/${place.index}`;
      throw new RuleBroken("transactions", "an expired or refused transaction is in no chain", detail, [node]);
    }
    this.#dropped.set(id, { node, status });
  }
}

/**
 * Oracle 2 for reads [R2]: a linearizable read sees all blocks that any node had reported as irreversible before the
 * read began.
 */
export class LinearizableReadOracle {
  /** Height that was irreversible when a read began, by node and request. */
  readonly #pendingReads = new Map<number, Map<number, number>>();
  #nextRequest = 1;
  #seen = 0;
  #refused = 0;

  get counts(): { readonly seen: number; readonly refused: number } {
    return { seen: this.#seen, refused: this.#refused };
  }

  /**
   * Notes that a read begins.
   * @returns the number of the request
   */
  onReadBegin(node: number, irreversibleHeight: number): number {
    const request = this.#nextRequest++;
    const open = this.#pendingReads.get(node) ?? new Map<number, number>();
    this.#pendingReads.set(node, open.set(request, irreversibleHeight));
    return request;
  }

  /**
   * Checks that answered reads see all blocks that were irreversible when the reads began.
   * @param height height of the state that the node reads
   */
  onReadsAnswered(node: number, requests: readonly number[], height: number): void {
    for (const request of requests) {
      const atLeast = this.#finishRead(node, request);
      this.#seen++;
      if (height >= atLeast) continue;
      const detail = `height ${height}, when it began ${atLeast} had been told`;
      throw new RuleBroken("reads", "a read sees all blocks that were irreversible before it began", detail, [node]);
    }
  }

  onReadRefused(node: number, requests: readonly number[]): void {
    for (const request of requests) this.#finishRead(node, request);
    this.#refused += requests.length;
  }

  onCrash(node: number): void {
    this.#pendingReads.delete(node);
  }

  /** Number of reads that a node has not answered. */
  countPendingReads(node: number): number {
    return this.#pendingReads.get(node)?.size ?? 0;
  }

  #finishRead(node: number, request: number): number {
    const atLeast = this.#pendingReads.get(node)?.get(request);
    if (atLeast === undefined) {
      throw new RuleBroken("reads", "a read is answered once", `request ${request}`, [node]);
    }
    this.#pendingReads.get(node)?.delete(request);
    return atLeast;
  }
}
