/** The history of an entry in a collection that is `versioned()`. */
import type { Conversion } from "../../application/history/forms.ts";
import { applyConversion } from "../../application/history/typedVersion.ts";
import type { Version } from "../../application/history/versions.ts";
import type { Key } from "../../application/key.ts";
import type { Caller } from "../request/httpRequest.ts";
import { type Begun, read, type ReadResult } from "../request/reads.ts";
import { isHeight, isObject } from "../shape.ts";
import type { EntryHistory, HistoryOptions } from "../typedApplication.ts";

/** Asks one node after another until an answer is recent enough. Throws ClientError. */
export function askHistory(
  collection: string,
  key: Key,
  options: HistoryOptions & Begun,
  caller: Caller,
): Promise<EntryHistory> {
  const { before, height, time, limit, at, minHeight = caller.writtenHeight } = options;
  const take = (body: unknown): ReadResult<EntryHistory> => {
    if (!isObject(body) || !Array.isArray(body["versions"]) || !isHeight(body["height"])) return { kind: "invalid" };
    if (body["height"] < minHeight) return { kind: "behind", height: body["height"], minHeight };
    if (!body["versions"].every(isObject)) return { kind: "invalid" };
    const versions = (body["versions"] as unknown as (Version & Conversion)[]).map((each) => {
      const { converted: _, ...stored } = each;
      return applyConversion(stored, each);
    });
    return { kind: "value", value: { ...body, versions } as never };
  };
  const query = Object.entries({ key: JSON.stringify(key), before, height, time, limit, at })
    .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${encodeURIComponent(value)}`))
    .join("&");
  return read(`/v1/collections/${encodeURIComponent(collection)}/history?${query}`, options, caller, take);
}
