/** Searches an application's collections. Keys and indexes use range lookups; a word search needs a full scan. */
import { toBase64Url } from "../../../base/base64url.ts";
import { parseStrictJson } from "../../application/parseJson.ts";
import { fromBinaryString } from "../../../base/bytes.ts";
import type { QueryAt } from "../../api/paths.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { encodeKey, type Key, encodeTextPrefix } from "../../application/key.ts";
import { isText } from "../../../base/jsonGuards.ts";
import { buildRequestPath } from "../pageRoutes.ts";
import { fetchJson } from "../nodeApi.ts";
import { hasWholeWords } from "../transactions.ts";
import { type Entry, toKeyParts } from "../../client/columns.ts";

type Query = QueryAt<`/v1/collections/${string}`>;

/** Maximum number of search results of each kind. */
export const HITS_MAX = 5;
const SCAN_PAGE_SIZE = 1_000;
/** Maximum number of distinct first key elements, such as member names, that a skip scan visits. */
const GROUPS_MAX = 25;
/** Maximum number of candidate keys for a search text whose elements can be numbers or strings. */
const CANDIDATE_KEYS_MAX = 8;

function fetchPage(collection: string, query: Query) {
  return fetchJson(buildRequestPath(`/v1/collections/${encodeURIComponent(collection)}`, query));
}

function isKeyPart(value: unknown): boolean {
  return isText(value) || Number.isFinite(value) || typeof value === "boolean";
}

/**
 * Lists the keys that a search text can mean, each as an array of key elements: `north, 7` gives `["north",7]` and
 * `["north","7"]`.
 */
function listCandidateKeys(text: string): unknown[][] {
  const json = parseIfJson(text);
  if (Array.isArray(json) && json.length > 0 && json.every(isKeyPart)) return [json];
  let readings: unknown[][] = [[]];
  for (const part of text.split(",")) {
    const meanings = [parseIfJson(part), part.trim()].filter(isKeyPart);
    readings = readings.flatMap((each) => meanings.map((meaning) => [...each, meaning])).slice(0, CANDIDATE_KEYS_MAX);
  }
  return readings;
}

/**
 * Finds entries whose key or index value equals or starts with `text`. If there are more than `HITS_MAX` matches, also
 * returns a `filter` that selects them all.
 */
export function lookUpEntries(collection: string, index: string | undefined, text: string) {
  const values = listCandidateKeys(text).filter(([first]) => first !== text);
  const filters: { prefix?: string; is?: string }[] = [
    { prefix: text },
    ...values.map((each) => ({ is: JSON.stringify(each) })),
  ];
  return Promise.all(
    filters.map(async (filter) => {
      const { entries, next } = await fetchPage(collection, {
        index,
        prefix: filter.prefix,
        value: filter.is,
        limit: HITS_MAX,
      });
      return { entries, filter: next === null ? undefined : { index, ...filter } };
    }),
  );
}

/**
 * Finds keys whose second element matches `text`, such as `7` in `["north",7]` or `north/7`. Uses a skip scan over the
 * distinct first elements.
 */
export async function lookUpBySkipScan(collection: string, text: string): Promise<Entry[]> {
  const found: Entry[] = [];
  let cursor: string | undefined;
  for (let groups = 0; groups < GROUPS_MAX && found.length <= HITS_MAX; groups++) {
    const key = (await fetchPage(collection, { cursor, limit: 1 })).entries[0]?.key;
    const folder = isText(key) ? key.slice(0, key.search(/[/:]/) + 1) : "";
    if (folder === "" && !Array.isArray(key)) break;
    const [first] = toKeyParts(key);
    for (const parts of folder === "" ? listCandidateKeys(text).map((each) => [first, ...each]) : [[folder + text]])
      found.push(...(await fetchPage(collection, { value: JSON.stringify(parts), limit: HITS_MAX })).entries);
    // Build a cursor past all keys with this first element. Relying on the cursor format is safe, because the explorer
    // ships with its node.
    const group = folder === "" ? encodeKey(first as Key) : encodeTextPrefix(folder);
    cursor = toBase64Url(fromBinaryString(`${toCollectionPrefix(collection)}${group}\xff`));
  }
  return found;
}

/** Scans one page of a collection for entries whose key or value contains all the given words. */
export async function scanEntries(collection: string, words: string, cursor?: string) {
  const { entries, next } = await fetchPage(collection, { cursor, limit: SCAN_PAGE_SIZE });
  const found = entries.filter(({ key, value }) => hasWholeWords(JSON.stringify([key, value]), words));
  return { found, next, count: entries.length };
}

function parseIfJson(text: string): unknown {
  const json = parseStrictJson(text);
  return json.ok ? json.value : undefined;
}
