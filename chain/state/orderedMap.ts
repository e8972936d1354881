/**
 * A map from strings whose keys can also be read in order, from any key on. The keys are kept in a list of sorted
 * arrays of some hundred keys each. Adding or deleting a key costs two binary searches and moves a part of one array.
 */

/**
 * Maximum length of a sorted array. Longer ones cost more to change, shorter ones are more numerous. From 128 to 1,024
 * it makes no difference.
 */
const RUN_KEYS = 512;

export class OrderedMap<V> {
  readonly #values = new Map<string, V>();
  /** Sorted arrays of keys, in order. Only a single one may be empty. */
  readonly #runs: string[][] = [[]];

  get size(): number {
    return this.#values.size;
  }

  get(key: string): V | undefined {
    return this.#values.get(key);
  }

  set(key: string, value: V): void {
    const { size } = this.#values;
    this.#values.set(key, value);
    if (this.#values.size > size) this.#add(key);
  }

  delete(key: string): void {
    if (!this.#values.delete(key)) return;
    const index = this.#runOf(key);
    const run = this.#runs[index] as string[];
    run.splice(placeIn(run, key), 1);
    if (run.length === 0 && this.#runs.length > 1) this.#runs.splice(index, 1);
  }

  /** Keys from `start` on, ascending. The map must not change while they are read. */
  *keysFrom(start: string): Generator<string, undefined, undefined> {
    let index = this.#runOf(start);
    let at = placeIn(this.#runs[index] as string[], start);
    for (; index < this.#runs.length; index++, at = 0) {
      const run = this.#runs[index] as string[];
      for (; at < run.length; at++) yield run[at] as string;
    }
    return undefined;
  }

  /** Keys below `end` (undefined: all), descending. The map must not change while they are read. */
  *keysBelow(end: string | undefined): Generator<string, undefined, undefined> {
    let index = end === undefined ? this.#runs.length - 1 : this.#runOf(end);
    let run = this.#runs[index] as string[];
    for (let at = end === undefined ? run.length : placeIn(run, end); ; at = run.length) {
      while (at > 0) yield run[--at] as string;
      if (index === 0) return undefined;
      run = this.#runs[--index] as string[];
    }
  }

  #add(key: string): void {
    const index = this.#runOf(key);
    const run = this.#runs[index] as string[];
    const at = placeIn(run, key);
    run.splice(at, 0, key);
    if (run.length <= RUN_KEYS) return;
    // If keys are added in ascending order, this leaves full arrays behind.
    const half = at === RUN_KEYS ? RUN_KEYS : RUN_KEYS / 2;
    this.#runs.splice(index + 1, 0, run.splice(half));
  }

  /** Index of the last array that begins at or below a key; 0 if there is none. */
  #runOf(key: string): number {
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
function placeIn(run: readonly string[], key: string): number {
  let low = 0;
  let high = run.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((run[middle] as string) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
