/**
 * Replaces `application/libraryEntries.ts` in the runtime. Nothing has to be forgotten after a call, because the node
 * resets the runtime's memory.
 */
import type { StoredCollection } from "../../application/collection.ts";
import type { Kept } from "../../application/indexes.ts";

type Values = Record<string, unknown>;

interface LibraryCollection extends Pick<StoredCollection<unknown, string>, "get" | "has" | "isUnwritten" | "replace"> {
  /** The values that were read, by key. They count only until the first write, so a rollback cannot outdate them. */
  peeked?: Values;
}

/** Whether this call has asked for it. A call that reads each entry once would only lose steps. */
let isRemembering = false;

export function rememberReads(): void {
  isRemembering = true;
}

export function peek(collection: LibraryCollection, key: string): unknown {
  if (!isRemembering || !collection.isUnwritten) return collection.get(key);
  const peeked = (collection.peeked ??= Object.create(null) as Values);
  return (peeked[key] ??= collection.get(key));
}

export function contains(collection: LibraryCollection, key: string): boolean {
  // A policy can give any value as a name, and only a text is its own property name.
  return isRemembering && typeof key === "string" ? peek(collection, key) !== undefined : collection.has(key);
}

export function unshare<T>(list: readonly T[]): readonly T[] {
  return isRemembering ? list.slice() : list;
}

export function setJson(collection: LibraryCollection, key: string, after: unknown, unmoved?: Kept): void {
  collection.replace({ key, before: collection.isUnwritten ? collection.peeked?.[key] : undefined, after, unmoved });
}
