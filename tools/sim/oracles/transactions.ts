/**
 * Oracle 2: a transaction that a node has reported as irreversible is in the chain, in the reported place. Each
 * transaction is there at most once, and only when a client has submitted it. Expired and refused transactions are
 * never there. Linearizable reads see all of that.
 */
import { RuleBroken } from "../violation.ts";

export interface Place {
  readonly height: number;
  readonly index: number;
}

export class TransactionOracle {
  readonly #submitted = new Set<string>();
  readonly #places = new Map<string, Place>();
  /** Transactions that were reported as expired or refused, with the node that said so. */
  readonly #dead = new Map<string, { readonly node: number; readonly status: string }>();
  #acknowledged = 0;
  #calls = 0;
  /** Whether scheduled calls may occur although the run tests no user's application. */
  allowsCalls = false;

  get acknowledged(): number {
    return this.#acknowledged;
  }
  get placed(): number {
    return this.#places.size;
  }
  placeOf(id: string): Place | undefined {
    return this.#places.get(id);
  }

  submitted(id: string): void {
    this.#submitted.add(id);
  }

  /** Number of scheduled calls in the chain. */
  get calls(): number {
    return this.#calls;
  }

  scheduled(id: string): void {
    this.#calls++;
    this.#submitted.add(id);
  }

  /** Checks the transactions of a block that has become irreversible. */
  extended(height: number, ids: readonly string[], node: number): void {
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
      const dead = this.#dead.get(id);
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

  /** Checks the place of a transaction that a node has reported as irreversible. */
  irreversible(node: number, id: string, { height, index }: Place): void {
    const place = this.#places.get(id);
    if (place?.height !== height || place.index !== index) {
      const detail = `${id} told at ${height}/${index}, is ${place ? `at ${place.height}/${place.index}` : "in no block"}`;
      throw new RuleBroken("transactions", "a transaction that was reported as irreversible is in the chain", detail, [
        node,
      ]);
    }
    this.#acknowledged++;
  }

  /** Checks that a transaction is in no chain. A node has reported that it never will be. */
  dead(node: number, id: string, status: string): void {
    const place = this.#places.get(id);
    if (place !== undefined) {
      const detail = `${id} told ${status}, is at ${place.height}/${place.index}`;
      throw new RuleBroken("transactions", "an expired or refused transaction is in no chain", detail, [node]);
    }
    this.#dead.set(id, { node, status });
  }
}

/**
 * Oracle 2 for reads [R2]: a linearizable read sees all blocks that any node had called irreversible before the read
 * began.
 */
export class ReadOracle {
  /** Height that was irreversible when a read began, by node and request. */
  readonly #open = new Map<number, Map<number, number>>();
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
  begun(node: number, irreversibleHeight: number): number {
    const request = this.#nextRequest++;
    const open = this.#open.get(node) ?? new Map<number, number>();
    this.#open.set(node, open.set(request, irreversibleHeight));
    return request;
  }

  /**
   * Checks the answer to reads.
   * @param height height of the state that the node reads
   */
  readable(node: number, requests: readonly number[], height: number): void {
    for (const request of requests) {
      const atLeast = this.#end(node, request);
      this.#seen++;
      if (height >= atLeast) continue;
      const detail = `height ${height}, when it began ${atLeast} had been told`;
      throw new RuleBroken("reads", "a read sees all blocks that were irreversible before it began", detail, [node]);
    }
  }

  refused(node: number, requests: readonly number[]): void {
    for (const request of requests) this.#end(node, request);
    this.#refused += requests.length;
  }

  crashed(node: number): void {
    this.#open.delete(node);
  }

  /** Number of reads that a node has not answered. */
  openAt(node: number): number {
    return this.#open.get(node)?.size ?? 0;
  }

  #end(node: number, request: number): number {
    const atLeast = this.#open.get(node)?.get(request);
    if (atLeast === undefined) {
      throw new RuleBroken("reads", "a read is answered once", `request ${request}`, [node]);
    }
    this.#open.get(node)?.delete(request);
    return atLeast;
  }
}
