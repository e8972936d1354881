/** The entries that a proof of a collection is about, and their place in the state. */
import { err, ok, type Result } from "../../../base/result.ts";
import type { ApplicationDescription, StateView } from "../../../chain/execution/application.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import {
  describeKeyMismatch,
  explainEmptyPlace,
  findKeyMismatch,
  findStoredKeyMismatch,
  type KeyFilter,
  type KeyMismatch,
} from "../../application/emptyAnswers.ts";
import { toHistoryName } from "../../application/history/entryVersions.ts";
import { toIndexPrefix } from "../../application/indexes.ts";
import { encodeKeyParts, encodeTextPrefix, type Key } from "../../application/key.ts";
import { isScanUnfinished, readMigrationProgress } from "../../application/upgrading/migrationRecord.ts";
import { stringifyEscaped } from "../../client/light/readableState.ts";
import { toPrintable } from "../../system/displayText.ts";
import { getErrorMessage } from "../../system/systemError.ts";

export const SELECTION_FILTERS = ["index", "value", "prefix", "from", "before"] as const;

/** A collection, which one value of an index or a range of keys may narrow. */
export interface Selection {
  readonly collection: string;
  readonly index?: string | undefined;
  readonly value?: Key | undefined;
  /** The beginning of a text, or the first elements of a list. */
  readonly prefix?: Key | undefined;
  readonly from?: Key | undefined;
  readonly before?: Key | undefined;
}

/** The keys of the state with `start <= key < end`, as binary strings. */
export interface Bounds {
  readonly start: string;
  readonly end: string;
}

/** Validates an untrusted selection, and computes the range of its entries, or of its rows in the index. */
export function computeBounds({ collection, index, value, prefix, from, before }: Selection): Result<Bounds, string> {
  const names = index === undefined ? [collection] : [collection, index];
  if (!names.every((name) => typeof name === "string" && /^[A-Za-z]\w*$/.test(name)))
    return err("the name of a collection or an index is a letter, followed by letters, digits and underscores");
  if ((index === undefined) !== (value === undefined)) return err("give an index and its value together");
  if (index !== undefined && [prefix, from, before].some((bound) => bound !== undefined))
    return err("give either an index or a range of keys");
  try {
    const all = toRowPrefix({ collection, index });
    const within =
      all + encodeBound(value) + (typeof prefix === "string" ? encodeTextPrefix(prefix) : encodeBound(prefix));
    // In an encoded key, the byte after a prefix is never 0xff.
    let [start, end] = [within, `${within}\xff`];
    if (all + encodeBound(from) > start) start = all + encodeBound(from);
    if (before !== undefined && all + encodeBound(before) < end) end = all + encodeBound(before);
    return start < end ? ok({ start, end }) : err("no key can be in this range");
  } catch (error) {
    return err(getErrorMessage(error));
  }
}

function toRowPrefix({ collection, index }: Selection): string {
  return index === undefined ? toCollectionPrefix(collection) : toIndexPrefix(collection, index);
}

function listKeyFilters(selection: Selection): KeyFilter[] {
  const place = toRowPrefix(selection);
  return SELECTION_FILTERS.flatMap((name) =>
    name === "index" || selection[name] === undefined ? [] : { place, name, key: selection[name] },
  );
}

function describeFlagMismatch(mismatch: KeyMismatch): string {
  return `--${describeKeyMismatch(mismatch, "'")}`;
}

/**
 * Describes a key of a selection that has another form than the stored keys. Keys sort by their type first, so such a
 * bound selects all entries or none.
 */
export function findMistypedKey(selection: Selection, state: StateView): string | undefined {
  for (const filter of listKeyFilters(selection)) {
    const { place, name, key } = filter;
    const start = place + (name === "prefix" && typeof key === "string" ? encodeTextPrefix(key) : encodeBound(key));
    if (state.range(start, `${start}\xff`, 1).length > 0) continue;
    const mismatch = findStoredKeyMismatch(filter, state);
    if (mismatch !== undefined) return `${describeFlagMismatch(mismatch)}, or prove a wider selection`;
  }
  return undefined;
}

/** Explains that a migration has rewritten only a part of the collection, or of the one whose history it is. */
export function findMixedForms({ collection }: Selection, state: StateView, height: number): string | undefined {
  const migration = readMigrationProgress(state);
  if (migration?.phase !== "converting") return undefined;
  const isAffected = (name: string): boolean =>
    name === collection ? migration.converted.includes(name) : toHistoryName(name) === collection;
  if (!migration.passes.some((pass) => isScanUnfinished(pass) && isAffected(pass.collection))) return undefined;
  return (
    `at block ${height}, the migration to version ${migration.version} has rewritten only a part of ${collection}: ` +
    `name a block or a time after the migration, or before the new version began`
  );
}

/**
 * Lists the typing mistakes that may have left a range empty, as far as its neighbours show them.
 * @param isNameKnown whether the application is known to have the collection and the index
 */
export function explainEmptySelection(
  { selection, start, end }: Bounds & { readonly selection: Selection },
  neighbours: readonly string[],
  isNameKnown: boolean,
): string[] {
  const ofName = isNameKnown ? undefined : explainEmptyPlace(toRowPrefix(selection), neighbours);
  if (ofName !== undefined) return [`${ofName}, or give --application`];
  return listKeyFilters(selection).flatMap((filter) => {
    // A bound outside the range has other neighbours.
    const position = filter.place + encodeBound(filter.key);
    const mismatch = start <= position && position <= end ? findKeyMismatch(filter, neighbours) : undefined;
    return mismatch === undefined ? [] : describeFlagMismatch(mismatch);
  });
}

/** Explains a name that the application did not have at a block. It would give a valid proof of no entries. */
export function findUnknownName(
  { collection, index }: Selection,
  described: ApplicationDescription | undefined,
  height: number,
): string | undefined {
  const check = (kind: string, name: string, names: readonly string[] = []): string | undefined => {
    if (names.includes(name)) return undefined;
    const others = toPrintable(names.filter((each) => !each.endsWith("()")).join(", ")) || "none";
    return `at block ${height}, the application has no ${kind} ${name}; it has ${others}`;
  };
  const collections = described?.collections?.filter((name) => !described.upcoming?.includes(name));
  return (
    check("collection", collection, collections) ??
    (index === undefined ? undefined : check("index", `${collection}.${index}`, described?.indexes))
  );
}

function encodeBound(bound: Key | undefined): string {
  if (bound === undefined) return "";
  const parts = [bound].flat();
  if (parts.length === 0) throw new RangeError("an empty list is no key");
  return encodeKeyParts(parts);
}

export interface StateRow {
  readonly key: string;
  readonly value: Uint8Array;
}

/** Returns the state key of the entry to which a row of an index refers. The row holds the length of the indexed value. */
export function toEntryKey(collection: string, { key, value }: StateRow): string {
  return toCollectionPrefix(collection) + key.slice(key.indexOf("\0") + 1 + Number(Buffer.from(value).toString()));
}

/** Describes a valid selection, such as `all entries of claims with keys from "C-1"`. */
export function describeSelection({ collection, index, value, prefix, from, before }: Selection): string {
  const all = `all entries of ${collection}`;
  if (index !== undefined) return `${all} with ${stringifyEscaped(value)} in the index ${index}`;
  const bounds = Object.entries({ "that begin with": prefix, from, before }).flatMap(([words, key]) =>
    key === undefined ? [] : `${words} ${stringifyEscaped(key)}`,
  );
  return bounds.length === 0 ? all : `${all} with keys ${bounds.join(", ")}`;
}
