/** Judges the trials of an upgrade. Harm refuses the code, and a part that was not checked does so with `--strict`. */
import { FIRST_RUNTIME } from "../../chain/execution/runtimes.ts";
import { SANDBOX_RULES } from "../../chain/versions.ts";
import type { CheckedCalls, Loss, Misfits, UpgradeTrial } from "../api/upgrade.ts";
import { describeMisfits } from "../storage/entries/misfits.ts";
import { toPrintable } from "../system/displayText.ts";
import type { NodeTrialResult, TrialFinding } from "./safetyConcern.ts";

const KEEP_INPUTS =
  "Keep their operations and jobs, and let the schemas give the same values as before: make a new field optional " +
  "without a default, and keep an old shape in a union. Otherwise wait until this work has run, or cancel it.";
const PACK_AGAIN =
  "A file of release 0.8.0 or earlier cannot run the work that a newer file has stored, so pack its sources again with this release.";

const KEEP_RESERVATIONS =
  "If the form or the unit of a reservation changes, or reserve takes more than before, convert the earlier ones with " +
  "convertReservations, and nowhere else. Keep release, and let only it give a reservation back. Declare a field only " +
  "if its other value is right, as with a new fee, or a balance that the migration records. The trial then ignores that field.\n";

const ASK_A_NODE =
  "Name a running node that has the code with --url. If you must sign offline, run cairn code try on a backup, and then give --force.";

const harm = (text: string, remedy: string): TrialFinding => ({ kind: "harm", text, remedy });
const unchecked = (text: string): TrialFinding => ({ kind: "unchecked", text });

/** @param subject the tried code, such as "version 2 of the application" */
export function listTrialFindings(subject: string, trials: readonly NodeTrialResult[]): TrialFinding[] {
  const hasRun = trials.some(({ trial }) => trial !== undefined);
  const complete = listCompleteTrials(trials);
  const all = [
    ...trials.flatMap(({ node, trial, untried }) => {
      if (trial !== undefined) return trial.works ? [] : describeFailure(subject, node, trial);
      const text = `${node} has not tried ${subject}: ${untried}`;
      return hasRun ? unchecked(text) : harm(text, ASK_A_NODE);
    }),
    // The nodes' states may differ by a few blocks, so their counts would contradict each other.
    ...(complete.map((trial) => listHarm(subject, trial)).find((found) => found.length > 0) ?? []),
    ...trials.flatMap(({ node, trial }) => (trial ? listUnchecked(node, trial).map(unchecked) : [])),
  ];
  return [...new Map(all.map((each) => [each.text, each])).values()];
}

/** Lists the trials that have run to their end, also those with unfit entries. That of the newest state comes first. */
export function listCompleteTrials(trials: readonly NodeTrialResult[]): UpgradeTrial[] {
  return trials
    .flatMap(({ trial }) => (trial?.works === true || trial?.entryCheck !== undefined ? trial : []))
    .sort((a, b) => (b.height ?? 0) - (a.height ?? 0));
}

function describeFailure(subject: string, node: string, trial: UpgradeTrial): TrialFinding {
  const effect = trial.unfit
    ? `Its transactions may fail from version ${SANDBOX_RULES} of the rules on`
    : trial.stalls
      ? "The migration would wait for corrected code"
      : trial.corrupts
        ? "Operations and queries could get wrong values, or miss entries"
        : "The chain would skip this version permanently";
  return harm(`${node}: ${subject} fails its trial: ${trial.because ?? ""}`, `${effect}.`);
}

