/** Reads history pages from a node's disk, for neighbours and for the node's own archive. */
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import {
  countEntryBytes,
  historyPageMessage,
  makePageEntry,
  PAGE_BLOCKS_MAX,
  type PageEntry,
} from "../../../chain/history/historyPage.ts";
import type { HistoryTree } from "../../../chain/history/historyTree.ts";
import { HISTORY_CHUNKS_PER_STEP, type SyncLimits } from "../constants.ts";
import { HISTORY_PIECE_BYTES, type HistoryPiece, type HistoryRequest } from "../historyMessages.ts";
import type { BlockParts } from "../blockRange.ts";

export interface PageSource {
  /** Reads an irreversible block; undefined if it is missing or damaged. */
  readBlock(height: number): BlockParts | undefined;
  readReceipts(height: number): Uint8Array | undefined;
}

/**
 * Reads the blocks of the history page that ends with block `to`, in ascending order. Either all of them have receipts
 * or none has. A page has at most twice `limits.rangeBytes`, unless it has only one block.
 */
export function readEntries(source: PageSource, to: number, limits: SyncLimits): PageEntry[] {
  const entries: PageEntry[] = [];
  const lowest = Math.max(1, to + 1 - Math.min(PAGE_BLOCKS_MAX, 4 * limits.rangeBlocks));
  for (let height = to, bytes = 0; height >= lowest; height--) {
    const block = source.readBlock(height);
    if (block === undefined) break;
    const entry = makePageEntry(block, source.readReceipts(height));
    const [last = entry] = entries;
    bytes += countEntryBytes(entry);
    if (last !== entry && bytes > 2 * limits.rangeBytes) break;
    if ((entry.receipts === undefined) !== (last.receipts === undefined)) break;
    entries.push(entry);
  }
  return entries.reverse();
}

/**
 * Reads the requested chunk of a page of old blocks.
 * @returns undefined if the Merkle tree of block ids must be extended first
 */
export function readHistoryChunk(
  source: PageSource,
  tree: HistoryTree,
  { to, offset }: HistoryRequest,
  limits: SyncLimits,
): HistoryPiece | undefined {
  const refusal = { to, offset, pageBytes: 0, content: EMPTY_BYTES };
  if (source.readReceipts(to) === undefined) return refusal;
  if (!tree.extend(to, HISTORY_CHUNKS_PER_STEP, Math.max(1, to - PAGE_BLOCKS_MAX))) return undefined;
  const entries = readEntries(source, to, limits);
  const frontier = entries.length === 0 ? undefined : tree.computeFrontier(to + 1 - entries.length);
  if (frontier === undefined) return refusal;
  const page = historyPageMessage.encode({ frontier, entries });
  const pieceBytes = Math.min(HISTORY_PIECE_BYTES, 8 * limits.rangeBytes);
  return { to, offset, pageBytes: page.length, content: page.subarray(offset, offset + pieceBytes) };
}
