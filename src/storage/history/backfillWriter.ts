/**
 * Extends a node's stored history toward block 1 with verified batches of blocks (docs/design/storage.md, "Backfill").
 * Blocks, receipts and index each cover consecutive heights up to the newest block, so after a crash their lowest rows
 * show where to resume.
 */
import type { VerifiedHistoryPage } from "../../../chain/history/historyPage.ts";
import { toStoredBlock } from "../../../chain/storedRecords.ts";
import type { ChainStore } from "../chain/chainStore.ts";
import type { ChainReader } from "../chain/chainReader.ts";
import type { IndexedFrom } from "../derived/indexSegments.ts";
import { decodeStoredBlock, readBlockTime } from "../chain/storedBlocks.ts";
import type { DerivedStore } from "../derived/derivedStore.ts";
import { StorageError } from "../types.ts";

/** A block that is missing or lacks its receipts. */
export interface MissingBlock {
  readonly height: number;
  readonly id: string;
  /** Time of the block if it is stored, else that of the next block, ms. */
  readonly time: number;
}

/** Extends the stored history toward block 1. All methods throw StorageError. */
export class BackfillWriter {
  readonly #chain: ChainStore;
  readonly #derived: DerivedStore;

  constructor({ chain, derived }: { readonly chain: ChainStore; readonly derived: DerivedStore }) {
    this.#chain = chain;
    this.#derived = derived;
  }

  get firstBlock(): number {
    return Math.max(1, this.#chain.reader.readFirstHeight() ?? 1);
  }

  /** Height from which on every block is stored with its receipts. */
  get firstWithReceipts(): number {
    return Math.max(this.firstBlock, this.#derived.readFirstReceiptHeight());
  }

  findBlockId(height: number): string | undefined {
    return this.#chain.reader.readIdAt(height);
  }

  /**
   * Describes the block directly below height `first`, which is {@link firstBlock} or {@link firstWithReceipts};
   * undefined if `first` is 1 or less.
   */
  findMissingBlockBelow(first: number): MissingBlock | undefined {
    if (first <= 1) return undefined;
    const { reader } = this.#chain;
    const stored = reader.readBlockAt(first - 1) ?? reader.readBlockAt(first);
    if (stored === undefined) return undefined; // The block was pruned meanwhile.
    const { id, header } = decodeStoredBlock(reader.file, stored);
    return { height: first - 1, id: header.height === first ? header.parent : id, time: header.time };
  }

  /**
   * Stores the missing blocks and receipts of a verified batch, whose last block {@link findMissingBlockBelow} must have
   * returned. Receipts and index entries are written first, so that readers never find a block without them.
   * @param spoiledFrom height of the first block with an invalid producer signature, which the node replaces after its
   * next start
   */
  async add({ frontier, entries }: VerifiedHistoryPage, spoiledFrom?: number): Promise<void> {
    const [firstBlock, firstReceipts] = [this.firstBlock, this.#derived.readFirstReceiptHeight()];
    const lacking =
      firstReceipts > frontier.size + entries.length ? [] : filterEntriesBelowHeight(entries, firstReceipts);
    const receipts = lacking
      .slice(lacking.findLastIndex((entry) => entry.receipts === undefined) + 1)
      .map(({ block, receipts: bytes }) => ({ height: block.header.height, receipts: bytes as Uint8Array }));
    await this.#derived.addBackfilledBlocks(
      receipts,
      entries.map(({ block }) => block),
    );
    const blocks = filterEntriesBelowHeight(entries, firstBlock).map(({ block }) => toStoredBlock(block));
    if (blocks.length > 0) await this.#chain.addBackfilledBlocks(blocks, frontier, spoiledFrom);
  }

  /** Indexes some stored blocks that the index lacks, the newer ones first. @returns false if it lacks none */
  async fillTransactionIndex(): Promise<boolean> {
    const derived = this.#derived;
    const { reader } = this.#chain;
    const [height, from] = [derived.getIndexedHeight(), derived.indexedFrom];
    if (height === undefined || from === undefined) return false;
    const isBehind = height < derived.queuedHeight;
    if (!isBehind && from <= this.firstBlock) return false;
    const [start, end, step] = isBehind
      ? [height + 1, derived.queuedHeight + 1, 1]
      : [from - 1, this.firstBlock - 1, -1];
    const blocks = [];
    for (
      let at = start, bytes = 0;
      at !== end && blocks.length < INDEX_BATCH_LIMITS.blocks && bytes < INDEX_BATCH_LIMITS.bytes;
      at += step
    ) {
      const stored = reader.readBlockAt(at);
      if (stored === undefined)
        throw new StorageError("REFUSED", reader.file, `${reader.file}: block ${at} is missing`);
      blocks.push(decodeStoredBlock(reader.file, stored));
      bytes += stored.body.length;
    }
    if (isBehind)
      derived.queueBlocksForIndex(blocks.map(({ header, transactionIds }) => ({ ...header, transactionIds })));
    else await derived.addBackfilledBlocks([], blocks.reverse());
    return true;
  }

  /** Syncs the backfilled receipts to disk. The blocks are already durable. */
  async makeDurable(): Promise<void> {
    await this.#derived.makeDurable();
  }
}

/** Returns the lowest stored block, at which the index begins; undefined if the chain is stored from block 1. */
export function findFirstIndexedBlock(chain: ChainReader): IndexedFrom | undefined {
  const { firstHeight: height = 1 } = chain.readMeta();
  if (height === 1) return undefined;
  try {
    return { height, time: readBlockTime(chain, height) };
  } catch (error) {
    // The damage is reported later, when the block itself is read.
    if (error instanceof StorageError) return { height, time: undefined };
    throw error;
  }
}

/** Maximum number and total bytes of the blocks that are indexed in one batch. */
const INDEX_BATCH_LIMITS = { blocks: 100, bytes: 1024 * 1024 } as const;

function filterEntriesBelowHeight(
  entries: VerifiedHistoryPage["entries"],
  height: number,
): VerifiedHistoryPage["entries"] {
  return entries.filter(({ block }) => block.header.height < height);
}
