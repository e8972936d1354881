/** Detects code that changes an index within a version, so that no migration builds that index again. */
import { z } from "zod";
import type { Application, QueryContext, StateView } from "../../../chain/execution/application.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { readStateNumber, toIndexPrefix } from "../../application/indexes.ts";
import { INDEX_QUERY } from "../../application/upgrading/indexComparison.ts";
import { formatEntryLabel } from "../../application/upgrading/migrationScans.ts";

/** Number of keys that are compared at each end of a collection, and of an index. */
const SAMPLED_KEYS = 100;

const answerSchema = z.array(z.array(z.string()).nullable());

/**
 * Compares samples of the stored indexes with the proposed functions. No migration may be under way.
 * @returns a message that describes a difference which the code in force does not have, or undefined
 */
export function findStaleIndex(
  proposed: Application,
  loadInForce: () => Application,
  stored: StateView,
  context: QueryContext,
): string | undefined {
  for (const name of proposed.describe?.(context.version).indexes ?? []) {
    const [collection = "", index = ""] = name.split(".");
    if (index === "count()") continue;
    const prefix = toIndexPrefix(collection, index);
    // An entry reveals a row that the index lacks, and a row reveals that its entry has left the index.
    const samples: { readonly key: string; readonly value?: string }[] = [
      ...sampleKeys(stored, toCollectionPrefix(collection)).map((key) => ({ key })),
      ...sampleKeys(stored, prefix).map((row) => {
        const length = readStateNumber(stored, prefix + row);
        return { key: row.slice(length), value: row.slice(0, length) };
      }),
    ];
    const listDifferences = (load: () => Application): typeof samples => {
      try {
        const input = { collection, index, keys: samples.map(({ key }) => key) };
        const answer = load().ask?.(INDEX_QUERY, input, stored, context);
        const computed = answerSchema.parse(answer?.ok && answer.value);
        return samples.filter(({ key, value }, at) =>
          value === undefined
            ? !computed[at]?.every((each) => stored.get(prefix + each + key) !== undefined)
            : !computed[at]?.includes(value),
        );
      } catch {
        // Code that release 0.5.0 has packed lacks the query, and large entries can exceed its limits.
        return [];
      }
    };
    const differences = samples.length > 0 ? listDifferences(() => proposed) : [];
    if (differences.length === 0) continue;
    const [first] = new Set(differences).difference(new Set(listDifferences(loadInForce)));
    if (first !== undefined)
      return `it changes the index ${name} for ${formatEntryLabel(collection, first.key)}, and only a new version builds an index again; put your edits aside, run cairn freeze, and bring them back`;
  }
  return undefined;
}

/** Lists the first and the last keys with a prefix, without that prefix. It holds only one value at a time. */
function sampleKeys(stored: StateView, prefix: string): string[] {
  const keys: string[] = [];
  for (let [start, end] = [prefix, `${prefix}\xff`]; keys.length < 2 * SAMPLED_KEYS;) {
    const isReverse = keys.length >= SAMPLED_KEYS;
    const key = stored.range(start, end, 1, isReverse)[0]?.key;
    if (key === undefined) break;
    if (isReverse) end = key;
    else start = `${key}\0`;
    keys.push(key.slice(prefix.length));
  }
  return keys;
}
