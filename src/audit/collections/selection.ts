/** The entries that a proof of a collection is about, and their place in the state. */
import { err, ok, type Result } from "../../../base/result.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { toIndexPrefix } from "../../application/indexes.ts";
import { decodeKey, encodeKeyParts, encodeTextPrefix, type Key } from "../../application/key.ts";
import { stringifyEscaped } from "../../client/light/readableState.ts";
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

/**
 * Explains a bound whose type no stored key has. Keys sort by their type first, so it would select all entries or none.
 * A list is not checked, because its JSON states the types.
 */
export function findKeyTypeMismatch(selection: Selection, state: StateView): string | undefined {
  const all = toRowPrefix(selection);
  const [first, last] = [false, true]
    .flatMap((reverse) => state.range(all, `${all}\xff`, 1, reverse))
    .map(({ key }) => typeof [decodeKey(key.slice(all.length))].flat()[0]);
  if (first === undefined || first !== last) return undefined;
  for (const name of SELECTION_FILTERS) {
    const bound = selection[name];
    if (name === "index" || bound === undefined || typeof bound === "object" || typeof bound === first) continue;
    const json = stringifyEscaped(bound);
    const remedy = first === "string" ? `write '"${json}"'` : `give a ${first}${name === "prefix" ? " in a list" : ""}`;
    return `--${name} ${json} is a ${typeof bound}, but all keys of ${all.slice(0, -1)} begin with a ${first}: ${remedy}, or '[${json}]' if you mean the ${typeof bound}`;
  }
  return undefined;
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
