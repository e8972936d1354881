/** Finds the histories whose stored versions could be read before an upgrade, and cannot be read after it. */
import type { StateView } from "../../../chain/execution/application.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { readHistoryStart, toHistoryPrefixes } from "../../application/history/entryVersions.ts";
import { isEncodedKey } from "../../application/key.ts";
import { describeMisfit, listEntryKeys, listRows, type Subject } from "../../storage/entries/entryQueries.ts";
import type { LossList } from "./losses.ts";
import { PastValueSurvey, type ReadVersion, readVersions } from "./pastValues.ts";

export interface StrandedHistory {
  readonly collection: string;
  /** A clause about the collection, with a remedy. */
  readonly why: string;
}

/** Adds the stranded histories, and the fields that only a history loses, to a list. @returns what was not checked */
export function findLostHistories(
  proposed: Subject,
  stored: StateView,
  findInForce: () => Subject | undefined,
  from: number,
  losses: LossList,
): string[] {
  const survey = new PastValueSurvey(proposed, findInForce(), from);
  for (const { collection, why } of listStrandedHistories(proposed, stored, findInForce, survey))
    losses.add("history", collection, `the history of ${collection}: ${why}`);
  return survey.findLosses(losses);
}

/**
 * @param proposed the new code, with the state after its migration has ended
 * @param stored the state before the upgrade
 * @param survey gets the versions that are read
 */
export function listStrandedHistories(
  proposed: Subject,
  stored: StateView,
  findInForce: () => Subject | undefined,
  survey?: PastValueSurvey,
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
    return mayChangeForm === false ? undefined : findLostValue(collection, stored, proposed, inForce, survey);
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
  survey: PastValueSurvey | undefined,
): string | undefined {
  for (const key of listVersionedKeys(stored, collection)) {
    const versions = readVersions(proposed, collection, key);
    survey?.add(collection, key, versions);
    const unreadable = listUnconverted(versions);
    if (unreadable.size === 0) continue;
    const known = inForce && listUnconverted(readVersions(inForce, collection, key));
    const lost = unreadable.entries().find(([number]) => known?.has(number) !== true);
    if (lost === undefined) continue;
    const problem = `has an earlier value that cannot be read: ${lost[1].replace("its nextVersion", "the upgrade")}`;
    return describeMisfit(toCollectionPrefix(collection) + key, problem);
  }
  return undefined;
}

/** Returns why versions of an entry cannot be converted, by their numbers. */
function listUnconverted(versions: readonly ReadVersion[]): Map<number, string> {
  return new Map(
    versions.flatMap(({ number, unconverted }) => (unconverted === undefined ? [] : [[number, unconverted]])),
  );
}
