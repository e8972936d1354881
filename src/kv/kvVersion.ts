/**
 * The versions of keys. A transaction's version is the height of its block. If it writes a key that the block has written
 * before, the version also names its index, so that no two writes of a key have the same version.
 */

/** Factor of a transaction's index in a version. It exceeds every height, and keeps all versions below 2^53. */
const INDEX_FACTOR = 100_000_000_000;

/** Returns the version of a transaction that writes a key of its own block again. */
export function toRewriteVersion(height: number, index: number): number {
  return index * INDEX_FACTOR + height;
}

/** Returns the height, as applications count it, of the block that has written a version. */
export function toWriteHeight(version: number): number {
  return version % INDEX_FACTOR;
}
