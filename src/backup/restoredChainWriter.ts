/** Writes the chain.db of a node that is restored, as the node would have written it. */
import type { Block } from "../../chain/block/block.ts";
import { encodeFrontier } from "../../chain/history/merkle.ts";
import { type ChainWrite, type StoredEvidence, toStoredBlock } from "../../chain/storedRecords.ts";
import type { ChainVerifier } from "../inspect/replay/chainVerifier.ts";
import { AuditError } from "../inspect/replay/resumableAudit.ts";
import { ChainReader } from "../storage/chain/chainReader.ts";
import { packChainWrite, unpackChainWrite } from "../storage/chain/chainWritePacking.ts";
import { CHAIN_WRITER_SETTINGS, getChainDbPath } from "../storage/chain/chainSchema.ts";
import { ChainTables } from "../storage/chain/chainTables.ts";
import { type Connection, openWriter } from "../storage/connection.ts";
import { withStorageErrors } from "../storage/errors.ts";
import { syncFile } from "../system/diskSync.ts";

/** Approximate size of one database transaction. */
const BATCH_BYTES = 8 * 1024 * 1024;

/** Writes replayed blocks into chain.db in batches. All methods throw StorageError. */
export class RestoredChainWriter {
  readonly #file: string;
  readonly #connection: Connection;
  readonly #tables: ChainTables;
  readonly #isResumable: boolean;
  /** The last block that an interrupted run has stored. It can be above that run's checkpoint. */
  readonly #stored: { readonly height: number; readonly id: string } | undefined;
  #bytes = 0;

  /**
   * @param dir a directory whose chain.db has no blocks, or those of an interrupted run
   * @param isResumable whether only {@link commit} stores blocks, so that a later run finds only verified ones
   */
  constructor(dir: string, isResumable = false) {
    this.#isResumable = isResumable;
    const reader = isResumable ? ChainReader.open(dir) : undefined;
    this.#stored = reader?.readMeta().irreversible;
    reader?.close();
    this.#file = getChainDbPath(dir);
    this.#connection = withStorageErrors(this.#file, "chain", () => openWriter(this.#file, CHAIN_WRITER_SETTINGS));
    this.#tables = new ChainTables(this.#connection);
  }

  /** Stores the verifier's latest block, and marks it irreversible. */
  writeIrreversible({ block, frontier, setsBegun }: ChainVerifier, certificate: Uint8Array = new Uint8Array(0)): void {
    const place = { height: block.header.height, id: block.id, frontier: encodeFrontier(frontier) };
    const stored = this.#stored;
    if (place.height === stored?.height && place.id !== stored.id)
      throw new AuditError(`it has another block ${stored.height}`);
    if (place.height <= (stored?.height ?? 0)) return;
    const producerSets = setsBegun === undefined ? [] : [setsBegun];
    this.#write({ blocks: [toStoredBlock(block)], irreversible: { ...place, certificate, producerSets } });
  }

  /**
   * Stores the uncommitted blocks and the evidence against producers, and syncs chain.db to disk.
   * @param height of the last irreversible block
   */
  finish(height: number, uncommitted: readonly Block[], evidence: readonly StoredEvidence[]): void {
    if (height < (this.#stored?.height ?? 0)) throw new AuditError(`it has blocks above ${height}`);
    for (const block of uncommitted) this.#write({ blocks: [toStoredBlock(block)] });
    this.#write({ blocks: [], evidence });
    withStorageErrors(this.#file, "chain", () => {
      this.#commit();
      this.close();
      syncFile(this.#file);
    });
  }

  /** Makes the blocks so far durable. */
  commit(): void {
    withStorageErrors(this.#file, "chain", () => this.#commit());
  }

  close(): void {
    if (this.#connection.open) this.#connection.close();
  }

  #write(write: Omit<ChainWrite, "token">): void {
    const packed = packChainWrite({ token: 0, ...write });
    withStorageErrors(this.#file, "chain", () => {
      if (!this.#connection.inTransaction) this.#connection.exec("BEGIN IMMEDIATE");
      this.#bytes += packed.byteLength;
      this.#tables.write(unpackChainWrite(packed));
      if (!this.#isResumable && this.#bytes >= BATCH_BYTES) this.#commit();
    });
  }

  #commit(): void {
    if (this.#connection.inTransaction) this.#connection.exec("COMMIT");
    this.#connection.pragma("wal_checkpoint(TRUNCATE)");
    this.#bytes = 0;
  }
}
