/** Finds blocks by their times, which increase strictly with the height. */
import { findRangeContaining, type HeightRange } from "../../chain/history/heightRanges.ts";

export interface TimedBlocks {
  readonly newestHeight: number;
  /** The blocks that the node lacks. */
  readonly gaps: readonly HeightRange[];
  readTime(height: number): Promise<number>;
}

/**
 * Finds by binary search the height of the first block at or after a time; `newestHeight + 1` if all are earlier.
 * @returns the lowest and highest height that it can be. They differ only if the node lacks the blocks that would tell.
 */
export async function findFirstBlockSince(time: number, blocks: TimedBlocks): Promise<HeightRange> {
  // A node without block 1 does not serve block 0 either.
  const gaps = blocks.gaps.map((gap) => (gap.from === 1 ? { ...gap, from: 0 } : gap));
  let [from, to] = [0, blocks.newestHeight + 1];
  while (from < to) {
    const middle = Math.floor((from + to) / 2);
    const gap = findRangeContaining(gaps, middle);
    const height = gap === undefined ? middle : gap.to + 1 < to ? gap.to + 1 : gap.from - 1;
    if (height < from) break;
    const found = await blocks.readTime(height);
    if (found <= time) from = found < time ? height + 1 : height;
    if (found >= time) to = height;
  }
  return { from, to };
}
