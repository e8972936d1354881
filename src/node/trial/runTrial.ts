/** The trial of an upgrade: migrates a copy of the state as the chain would, and checks all that is stored. */
import { equalBytes } from "../../../base/bytes.ts";
import { readDueTimeFromNonce } from "../../../chain/block/scheduledCall.ts";
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { findCallByKey, supportsScheduledCalls } from "../../../chain/execution/schedule.ts";
import type { Genesis } from "../../../chain/genesis.ts";
import { type Configuration, makeConfiguration } from "../../../chain/producers/configuration.ts";
import { getVersionsInForce } from "../../../chain/producers/producerChange.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { REHEARSAL_RULES, type Versions } from "../../../chain/versions.ts";
import type { TrialStep, UpgradeTrial } from "../../api/upgrade.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { formatErrorWithLocation } from "../../application/faultMessages.ts";
import { toHistoryName } from "../../application/history/entryVersions.ts";
import {
  findActiveVersion,
  MIGRATION_CALL,
  MIGRATION_MISSING,
  readMigrationProgress,
} from "../../application/upgrading/migrationRecord.ts";
import { findIsolatedCallHandle } from "../../runtime/isolation/isolatedApplication.ts";
import { findRuntimeChange } from "../../runtime/isolation/runtimeChange.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { checkEntries } from "../../storage/entries/entryCheck.ts";
import { describeMisfit } from "../../storage/entries/entryQueries.ts";
import { runWaitingCalls } from "./callRuns.ts";
import { compareRepetitions } from "./lateRepetitions.ts";
import { LossList } from "./losses.ts";
import { findLostData } from "./lostData.ts";
import { findLostJobs } from "./lostJobs.ts";
import { findLostReservations } from "./lostReservations.ts";
import { findLostRoles } from "./lostRoles.ts";
import { runBackgroundMigration } from "./migrationTrial.ts";
import { describeMisfits, MisfitList } from "../../storage/entries/misfits.ts";
import {
  addEndingRepetitions,
  checkApprovalRequests,
  checkRequestInputs,
  checkScheduledCalls,
  listWaitingCalls,
} from "./pendingWorkChecks.ts";
import { findMigrationMismatch, findMissingStoredVersion } from "./storageFormatChecks.ts";
import { findLostHistories } from "./strandedHistories.ts";
import { type StateChanges, TrialChain } from "./trialChain.ts";
import type { CollectionChange, TrialState } from "./trialState.ts";

export interface TrialPlan {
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
  /** Whether the chain has run the tried code before. */
  readonly hasRun?: boolean;
  /** Whether the report names every fault, and not only the first few. */
  readonly listsAll?: boolean | undefined;
}

/** The two codes of a trial, and the state on which it runs. */
interface TrialSetting {
  readonly genesis: Pick<Genesis, "chainId" | "engine" | "limits" | "versions" | "terms" | "continues">;
  readonly application: Application;
  /** Throws if the code is missing. */
  readonly loadInForce: () => Application;
  /** Whether the source files that `loadInForce` has read may differ from those that the chain runs. */
  readonly mayBeEdited?: () => boolean;
  readonly makeCopy: () => TrialState;
  readonly reportProgress: (step: TrialStep) => void;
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
    | { readonly state: "fails"; readonly because: string }
  );

/**
 * Estimated time to commit a blocking migration, as a multiple of the trial block's `endMs`. The trial only sorts and
 * hashes the writes; the leader and then the voters also apply them to the state tree.
 */
const COMMIT_TIME_FACTOR = 10;

