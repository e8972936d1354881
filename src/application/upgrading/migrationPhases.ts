/** Drives a migration through its phases: building indexes, switching to the new version, and converting entries. */
import { utf8 } from "../../../base/bytes.ts";
import type { MigrationPlace, StateAccess } from "../../../chain/execution/application.ts";
import { PIECE_RULES, REHEARSAL_RULES } from "../../../chain/versions.ts";
import { deferVersions, clearDeferredVersions } from "../history/pendingVersions.ts";
import { recordHistoryBreaks } from "../history/historyBounds.ts";
import { HistoryRecorder } from "../history/historyRecorder.ts";
import { VERSION_KEY } from "../indexes.ts";
import { toUnconvertibleMarkerKey, IndexBuildPhaseState } from "./indexBuildPhase.ts";
import { type CollectionChanges, needsEntryRewrite } from "./collectionChanges.ts";
import { ConvertingPhaseState } from "./convertingPhase.ts";
import { CONVERTING_SUFFIX, isScanUnfinished, type MigrationRecord, readStateVersion } from "./migrationRecord.ts";
import type { Upgrade } from "./upgrade.ts";
import { advanceCleanupSweep, beginScan, findFirstKey, type WorkBudget } from "./migrationScans.ts";

export interface MigrationPlan {
  readonly upgrade: Upgrade;
  readonly changes: CollectionChanges;
}

/** The application version and code hash that the chain currently specifies. */
export type MigrationTarget = Pick<MigrationRecord, "target" | "code">;

export function beginIndexBuildPhase(
  state: StateAccess,
  { upgrade, changes }: MigrationPlan,
  goal: MigrationTarget,
  rules: number,
): MigrationRecord {
  const all = [...changes.values()];
  const walked = all.filter((each) => needsEntryRewrite(each) || each.indexes.length > 0 || each.total !== undefined);
  const record: MigrationRecord = {
    from: readStateVersion(state),
    version: upgrade.version,
    ...goal,
    phase: "building",
    entries: 0,
    converted: all.filter(({ convert }) => convert !== undefined).map(({ name }) => name),
    passes: walked.map(({ name }) => beginScan(state, name)),
    sweeps: all.flatMap(({ dropped }) => dropped.map((prefix) => ({ prefix }))),
    built: walked.flatMap(({ name, added }) => [...added, toUnconvertibleMarkerKey(name, "")]),
    ...(rules >= REHEARSAL_RULES && { rehearses: true }),
  };
  // Stale rows can remain if code dropped an index without a version change. Delete them first, then restart building.
  if (record.built.some((prefix) => findFirstKey(state, prefix) !== undefined)) abandonIndexBuildPhase(record);
  return record;
}

export function abandonIndexBuildPhase(record: MigrationRecord): void {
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
    const pass = record.passes.find(isScanUnfinished);
    if (plan && pass) openPhaseState(state, record, plan.changes).advance(pass, piece);
    else if (plan && record.phase === "building") {
      new IndexBuildPhaseState(state, record, plan.changes).requireConvertible(piece);
      if (piece.admit(() => `setUp of version ${record.version}`)) switchToNewVersion(state, record, plan, place);
    } else if (record.sweeps.length > 0) advanceCleanupSweep(state, record.sweeps, piece);
    else {
      for (const { collection } of record.passes)
        if (plan?.changes.get(collection)?.addsVersions) clearDeferredVersions(state, collection);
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
): IndexBuildPhaseState | ConvertingPhaseState {
  return new (record.phase === "building" ? IndexBuildPhaseState : ConvertingPhaseState)(state, record, changes);
}

function switchToNewVersion(
  state: StateAccess,
  record: MigrationRecord,
  plan: MigrationPlan,
  place: MigrationPlace,
): void {
  const { upgrade, changes } = plan;
  const rewritten = [...changes.values()].filter(needsEntryRewrite);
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
  recordHistoryBreaks(state, upgrade, place);
  upgrade.setUp(new ConvertingPhaseState(state, record, changes), PIECE_RULES, place);
  state.put(VERSION_KEY, utf8(`${upgrade.version}${CONVERTING_SUFFIX}`));
}
