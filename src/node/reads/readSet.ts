/**
 * Tracks the keys that a query has read, and those that blocks have changed. An answer stays valid for as long as the
 * two do not overlap.
 */
import { findPartitionPoint } from "../../../base/binarySearch.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { PRODUCER_SET_KEY } from "../../../chain/producers/producerChange.ts";
import { toSuccessorKey } from "../../../chain/state/tree/stateProofTree.ts";

/** Keys with `start <= key < end`; `end` undefined: no upper bound. */
type KeyRange = [start: string, end: string | undefined];

/**
 * Maximum number of ranges in a read set. Beyond it, adjacent ranges are merged, so keys between them also invalidate
 * the query.
 */
const RANGES_MAX = 256;
/** Memory overhead of a range in addition to its keys, bytes. */
const RANGE_OVERHEAD_BYTES = 128;

/** A read set as plain data. */
export interface ReadSetData {
  readonly ranges: KeyRange[];
  readonly hasReadBlock: boolean;
}

export class ReadSet {
  #ranges: KeyRange[];
  /** True if the query has read the height or the time of the newest block. */
  hasReadBlock: boolean;

  constructor(reads?: ReadSetData) {
    this.#ranges = reads?.ranges ?? [];
    this.hasReadBlock = reads?.hasReadBlock ?? false;
  }

  toData(): ReadSetData {
    this.finish();
    return { ranges: this.#ranges, hasReadBlock: this.hasReadBlock };
  }

  /** Wraps a state so that its reads are recorded in this set, including reads of absent keys. */
  trackReads(state: StateView): StateView {
    return {
      get: (key) => {
        this.#ranges.push([key, toSuccessorKey(key)]);
        return state.get(key);
      },
      range: (start, end, limit, reverse) => {
        const range: KeyRange = [start, end];
        this.#ranges.push(range);
        const rows = state.range(start, end, limit, reverse);
        // If the read reached its row limit, narrows the recorded range to the last row, because keys beyond that row
        // cannot change the result.
        const last = rows.length >= limit ? rows.at(-1)?.key : undefined;
        if (last !== undefined && reverse) range[0] = last;
        else if (last !== undefined) range[1] = toSuccessorKey(last);
        return rows;
      },
    };
  }

  /** Sorts the ranges, and bounds their number. @returns their memory in bytes */
  finish(): number {
    const sorted = this.#ranges.sort(([a], [b]) => (a < b ? -1 : Number(a > b)));
    const together = Math.ceil(sorted.length / RANGES_MAX);
    this.#ranges = [];
    for (const [i, [start, end]] of sorted.entries()) {
      const last = this.#ranges.at(-1);
      if (last === undefined || (i % together === 0 && last[1] !== undefined && last[1] < start))
        this.#ranges.push([start, end]);
      else if (last[1] !== undefined && (end === undefined || end > last[1])) last[1] = end;
    }
    return this.#ranges.reduce((sum, [start, end = ""]) => sum + start.length + end.length + RANGE_OVERHEAD_BYTES, 0);
  }

  /** Whether new blocks may have changed the query's answer. @param keys the keys that these blocks wrote, sorted */
  isInvalidatedBy(keys: readonly string[]): boolean {
    return this.hasReadBlock || this.containsAnyKey(keys);
  }

  /** Whether any of the sorted keys lies in a range that was read. */
  containsAnyKey(keys: readonly string[]): boolean {
    if (keys.length === 0) return false;
    for (const [start, end] of this.#ranges) {
      const first = keys[findPartitionPoint(0, keys.length, (i) => keys[i]! < start)];
      if (first !== undefined && (end === undefined || first < end)) return true;
    }
    return false;
  }
}

/**
 * Lists the keys written by each block after `earlier`. Returns undefined if any answer may have changed: a block is
 * not in memory, or the producer configuration (and possibly the application) has changed.
 * @param earlier an ancestor of `newest`, whose own keys are excluded
 */
export function listKeysChangedSince(
  earlier: Pick<BlockNode, "height" | "sets">,
  newest: BlockNode,
): Iterable<string>[] | undefined {
  if (newest.sets.current.hash !== earlier.sets.current.hash) return undefined;
  const keys: Iterable<string>[] = [];
  for (let node: BlockNode | undefined = newest; keys.length < newest.height - earlier.height; node = node.parent) {
    const written = node?.execution?.undo;
    if (node === undefined || written === undefined || written.has(PRODUCER_SET_KEY)) return undefined;
    keys.push(written.keys());
  }
  return keys;
}
