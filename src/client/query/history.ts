/** The history of an entry in a collection that is `versioned()`. */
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
    return { kind: "value", value: body as never };
  };
  const query = Object.entries({ key: JSON.stringify(key), before, height, time, limit, at })
    .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${encodeURIComponent(value)}`))
    .join("&");
  return read(`/v1/collections/${encodeURIComponent(collection)}/history?${query}`, options, caller, take);
}
