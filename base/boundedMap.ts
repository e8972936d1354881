/**
 * A map that evicts its oldest entry when it exceeds `capacity`. To find that entry, V8 steps over the slots of deleted
 * ones, so a large cache on a hot path is a `RecentMap` instead.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #capacity: number;
  readonly #onEvicted: ((value: Value) => void) | undefined;

  constructor(capacity: number, onEvicted?: (value: Value) => void) {
    super();
    this.#capacity = capacity;
    this.#onEvicted = onEvicted;
  }

  /** Sets a value. A key that is present keeps its age. */
  override set(key: Key, value: Value): this {
    if (super.set(key, value).size <= this.#capacity) return this;
    const [oldest, evicted] = this.entries().next().value as [Key, Value];
    this.delete(oldest);
    this.#onEvicted?.(evicted);
    return this;
  }

  /** Sets a value, and makes its key the last to be evicted. */
  setNewest(key: Key, value: Value): this {
    this.delete(key);
    return this.set(key, value);
  }
}