function listHarm(subject: string, trial: UpgradeTrial): TrialFinding[] {
  const { requestInputs, waitingCalls, failedCalls, entryCheck } = trial;
  /** `#` in `what` stands for the number of the faults. */
  const list = (found: Misfits | undefined, what: string, remedy: string): TrialFinding[] =>
    found?.count ? [harm(`${subject} ${what.replace("#", `${found.count}`)}:${describeMisfits(found)}`, remedy)] : [];
  const keep = trial.runtime?.to === FIRST_RUNTIME.release ? PACK_AGAIN : KEEP_INPUTS;
  const listRefused = (calls: CheckedCalls | undefined, what: string): TrialFinding[] => {
    const { count = 0, refused = 0, examples = [] } = calls ?? {};
    const lines = examples.map(({ key, message }) => `${key}: ${message}`);
    return list({ count: refused, examples: lines }, `refuses # of ${count} ${what}`, keep);
  };
  const losses = (trial.losses ?? listLossesOfEarlierNode(trial)).filter(({ isDeclared }) => !isDeclared);
  const lost = { count: losses.length, examples: losses.map(({ text }) => text) };
  const advice = losses.some(({ kind }) => kind === "reservations") ? KEEP_RESERVATIONS : "";
  return [
    ...listRefused(waitingCalls, "waiting calls and jobs, which would fail when they are due"),
    ...list(requestInputs?.ending, "cannot run # of the waiting requests", keep),
    ...list(
      requestInputs?.changed,
      "would run # of the waiting requests with another input than the approved one",
      keep,
    ),
    ...list(
      waitingCalls?.ending,
      "cannot run at least # of the waiting calls and jobs, so they would fail when they are due",
      keep,
    ),
    ...list(
      waitingCalls?.changed,
      "would run # of the waiting calls and jobs with another input than the scheduled one",
      keep,
    ),
    ...listRefused(failedCalls, "failed calls and jobs, so a retry would fail, too"),
    ...list(
      failedCalls?.ending,
      "changes the input of # of the failed calls and jobs, so a retry would fail, too",
      keep,
    ),
    ...list(
      failedCalls?.changed,
      "would retry # of the failed calls and jobs with another input than the scheduled one",
      keep,
    ),
    ...list(
      trial.revisited,
      "has a migration that converts # of the entries twice",
      "Read the old entries before you write, as in: for (const [key, value] of [...totals.entries()])",
    ),
    ...list(
      entryCheck?.tolerated,
      "has a schema that # of the stored entries do not fit",
      "Convert these entries, or let the schema accept them.",
    ),
    ...list(
      entryCheck?.newerFields,
      "ran before, and lacks fields that # of the entries have got since",
      "An operation that replaces such an entry would lose the field. Propose a fix that keeps it in the schema.",
    ),
    ...list(lost, "loses", advice + describeDeclaration(losses, trial)),
  ];
}

/** A node of release 0.8.0 reports these losses in other fields, and runs no code that can declare them. */
function listLossesOfEarlierNode({ vanishedFields = [], requests }: UpgradeTrial): Loss[] {
  const fields = vanishedFields.filter(({ alone }) => alone > 0).map((each) => `${each.collection}.${each.field}`);
  return Object.entries({ fields, requests: Object.keys(requests?.ending ?? {}) }).flatMap(([kind, names]) =>
    names.map((name) => ({ kind, name, isDeclared: false, text: `the ${kind} ${name}` })),
  );
}

function describeDeclaration(losses: readonly Loss[], { beginsVersion }: UpgradeTrial): string {
  const lists = Map.groupBy(losses, ({ kind }) => kind)
    .entries()
    .map(([kind, all]) => `${kind}: [${all.map(({ name }) => JSON.stringify(name)).join(", ")}]`);
  const where =
    beginsVersion === false
      ? "Only a new version can declare a loss. If it is intended, put your edits aside, run cairn freeze, bring them back, and add"
      : "If the loss is intended, add";
  return `${where} this to the third argument of upgradeFrom, and pack the code again:\n  ${toPrintable(`{ loses: { ${[...lists].join(", ")} } }`)}`;
}

function listUnchecked(node: string, trial: UpgradeTrial): string[] {
  const { entryCheck, waitingWorkCheck, doubtsCodeInForce, failedCalls } = trial;
  // A working trial without an estimate has had no other code to run.
  if (trial.unfit || (trial.works && trial.stopMs === undefined)) return [];
  if (entryCheck === undefined || waitingWorkCheck === undefined)
    return [`Not checked by ${node}: the entries and the waiting work. Its trial has ended early.`];
  const { withoutSchema } = entryCheck;
  return [
    doubtsCodeInForce &&
      `Not checked by ${node}: whether the code reads the stored entries and the waiting work as before. ` +
        "The code in force is missing, or its source files may be edited, so compare the schemas and their defaults by hand.",
    trial.losses === undefined && `Not checked by ${node}: lost entries, histories and roles. Upgrade that node.`,
    withoutSchema.length > 0 && `Not checked, for lack of a schema: the values of ${withoutSchema.join(", ")}.`,
    ...entryCheck.unchecked.map((what) => `Not checked: ${what}.`),
    !waitingWorkCheck.steps &&
      !doubtsCodeInForce &&
      `Not checked by ${node}: the steps and the success of the waiting calls, because a migration is under way, or calls are overdue.`,
    failedCalls &&
      failedCalls.checked < failedCalls.count &&
      `Not checked: ${failedCalls.count - failedCalls.checked} of the failed calls and jobs.`,
  ].flatMap((line) => (typeof line === "string" ? toPrintable(line) : []));
}
