/**
 * Access of the library to its own collections. These are the plain forms, which `guest/libraryEntries.ts` replaces in the
 * runtime. Trusted code must make every read, because the budget decides where a batch or a job's piece ends in old blocks.
 */
import type { Collection, CollectionView } from "./collection.ts";
import type { Kept } from "./indexes.ts";

/** Lets {@link peek} and {@link contains} skip repeated reads for the rest of the call. */
export function rememberReads(): void {}

/** Reads a value that the caller must neither change nor pass to the application. */
export function peek<V>(collection: Pick<CollectionView<V>, "get">, key: string): V | undefined {
  return collection.get(key);
}

export function contains(collection: Pick<CollectionView<unknown>, "has">, key: string): boolean {
  return collection.has(key);
}

/** Returns a list of a peeked value in a form that the application may change. */
export function unshare<T>(list: readonly T[]): readonly T[] {
  return list;
}

/**
 * Stores a value that is known to be JSON.
 * @param _unmoved indexes in which the value has the same rows as the one that was peeked
 */
export function setJson<V>(collection: Pick<Collection<V>, "set">, key: string, value: V, _unmoved?: Kept): void {
  collection.set(key, value);
}
