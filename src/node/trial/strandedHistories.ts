/** Finds the histories whose stored versions could be read before an upgrade, and cannot be read after it. */
import { z } from "zod";
import type { StateView } from "../../../chain/execution/application.ts";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { readHistoryStart, toHistoryPrefixes } from "../../application/history/entryVersions.ts";
import { HISTORY_QUERY } from "../../application/history/versionedCollection.ts";
import { decodeKey, isEncodedKey } from "../../application/key.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { ask, describeMisfit, listEntryKeys, listRows, type Subject } from "../../storage/entries/entryQueries.ts";

export interface StrandedHistory {
  readonly collection: string;
  /** A clause about the collection, with a remedy. */
  readonly why: string;
}

/**
 * @param proposed the new code, with the state after its migration has ended
 * @param stored the state before the upgrade
 */
export function listStrandedHistories(
  proposed: Subject,
  stored: StateView,
  findInForce: () => Subject | undefined,
): StrandedHistory[] {
  const inForce = findInForce();
  const described = proposed.application.describe?.(proposed.context.version);
  const removedBefore = inForce?.application.describe?.(inForce.context.version).removed;
  const explain = (collection: string): string | undefined => {
    if (listVersionedKeys(stored, collection).next().done === true) return undefined;
    const [before, after] = [readHistoryStart(stored, collection), readHistoryStart(proposed.state, collection)];
    if (before?.end !== undefined || removedBefore?.includes(collection) === true) return undefined;
    if (described?.removed?.includes(collection) === true)
      return "it is removed, and its history does not move to another collection. Keep the collection to read its past";
    if (before?.restartedBy !== after?.restartedBy || movesEntries(collection, stored, proposed.state))
      return "its entries get new keys, under which they have no past. Keep the keys and add an index, or add entries that are really new in setUp";
    const mayChangeForm = described?.conversions?.some(({ collections }) => collections.includes(collection));
    return mayChangeForm === false ? undefined : findLostValue(collection, stored, proposed, inForce);
  };
  return (described?.versioned ?? []).flatMap((collection) => {
    const why = explain(collection);
    return why === undefined ? [] : { collection, why };
  });
}

/** Yields the encoded keys of all entries that have ever existed. */
function listVersionedKeys(state: StateView, collection: string): IteratorObject<string, undefined> {
  const { counts } = toHistoryPrefixes(collection);
  return listRows(state, counts)
    .map(({ key }) => key.slice(counts.length))
    .filter(isEncodedKey);
}

/** Whether keys vanish while others appear. Code with an earlier library leaves no other sign of new keys. */
function movesEntries(collection: string, stored: StateView, migrated: StateView): boolean {
  const hasOwnKey = (one: StateView, other: StateView): boolean =>
    listEntryKeys(one, collection).some((key) => other.get(key) === undefined);
  return hasOwnKey(stored, migrated) && hasOwnKey(migrated, stored);
}

/** Describes the first old value that only the code in force can read. */
function findLostValue(
  collection: string,
  stored: StateView,
  proposed: Subject,
  inForce: Subject | undefined,
): string | undefined {
  for (const key of listVersionedKeys(stored, collection)) {
    const unreadable = listUnconverted(proposed, collection, key);
    if (unreadable.size === 0) continue;
    const known = inForce && listUnconverted(inForce, collection, key);
    const lost = unreadable.entries().find(([number]) => known?.has(number) !== true);
    if (lost === undefined) continue;
    const problem = `has an earlier value that cannot be read: ${lost[1].replace("its nextVersion", "the upgrade")}`;
    return describeMisfit(toCollectionPrefix(collection) + key, problem);
  }
  return undefined;
}

const pageSchema = z.object({
  versions: z.array(z.object({ number: z.int(), unconverted: z.string().optional() })),
});

/** Returns why versions of an entry cannot be converted, by their numbers. A query that fails has the number 0. */
function listUnconverted(subject: Subject, collection: string, key: string): Map<number, string> {
  const reasons = new Map<number, string>();
  try {
    for (let before = Number.MAX_SAFE_INTEGER; before > 1;) {
      const answer = ask(subject, HISTORY_QUERY, { collection, key: decodeKey(key), before });
      const versions = pageSchema.safeParse(answer).data?.versions ?? [];
      for (const { number, unconverted } of versions) if (unconverted !== undefined) reasons.set(number, unconverted);
      before = Math.min(before - 1, versions.at(-1)?.number ?? 0);
    }
  } catch (error) {
    if (error instanceof NodeFault) throw error;
    reasons.set(0, getErrorMessage(error));
  }
  return reasons;
}
