/**
 * Block headers and the order of blocks. The id of a block is the SHA-256 of its header, in the bytes that were
 * received.
 */
import { bool, type Decoded, hash, message, optional, uint } from "../../base/codec.ts";

export const headerMessage = message("Header", {
  height: uint(1),
  /** Id of the parent block; the chain id for block 0. */
  parent: hash(2),
  /**
   * View in which the block was made. Raft calls it the term. It never decreases along a chain, even if the producers
   * change.
   */
  view: uint(3),
  /** Public key of the producer; zeros for block 0. */
  producer: hash(4),
  /** Time in ms since the epoch; greater than the parent's. */
  time: uint(5),
  /** Merkle roots (RFC 9162) of the encoded transactions and receipts. */
  transactionRoot: hash(6),
  receiptRoot: hash(7),
  /** Hash of the parent's `stateHash` and of the sorted state changes of this block. */
  stateHash: hash(8),
  /** Merkle root (RFC 9162) of the ids of all earlier blocks. */
  historyRoot: hash(9),
  /** Height up to which the producer knew blocks to be irreversible (Raft: its commit index). */
  irreversibleHeight: uint(10),
  /** Hash of the producer sets that vote on the block. */
  configuration: hash(11),
  /** Hash of the producer set that the block proposes. The set itself is in the body. */
  nextConfiguration: optional(hash(12)),
  /** Whether this is the last block of its view. */
  closing: bool(13),
  /**
   * BFT only: hashes of the body's `entry`, which justifies the first block of a view, and of its `proof`, the quorum
   * certificate for `irreversibleHeight`.
   */
  entryHash: optional(hash(14)),
  proofHash: optional(hash(15)),
  /**
   * Hash of the body's billing record, which lists who pays for the transactions. Present only on a chain with quotas.
   */
  billHash: optional(hash(16)),
});
export type Header = Decoded<typeof headerMessage>;

/**
 * Order of blocks: by view first, then by height [S1]. Raft compares logs the same way, by last term and then by
 * length.
 */
export interface BlockRank {
  readonly view: number;
  readonly height: number;
}

export interface BlockRef extends BlockRank {
  readonly id: string;
}

export const refMessage = message("BlockRef", { view: uint(1), height: uint(2), id: hash(3) });

/** Copies only the view, height and id out of a larger object. */
export function toBlockRef({ view, height, id }: BlockRef): BlockRef {
  return { view, height, id };
}

/** Negative if `a` is below `b`; 0 for blocks of the same view and height. */
export function compareViewAndHeight(a: BlockRank, b: BlockRank): number {
  return a.view !== b.view ? a.view - b.view : a.height - b.height;
}

export function isRankGreater(a: BlockRank, b: BlockRank): boolean {
  return compareViewAndHeight(a, b) > 0;
}

export function isRankAtLeast(a: BlockRank, b: BlockRank): boolean {
  return compareViewAndHeight(a, b) >= 0;
}

/** Order of the fork choice. Of two blocks of the same view and height, the one with the greater id wins. */
export function compareBlockRefs(a: BlockRef, b: BlockRef): number {
  return compareViewAndHeight(a, b) || (a.id < b.id ? -1 : a.id > b.id ? 1 : 0);
}
