/** Writes the chain.db of a node that is restored, as the node would have written it. */
import type { Block } from "../../chain/block/block.ts";
import { encodeFrontier } from "../../chain/history/merkle.ts";
import { type ChainWrite, type StoredEvidence, toStoredBlock } from "../../chain/storedRecords.ts";
import type { ChainVerifier } from "../inspect/replay/chainVerifier.ts";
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
  #bytes = 0;

  /** @param dir a directory whose chain.db has no blocks */
  constructor(dir: string) {
    this.#file = getChainDbPath(dir);
    this.#connection = withStorageErrors(this.#file, "chain", () => openWriter(this.#file, CHAIN_WRITER_SETTINGS));
    this.#tables = new ChainTables(this.#connection);
  }

  /** Stores the verifier's latest block, and marks it irreversible. */
  writeIrreversible({ block, frontier, setsBegun }: ChainVerifier, certificate: Uint8Array = new Uint8Array(0)): void {
    const place = { height: block.header.height, id: block.id, frontier: encodeFrontier(frontier) };
    const producerSets = setsBegun === undefined ? [] : [setsBegun];
    this.#write({ blocks: [toStoredBlock(block)], irreversible: { ...place, certificate, producerSets } });
  }

  /** Stores the uncommitted blocks and the evidence against producers, and syncs chain.db to disk. */
  finish(uncommitted: readonly Block[], evidence: readonly StoredEvidence[]): void {
    for (const block of uncommitted) this.#write({ blocks: [toStoredBlock(block)] });
    this.#write({ blocks: [], evidence });
    withStorageErrors(this.#file, "chain", () => {
      this.#commit();
      this.close();
      syncFile(this.#file);
    });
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
      if (this.#bytes >= BATCH_BYTES) this.#commit();
    });
  }

  #commit(): void {
    if (this.#connection.inTransaction) this.#connection.exec("COMMIT");
    this.#connection.pragma("wal_checkpoint(TRUNCATE)");
    this.#bytes = 0;
  }
}
