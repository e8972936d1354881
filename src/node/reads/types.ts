/** The answers that a node's reads give about blocks, transactions and proofs. */
import type { Block } from "../../../chain/block/block.ts";
import type { EngineName } from "../../../chain/producers/engineName.ts";
import type { TransactionPlace } from "../../../consensus/mempool/context.ts";
import type { EarlierTransaction } from "./predecessorTransactions.ts";

/** Answer to a request for a proof. */
export type ProofAnswer<T> =
  | { readonly proof: T }
  /**
   * `refused` says why there is no proof. `lasting`: a retry does not help. `everywhere`: no other node has the proof
   * either.
   */
  | { readonly refused: string; readonly lasting: boolean; readonly everywhere?: true };

/** A block with its status, receipts and certificate. */
export interface BlockView {
  readonly block: Block;
  readonly status: "pending" | "irreversible";
  /** Engine that commits the block. */
  readonly engine: EngineName;
  /** Encoded receipts in the order of the transactions; undefined if the node does not hold them. */
  readonly receipts: readonly Uint8Array[] | undefined;
  /** The first certificate at or above the block's height, encoded. */
  readonly certificate: Uint8Array | undefined;
}

/** An irreversible block as it is stored: its parts are neither decoded nor checked against each other. */
export interface RawBlock {
  readonly id: string;
  readonly header: Uint8Array;
  readonly body: Uint8Array;
}

/**
 * An unknown transaction with `from` <= `expiresAt` < `to` (ms) is not in the chain and never will be. A node that
 * lacks the first blocks can report this range too.
 */
export interface AbsentIfExpired {
  readonly from: number;
  readonly to: number;
}

export type TransactionState =
  /**
   * The transaction is neither in the mempool nor in the chain, as far as this node knows.
   *
   * `absentThrough` is set if the node is sure that no irreversible block up to that height contains the transaction.
   * If that block's time is past the transaction's `expiresAt`, no later block can contain it.
   *
   * `keptFrom` is set if a pruned block may contain the transaction. It is the height of the first retained block.
   */
  | {
      readonly status: "unknown";
      readonly absentThrough?: { readonly height: number; readonly time: number };
      readonly absentIfExpired?: AbsentIfExpired;
      readonly keptFrom?: number;
      /** The node may not know a transaction of an earlier chain that expires before this time, ms. */
      readonly unrecordedBefore?: number;
      /** True if the index has yet to take in some stored blocks, as after a power loss. */
      readonly isIndexing?: true;
    }
  | { readonly status: "pending"; readonly transaction: Uint8Array }
  /** The transaction is irreversible in an earlier chain that this chain continues. */
  | ({ readonly status: "earlier" } & EarlierTransaction)
  | {
      readonly status: "included" | "irreversible";
      readonly place: TransactionPlace;
      readonly blockId: string;
      readonly transaction: Uint8Array;
      readonly receipt: Uint8Array | undefined;
    };
