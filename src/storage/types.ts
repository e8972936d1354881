/**
 * Types of the storage. Two threads write, so that an fsync never stops the event loop, and a slow flush of derived
 * data never delays a vote:
 *
 *     chain.db             blocks of all branches, the vote record, the irreversible pointer (synchronous=FULL)
 *     state.db, index.db   made from chain.db (synchronous=NORMAL)
 *
 * Reads happen on the main thread, by connections of their own.
 */

import type { StoredIrreversible } from "../../chain/storedRecords.ts";
import type { TreeRow } from "../../chain/state/tree/treeStore.ts";

/** Merkle summary of the ids of pruned blocks (`PrunedIdsSummary`), as stored in chain.db. */
export interface StoredDeletedIds {
  /** Height of the first block that is not pruned. */
  readonly height: number;
  /** The encoded frontier (right-edge hashes) of the Merkle tree over the pruned block ids. */
  readonly frontier: Uint8Array;
  /** The Merkle path of block 0, as concatenated hashes. */
  readonly path: Uint8Array;
}

/** Proof of a producer change that began in a block that has been pruned. */
export interface StoredChange {
  readonly began: number;
  /** Encoded header of the block that began the change. */
  readonly header: Uint8Array;
  /** Height of the certified block, and its certificate. */
  readonly provenHeight: number;
  readonly certificate: Uint8Array;
  /** The Merkle path that proves that the block which began the change is an ancestor of the certified block. */
  readonly path: Uint8Array;
}

/** The vote record on the disk. A node without one does not vote until it has recovered. */
export type StoredRecord =
  | { readonly verdict: "ok"; readonly bytes: Uint8Array }
  | { readonly verdict: "missing" }
  | { readonly verdict: "damaged" };

export interface ChainMeta {
  readonly formatVersion: number;
  /** Hash of the genesis file, lower-case hex. */
  readonly chainId: string;
  /** Height of the lowest irreversible block; undefined if there is none. */
  readonly firstHeight: number | undefined;
  readonly irreversible: StoredIrreversible | undefined;
  readonly record: StoredRecord;
}

/** Size and duration of a committed database transaction, for metrics. */
export interface CommitReport {
  /** Number of writes in the transaction. */
  readonly writes: number;
  readonly bytes: number;
  /** Time from BEGIN to the last statement. */
  readonly writeMs: number;
  /** Time of the COMMIT, which for chain.db includes its fsync. */
  readonly syncMs: number;
}

/** Callbacks of a store, which run on the thread that opened it. */
export interface WriterEvents {
  /**
   * Called when the store cannot write. If `retrying`, the disk is full or the file is locked: the write is tried
   * again, and nothing is acknowledged meanwhile. Otherwise the store has stopped for good.
   */
  onError(error: StorageError, retrying: boolean): void;
  /** Called when a write that was tried again has succeeded. */
  onRecovered?(): void;
  onCommit?(report: CommitReport): void;
  /** Called with the time that a checkpoint took. */
  onCheckpoint?(durationMs: number): void;
}

/** The changes that consecutive irreversible blocks make to the application state. */
export interface DerivedWrite {
  /** Height and id of the newest block in this write. */
  readonly height: number;
  readonly id: string;
  /** Net changes of the blocks, in key order; a null value deletes the key. A key is bytes, or a binary string. */
  readonly changes: readonly { readonly key: Uint8Array | string; readonly value: Uint8Array | null }[];
  /** Changed rows of the state tree. */
  readonly tree?: readonly TreeRow[];
  /** The blocks, oldest first, with their encoded receipts and their transaction ids, 32 bytes each. */
  readonly blocks: readonly {
    readonly height: number;
    readonly receipts: Uint8Array;
    readonly transactionIds: Uint8Array;
  }[];
  /** Deletes the receipts of blocks below this height. */
  readonly firstHeight?: number;
}

/** The newest block whose changes are in the state. */
export interface AppliedBlock {
  readonly height: number;
  readonly id: string;
}

/** Stable codes of storage errors. Their messages say what to do. */
export type StorageErrorCode =
  | "CANNOT_OPEN"
  | "DAMAGED"
  | "TRUNCATED"
  | "WRONG_FORMAT"
  | "DISK_FULL"
  | "IO"
  | "LOCKED"
  | "RECORD_MISSING"
  | "RECORD_DAMAGED"
  /** The write contradicts the database, and was not carried out. */
  | "REFUSED"
  | "QUEUE_FULL";

export class StorageError extends Error {
  override readonly name = "StorageError";
  readonly code: StorageErrorCode;
  readonly file: string;
  /** Height and id of a damaged block, which can be fetched from peers. */
  readonly height: number | undefined;
  readonly id: string | undefined;
  constructor(
    code: StorageErrorCode,
    file: string,
    message: string,
    options: ErrorOptions & { readonly height?: number; readonly id?: string } = {},
  ) {
    super(message, options);
    this.code = code;
    this.file = file;
    this.height = options.height;
    this.id = options.id;
  }
}

/** A cursor into either all entries of the state, or the changed entries. */
export type ChangesPlace =
  /** Selects the entries after the key `after`. `since` is the state's height when the first page was read. */
  | { readonly kind: "entries"; readonly after?: Uint8Array; readonly since?: number }
  /** Selects the entries changed above a height. `offset` is a position within the keys of the next flush. */
  | { readonly kind: "changes"; readonly above: number; readonly offset?: number };

export interface ChangesPage {
  /** Block whose state the page was read from. */
  readonly height: number;
  /**
   * Packed entries for `unpackChanges`, with their current values, or null if deleted. A key may come on several pages.
   */
  readonly changes: ArrayBuffer;
  /** The cursor of the next page; undefined once the reader has the whole state of the block. */
  readonly next: ChangesPlace | undefined;
  /** The application version whose form the entries have. */
  readonly version?: number;
  /** True if a migration is rewriting the entries. The page is then empty, and the reader has to wait. */
  readonly isWithheld?: true;
}
