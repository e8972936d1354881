/**
 * Remembers empty key ranges that are slow to scan, because the database or the overlay still holds their deleted
 * entries. Skipping deleted entries is not metered, so an application that scans them repeatedly could otherwise stall
 * a node for minutes.
 */
import { OrderedMap } from "./orderedMap.ts";

/** A key range without entries: `from <= key < to`. */
interface Gap {
  readonly from: string;
  readonly to: string;
}

export class EmptyRangeCache {
  /** Gaps by their first keys. No two overlap or touch. */
  #gaps: OrderedMap<Gap> | undefined;

  /** First key from `start` on that may have an entry. */
  skipForward(start: string): string {
    return this.#findContaining(start)?.to ?? start;
  }

  /** Lowers the exclusive end of a range past a known gap. */
  skipBackward(end: string): string {
    const gap = this.#findLastBelow(end);
    return gap !== undefined && end <= gap.to ? gap.from : end;
  }

  /** Records that there is no entry with `from <= key < to`. */
  add(from: string, to: string): void {
    const gaps = (this.#gaps ??= new OrderedMap());
    const joined = { from: this.skipBackward(from), to: this.skipForward(to) };
    for (const key of Array.from(gaps.keys(joined.from, joined.to, false))) gaps.delete(key);
    gaps.set(joined.from, joined);
  }

  /** Splits the gap around a key that may have an entry again. */
  splitAt(key: string): void {
    const gap = this.#findContaining(key);
    if (gap === undefined) return;
    this.#gaps?.delete(gap.from);
    for (const part of [
      { from: gap.from, to: key },
      { from: `${key}\0`, to: gap.to },
    ])
      if (part.from < part.to) this.#gaps?.set(part.from, part);
  }

  #findContaining(key: string): Gap | undefined {
    if (this.#gaps === undefined) return undefined;
    const gap = this.#findLastBelow(`${key}\0`);
    return gap !== undefined && key < gap.to ? gap : undefined;
  }

  /** The last gap that begins below a key. */
  #findLastBelow(key: string): Gap | undefined {
    const from = this.#gaps?.keys("", key, true).next().value;
    return from === undefined ? undefined : this.#gaps?.get(from);
  }
}
