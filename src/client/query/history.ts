/**
 * Reads the history of a `versioned()` collection: the versions of one entry, or all entries at an earlier height or
 * time.
 */
import type { Conversion } from "../../application/history/versionConversion.ts";
import { applyConversion } from "../../application/history/convertedVersion.ts";
import type { Version } from "../../application/history/entryVersions.ts";
import type { Key } from "../../application/key.ts";
import type { HttpCaller } from "../request/httpRequest.ts";
import { type WithDeadline, readWithFailover, type ReadResult } from "../request/failoverReads.ts";
import { isNonNegativeInteger, isObject, isText } from "../../../base/jsonGuards.ts";
import type { EntryHistory, HistoryOptions } from "../typedApplication.ts";

/** Fetches an entry's versions, trying each node until one has reached `minHeight`. Throws ClientError. */
export function fetchHistory(
  collection: string,
  key: Key,
  options: HistoryOptions & WithDeadline,
  caller: HttpCaller,
): Promise<EntryHistory> {
  const { before, height, chainId, applicationHeight, time, limit, at, minHeight = caller.writtenHeight } = options;
  const take = (body: unknown): ReadResult<EntryHistory> => {
    if (!isObject(body) || !Array.isArray(body["versions"]) || !isNonNegativeInteger(body["height"]))
      return { kind: "invalid" };
    if (body["height"] < minHeight) return { kind: "behind", height: body["height"], minHeight };
    if (!body["versions"].every(isObject)) return { kind: "invalid" };
    const versions = (body["versions"] as unknown as (Version & Conversion)[]).map((each) => {
      const { converted: _, ...stored } = each;
      return applyConversion(stored, each);
    });
    return { kind: "value", value: { ...body, versions } as never };
  };
  const query = encodeQueryString({
    key: JSON.stringify(key),
    before,
    height,
    chainId,
    applicationHeight,
    time,
    limit,
    at,
  });
  return readWithFailover(`/v1/collections/${encodeURIComponent(collection)}/history?${query}`, options, caller, take);
}

export type PastEntriesOptions = Omit<HistoryOptions, "before" | "limit">;

export interface PastEntriesPage {
  readonly entries: readonly { readonly key: Key; readonly value: unknown; readonly unconverted?: string }[];
  readonly next: string | null;
}

/** Maximum page size that nodes allow. */
const PAGE_ENTRIES = 1_000;

/** Reads a page of a collection as of an earlier height or time. Throws ClientError. */
export function fetchEntriesAsOf(
  collection: string,
  cursor: string | undefined,
  options: PastEntriesOptions & WithDeadline,
  caller: HttpCaller,
): Promise<PastEntriesPage> {
  const { height, chainId, applicationHeight, time, at, minHeight = caller.writtenHeight } = options;
  const query = encodeQueryString({ height, chainId, applicationHeight, time, at, cursor, limit: PAGE_ENTRIES });
  return readWithFailover<PastEntriesPage>(
    `/v1/collections/${encodeURIComponent(collection)}?${query}`,
    options,
    caller,
    (body) => {
      const { entries, next, height: newest } = isObject(body) ? body : {};
      const goesOn = isText(next) && next !== cursor;
      if (
        !Array.isArray(entries) ||
        !entries.every(isObject) ||
        !isNonNegativeInteger(newest) ||
        !(goesOn || next === null)
      )
        return { kind: "invalid" };
      return newest < minHeight
        ? { kind: "behind", height: newest, minHeight }
        : { kind: "value", value: body as PastEntriesPage };
    },
  );
}

function encodeQueryString(parameters: Readonly<Record<string, string | number | undefined>>): string {
  return Object.entries(parameters)
    .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${encodeURIComponent(value)}`))
    .join("&");
}
