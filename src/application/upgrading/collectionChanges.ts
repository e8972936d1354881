/**
 * Compares the collections of two application versions, so that a migration builds only new indexes, counters and
 * histories.
 */
import { TransactionFailed } from "../../../chain/execution/application.ts";
import { toCollectionPrefix, requireJsonValue } from "../collection.ts";
import { isVersioned } from "../history/declarations.ts";
import { toCountKey, toIndexPrefix, type Kept, VALUE_MAX_BYTES, writeSlabs } from "../indexes.ts";
import { decodeKey, type Key } from "../key.ts";
import { getIndexDefinitions } from "../parts.ts";
import { byteLength, parseValue, tryDecodeKey, tryStringify } from "../shortcuts.ts";
import { listNewlyVersionedCollections, type Upgrade } from "./upgrade.ts";
import { callWithFixedClock } from "../running/fixedClock.ts";

type FindValues = Kept["indexes"][string];

/** An index of the new version, with the key prefixes of the rows and counters that have to be built. */
export interface BuiltIndex {
  readonly findValues: FindValues;
  readonly rows: string | undefined;
  readonly counts: string | undefined;
}

export interface ChangedIndex extends BuiltIndex {
  readonly name: string;
  /**
   * The old application version's index of the same name. Its rows are reused unless the new index differs for some
   * entry.
   */
  readonly old: { readonly findValues: FindValues; readonly rows: string } | undefined;
  readonly shadow: BuiltIndex;
}

export interface CollectionChange {
  readonly name: string;
  readonly prefix: string;
  readonly convert: ((value: unknown, key: Key) => unknown) | undefined;
  readonly indexes: readonly ChangedIndex[];
  /** State key of the entry counter, if the upgrade adds one. */
  readonly total: string | undefined;
  readonly beginsHistory: boolean;
  /** Whether the migration writes a history version for the entries of the collection. */
  readonly addsVersions: boolean;
  /** Key prefixes of the index rows and counters that the upgrade adds, and of those that it drops. */
  readonly added: readonly string[];
  readonly dropped: readonly string[];
}

/** The collections that an upgrade changes, by name. */
export type CollectionChanges = ReadonlyMap<string, CollectionChange>;

export function listCollectionChanges(upgrade: Upgrade): CollectionChanges {
  const { before, parts, converters = {} } = upgrade;
  const begun = listNewlyVersionedCollections(upgrade);
  const changes = new Map<string, CollectionChange>();
  for (const name of Object.keys({ ...before, ...parts })) {
    const [old, kept] = [getIndexDefinitions(before, name), getIndexDefinitions(parts, name)];
    const convert = Object.hasOwn(converters, name) ? converters[name] : undefined;
    const beginsHistory = begun.includes(name);
    if (old === kept && convert === undefined && !beginsHistory) continue;
    const [oldPrefixes, prefixes] = [listIndexAndCounterPrefixes(name, old), listIndexAndCounterPrefixes(name, kept)];
    changes.set(name, {
      name,
      prefix: toCollectionPrefix(name),
      convert,
      indexes: compareIndexes(name, old, kept).filter(
        (index) => convert !== undefined || index.counts !== undefined || index.findValues !== index.old?.findValues,
      ),
      total: kept.isCounted && !old.isCounted ? toCountKey(name) : undefined,
      beginsHistory,
      addsVersions: beginsHistory || (convert !== undefined && isVersioned(parts[name])),
      added: prefixes.filter((prefix) => !oldPrefixes.includes(prefix)),
      dropped: oldPrefixes.filter((prefix) => !prefixes.includes(prefix)),
    });
  }
  return changes;
}

function listIndexAndCounterPrefixes(collection: string, { indexes, isCounted }: Kept): string[] {
  const names = Object.keys(indexes);
  const counts = isCounted ? ["", ...names].map((name) => toCountKey(collection, name)) : [];
  return [...names.map((name) => toIndexPrefix(collection, name)), ...counts];
}

function compareIndexes(collection: string, before: Kept, kept: Kept): ChangedIndex[] {
  return Object.entries(kept.indexes).map(([name, findValues], place) => {
    const rows = toIndexPrefix(collection, name);
    const old = Object.hasOwn(before.indexes, name) ? before.indexes[name] : undefined;
    const hadCounts = old !== undefined && before.isCounted;
    return {
      name,
      findValues,
      rows: old === undefined ? rows : undefined,
      counts: kept.isCounted && !hadCounts ? toCountKey(collection, name) : undefined,
      old: old && { findValues: old, rows },
      shadow: {
        findValues,
        rows: toIndexPrefix(collection, `_${place}`),
        counts: kept.isCounted && hadCounts ? toCountKey(collection, `_${place}`) : undefined,
      },
    };
  });
}

/** Whether the migration must rewrite a collection's entries or write their first history versions. */
export function needsEntryRewrite(change: CollectionChange): boolean {
  return change.convert !== undefined || change.beginsHistory;
}

export function decodeEntryKey(encoded: string): Key {
  return tryDecodeKey(encoded) ?? decodeKey(encoded);
}

/** Converts a value to the new version's format and encodes it. The converter may mutate its argument. */
export function convertValue(change: CollectionChange, value: unknown, key: Key, stored: Uint8Array): Uint8Array {
  const convert = change.convert;
  const converted = convert && callWithFixedClock(convert, value, key, () => parseValue(stored));
  const text = tryStringify(converted);
  if (text === undefined) requireJsonValue(change.name, converted);
  const bytes = writeSlabs.encodeUtf8(text ?? JSON.stringify(converted));
  // A UTF-16 code unit takes at most three UTF-8 bytes, so short values skip the exact size check.
  if (3 * bytes.length <= VALUE_MAX_BYTES || byteLength(bytes) <= VALUE_MAX_BYTES) return bytes;
  throw new TransactionFailed("TOO_MUCH_MEMORY", `the converted value has more than ${VALUE_MAX_BYTES} bytes`);
}
