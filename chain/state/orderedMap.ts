/**
 * A map from strings whose keys can also be read in order. Keys are grouped by their first byte, and a group is kept in order
 * only while ranges of it are read. Most collections of an application are written far more often than they are listed.
 */

/**
 * Maximum length of a sorted array: a trade-off between the cost of an update and the number of arrays. Values from 128
 * to 1,024 perform alike.
 */
const RUN_KEYS_MAX = 512;
/**
 * A key group drops its sorted index after this many changes per key without a range read, because sorting again is
 * cheaper than updating the index.
 */
const CHANGES_BEFORE_INDEX_DROP = 4;
const LAST_GROUP = 0xff;

function getGroupIndex(key: string): number {
  return key === "" ? 0 : Math.min(LAST_GROUP, key.charCodeAt(0));
}

interface Group<V> {
  readonly values: Map<string, V>;
  sorted: SortedKeys | undefined;
  /** Number of keys that were added or deleted since the last read of a range. */
  unread: number;
}

export class OrderedMap<V> {
  readonly #groups = Array.from<Group<V> | undefined>({ length: LAST_GROUP + 1 });
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(key: string): V | undefined {
    return this.#groups[getGroupIndex(key)]?.values.get(key);
  }

  set(key: string, value: V): void {
    const group = (this.#groups[getGroupIndex(key)] ??= { values: new Map(), sorted: undefined, unread: 0 });
    const { size } = group.values;
    if (group.values.set(key, value).size === size) return;
    this.#size++;
    countWriteAndGetSortedKeys(group)?.add(key);
  }

  delete(key: string): void {
    const group = this.#groups[getGroupIndex(key)];
    if (group?.values.delete(key) !== true) return;
    this.#size--;
    countWriteAndGetSortedKeys(group)?.delete(key);
  }

  /** Yields the keys with `start <= key < end` (undefined: no upper bound). The map must not change while they are read. */
  *keys(start: string, end: string | undefined, reverse: boolean): Generator<string, undefined, undefined> {
    const [first, last] = [getGroupIndex(start), end === undefined ? LAST_GROUP : getGroupIndex(end)];
    for (let i = first; i <= last; i++) {
      const group = this.#groups[reverse ? first + last - i : i];
      if (group === undefined || group.values.size === 0) continue;
      group.unread = 0;
      group.sorted ??= new SortedKeys(group.values.keys());
      for (const key of reverse ? group.sorted.descendBelow(end) : group.sorted.ascendFrom(start)) {
        if (reverse ? key < start : end !== undefined && key >= end) return undefined;
        yield key;
      }
    }
    return undefined;
  }
}

/**
 * Counts a change to a group, and drops its sorted index after too many changes without a range read. @returns the
 * index, if any
 */
function countWriteAndGetSortedKeys(group: Group<unknown>): SortedKeys | undefined {
  if (group.sorted !== undefined && ++group.unread > CHANGES_BEFORE_INDEX_DROP * group.values.size)
    group.sorted = undefined;
  return group.sorted;
}

/** Keys in a list of sorted arrays. Adding or deleting a key costs two binary searches and moves a part of one array. */
class SortedKeys {
  /** Sorted, non-empty runs of keys, in order. A group drops its index before its last key is deleted. */
  readonly #runs: string[][] = [];

  /** @param keys at least one key */
  constructor(keys: Iterable<string>) {
    const sorted = [...keys].sort();
    for (let at = 0; at < sorted.length; at += RUN_KEYS_MAX) this.#runs.push(sorted.slice(at, at + RUN_KEYS_MAX));
  }

  delete(key: string): void {
    const index = this.#findChunkIndex(key);
    const run = this.#runs[index] as string[];
    run.splice(findLowerBound(run, key), 1);
    if (run.length === 0) this.#runs.splice(index, 1);
  }

  /** Yields the keys from `start` on, ascending. */
  *ascendFrom(start: string): Generator<string, undefined, undefined> {
    let index = this.#findChunkIndex(start);
    let at = findLowerBound(this.#runs[index] as string[], start);
    for (; index < this.#runs.length; index++, at = 0) {
      const run = this.#runs[index] as string[];
      for (; at < run.length; at++) yield run[at] as string;
    }
    return undefined;
  }

  /** Yields the keys below `end` (undefined: all), descending. */
  *descendBelow(end: string | undefined): Generator<string, undefined, undefined> {
    let index = end === undefined ? this.#runs.length - 1 : this.#findChunkIndex(end);
    let run = this.#runs[index] as string[];
    for (let at = end === undefined ? run.length : findLowerBound(run, end); ; at = run.length) {
      while (at > 0) yield run[--at] as string;
      if (index === 0) return undefined;
      run = this.#runs[--index] as string[];
    }
  }

  add(key: string): void {
    const index = this.#findChunkIndex(key);
    const run = this.#runs[index] as string[];
    const at = findLowerBound(run, key);
    run.splice(at, 0, key);
    if (run.length <= RUN_KEYS_MAX) return;
    // Split at the end for an appended key, so that inserts in ascending order leave full arrays.
    const half = at === RUN_KEYS_MAX ? RUN_KEYS_MAX : RUN_KEYS_MAX / 2;
    this.#runs.splice(index + 1, 0, run.splice(half));
  }

  /** Index of the last array that begins at or below a key; 0 if there is none. */
  #findChunkIndex(key: string): number {
    let low = 1;
    let high = this.#runs.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#runs[middle]?.[0] as string) <= key) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}

/** Index of the first key in an array that is not below `key`. */
function findLowerBound(run: readonly string[], key: string): number {
  let low = 0;
  let high = run.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((run[middle] as string) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
