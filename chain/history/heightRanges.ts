/**
 * Computes which blocks a node lacks. A node stores all blocks from some first height on, plus archived ranges of older
 * blocks.
 */

/** Heights of consecutive blocks. Both ends are included. */
export interface HeightRange {
  readonly from: number;
  readonly to: number;
}

export function findRangeContaining<T extends HeightRange>(ranges: readonly T[], height: number): T | undefined {
  return ranges.find(({ from, to }) => from <= height && height <= to);
}

/** Lists the missing ranges, the lowest first. @param archived is ordered by `from`, and its ranges can overlap */
export function listGaps(firstHeight: number, archived: readonly HeightRange[]): HeightRange[] {
  const gaps: HeightRange[] = [];
  let next = 1;
  for (const { from, to } of [...archived, { from: firstHeight, to: firstHeight }]) {
    const end = Math.min(from, firstHeight) - 1;
    if (next <= end) gaps.push({ from: next, to: end });
    next = Math.max(next, to + 1);
  }
  return gaps;
}

export interface RetainedBlocks {
  firstHeight(): number;
  archived(): readonly HeightRange[];
  isBackfilling?(): boolean;
}

/** Finds the range of missing blocks that contains a height. Height 0 is treated as height 1. */
export function findGap(kept: RetainedBlocks, height: number): HeightRange | undefined {
  return findRangeContaining(listGaps(kept.firstHeight(), kept.archived()), Math.max(1, height));
}

/** Formats the error message for a block in a missing range, with the next available height. */
export function describeGap(height: number, { from, to }: HeightRange): string {
  return from === 1
    ? `block ${height} is not kept here any more; the first is ${to + 1}`
    : `blocks ${from} to ${to} are not kept here; the next is ${to + 1}`;
}

export function formatRanges(ranges: readonly HeightRange[]): string {
  return ranges.map(({ from, to }) => `${from} to ${to}`).join(", ");
}
