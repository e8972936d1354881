/**
 * Lists a collection in index order, in reverse order, or filtered by an index value. Each page reads only the rows
 * that it lists.
 */
import { toBase64Url } from "../../../base/base64url.ts";
import { fromBinaryString, fromUtf8, toBinaryString } from "../../../base/bytes.ts";
import type { collectionRoute } from "../../api/collections.ts";
import type { ParsedRequestPart } from "../../api/route.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { toIndexPrefix } from "../../application/indexes.ts";
import { decodeKey, encodeKeyParts, isEncodedKey, type Key, encodeTextPrefix } from "../../application/key.ts";
import { parseStrictJson } from "../../application/parseJson.ts";
import { createOldFormatPredicate, createActiveIndexView } from "../../application/upgrading/midMigrationReads.ts";
import { KV_PAGE, LIST_BYTES } from "../../directory/httpLimits.ts";
import type { NodeApi } from "../../node/apiTypes.ts";
import { createHttpError } from "../errors.ts";
import { parseKeyParam } from "../json/receiptJson.ts";
import { findKeyWarning } from "./keyWarning.ts";
import { createStateView } from "./stateList.ts";

type Query = ParsedRequestPart<typeof collectionRoute, "query">;

export interface ListedEntry {
  readonly key: Key;
  readonly value: Uint8Array;
  /** The value under which the index lists this entry. */
  readonly indexed?: Key;
  readonly oldForm: boolean;
}

export function listCollectionIndexes(api: NodeApi, collection: string, at?: Query["at"]): string[] {
  const names = (api.describe(at)?.indexes ?? []).filter((name) => name.startsWith(`${collection}.`));
  return names.map((name) => name.slice(collection.length + 1)).filter((name) => /^\w+$/.test(name));
}

/** Reads a page of a collection in index or key order. Throws HttpError for incompatible parameters. */
export function readOrderedEntries(
  api: NodeApi,
  collection: string,
  query: Query,
): { entries: ListedEntry[]; bytes: number; next: string | null; warning?: string | undefined } {
  const { index, reverse, limit, at } = query;
  if (query.proof || query.key !== undefined)
    throw createHttpError("INVALID_REQUEST", "index, value and reverse cannot be used with key or proof");
  const known = listCollectionIndexes(api, collection, at);
  if (index !== undefined && !known.includes(index))
    throw createHttpError(
      "INVALID_REQUEST",
      `index: ${collection} has no such index, it has ${known.join(", ") || "none"}`,
    );
  const begin = index === undefined ? toCollectionPrefix(collection) : toIndexPrefix(collection, index);
  const state = createActiveIndexView(createStateView(api, at));
  const hasOldForm = createOldFormatPredicate(state);
  const toListedEntry = (row: string, stored: Uint8Array): ListedEntry | undefined => {
    if (index === undefined) return { key: decodeKey(row), value: stored, oldForm: hasOldForm(begin + row) };
    const length = Number(fromUtf8(stored));
    const [indexed, key] = [row.slice(0, length), row.slice(length)];
    const place = toCollectionPrefix(collection) + key;
    const value = state.get(place);
    // Validate the index row, because it is written by sandboxed code, which is not trusted.
    return value && isEncodedKey(indexed)
      ? { key: decodeKey(key), value, indexed: decodeKey(indexed), oldForm: hasOldForm(place) }
      : undefined;
  };
  let [start, end] = selectKeyRange(begin, query);
  const entries: ListedEntry[] = [];
  let [rows, bytes, last] = [0, 0, ""];
  while (start < end) {
    const asked = Math.min(KV_PAGE, limit + 1 - rows);
    const page = state.range(start, end, asked, reverse);
    for (const { key, value } of page) {
      if (rows++ === limit || bytes >= LIST_BYTES) return { entries, bytes, next: toBase64Url(fromBinaryString(last)) };
      last = key;
      const entry = toListedEntry(last.slice(begin.length), value);
      if (entry !== undefined) entries.push(entry);
      bytes += key.length + (entry?.value.length ?? 0);
    }
    if (page.length < asked) break;
    [start, end] = reverse ? [start, last] : [`${last}\0`, end];
  }
  return { entries, bytes, next: null, warning: rows === 0 ? findKeyWarning(state, begin, query) : undefined };
}

/** Returns the key range that a request selects within the prefix `begin`. */
export function selectKeyRange(begin: string, { value, prefix, cursor, reverse }: Query): [start: string, end: string] {
  if (value !== undefined && prefix !== "") throw createHttpError("INVALID_REQUEST", "give either value or prefix");
  const start =
    begin + (value === undefined ? (prefix === "" ? "" : encodeTextPrefix(prefix)) : encodeIndexValueParam(value));
  // In an encoded key, the byte after a prefix is always below 0xff, so this bound covers every match.
  const end = `${start}\xff`;
  if (cursor === undefined) return [start, end];
  const last = toBinaryString(parseKeyParam(cursor, "base64url", "cursor"));
  if (reverse) return [start, last < end ? last : end];
  return [last < start ? start : `${last}\0`, end];
}

function encodeIndexValueParam(text: string): string {
  const json = parseStrictJson(text);
  if (!json.ok)
    throw createHttpError(
      "INVALID_REQUEST",
      `value: ${json.error}; give a number, a boolean, a string in quotes, or an array of these`,
    );
  try {
    return encodeKeyParts(
      (Array.isArray(json.value) ? json.value : [json.value]) as Parameters<typeof encodeKeyParts>[0],
    );
  } catch (error) {
    throw createHttpError("INVALID_REQUEST", `value: ${(error as Error).message}`);
  }
}
