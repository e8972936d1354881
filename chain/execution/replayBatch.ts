/** Bounds the memory of a replay, which executes stored blocks again and writes their results in batches. */
import type { Block } from "../block/block.ts";
import type { BlockUndo } from "../state/state.ts";

/** Memory at which a batch is written. */
export const REPLAY_BATCH_BYTES = 16 * 1024 * 1024;
/** Approximate memory of a block besides its body and its results. */
const BLOCK_OVERHEAD_BYTES = 2_048;

/** Estimates the memory that an executed block holds until its batch is written. A small block can write much. */
export function measureReplayedBlock({ body, transactionIds }: Block, undo: BlockUndo, receipts: Uint8Array): number {
  return BLOCK_OVERHEAD_BYTES + body.length + transactionIds.length + receipts.length + undo.writtenBytes;
}
