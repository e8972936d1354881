/**
 * Worker thread for an upgrade trial: migrates a copy of the state as the chain would, checks all entries and the
 * pending calls and requests, and persists nothing. `UpgradeTrials` starts it.
 */
import { parentPort, workerData } from "node:worker_threads";
import type { Application } from "../../../chain/execution/application.ts";
import { supportsScheduledCalls } from "../../../chain/execution/schedule.ts";
import { type Configuration, makeConfiguration } from "../../../chain/producers/configuration.ts";
import { getVersionsInForce } from "../../../chain/producers/producerChange.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { REHEARSAL_RULES, type Versions } from "../../../chain/versions.ts";
import type { TrialStep, UpgradeTrial } from "../../api/upgrade.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { toHistoryName } from "../../application/history/entryVersions.ts";
import {
  findActiveVersion,
  MIGRATION_MISSING,
  readMigrationProgress,
} from "../../application/upgrading/migrationRecord.ts";
import { formatErrorWithLocation } from "../../application/faultMessages.ts";
import { openInstalledCode } from "../../directory/findApplication.ts";
import { getApplicationFileHashes } from "../../runtime/packing/sourceFiles.ts";
import { type GenesisFile, toGenesis } from "../../directory/genesisFile.ts";
import { markOpen } from "../../storage/fileCheck.ts";
import { getStateDbPath, SCAN_CACHE_BYTES, StateReader } from "../../storage/derived/stateDatabase.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { checkEntries } from "./entryCheck.ts";
import { describeMisfits } from "./misfits.ts";
import { runBackgroundMigration } from "./migrationTrial.ts";
import { type CollectionChange, TrialState } from "./trialState.ts";
import { findMigrationMismatch, findMissingStoredVersion } from "./storageFormatChecks.ts";
import { TrialChain } from "./trialChain.ts";
import { checkScheduledCalls, checkApprovalRequests, listWaitingCalls } from "./pendingWorkChecks.ts";
import { listLateRepetitions } from "./lateRepetitions.ts";

export interface UpgradeTask {
  readonly dir: string;
  readonly genesis: GenesisFile;
  /** The setting `application.module`. */
  readonly module: string | undefined;
  /** Hashes of the application's files that the node runs. */
  readonly code: ReadonlyMap<string, string>;
  /** Hash of the installed packed file to try; absent: the application of `module` is tried. */
  readonly packed?: string | undefined;
  /** Irreversible height that the state must have reached. */
  readonly height: number;
  /** Time of the chain, ms since the epoch. */
  readonly time: number;
  /** The producer set and chain settings currently in force. */
  readonly configuration: Configuration;
  /** The versions that the producers have approved (`decided`), and the versions to try (`tried`). */
  readonly decided: Versions;
  readonly tried: Versions;
}

/** The result of an upgrade's trial. */
export type UpgradeReport = Omit<UpgradeTrial, "application" | "works"> &
  (
    | {
        readonly state: "works";
        /** Height of the state that was migrated. */
        readonly height: number;
        readonly durationMs: number;
        /** Longest time between two `yield`s of the migration, during which a node is blocked. */
        readonly longestStepMs: number;
        readonly collections: readonly CollectionChange[];
      }
    | { readonly state: "fails"; readonly because: string; readonly unfit?: true }
  );

const STATE_WAIT_TIMEOUT_MS = 10_000;
/**
 * Estimated time to commit a blocking migration, as a multiple of the trial block's `endMs`. The trial only sorts and
 * hashes the writes; the leader and then the voters also apply them to the state tree.
 */
const COMMIT_TIME_FACTOR = 10;

/** Least time between two messages about the progress, ms. */
const PROGRESS_INTERVAL_MS = 100;

let reportedAt = 0;

function reportProgress(step: TrialStep): void {
  if (performance.now() < reportedAt + PROGRESS_INTERVAL_MS) return;
  reportedAt = performance.now();
  parentPort?.postMessage(step);
}

function tryUpgrade(task: UpgradeTask): UpgradeReport {
  const { dir, genesis: file, module, code, packed, height, tried } = task;
  const installed = openInstalledCode(file.application.name, module, dir);
  const application = installed.loadByHash(packed, tried.application);
  if (!application.ok) return { state: "fails", because: application.error };
  for (const [path, hash] of getApplicationFileHashes())
    if (code.get(path) !== hash)
      return {
        state: "fails",
        because: `${path} has changed since the node started: restart the node, then try again`,
      };
  const { unfit } = application.value;
  if (unfit !== undefined) return { state: "fails", because: unfit, unfit: true };
  const conflict = application.value.findRulesConflict?.(tried);
  if (conflict !== undefined)
    return {
      state: "fails",
      because: `${conflict}; once all nodes are upgraded, propose it with --upgrade`,
      corrupts: true,
    };
  // Mark state.db as open, so that this thread does not read the file outside SQLite (see `fileCheck`).
  markOpen(getStateDbPath(dir));
  const database = StateReader.open(dir, file.chainId, SCAN_CACHE_BYTES);
  const copies: TrialState[] = [];
  try {
    const applied = beginReadAtHeight(database, height);
    const loadInForce = (): Application => {
      const inForce = installed.loadByHash(task.configuration.code, task.decided.application);
      if (!inForce.ok) throw new Error(inForce.error);
      return inForce.value;
    };
    const makeCopy = (): TrialState => copies[copies.push(new TrialState(database, applied)) - 1] as TrialState;
    return runTrialOnStateCopy({ ...task, height: applied }, application.value, loadInForce, makeCopy);
  } finally {
    for (const copy of copies) copy.close();
    database.endRead();
    database.close();
  }
}

