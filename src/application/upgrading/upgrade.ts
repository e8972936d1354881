/** An upgrade from one application version to the next, and its migration within a single block. */
import { utf8 } from "../../../base/bytes.ts";
import type { MigrationPlace, StateAccess } from "../../../chain/execution/application.ts";
import { type Collection, StoredCollection } from "../collection.ts";
import { isVersioned, listVersionedCollections } from "../history/declarations.ts";
import type { Converters } from "../history/versionConversion.ts";
import { isNewlyRemoved, recordHistoryBreaks } from "../history/historyBounds.ts";
import { HistoryRecorder } from "../history/historyRecorder.ts";
import { VersionedCollection } from "../history/versionedCollection.ts";
import { deleteIndexes, VERSION_KEY } from "../indexes.ts";
import { watchJobPlaces } from "../jobs/lostPlaces.ts";
import type { Key } from "../key.ts";
import { getIndexDefinitions, type Parts } from "../parts.ts";
import { callWithFixedClock } from "../running/fixedClock.ts";
import { adaptLibraryToRules, library } from "../libraryMode.ts";
import { hasSameIndexRows } from "./indexComparison.ts";

export type MigrationSteps = Generator<void, void, undefined>;

export interface Upgrade {
  readonly version: number;
  /** The collections, events and jobs before and after the upgrade. */
  readonly before: Parts;
  readonly parts: Parts;
  readonly migrate: ((state: never) => Iterator<unknown>) | undefined;
  /** The functions that `migrate` applies to each entry; undefined if it is the application's own generator. */
  readonly converters: Converters | undefined;
  /** The only collections whose form may change; undefined if the version does not declare them. */
  readonly declaredChanges: readonly string[] | undefined;
  findEarlierPart(name: string): Parts[string] | undefined;
  /** Whether a collection name is new, so that no earlier application version can have stored entries under it. */
  isNewPart(name: string): boolean;
  /**
   * Creates the state object that `migrate` receives.
   * @param plain collections whose indexes are not maintained during the migration
   */
  makeState(
    state: StateAccess,
    rules: number,
    findRecorder: (name: string) => HistoryRecorder | undefined,
    plain: readonly string[],
  ): object;
  /** Runs the `setUp` functions that this version defines. */
  setUp(state: StateAccess, rules: number, place: MigrationPlace | undefined): void;
}

export function listNewlyVersionedCollections(upgrade: Upgrade): string[] {
  return listVersionedCollections(upgrade.parts).filter((name) => !isVersioned(upgrade.findEarlierPart(name)));
}

export function* migrateInOneStep(
  upgrade: Upgrade,
  state: StateAccess,
  rules: number,
  place: MigrationPlace | undefined,
): MigrationSteps {
  const { version, before, parts } = upgrade;
  // Rebuild every index whose definition changed. Fill it only after the migration, because the new index function may
  // not understand old entries.
  const remade: string[] = [];
  for (const name of Object.keys({ ...before, ...parts })) {
    const [old, kept] = [getIndexDefinitions(before, name), getIndexDefinitions(parts, name)];
    const keepsForm = upgrade.declaredChanges?.includes(name) === false;
    const isSame = old === kept || (keepsForm && (yield* hasSameIndexRows(state, name, old, kept)));
    if (!isSame) remade.push(name);
  }
  for (const name of remade) yield* deleteIndexes(state, name);
  // Do not record changes for newly versioned collections: their history starts from the migrated entries.
  const recorder = new HistoryRecorder(place && { ...place, version });
  const begun = listNewlyVersionedCollections(upgrade);
  // Trusted code shares its library with the queries that run between the steps.
  adaptLibraryToRules(rules);
  const jobPlaces = library.followsRules9 && upgrade.converters === undefined ? watchJobPlaces(state) : undefined;
  const findRecorder = (name: string) => (begun.includes(name) ? undefined : recorder);
  const migrated = upgrade.makeState(jobPlaces?.access ?? state, rules, findRecorder, remade);
  for (const _ of runMigrationSteps(upgrade.migrate?.(migrated as never))) {
    yield;
    adaptLibraryToRules(rules);
  }
  jobPlaces?.markJobs();
  for (const [name, each] of Object.entries(migrated))
    if (each instanceof VersionedCollection && before[name] === parts[name]) each.noteIfSpared(version);
  for (const name of begun) {
    recorder.beginHistory(state, name, upgrade.isNewPart(name));
    yield* new VersionedCollection(name, state, undefined, rules, recorder).recordAll();
  }
  for (const name of remade) yield* new StoredCollection(name, state, getIndexDefinitions(parts, name), rules).fill();
  adaptLibraryToRules(rules);
  recordHistoryBreaks(state, upgrade, place, (name) => mayHaveNewKeys(upgrade, name, Reflect.get(migrated, name)));
  upgrade.setUp(state, rules, place);
  state.put(VERSION_KEY, utf8(String(version)));
}

/** Whether a generator may have moved entries into a collection, from other keys or from another collection. */
function mayHaveNewKeys(upgrade: Upgrade, name: string, entries: VersionedCollection<unknown, Key>): boolean {
  if (upgrade.converters !== undefined) return false;
  if (entries.hasAddedEntries) return true;
  // The entries that were deleted earlier have a history, too, although no generator meets them.
  if (upgrade.isNewPart(name)) return Object.keys(upgrade.parts).some((each) => isNewlyRemoved(upgrade, each));
  return upgrade.declaredChanges?.includes(name) === true && entries.hasOnlyUnseenForms(upgrade.version);
}

export function* convertAllEntries(
  converters: Readonly<Record<string, (value: unknown, key: string) => unknown>>,
  state: Readonly<Record<string, Collection<unknown>>>,
): MigrationSteps {
  for (const [name, convert] of Object.entries(converters)) {
    const entries = state[name] as Collection<unknown>;
    for (const [key, value] of entries.entries()) {
      entries.set(
        key,
        callWithFixedClock(convert, value, key, () => entries.get(key)),
      );
      yield;
    }
  }
}

/** Yields once for each step of an optional iterator. */
export function* runMigrationSteps(steps: Iterator<unknown> | undefined): MigrationSteps {
  if (steps !== undefined) for (let step = steps.next(); step.done !== true; step = steps.next()) yield;
}
