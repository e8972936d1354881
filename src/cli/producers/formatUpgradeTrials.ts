/** Formats the results of an upgrade's trial runs. */
import type { BackgroundTrial, ChangedEntry, CheckedCalls, EntryCheck, UpgradeTrial } from "../../api/upgrade.ts";
import type { NodeTrialResult } from "../../governance/safetyConcern.ts";
import { describeLateRepetition } from "../../node/trial/lateRepetitions.ts";
import { describeMisfits } from "../../node/trial/misfits.ts";
import { toPrintable } from "../../system/displayText.ts";
import { formatTable } from "../terminal.ts";

const CHANGES_HEADER = ["COLLECTION", "ADDED", "CHANGED", "DELETED", "TRIED BY", "BLOCK", "TIME"];
const BACKGROUND_HEADER = ["COLLECTION", "ENTRIES", "TRIED", "TRIED BY", "BLOCK"];

/**
 * Formats the results of an upgrade's dry runs as lines of text.
 * @param subject the tested version, such as "version 2 of the application"
 */
export function describeUpgradeTrials(subject: string, trials: readonly NodeTrialResult[]): string[] {
  const working = trials.flatMap(({ trial }) => (trial?.works === true ? trial : []));
  const changes = trials.flatMap(listCollectionChangeRows);
  const stopMs = Math.max(0, ...working.map((trial) => trial.stopMs ?? 0));
  const [slowest] = working.flatMap(({ background }) => background ?? []).sort((a, b) => b.totalMs - a.totalMs);
  const { waitingCalls, failedCalls, requests, lateRepetitions = [] } = working[0] ?? {};
  const changedEntries = trials.find(({ trial }) => trial?.changedEntries !== undefined)?.trial?.changedEntries;
  return [
    changes.length > 0 && `${subject} would change\n${formatTable(CHANGES_HEADER, changes)}`,
    stopMs >= 1_000 && `All writes stop for about ${describeDuration(stopMs)} while the nodes migrate.`,
    slowest &&
      `${subject} would migrate in the background\n${formatTable(BACKGROUND_HEADER, trials.flatMap(listBackgroundMigrationRows))}`,
    ...(slowest ? describeBackgroundMigration(slowest) : []),
    changedEntries && `The first entries that change:${changedEntries.map(describeChangedEntry).join("")}`,
    ...new Set(trials.flatMap(describeEntryCheck)),
    waitingCalls && describeAcceptedCalls("Scheduled calls and jobs that wait", waitingCalls),
    ...lateRepetitions.map((each) => toPrintable(describeLateRepetition(each))),
    failedCalls && describeAcceptedCalls("Failed calls and jobs", failedCalls),
    requests && describeAffectedRequests(requests),
  ].filter((line) => typeof line === "string");
}

export function describeRejectedCalls(subject: string, kind: "waiting" | "failed", calls: CheckedCalls): string {
  const { count, checked, refused, examples } = calls;
  const harm = kind === "waiting" ? "which would fail when they are due" : "so a retry would fail, too";
  const share = `${checked < count ? "at least " : ""}${refused} of ${count}`;
  const lines = examples.map(({ key, message }) => `\n  ${toPrintable(`${key}: ${message}`)}`);
  return `${subject} refuses ${share} ${kind} calls and jobs, ${harm}:${lines.join("")}`;
}

function describeChangedEntry({ collection, key, before = "none", after = "none" }: ChangedEntry): string {
  const lines = [`${collection} ${JSON.stringify(key)}`, `  before  ${before}`, `  after   ${after}`];
  return lines.map((line) => `\n  ${toPrintable(line)}`).join("");
}