export function runTrial(
  task: TrialPlan,
  { genesis, application, loadInForce, mayBeEdited, makeCopy, reportProgress }: TrialSetting,
): UpgradeReport {
  const { height, configuration, packed, decided, tried, listsAll } = task;
  const { engine, limits, versions, terms, continues } = genesis;
  const copy = makeCopy();
  const { state, stored } = copy;
  // The state can be newer than the task. The next piece of a running migration is then due later, and no block would run it.
  const piece = readMigrationProgress(stored) && findCallByKey(stored, MIGRATION_CALL.key);
  const time = Math.max(task.time, piece ? readDueTimeFromNonce(piece.nonce) : 0);
  const makeSets = (each: Versions, code: string | undefined) =>
    makeSingleSet(makeConfiguration(configuration.producers, each, configuration.engine, { ...configuration, code }));
  const [setsBefore, sets] = [makeSets(decided, configuration.code), makeSets(tried, packed)];
  const applicationHeight = continues?.applicationHeight ?? 0;
  const setting = { chainId: genesis.chainId, engine, limits, versions, terms, applicationHeight };
  const place = { height: height + 1, time, sets, setsBefore };
  const continueWith = (code: Application) =>
    new TrialChain({ ...setting, application: code }, makeCopy(), { ...place, sets: setsBefore });
  const misfit =
    findMissingStoredVersion(application, stored, decided.rules) ??
    findMigrationMismatch(stored, () => [continueWith(loadInForce()), continueWith(application)], reportProgress);
  if (misfit !== undefined) return { state: "fails", height, because: misfit, corrupts: true };

  const tryLoadInForce = (): Application | undefined => {
    try {
      return loadInForce();
    } catch {
      return undefined;
    }
  };
  let because: string | undefined;
  const unprepared = (error: unknown): void => {
    const isMissing = (Object(error) as { readonly code?: unknown }).code === MIGRATION_MISSING;
    because = isMissing
      ? `every operation and query would fail, because ${getErrorMessage(error)}`
      : `its migration threw ${formatErrorWithLocation(error)}`;
  };
  const chain = new TrialChain({ ...setting, application, unprepared }, copy, place);
  // Trusted code counts no steps, so only the lack of progress ends its endless loop.
  const onStep = application.usedSteps && (() => reportProgress({ phase: "converting", done: 0, total: 0 }));
  const { written, durationMs, longestStepMs, endMs, revisits } = state.watch(stored, () => chain.runUpgrade(onStep));
  const continuesMigration = tried.application === decided.application && readMigrationProgress(stored) !== undefined;
  const revisited = new MisfitList(listsAll);
  for (const [key, value] of revisits)
    if (!equalBytes(value, state.get(key) ?? new Uint8Array(0)))
      revisited.add(describeMisfit(key, "is added by a loop, which then meets it"));
  if (because !== undefined) return { state: "fails", height, because, ...(continuesMigration && { stalls: true }) };

  const from = findActiveVersion(stored, getVersionsInForce(setsBefore, versions, stored).application);
  const { application: version, rules } = tried;
  const context = { height: applicationHeight + height + 1, time, now: time, version, rules };
  const { late: lateRepetitions, ending: endingRepetitions } = compareRepetitions(listWaitingCalls(stored), {
    ...context,
    producers: configuration,
    from: { load: loadInForce, version: from },
    to: { load: () => application, version },
  });
  const [fileInForce, file] = [tryLoadInForce(), application].map((each) => each && findIsolatedCallHandle(each)?.code);
  const runtime = findRuntimeChange(fileInForce, file);
  const report: UpgradeReport = {
    state: "works",
    height,
    durationMs: Math.ceil(durationMs),
    longestStepMs: Math.ceil(longestStepMs),
    collections: copy.countChanges(written.keys()),
    stopMs: Math.ceil(durationMs + COMMIT_TIME_FACTOR * endMs),
    ...(runtime && { runtime }),
    ...(revisited.found.count > 0 && { revisited: revisited.found }),
    ...(lateRepetitions.length > 0 && { lateRepetitions }),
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
    const inForce = tryLoadInForce();
    return inForce && { application: inForce, state: stored, context: { ...context, version: from } };
  };
  const proposed = { application, state, context };
  const onChecked = (collection: string, done: number): void =>
    reportProgress({
      phase: "checking",
      collection,
      done,
      total: copy.countStoredKeys(toCollectionPrefix(collection)),
    });
  const keepsCode = packed === configuration.code;
  const goesBack = task.hasRun === true && from === version && !keepsCode;
  const entryCheck = checkEntries(proposed, findInForce, { onChecked, listsAll, goesBack });
  const histories = application.describe?.(version).versioned?.map(toHistoryName) ?? [];
  const changedEntries = copy.listChangedEntries(histories);
  const declared = application.describe?.(version).losses;
  // The entries may still pass through the migration of the version that serves.
  const storedVersion = from < version && readMigrationProgress(stored)?.phase === "converting" ? from - 1 : from;
  const losses = new LossList(declared?.filter((each) => storedVersion < each.version && each.version <= version));
  const changes = { changed: copy.listChangedCollections(), counts: report.collections, histories };
  const migration = { proposed, stored, from, ...changes, writes: background ? undefined : written.size, onChecked };
  const unchecked = [...entryCheck.unchecked, ...(from < version ? findLostData(migration, losses) : [])];
  if (revisits.size > revisited.found.count)
    unchecked.push("whether a loop of the migration counts entries twice. It meets some that it has added");
  const paged: StateView = {
    get: (key) => stored.get(key),
    range(...bounds) {
      reportProgress({ phase: "checking", done: 0, total: 0 });
      return stored.range(...bounds);
    },
  };
  if (from < version) unchecked.push(...findLostHistories(proposed, paged, findInForce, from, losses));
  findLostRoles(proposed, findInForce(), losses);
  const comparison = {
    proposed,
    loadInForce: findInForce,
    keepsCode,
    stored,
    onProgress: reportProgress,
    listsAll,
    losses,
  };
  const requests = checkApprovalRequests(comparison, from);
  const requestInputs = checkRequestInputs(comparison);
  const codes = { application, chain, loadInForce: tryLoadInForce, continueWith, onProgress: reportProgress };
  const hasCalls = supportsScheduledCalls(application, decided.rules);
  const migrateAgain = (before: StateChanges): TrialState | undefined => {
    let hasThrown = false;
    const again = new TrialChain({ ...setting, application, unprepared: () => (hasThrown = true) }, makeCopy(), place);
    again.copy.preset(before);
    again.runUpgrade(onStep);
    return hasThrown || !runBackgroundMigration(again, reportProgress).ok ? undefined : again.copy;
  };
  if (!keepsCode || from < version) unchecked.push(...findLostReservations(comparison, { ...codes, migrateAgain }));
  const runs = hasCalls ? runWaitingCalls(stored, codes) : { failures: undefined, untried: 0 };
  const calls = hasCalls && checkScheduledCalls(comparison, runs?.failures);
  addEndingRepetitions(endingRepetitions, comparison);
  if (hasCalls && from < version) unchecked.push(...findLostJobs(comparison, from, report.collections));
  if (runs?.untried)
    unchecked.push(
      `whether ${runs.untried} of the waiting calls still succeed. The others have used up the trial's steps`,
    );
  if (requestInputs && report.collections.some(({ deleted }) => deleted > 0))
    unchecked.push("whether the waiting requests need entries that the migration moves or deletes");
  const doubtsCodeInForce = tryLoadInForce() === undefined || mayBeEdited?.() === true;
  const found = {
    ...report,
    ...(background && { background: background.value }),
    entryCheck: { ...entryCheck, unchecked },
    ...(changedEntries.length > 0 && { changedEntries }),
    ...(doubtsCodeInForce && { doubtsCodeInForce }),
    waitingWorkCheck: { steps: !doubtsCodeInForce && runs !== undefined },
    ...calls,
    ...(requests && { requests }),
    ...(requestInputs && { requestInputs }),
    losses: losses.found,
    beginsVersion: from < version,
  };
  const { count, examples } = entryCheck.misfits;
  if (count === 0) return found;
  const remedy = goesBack
    ? "The chain cannot go back to this code, because later code has stored these entries. Propose a fix that accepts them"
    : from === version
      ? "Only a new version converts entries and builds an index again: put your edits aside, run cairn freeze, and bring them back"
      : "Convert these entries in upgradeFrom, or let the schema accept them";
  const rest = count > examples.length ? "; cairn code try --all lists them" : "";
  const misfits = `the stored data does not fit it:${describeMisfits(entryCheck.misfits)}${rest}\n${remedy}`;
  // An operator can force such code, so the report keeps all other findings.
  return { ...found, state: "fails", because: misfits, corrupts: true };
}
