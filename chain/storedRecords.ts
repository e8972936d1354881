/**
 * The records of a node's `chain.db`: blocks of all branches, a producer's vote record, and the irreversible block. The
 * replica requests writes in this form, and the storage performs them.
 */

import type { Block } from "./block/block.ts";
import type { BlockNode } from "./blockNode.ts";
import { encodeProducerSets } from "./producers/producerSets.ts";

/** A block exactly as it is on the wire: the header's bytes verbatim, its signature, the body's bytes verbatim. */
export interface StoredBlock {
  readonly height: number;
  /** Lower-case hex, 64 digits. */
  readonly id: string;
  readonly parent: string;
  readonly header: Uint8Array;
  readonly signature: Uint8Array;
  readonly body: Uint8Array;
}

/** A block in the form in which it is stored. Its bytes are not copied. */
export function toStoredBlock({ id, header, headerBytes, signature, body }: Block): StoredBlock {
  return { height: header.height, id, parent: header.parent, header: headerBytes, signature, body };
}

/** The stored quorum certificate of a block that is, or once was, on this node's chain. */
export interface StoredCertificate {
  readonly height: number;
  readonly id: string;
  readonly certificate: Uint8Array;
}

/** The stored record of this node's last irreversible block. */
export interface StoredIrreversible {
  readonly height: number;
  readonly id: string;
  /**
   * Certificate of exactly this block; empty for the genesis block, or if a later block's signed header proves that
   * this block is irreversible.
   */
  readonly certificate: Uint8Array;
  /** Encoded frontier of the history tree over the ids of all blocks up to and including this one. */
  readonly frontier: Uint8Array;
}

/** Producer sets that vote on the irreversible blocks from a height on. */
export interface StoredSets {
  readonly from: number;
  /** If this entry completes a producer change: the `irreversibleHeight` of the block at `from - 1`. Otherwise 0. */
  readonly provenHeight: number;
  /** The producer sets, encoded by `encodeProducerSets`. */
  readonly sets: Uint8Array;
}

/** The producer sets that are in force after a block that changes them. */
export function toStoredProducerSets({
  height,
  block,
  setsAfter,
}: Pick<BlockNode, "height" | "block" | "setsAfter">): StoredSets {
  // The block is irreversible, so if it is a consensus engine's last block, store the next engine's producer sets.
  const following = setsAfter.successor ?? setsAfter;
  const provenHeight = following.next === undefined ? block.header.irreversibleHeight : 0;
  return { from: height + 1, provenHeight, sets: encodeProducerSets(following) };
}

/**
 * Stored proof of a producer's misbehaviour (docs/design/protocol.md, section 7). Only one proof is retained per
 * producer and kind.
 */
export interface StoredEvidence {
  /** Key of the accused producer, lower-case hex. */
  readonly producer: string;
  readonly kind: string;
  /** Message `Evidence` of proto/bft.proto. */
  readonly bytes: Uint8Array;
}

/** Records a new last irreversible block. Branches that do not descend from it are deleted. */
export interface IrreversibleWrite extends StoredIrreversible {
  /**
   * The newest certificate of an earlier block, which block proofs need. Set only if `certificate` is empty and the
   * earlier certificate is not stored yet.
   */
  readonly below?: StoredCertificate;
  /** Changes of the producer sets since the last irreversible block that was written, ascending. */
  readonly producerSets?: readonly StoredSets[];
}

/**
 * One atomic write to chain.db. Writes complete in order, and the replica receives `token` back once the write is on
 * disk.
 */
export interface ChainWrite {
  readonly token: number;
  readonly blocks: readonly StoredBlock[];
  /** Whether `blocks` overwrite intact stored copies. Otherwise they overwrite only damaged copies. */
  readonly replaces?: true;
  /**
   * The producer's whole vote record (Raft's persistent state), replacing the previous record. Stored with a checksum.
   */
  readonly record?: Uint8Array;
  readonly irreversible?: IrreversibleWrite;
  /** Evidence to store. It replaces earlier evidence of the same producer and kind. */
  readonly evidence?: readonly StoredEvidence[];
  /**
   * Deletes irreversible blocks and certificates below this height. Deleted blocks cannot be replayed, so `state.db`
   * must hold their results durably (`DerivedStore.makeDurable`). Prune in small steps.
   */
  readonly firstHeight?: number;
  /**
   * Height up to which the producer signatures of all irreversible blocks are known to be valid, including this write's
   * blocks.
   */
  readonly signedUpTo?: number;
}
