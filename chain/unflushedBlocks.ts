/**
 * Irreversible blocks whose results are not in the state database yet. They are flushed in batches, one at a time.
 * Until a batch can be read from the database, its results are read from memory.
 */
import { equalBytes } from "../base/bytes.ts";
import { HASH_BYTES } from "../base/hash.ts";
import { invariant } from "../base/invariant.ts";
import type { BlockNode } from "./blockNode.ts";

export class UnflushedBlocks {
  /** Blocks that wait for the next flush, oldest first. */
  #waiting: BlockNode[] = [];
  #flushing: readonly BlockNode[] | undefined;
  #transactions = 0;

  /** Number of transactions in all unflushed blocks. */
  get transactions(): number {
    return this.#transactions;
  }
  /** Whether a flush is being written to the state database. */
  get isFlushing(): boolean {
    return this.#flushing !== undefined;
  }
  /** Whether any block waits for the next flush. */
  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** All unflushed blocks, oldest first. */
  get all(): readonly BlockNode[] {
    return [...(this.#flushing ?? []), ...this.#waiting];
  }

  /** Finds the unflushed block at a height. */
  at(height: number): BlockNode | undefined {
    const flushing = this.#flushing ?? [];
    const first = flushing[0] ?? this.#waiting[0];
    if (first === undefined) return undefined;
    const index = height - first.height;
    return flushing[index] ?? this.#waiting[index - flushing.length];
  }

  /** Searches the blocks below a height for a transaction. */
  findTransaction(id: Uint8Array, below: number): { height: number; index: number } | undefined {
    for (const { height, block } of this.all) {
      if (height >= below) break;
      const ids = block.transactionIds;
      for (let at = 0; at < ids.length; at += HASH_BYTES)
        if (ids[at] === id[0] && equalBytes(ids.subarray(at, at + HASH_BYTES), id))
          return { height, index: at / HASH_BYTES };
    }
    return undefined;
  }

  /** Adds one or more blocks, oldest first. */
  add(nodes: readonly BlockNode[]): void {
    const newest = this.#waiting.at(-1) ?? this.#flushing?.at(-1);
    invariant(newest === undefined || nodes[0]?.height === newest.height + 1, "unflushed blocks have no gap");
    this.#waiting.push(...nodes);
    for (const { block } of nodes) this.#transactions += block.transactions.count;
  }

  /** Blocks that wait for the next flush, oldest first. */
  get waiting(): readonly BlockNode[] {
    return this.#waiting;
  }

  /**
   * Starts a flush and returns its blocks; undefined if no block waits, or if the previous flush has not ended.
   * @param endsRun selects the last block of the batch; later blocks wait for the next flush
   */
  beginFlush(endsRun: (node: BlockNode) => boolean = () => false): readonly BlockNode[] | undefined {
    if (this.#flushing !== undefined || this.#waiting.length === 0) return undefined;
    const end = 1 + this.#waiting.findIndex(endsRun);
    this.#flushing = end === 0 ? this.#waiting : this.#waiting.slice(0, end);
    this.#waiting = end === 0 ? [] : this.#waiting.slice(end);
    return this.#flushing;
  }

  /** Ends the flush: the database can be read up to its last block. @returns its blocks */
  endFlush(): readonly BlockNode[] {
    invariant(this.#flushing !== undefined, "only a flush that was begun ends");
    const nodes = this.#flushing;
    this.#flushing = undefined;
    for (const { block } of nodes) this.#transactions -= block.transactions.count;
    return nodes;
  }
}
