/**
 * Replaces array sorting so that it gives the same results as V8 for comparators that never return 0, or that return a
 * boolean. Like V8, it tests only whether a later element belongs before an earlier one. For a short list it also
 * compares in the same order.
 */
import { replaceMethod } from "./methods.ts";

type Compare = (later: unknown, earlier: unknown) => number;

/** Shortest list that V8 sorts by merging, and not by insertion. */
const MERGE_SORT_MIN = 64;
/** Maximum length of a sublist that the merge sort sorts by insertion. */
const INSERTION_SORT_MAX = 16;

/** Sorts the run at the beginning of a list, and returns its length. */
function sortFirstRun(list: unknown[], compare: Compare): number {
  const isFalling = compare(list[1], list[0]) < 0;
  let end = 2;
  while (end < list.length && compare(list[end], list[end - 1]) < 0 === isFalling) end++;
  if (isFalling) list.splice(0, end, ...list.slice(0, end).reverse());
  return end;
}

function sortByInsertion(list: unknown[], compare: Compare): void {
  for (let next = sortFirstRun(list, compare); next < list.length; next++) {
    const value = list[next];
    let low = 0;
    for (let high = next; low < high;) {
      const middle = (low + high) >> 1;
      if (compare(value, list[middle]) < 0) high = middle;
      else low = middle + 1;
    }
    list.copyWithin(low + 1, low, next);
    list[low] = value;
  }
}

function sortByMerging(list: unknown[], compare: Compare): void {
  const length = list.length;
  if (length <= INSERTION_SORT_MAX) return sortByInsertion(list, compare);
  const half = length >> 1;
  const rest = length - half;
  const left = list.slice(0, half);
  const right = list.slice(half);
  sortByMerging(left, compare);
  sortByMerging(right, compare);
  for (let at = 0, l = 0, r = 0; at < length; at++)
    list[at] = l === half || (r < rest && compare(right[r], left[l]) < 0) ? right[r++] : left[l++];
}

/**
 * Whether the comparator gives opposite results when each pair of adjacent elements is swapped, as ECMAScript demands.
 */
function isComparatorConsistent(sorted: readonly unknown[], compare: Compare): boolean {
  for (let at = 1; at < sorted.length; at++)
    if (compare(sorted[at], sorted[at - 1]) !== -compare(sorted[at - 1], sorted[at])) return false;
  return true;
}

const { includes, toSorted, toSpliced } = Array.prototype as unknown[];

/**
 * Sorts with the runtime's native sort, which takes a quarter of the steps. Falls back to merge sort if the comparator
 * is inconsistent.
 */
function sortLongList(list: unknown[], compare: Compare): unknown[] {
  const sorted = toSorted.call(list, compare);
  if (isComparatorConsistent(sorted, compare)) return sorted;
  sortByMerging(list, compare);
  return list;
}

replaceMethod(
  Array.prototype as unknown[],
  "sort",
  (original) =>
    function (compare: Compare | undefined) {
      if (typeof compare !== "function" || !(this.length > 1)) return original.call(this, compare);
      let list = toSpliced.call(this, 0, 0);
      if (includes.call(this, undefined)) {
        original.call(this, () => 0); // This moves holes and undefined elements to the end.
        list = list.filter((each) => each !== undefined);
      }
      if (list.length >= MERGE_SORT_MIN) list = sortLongList(list, compare);
      else if (list.length > 1) sortByInsertion(list, compare);
      for (let at = 0; at < list.length; at++) this[at] = list[at];
      return this;
    },
);

replaceMethod(
  Array.prototype as unknown[],
  "toSorted",
  () =>
    function (compare: Compare | undefined) {
      return toSpliced.call(this, 0, 0).sort(compare);
    },
);
