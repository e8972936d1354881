/** Finds the entries and fields of which nothing remains after a migration. */
import { equalBytes } from "../../../base/bytes.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { decodeJson } from "../../application/json.ts";
import { decodeEntryKey } from "../../application/upgrading/collectionChanges.ts";
import { listRows } from "../../storage/entries/entryQueries.ts";
import { FieldSurvey, findLostSample } from "./fieldSurvey.ts";
import type { LossList } from "./losses.ts";
import { MigrationProbe, type ProbeSetting } from "./migrationProbe.ts";
import type { CollectionChange } from "./trialState.ts";
import type { Scalar } from "./valueVariants.ts";

/** Number of the first deleted entries that are probed in a collection. The others are counted. */
const ENTRIES_MAX = 20;
/** Number of a field's different values for which a deleted entry is probed too, since a filter may forget a rare status. */
const KINDS_MAX = 10;

interface Survey {
  readonly goneCount: number;
  /** The state keys of some entries that are deleted, or left in a removed collection. */
  readonly goneKeys: readonly string[];
  readonly fields: FieldSurvey<string>;
}

interface Migration extends Omit<ProbeSetting, "ignored" | "onStep"> {
  /** The collections in which some entry changes. */
  readonly changed: readonly string[];
  /** The changes that the upgrade's block makes. A migration in the background adds and deletes no entries. */
  readonly counts: readonly CollectionChange[];
  /** The version that serves before the upgrade. */
  readonly from: number;
  readonly histories: readonly string[];
  readonly onChecked: (collection: string, done: number) => void;
}

/** Adds the lost entries and fields to a list. @returns descriptions of what was not checked */
export function findLostData(migration: Migration, losses: LossList): string[] {
  const { stored, proposed, from, histories, counts, onChecked } = migration;
  const listRemoved = (version: number) => new Set(proposed.application.describe?.(version).removed);
  const removed = listRemoved(proposed.context.version);
  const ignored = removed.union(new Set(histories));
  const names = new Set(migration.changed).union(removed).difference(new Set(histories)).difference(listRemoved(from));
  let onStep = (): void => undefined;
  const probe = new MigrationProbe({ ...migration, ignored, onStep: () => onStep() });
  const moved = new Map<string, number>();
  const unchecked: string[] = [];
  for (const name of names) {
    onStep = () => onChecked(name, 0);
    const { goneCount, goneKeys, fields } = surveyCollection(name, removed.has(name), migration);
    const isDeclared = losses.isDeclared("entries", name);
    const verdicts = new Map<string, boolean>();
    const isMoved = (key: string) =>
      verdicts.getOrInsertComputed(key, () => probe.dependsOn(key, [undefined], isDeclared));
    const lost = goneKeys.find((key) => !isMoved(key));
    if (lost !== undefined) losses.add("entries", name, `entries of ${name}, such as ${formatKey(lost)}`);
    else if (goneCount > 0) moved.set(name, goneCount);
    // A collection that serves as a set has its data in the keys.
    if (listRows(stored, toCollectionPrefix(name)).every(({ value }) => decodeJson(value) === true)) continue;
    for (const { name: path, what, samples: all } of fields.listFields(name)) {
      const samples = all.filter(({ key, fate }) => fate !== "gone with its entry" || isMoved(key));
      const sample = findLostSample(samples, probe, losses.isDeclared("fields", path));
      if (sample) losses.add("fields", path, `${what}, as in the entry ${formatKey(sample.key)}`);
    }
    unchecked.push(...fields.listUnchecked(name));
  }
  if (probe.hasAssumed)
    unchecked.push("whether the migration carries over all values that it finds through other entries");
  // Entries that move to the same key overwrite each other, and a filter may drop entries that were not probed.
  const places = counts
    .filter(({ name }) => probe.destinations.has(name))
    .reduce((sum, { name, added, changed }) => sum + added + (moved.has(name) ? 0 : changed), 0);
  const gone = moved.values().reduce((sum, count) => sum + count, 0);
  if (gone > places)
    for (const name of moved.keys())
      losses.add(
        "entries",
        name,
        `entries of ${name}, because ${gone} entries go, and only ${places} take their place`,
      );
  return unchecked;
}

/** Reads all entries, because the first few may lack an optional field. */
function surveyCollection(name: string, isRemoved: boolean, { stored, proposed, onChecked }: Migration): Survey {
  const fields = new FieldSurvey<string>();
  const [goneKeys, kinds] = [new Set<string>(), new Map<string, Set<Scalar>>()];
  let [done, goneCount] = [0, 0];
  for (const { key, value: bytes } of listRows(stored, toCollectionPrefix(name))) {
    onChecked(name, done++);
    const next = isRemoved ? undefined : proposed.state.get(key);
    if (next !== undefined && equalBytes(bytes, next)) continue;
    if (next === undefined && goneCount++ < ENTRIES_MAX) goneKeys.add(key);
    for (const [field, value] of fields.add(key, bytes, next && decodeJson(next))) {
      const seen = kinds.getOrInsertComputed(field, () => new Set());
      if (next === undefined && seen.size < KINDS_MAX && seen.size < seen.add(value).size) goneKeys.add(key);
    }
  }
  return { goneCount, goneKeys: [...goneKeys], fields };
}

function formatKey(key: string): string {
  return JSON.stringify(decodeEntryKey(key.slice(key.indexOf("\0") + 1)));
}