/** Says what a node has checked in the stored data, and what it has left out. */
function describeEntryCheck({ node, trial }: NodeTrialResult): string[] {
  if (trial?.entryCheck === undefined)
    return trial?.stopMs === undefined
      ? []
      : [`Not checked by ${node}: the stored entries. Its release is 0.6.0 or older.`];
  const { collections, withoutSchema, unchecked, earlierMisfits } = trial.entryCheck;
  const checked = collections.filter(({ entries, schema, indexes }) => entries > 0 && (schema || indexes.length > 0));
  return [
    checked.length > 0 &&
      `Checked all stored entries of ${toPrintable(checked.map(describeCheckedCollection).join(", "))}.`,
    withoutSchema.length > 0 &&
      `Not checked, for lack of a schema: the values of ${toPrintable(withoutSchema.join(", "))}.`,
    ...unchecked.map((what) => `Not checked: ${toPrintable(what)}.`),
    earlierMisfits.count > 0 && `These faults exist under the code in force, too:${describeMisfits(earlierMisfits)}`,
  ].filter((line) => typeof line === "string");
}

function describeCheckedCollection({ name, entries, schema, indexes }: EntryCheck["collections"][number]): string {
  const against = [schema && "schema", indexes.length > 0 && "indexes"].filter(Boolean).join(" and ");
  return `${name} (${entries}, ${against})`;
}

function describeBackgroundMigration({ switchMs, totalMs, counted, collections }: BackgroundTrial): string[] {
  const about = (ms: number): string => `${counted ? "about" : "more than"} ${describeDuration(ms)}`;
  const isSampled = collections.some(({ entries, tried }) => tried < entries);
  return [
    `Writes go on. The migration takes ${about(totalMs)} on an idle chain, and longer on a busy one.`,
    switchMs > 0 && `The old version serves for ${about(switchMs)} of that, until all entries are checked and indexed.`,
    isSampled && "The trial took samples. If another entry throws, the migration waits for corrected code.",
  ].filter((line) => typeof line === "string");
}

function describeAcceptedCalls(title: string, { count, checked, refused }: CheckedCalls): string {
  const unchecked = checked < count ? `, and ${count - checked} were not checked` : "";
  return `${title}: the code accepts ${checked - refused} of ${count}${unchecked}.`;
}

function describeAffectedRequests(requests: NonNullable<UpgradeTrial["requests"]>): string | undefined {
  const { ending, outlasting, partiesChecked, counted } = requests;
  if (Object.keys({ ...ending, ...outlasting }).length === 0) return undefined;
  const title = counted ? "Waiting requests" : "Waiting requests, as far as they were counted";
  const proviso = partiesChecked ? "" : " if their parties stay the same";
  const remedy = Object.keys(ending).length > 0 ? "\nThe application can keep requests with keepRequests." : "";
  return `${title}: ${formatCountsByOperation(ending)} would end, and ${formatCountsByOperation(outlasting)} would outlast the upgrade${proviso}.${remedy}`;
}

function formatCountsByOperation(byOperation: Readonly<Record<string, number>>): string {
  const all = Object.entries(byOperation);
  const parts = all.map(([operation, count]) => `${toPrintable(operation)}: ${count}`);
  return all.length === 0 ? "none" : `${all.reduce((sum, [, count]) => sum + count, 0)} (${parts.join(", ")})`;
}

function describeDuration(ms: number): string {
  return ms < 120_000 ? `${Math.ceil(ms / 1_000)} s` : `${Math.round(ms / 60_000)} min`;
}

function listCollectionChangeRows({ node, trial }: NodeTrialResult): string[][] {
  const { collections = [], height = 0, durationMs = 0 } = trial ?? {};
  return collections.map(({ name, added, changed, deleted }) =>
    [name, added, changed, deleted, node, height, `${(durationMs / 1000).toFixed(1)} s`].map(String),
  );
}

function listBackgroundMigrationRows({ node, trial }: NodeTrialResult): string[][] {
  const { collections = [], counted = true } = trial?.background ?? {};
  return collections.map(({ name, entries, tried }) =>
    [toPrintable(name), counted ? entries : `${entries} or more`, tried, node, trial?.height ?? 0].map(String),
  );
}