/** Opens a read transaction once state.db has reached a height, or after a timeout. @returns the height of the state */
function beginReadAtHeight(database: StateReader, height: number): number {
  for (const until = Date.now() + STATE_WAIT_TIMEOUT_MS; ;) {
    const applied = database.beginRead()?.height ?? 0;
    if (applied >= height || Date.now() >= until) return applied;
    database.endRead();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
  }
}

function runTrialOnStateCopy(
  task: UpgradeTask,
  application: Application,
  loadInForce: () => Application,
  makeCopy: () => TrialState,
): UpgradeReport {
  const { height, time, configuration, packed, decided, tried } = task;
  const { engine, limits, versions, terms, continues } = toGenesis(task.genesis);
  const copy = makeCopy();
  const { state, stored } = copy;
  const makeSets = (each: Versions, code: string | undefined) =>
    makeSingleSet(makeConfiguration(configuration.producers, each, configuration.engine, { ...configuration, code }));
  const [setsBefore, sets] = [makeSets(decided, configuration.code), makeSets(tried, packed)];
  const applicationHeight = continues?.applicationHeight ?? 0;
  const setting = { engine, limits, versions, terms, applicationHeight };
  const place = { height: height + 1, time, sets, setsBefore };
  const continueWith = (code: Application) =>
    new TrialChain({ ...setting, application: code }, makeCopy(), { ...place, sets: setsBefore });
  const misfit =
    findMissingStoredVersion(application, stored, decided.rules) ??
    findMigrationMismatch(stored, () => [continueWith(loadInForce()), continueWith(application)], reportProgress);
  if (misfit !== undefined) return { state: "fails", height, because: misfit, corrupts: true };

  let because: string | undefined;
  const unprepared = (error: unknown): void => {
    const isMissing = (Object(error) as { readonly code?: unknown }).code === MIGRATION_MISSING;
    because = isMissing
      ? `every operation and query would fail, because ${getErrorMessage(error)}`
      : `its migration threw ${formatErrorWithLocation(error)}`;
  };
  const chain = new TrialChain({ ...setting, application, unprepared }, copy, place);
  const { written, durationMs, longestStepMs, endMs } = chain.runUpgrade();
  const continuesMigration = tried.application === decided.application && readMigrationProgress(stored) !== undefined;
  if (because !== undefined) return { state: "fails", height, because, ...(continuesMigration && { stalls: true }) };

  const from = findActiveVersion(stored, getVersionsInForce(setsBefore, versions, stored).application);
  const { application: version, rules } = tried;
  const context = { height: applicationHeight + height + 1, time, now: time, version, rules };
  const requests =
    from === version ? undefined : checkApprovalRequests(application, state, context, from, reportProgress);
  const lateRepetitions = listLateRepetitions(listWaitingCalls(stored), {
    ...context,
    producers: configuration,
    from: { load: loadInForce, version: from },
    to: { load: () => application, version },
  });
  const report: UpgradeReport = {
    state: "works",
    height,
    durationMs: Math.ceil(durationMs),
    longestStepMs: Math.ceil(longestStepMs),
    collections: copy.countChanges(written.keys()),
    stopMs: Math.ceil(durationMs + COMMIT_TIME_FACTOR * endMs),
    ...(supportsScheduledCalls(application, decided.rules) &&
      checkScheduledCalls(application, stored, version, reportProgress)),
    ...(lateRepetitions.length > 0 && { lateRepetitions }),
    ...(requests && { requests }),
  };
  const background = readMigrationProgress(state) && runBackgroundMigration(chain, reportProgress);
  if (background?.ok === false) {
    const needsRules = rules < REHEARSAL_RULES && readMigrationProgress(state)?.phase === "converting";
    const remedy = needsRules
      ? `. If the entry exceeds a limit, add --upgrade for version ${REHEARSAL_RULES} of the rules`
      : "";
    return { state: "fails", height, because: `its migration stops: ${background.error}${remedy}`, stalls: true };
  }

  const findInForce = () => {
    try {
      return { application: loadInForce(), state: stored, context: { ...context, version: from } };
    } catch {
      return undefined;
    }
  };
  const entryCheck = checkEntries({ application, state, context }, findInForce, (collection, done) =>
    reportProgress({
      phase: "checking",
      collection,
      done,
      total: copy.countStoredKeys(toCollectionPrefix(collection)),
    }),
  );
  const changedEntries = copy.listChangedEntries(application.describe?.(version).versioned?.map(toHistoryName) ?? []);
  const found = { entryCheck, ...(changedEntries.length > 0 && { changedEntries }) };
  if (entryCheck.misfits.count === 0)
    return { ...report, ...(background && { background: background.value }), ...found };
  const remedy =
    from === version
      ? "Only a new version converts entries and builds an index again: put your edits aside, run cairn freeze, and bring them back"
      : "Convert these entries in upgradeFrom, or let the schema accept them";
  const misfits = `the stored data does not fit it:${describeMisfits(entryCheck.misfits)}\n${remedy}`;
  return { state: "fails", height, because: misfits, corrupts: true, ...found };
}

if (parentPort === null) throw new Error("this module runs only as a worker thread");
parentPort.postMessage(tryUpgrade(workerData as UpgradeTask));
