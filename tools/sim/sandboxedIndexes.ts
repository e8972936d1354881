/**
 * Lets the sandboxed copy of an application compute the index values of a test's direct writes. The test's own copy was
 * evaluated in the machine's time zone and language, so it could write rows that no operation finds or deletes.
 */
import { utf8 } from "../../base/bytes.ts";
import type { Application } from "../../chain/execution/application.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { toCollectionPrefix } from "../../src/application/collection.ts";
import type { ReplaceIndexes } from "../../src/application/definition/stateFactory.ts";
import { type Kept, NO_INDEXES, VERSION_KEY } from "../../src/application/indexes.ts";
import { decodeKey, encodeKey, type Key } from "../../src/application/key.ts";
import { INDEX_QUERY } from "../../src/application/upgrading/indexComparison.ts";

export function useIndexesOf(sandboxed: Application): ReplaceIndexes {
  return (collection, kept) => {
    if (kept === NO_INDEXES) return kept;
    const indexes = Object.entries(kept.indexes).map(([index, own]): [string, Kept["indexes"][string]] => [
      index,
      (value, key) => {
        const found = askForIndexValues(sandboxed, { collection, index }, key, value);
        if (found !== undefined) return new Set(found.map((each) => decodeKey(each)));
        // The test's own copy probably throws the same error, with a stack that a debugger can use.
        return own(value, key);
      },
    ]);
    return { ...kept, indexes: Object.fromEntries(indexes) };
  };
}

/** Returns the encoded values of one entry in an index; undefined if the index function throws. */
function askForIndexValues(
  sandboxed: Application,
  place: { readonly collection: string; readonly index: string },
  key: Key,
  value: unknown,
): readonly string[] | undefined {
  const [{ version }, encoded] = [sandboxed, encodeKey(key)];
  const entries = new Map([
    [VERSION_KEY, utf8(String(version))],
    [toCollectionPrefix(place.collection) + encoded, utf8(JSON.stringify(value))],
  ]);
  const state = { get: (asked: string) => entries.get(asked), range: () => [] };
  const context = { height: 0, time: 0, now: 0, version, rules: RULES_VERSION };
  const answer = sandboxed.ask?.(INDEX_QUERY, { ...place, keys: [encoded] }, state, context);
  return answer?.ok === true ? ((answer.value as (string[] | null)[])[0] ?? undefined) : undefined;
}
