/** Finds the entries and fields of which nothing remains after a migration. */
import { equalBytes } from "../../../base/bytes.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { decodeJson } from "../../application/json.ts";
import { decodeEntryKey } from "../../application/upgrading/collectionChanges.ts";
import { listRows } from "../../storage/entries/entryQueries.ts";
import type { LossList } from "./losses.ts";
import { MigrationProbe, type ProbeSetting } from "./migrationProbe.ts";
import type { CollectionChange } from "./trialState.ts";
import { changeEnd, changeStart, listValuesOnlyIn, type Path, replaceAt, type Scalar } from "./valueVariants.ts";

/** Number of the changed fields that are probed in a collection, whose users may choose the names. */
const FIELDS_MAX = 100;
/** Number of the different values that are probed besides the richest, for each field and each way in which it changes. */
const VALUES_MAX = 3;
/** Number of the first deleted entries that are probed in a collection. The others are counted. */
const ENTRIES_MAX = 20;
/** Number of a field's different values for which a deleted entry is probed too, since a filter may forget a rare status. */
const KINDS_MAX = 10;

/** A value that its entry does not have in the same place after the migration. */
interface Sample {
  readonly key: string;
  readonly path: Path;
  readonly value: Scalar;
  /** `dropped` means that the entry gets no other value. */
  readonly fate: "gone with its entry" | "dropped" | "converted";
}

interface Survey {
  readonly goneCount: number;
  /** The state keys of some entries that are deleted, or left in a removed collection. */
  readonly goneKeys: readonly string[];
  readonly fields: ReadonlyMap<string, readonly Sample[]>;
  readonly hasMoreFields: boolean;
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
    const { goneCount, goneKeys, fields, hasMoreFields } = surveyCollection(name, removed.has(name), migration);
    const isDeclared = losses.isDeclared("entries", name);
    const verdicts = new Map<string, boolean>();
    const isMoved = (key: string) =>
      verdicts.getOrInsertComputed(key, () => probe.dependsOn(key, [undefined], isDeclared));
    const lost = goneKeys.find((key) => !isMoved(key));
    if (lost !== undefined) losses.add("entries", name, `entries of ${name}, such as ${formatKey(lost)}`);
    else if (goneCount > 0) moved.set(name, goneCount);
    for (const [field, all] of fields) {
      const samples = all.filter(({ key, fate }) => fate !== "gone with its entry" || isMoved(key));
      // A collection that serves as a set has its data in the keys.
      if (field === "" && samples.every(({ value, fate }) => value === true && fate === "gone with its entry"))
        continue;
      const path = field === "" ? name : `${name}.${field}`;
      const isExpected = losses.isDeclared("fields", path);
      const sample =
        findLostValue(samples, (each) => leavesTrace(each, probe, stored, isExpected)) ??
        samples.find((each) => isCutShort(each, probe, stored));
      const what = field === "" ? `the values of ${name}` : `the field ${field} of ${name}`;
      if (sample) losses.add("fields", path, `${what}, as in the entry ${formatKey(sample.key)}`);
    }
    if (hasMoreFields) unchecked.push(`whether ${name} loses other fields than the first ${FIELDS_MAX} that change`);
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
  const [fields, richest] = [new Map<string, Sample[]>(), new Map<string, Sample>()];
  const [goneKeys, kinds] = [new Set<string>(), new Map<string, Set<Scalar>>()];
  let [done, goneCount, hasMoreFields] = [0, 0, false];
  for (const { key, value: bytes } of listRows(stored, toCollectionPrefix(name))) {
    onChecked(name, done++);
    const next = isRemoved ? undefined : proposed.state.get(key);
    if (next !== undefined && equalBytes(bytes, next)) continue;
    if (next === undefined && goneCount++ < ENTRIES_MAX) goneKeys.add(key);
    const [before, after] = [decodeJson(bytes), next && decodeJson(next)];
    const gains = listValuesOnlyIn(after, before).next().done === false;
    const fate = next === undefined ? "gone with its entry" : gains ? "converted" : "dropped";
    for (const [path, value] of listValuesOnlyIn(before, after)) {
      const field = path.map((part) => (typeof part === "number" ? "*" : part)).join(".");
      if (!fields.has(field) && fields.size === FIELDS_MAX) {
        hasMoreFields = true;
        continue;
      }
      const [sample, samples] = [{ key, path, value, fate } as const, fields.getOrInsert(field, [])];
      const alike = samples.filter((each) => each.fate === fate);
      if (alike.length < VALUES_MAX && alike.every((each) => each.value !== value)) samples.push(sample);
      else if (rankRichness(sample) > rankRichness(richest.get(field) ?? (alike[0] as Sample)))
        richest.set(field, sample);
      const seen = kinds.getOrInsertComputed(field, () => new Set());
      if (next === undefined && seen.size < KINDS_MAX && seen.size < seen.add(value).size) goneKeys.add(key);
    }
  }
  for (const [field, sample] of richest) fields.get(field)?.push(sample);
  return { goneCount, goneKeys: [...goneKeys], fields, hasMoreFields };
}

/** Ranks a value by how likely a conversion cuts it short: first by its place in lists, and then by its length. */
function rankRichness({ path, value }: Sample): number {
  const place = path.reduce<number>((sum, part) => (typeof part === "number" ? sum + part : sum), 0);
  return place + 1 - 1 / (1 + String(value).replaceAll("0", "").length);
}

/**
 * Returns a value that leaves no trace, if the field is lost. A single such value among others is no loss, because it is
 * the one that remains when all others are ruled out, as in `isGold: kind === "gold"`.
 */
function findLostValue(samples: readonly Sample[], leavesTrace: (sample: Sample) => boolean): Sample | undefined {
  let first: Sample | undefined;
  let hasTrace = false;
  for (const sample of samples)
    if (leavesTrace(sample)) hasTrace = true;
    else if ((first ??= sample).value !== sample.value) return first;
  return hasTrace ? undefined : first;
}

/** Whether the migration ends differently with a similar value in the sample's place, or without any. */
function leavesTrace({ key, path }: Sample, probe: MigrationProbe, stored: StateView, isExpected: boolean): boolean {
  const variants = [changeEnd, changeStart, () => undefined];
  return probe.dependsOn(
    key,
    variants.map((each) => replaceAt(stored.get(key) as Uint8Array, path, each)),
    isExpected,
  );
}

/** Whether the migration reads the start of a value but not its end, or the start of its list but not this element. */
function isCutShort({ key, path }: Sample, probe: MigrationProbe, stored: StateView): boolean {
  const reads = (place: Path, replace: (old: never) => unknown): boolean =>
    probe.dependsDirectlyOn(key, [replaceAt(stored.get(key) as Uint8Array, place, replace)]);
  if (reads(path, changeEnd)) return false;
  if (reads(path, changeStart)) return true;
  const at = path.findLastIndex((part) => typeof part === "number" && part > 0);
  const readsFrom = (index: number) => reads(path.slice(0, at), (list: unknown[]) => list.slice(0, index));
  return at >= 0 && !readsFrom(path[at] as number) && readsFrom(0);
}

function formatKey(key: string): string {
  return JSON.stringify(decodeEntryKey(key.slice(key.indexOf("\0") + 1)));
}
