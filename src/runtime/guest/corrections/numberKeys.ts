/**
 * Speeds up `Map` and `Set` with numeric keys. The runtime hashes a number by the lowest bits of each half of its
 * double. These bits are 0 for small integers, so a lookup would scan most entries. The replaced methods store each
 * number with its bits mixed.
 */
import "./textMap.ts";
import { replaceMethod } from "./methods.ts";

type KeyedCollection = Map<unknown, unknown> | Set<unknown>;
type Callback = (...given: unknown[]) => unknown;

const floatView = new Float64Array(1);
const wordView = new Int32Array(floatView.buffer) as unknown as [low: number, high: number];

/** Turns a key into its stored form, and back. Zero and the numbers that are not finite stay as they are. */
function mixKeyBits(key: unknown): unknown {
  if (typeof key !== "number" || !Number.isFinite(key)) return key;
  floatView[0] = key;
  wordView[0] ^= Math.imul((wordView[1] & 0x7fffffff) ^ (wordView[0] >>> 16), 0x9e3779b1) >>> 16;
  return floatView[0];
}

/**
 * Whether each Map or Set mixes the bits of its numeric keys. Mixing stays off for a non-empty collection that is
 * iterated before it gets a numeric key, so that it can use the runtime's much faster iterators.
 */
const mixesKeys = new WeakMap<object, boolean>();

function setKeyMixing(all: object, isMixing: boolean): boolean {
  mixesKeys.set(all, isMixing);
  return isMixing;
}

function toStoredKey(all: KeyedCollection, key: unknown): unknown {
  return (mixesKeys.get(all) ?? setKeyMixing(all, true)) ? mixKeyBits(key) : key;
}

const NATIVE_ITERATOR = Symbol("native");

/** Replaces a method that gives an iterator. @param restore turns a stored element into the one that the caller gets */
function replaceIterator(sample: KeyedCollection, name: "keys" | "entries", restore: (stored: never) => unknown): void {
  const prototype = Object.create(Object.getPrototypeOf(sample.keys()) as object) as object;
  function next(this: { readonly [NATIVE_ITERATOR]: Iterator<unknown> }): IteratorResult<unknown> {
    const step = this[NATIVE_ITERATOR].next();
    if (!step.done) step.value = restore(step.value as never);
    return step;
  }
  Object.defineProperty(prototype, "next", { value: next, writable: true, configurable: true });
  replaceMethod(
    Object.getPrototypeOf(sample) as KeyedCollection,
    name,
    (original) =>
      function () {
        if (!(mixesKeys.get(this) ?? setKeyMixing(this, this.size === 0))) return original.call(this);
        const iterator = Object.create(prototype) as Record<symbol, unknown>;
        iterator[NATIVE_ITERATOR] = original.call(this);
        return iterator;
      },
  );
}

function replaceKeyedMethods(prototype: KeyedCollection, names: string): void {
  for (const name of names.split(" "))
    replaceMethod(
      prototype,
      name,
      (original) =>
        function (key: unknown, value: unknown) {
          return original.call(this, typeof key === "number" ? toStoredKey(this, key) : key, value);
        },
    );
  const isSet = prototype === Set.prototype;
  replaceMethod(
    prototype,
    "forEach",
    (original) =>
      function (visit: Callback, self: unknown) {
        if (typeof visit !== "function") return original.call(this, visit);
        return original.call(this, (value: unknown, stored: unknown, all: KeyedCollection) => {
          const key = typeof stored === "number" ? toStoredKey(all, stored) : stored;
          visit.call(self, isSet ? key : value, key, all);
        });
      },
  );
}

/** Wraps the argument of a set operation such as `union`, so that its keys are mixed like those of the receiver. */
function wrapSetOperand(all: KeyedCollection, other: Set<unknown>): object {
  const keys = (): unknown => Iterator.from(other.keys()).map((key) => toStoredKey(all, key));
  return { size: other.size, has: (stored: unknown) => other.has(toStoredKey(all, stored)), keys };
}

replaceKeyedMethods(Map.prototype, "get set has delete getOrInsert");
replaceIterator(new Map(), "keys", mixKeyBits);
replaceIterator(new Map(), "entries", (entry: unknown[]) => ((entry[0] = mixKeyBits(entry[0])), entry));
Reflect.set(Map.prototype, Symbol.iterator, Reflect.get(Map.prototype, "entries"));
replaceMethod(
  Map.prototype,
  "getOrInsertComputed",
  (original) =>
    function (key: unknown, compute: Callback) {
      return original.call(this, toStoredKey(this, key), (stored: unknown) => compute(toStoredKey(this, stored)));
    },
);
replaceMethod(Map, "groupBy", (original) => (items: unknown, findKey: Callback) => {
  const groups = original.call(Map, items, (item: unknown, index: number) => mixKeyBits(findKey(item, index)));
  setKeyMixing(groups as KeyedCollection, true);
  return groups;
});

replaceKeyedMethods(Set.prototype, "add has delete");
replaceIterator(new Set(), "keys", mixKeyBits);
replaceIterator(new Set(), "entries", (entry: unknown[]) => entry.map(mixKeyBits));
for (const name of ["values", Symbol.iterator]) Reflect.set(Set.prototype, name, Reflect.get(Set.prototype, "keys"));
for (const name of "union intersection difference symmetricDifference isSubsetOf isSupersetOf isDisjointFrom".split(
  " ",
))
  replaceMethod(
    Set.prototype,
    name,
    (original) =>
      function (other: Set<unknown>) {
        const result = original.call(this, wrapSetOperand(this, other));
        if (result instanceof Set) setKeyMixing(result, mixesKeys.get(this) ?? true);
        return result;
      },
  );
