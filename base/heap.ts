/** A binary heap from which any item can be deleted. */
import { invariant } from "./invariant.ts";

export interface HeapItem {
  /** The item with the lowest rank is the first, by default. The order of items must not change while they are in a heap. */
  rank: number;
  /** The item's index in the heap's array. Only the heap sets it. */
  index: number;
}

const hasLowerRank = (a: HeapItem, b: HeapItem): boolean => a.rank < b.rank;

export class Heap<T extends HeapItem> {
  readonly #items: T[] = [];
  readonly #isBefore: (a: T, b: T) => boolean;

  constructor(isBefore: (a: T, b: T) => boolean = hasLowerRank) {
    this.#isBefore = isBefore;
  }

  get first(): T | undefined {
    return this.#items[0];
  }

  /** All items, in no useful order. */
  get items(): readonly T[] {
    return this.#items;
  }

  add(item: T): void {
    invariant(this.#items[item.index] !== item, "an item is in a heap once");
    this.#sift(item, this.#items.push(item) - 1);
  }

  /** @returns whether this heap had the item */
  delete(item: T): boolean {
    if (this.#items[item.index] !== item) return false;
    const last = this.#items.pop() as T;
    if (last !== item) this.#sift(last, item.index);
    return true;
  }

  /** Sifts an item up or down from a free index until the heap is ordered. */
  #sift(item: T, from: number): void {
    const items = this.#items;
    let at = from;
    while (at > 0 && this.#isBefore(item, items[(at - 1) >> 1] as T)) at = this.#move((at - 1) >> 1, at);
    for (let child = 2 * at + 1; child < items.length; child = 2 * at + 1) {
      if (child + 1 < items.length && this.#isBefore(items[child + 1] as T, items[child] as T)) child++;
      if (!this.#isBefore(items[child] as T, item)) break;
      at = this.#move(child, at);
    }
    items[(item.index = at)] = item;
  }

  /** Moves an item to another index. @returns the index that has become free */
  #move(from: number, to: number): number {
    (this.#items[to] = this.#items[from] as T).index = to;
    return from;
  }
}
