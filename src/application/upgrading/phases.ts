/** Drives a migration through its phases: building indexes, switching to the new version, and converting entries. */
import { utf8 } from "../../../base/bytes.ts";
import type { MigrationPlace, StateAccess } from "../../../chain/execution/application.ts";
import { PIECE_RULES } from "../../../chain/versions.ts";
import { deferVersions, endDeferral } from "../history/pendingVersions.ts";
import { HistoryRecorder } from "../history/historyRecorder.ts";
import { VERSION_KEY } from "../indexes.ts";
import { toBadEntryKey, BuildingState } from "./buildingPhase.ts";
import { type CollectionChanges, isRewritten } from "./collectionChanges.ts";
import { ConvertingState } from "./convertingPhase.ts";
import { CONVERTING_SUFFIX, isUnfinished, type MigrationRecord, readStateVersion } from "./progress.ts";
import type { Upgrade } from "./upgrade.ts";
import { advanceSweep, beginScan, findFirstKey, type WorkBudget } from "./scans.ts";

export interface MigrationPlan {
  readonly upgrade: Upgrade;
  readonly changes: CollectionChanges;
}

/** The application version and code hash that the chain currently specifies. */
export type MigrationTarget = Pick<MigrationRecord, "target" | "code">;

export function beginBuilding(
  state: StateAccess,
  { upgrade, changes }: MigrationPlan,
  goal: MigrationTarget,
): MigrationRecord {
  const all = [...changes.values()];
  const walked = all.filter((each) => isRewritten(each) || each.indexes.length > 0 || each.total !== undefined);
  const record: MigrationRecord = {
    from: readStateVersion(state),
    version: upgrade.version,
    ...goal,
    phase: "building",
    entries: 0,
    converted: all.filter(({ convert }) => convert !== undefined).map(({ name }) => name),
    passes: walked.map(({ name }) => beginScan(state, name)),
    sweeps: all.flatMap(({ dropped }) => dropped.map((prefix) => ({ prefix }))),
    built: walked.flatMap(({ name, added }) => [...added, toBadEntryKey(name, "")]),
  };
  // Stale rows can remain if code dropped an index without a version change. Delete them first, then restart building.
  if (record.built.some((prefix) => findFirstKey(state, prefix) !== undefined)) abandonBuilding(record);
  return record;
}

export function abandonBuilding(record: MigrationRecord): void {
  record.isAbandoned = true;
  record.entries = 0;
  record.passes = [];
  record.sweeps = record.built.map((prefix) => ({ prefix }));
}

/**
 * Advances a migration until the budget is used up or the migration ends.
 * @param plan undefined if the partly built indexes are being discarded
 * @returns whether the migration has ended
 */
export function advanceMigration(
  state: StateAccess,
  record: MigrationRecord,
  plan: MigrationPlan | undefined,
  piece: WorkBudget,
  place: MigrationPlace,
): boolean {
  while (!piece.isFull) {
    const pass = record.passes.find(isUnfinished);
    if (plan && pass) openPhaseState(state, record, plan.changes).advance(pass, piece);
    else if (plan && record.phase === "building") {
      new BuildingState(state, record, plan.changes).requireConvertible(piece);
      if (piece.admit(() => `setUp of version ${record.version}`)) switchVersion(state, record, plan, place);
    } else if (record.sweeps.length > 0) advanceSweep(state, record.sweeps, piece);
    else {
      for (const { collection } of record.passes)
        if (plan?.changes.get(collection)?.addsVersions) endDeferral(state, collection);
      if (plan) state.put(VERSION_KEY, utf8(`${record.version}`));
      return true;
    }
  }
  return false;
}

/**
 * Returns the state as the active application version sees it: the old version while indexes are built, the new one
 * while entries are converted.
 */
export function openPhaseState(
  state: StateAccess,
  record: MigrationRecord,
  changes: CollectionChanges,
): BuildingState | ConvertingState {
  return new (record.phase === "building" ? BuildingState : ConvertingState)(state, record, changes);
}

function switchVersion(state: StateAccess, record: MigrationRecord, plan: MigrationPlan, place: MigrationPlace): void {
  const { upgrade, changes } = plan;
  const rewritten = [...changes.values()].filter(isRewritten);
  const cause = { ...place, version: upgrade.version };
  const recorder = new HistoryRecorder(cause);
  record.phase = "converting";
  record.switched = { height: place.height, time: place.time };
  record.entries = 0;
  record.built = [];
  record.passes = rewritten.map(({ name }) => beginScan(state, name));
  for (const { name, beginsHistory, addsVersions } of rewritten) {
    if (beginsHistory) recorder.beginHistory(state, name, upgrade.isNewPart(name));
    if (addsVersions) deferVersions(state, name, cause);
  }
  upgrade.setUp(new ConvertingState(state, record, changes), PIECE_RULES, place);
  state.put(VERSION_KEY, utf8(`${upgrade.version}${CONVERTING_SUFFIX}`));
}
