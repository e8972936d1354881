/** Finds out whether other code can keep the stored indexes of a collection. */
import type { StateView } from "../../../chain/execution/application.ts";
import { toCollectionPrefix } from "../collection.ts";
import { encodeIndexValues, type Kept, toIndexPrefix } from "../indexes.ts";
import { decodeKey } from "../key.ts";
import { getIndexDefinitions, type Parts } from "../parts.ts";
import { callWithFixedClock } from "../running/fixedClock.ts";
import { parseValue, tryDecodeKey } from "../shortcuts.ts";

/** The query by which the trial of proposed code calls {@link computeIndexValues}. */
export const INDEX_QUERY = "cairn.index";

/** Returns the encoded values in an index for each encoded key, or null where the index function throws. */
export function computeIndexValues(
  parts: Parts,
  state: StateView,
  { collection, index, keys }: { collection: string; index: string; keys: readonly string[] },
): (readonly string[] | null)[] {
  const kept = getIndexDefinitions(parts, collection);
  return keys.map((key) => {
    const stored = state.get(toCollectionPrefix(collection) + key);
    if (!stored) return [];
    const decoded = tryDecodeKey(key) ?? decodeKey(key);
    return tryIndexFunction(kept, index, parseValue<never>(stored), decoded as never) ?? null;
  });
}

/** Whether the new definitions give the stored index rows and counters. It writes nothing, and yields after each entry. */
export function* hasSameIndexRows(
  state: StateView,
  collection: string,
  before: Kept,
  after: Kept,
): Generator<void, boolean, undefined> {
  const names = Object.keys(after.indexes).sort();
  if (before.isCounted !== after.isCounted || Object.keys(before.indexes).sort().join() !== names.join()) return false;
  if (names.length === 0) return true;
  const prefix = toCollectionPrefix(collection);
  const readRow = (start: string) => state.range(start, `${prefix}\xff`, 1)[0];
  for (let row = readRow(prefix); row !== undefined; row = readRow(`${row.key}\0`)) {
    const encoded = row.key.slice(prefix.length);
    const key = (tryDecodeKey(encoded) ?? decodeKey(encoded)) as never;
    const value = parseValue<never>(row.value);
    for (const name of names) {
      const values = tryIndexFunction(after, name, value, key);
      if (values === undefined || values.length !== tryIndexFunction(before, name, value, key)?.length) return false;
      if (values.some((each) => state.get(toIndexPrefix(collection, name) + each + encoded) === undefined))
        return false;
    }
    yield;
  }
  return true;
}

/** Returns undefined if the function throws, since the migration may yet correct the entry. */
function tryIndexFunction({ indexes }: Kept, name: string, value: never, key: never): readonly string[] | undefined {
  try {
    return encodeIndexValues(callWithFixedClock(indexes[name] as Kept["indexes"][string], value, key));
  } catch {
    return undefined;
  }
}
