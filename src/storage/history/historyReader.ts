/**
 * Reads a node's irreversible blocks, receipts and certificates, wherever it keeps them: in its databases or its archive.
 * The running node, inspections and backups all read through it. It needs no application.
 */
import { type Block, BLOCK_MAX_BYTES } from "../../../chain/block/block.ts";
import { type ByteList, decodeList } from "../../../chain/block/byteList.ts";
import { HARD_LIMITS } from "../../../chain/constants.ts";
import type { HeightRange, RetainedBlocks } from "../../../chain/history/heightRanges.ts";
import type { StoredBlock } from "../../../chain/storedRecords.ts";
import type { Archive } from "../archive.ts";
import type { ChainReader } from "../chain/chainReader.ts";
import { decodeStoredBlock, getFirstRetainedHeight } from "../chain/storedBlocks.ts";
import type { StateReader } from "../derived/stateDatabase.ts";

type ReceiptReader = Pick<StateReader, "readReceipts" | "readFirstReceiptHeight"> &
  Partial<Pick<StateReader, "beginTickScopedRead">>;

interface BlockWithReceipts {
  readonly block: Block;
  readonly receipts?: Uint8Array | readonly Uint8Array[] | undefined;
}

/** Limits of the blocks that share one read transaction. */
const BATCH_LIMITS = { blocks: 256, bytes: 1024 * 1024 } as const;

/**
 * Reads history from the databases and the archive. All methods throw StorageError. Block 0 is not stored, and counts
 * as present if block 1 is.
 */
export class HistoryReader implements RetainedBlocks {
  protected readonly chain: ChainReader;
  protected readonly archive: Archive;
  readonly #state: ReceiptReader | undefined;

  constructor(chain: ChainReader, archive: Archive, state: ReceiptReader | undefined) {
    this.chain = chain;
    this.archive = archive;
    this.#state = state;
  }

  /** Returns the height from which the node has all irreversible blocks; 0 if it lacks none. */
  firstHeight(): number {
    return getFirstRetainedHeight(this.chain);
  }

  /** Returns the height from which the node has the receipts of all irreversible blocks, or can recompute them. */
  getFirstReceiptHeight(): number {
    return Math.max(this.firstHeight(), this.#state?.readFirstReceiptHeight() ?? 0);
  }

  archived(): HeightRange[] {
    return this.archive.ranges;
  }

  rawBlock(height: number): Pick<StoredBlock, "id" | "header" | "body"> | undefined {
    return this.#readStored(height);
  }

  readBlock(height: number): Block | undefined {
    const stored = this.#readStored(height);
    return stored && decodeStoredBlock(this.chain.file, stored);
  }

  readReceipts(height: number): Uint8Array | undefined {
    return this.#state?.readReceipts(height) ?? this.archive.readReceipts(height);
  }

  /** Reads the first certificate at or above a height. */
  readCertificate(height: number): Uint8Array | undefined {
    // Reads the archive only for blocks that chain.db lacks, because the node deletes an archive folder once it has
    // copied its blocks.
    const isArchived = this.archive.sources.length > 0 && height < this.firstHeight();
    const archived = isArchived ? this.archive.findCertificate(height) : undefined;
    return (archived ?? this.chain.findCertificate(height))?.certificate;
  }

  /**
   * Finds up to two block ids with a hex prefix in each store, which is enough to tell whether the prefix is ambiguous.
   */
  findBlockIdsByPrefix(prefix: string): Set<string> {
    return new Set([this.chain, this.archive].flatMap((store) => store.findIdsByPrefix(prefix, 2)));
  }

  /**
   * Reads consecutive blocks in batches that share a read transaction, whose file locks cost more than a small block.
   * None is open while the caller works. An error is thrown after the blocks before it.
   */
  async *readInBatches<T extends BlockWithReceipts>(reads: Iterator<T>): AsyncGenerator<T[], void, undefined> {
    for (let isDone = false; !isDone;) {
      const batch: T[] = [];
      try {
        isDone = this.#fillBatch(batch, reads);
      } catch (error) {
        yield batch;
        throw error;
      }
      yield batch;
    }
  }

  /** @returns whether the blocks have ended */
  #fillBatch<T extends BlockWithReceipts>(batch: T[], reads: Iterator<T>): boolean {
    // The state comes second, so that it has the receipts of as many of these blocks as it can.
    this.chain.beginRead();
    try {
      this.#state?.beginTickScopedRead?.();
      for (let bytes = 0; batch.length < BATCH_LIMITS.blocks && bytes < BATCH_LIMITS.bytes;) {
        const next = reads.next();
        if (next.done === true) return true;
        const { block, receipts = [] } = next.value;
        batch.push(next.value);
        bytes += block.body.length;
        for (const { length } of receipts instanceof Uint8Array ? [receipts] : receipts) bytes += length;
      }
      return false;
    } finally {
      this.chain.endRead();
    }
  }

  #readStored(height: number): StoredBlock | undefined {
    return this.chain.readBlockAt(height) ?? this.archive.readBlockAt(height);
  }
}

/** Decodes the receipts of a block; undefined if the bytes are damaged. */
export function decodeReceipts(bytes: Uint8Array): ByteList | undefined {
  const list = decodeList(bytes, { maxCount: HARD_LIMITS.blockTransactions, maxElementBytes: BLOCK_MAX_BYTES });
  return list.ok ? list.value : undefined;
}
