/**
 * Finds by binary search the first index from `low` for which `isBefore` is false; `high` if there is none below it.
 * All indexes for which `isBefore` is true must precede the others.
 */
export function findPartitionPoint(low: number, high: number, isBefore: (index: number) => boolean): number {
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
