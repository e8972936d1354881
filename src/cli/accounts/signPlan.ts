/** Shows what a command would sign, asks, sends it, and reports what is done and what is still missing. */
import { shortenId } from "../../system/displayText.ts";
import { confirm, printBeforeConfirm } from "../confirm.ts";
import { EXIT, EXIT_BY_KIND, type ExitStatus, toFailure } from "../error.ts";
import { ignoreOutputErrors, print, printError, printJson } from "../terminal.ts";
import { TransactionSubmitter } from "../transactions/submit.ts";
import { type AccountReader, isWaiting, mapConcurrently, type User } from "./accountReader.ts";
import type { Flags } from "./commands.ts";
import { hintAtApprovals, hintAtConfirmations, hintAtRelease } from "./missingApprovals.ts";
import { describeStatus, formatCall, formatCount, toVisibleLine } from "./requestText.ts";
import { sendSteps, type Step, type StepOutcome } from "./sendSteps.ts";

export type SigningFlags = Flags["decline"];

export interface Plan {
  readonly steps: readonly Step[];
  /** The outcomes of what needs no signature, or cannot succeed. */
  readonly settled: readonly StepOutcome[];
}

export async function signPlan(
  reader: AccountReader,
  user: User,
  plan: Plan,
  flags: SigningFlags,
): Promise<ExitStatus> {
  // A closed pipe would otherwise end the command with success, after only some of its calls.
  ignoreOutputErrors();
  const outcomes: StepOutcome[] = [];
  const report = (outcome: StepOutcome): void => {
    outcomes.push(outcome);
    if (!flags.json) print(toVisibleLine(formatOutcome(outcome)));
  };
  plan.settled.forEach(report);
  const { steps } = plan;
  if (steps.length > 0) printBeforeConfirm(formatSteps(user, steps), flags);
  const calls = steps.map(({ operation, input }) => ({ [operation]: input }));
  if (flags.dryRun) {
    if (flags.json) printJson({ signer: user.name, calls, outcomes });
    else print("nothing was signed");
    return computeStatus(outcomes);
  }
  let stopped: ExitStatus | undefined;
  if (steps.length > 0) {
    await confirm(`Sign ${formatCount(steps.length, "call")} as ${user.name}?`, "nothing was signed", flags);
    stopped = await send(reader, steps, flags, report);
  }
  const hints = await listHints(reader, user, outcomes);
  if (flags.json) printJson({ signer: user.name, calls, outcomes, hints });
  else for (const line of [...summarize(outcomes), ...hints]) print(toVisibleLine(line));
  return stopped ?? computeStatus(outcomes);
}

function formatSteps(user: User, steps: readonly Step[]): string {
  const lines = steps.flatMap((step) => [formatCall(step), ...(step.notes ?? []).map((note) => `  ${note}`)]);
  return [`${user.name} signs:`, ...lines.map((line) => `  ${toVisibleLine(line)}`)].join("\n");
}

/** Reports an outcome for every step, also if an error stops the sending. @returns the exit status of that error */
async function send(
  reader: AccountReader,
  steps: readonly Step[],
  flags: SigningFlags,
  report: (outcome: StepOutcome) => void,
): Promise<ExitStatus | undefined> {
  const submitter = await TransactionSubmitter.open({ ...flags, wait: "irreversible" });
  const unsent = new Set(steps);
  let status: ExitStatus | undefined;
  try {
    for await (const [step, outcome] of sendSteps(submitter, steps, reader.hasInbox)) {
      unsent.delete(step);
      report(outcome);
    }
  } catch (error) {
    const failure = toFailure(error);
    if (failure === undefined || unsent.size === steps.length) throw error;
    printError(`cairn: ${toVisibleLine(failure.message)}`);
    status = EXIT_BY_KIND[failure.kind];
  } finally {
    submitter.close();
  }
  for (const { account, request, operation } of unsent) report({ account, request, operation, status: "unsent" });
  return status;
}

const DONE_TEXTS: Readonly<Record<string, string>> = {
  approve: "executed",
  decline: "declined",
  withdrawApproval: "withdrawn",
  retryRelease: "released",
  addAccount: "added",
  setRoles: "roles set",
  confirmRoles: "confirmed",
  replaceKeys: "keys replaced",
  suspendAccount: "suspended",
  liftSuspension: "suspension lifted",
  removeAccount: "removed",
  addKey: "key added",
  removeKey: "key removed",
};

function formatOutcome({
  account,
  request = "",
  operation = "",
  status,
  transaction,
  missing = 0,
  error,
}: StepOutcome): string {
  const why = error === undefined ? "" : `: ${error.message} (${error.code})`;
  const texts = {
    done: `${DONE_TEXTS[operation]}, in transaction ${transaction}`,
    unchanged: "unchanged",
    waiting: `waiting for ${formatCount(missing, "more approval")}${account === undefined ? "" : ` of request ${shortenId(request)}`}`,
    failed: `failed${why}`,
    unknown: `unknown${why}; cairn tx show ${transaction} tells more`,
    unsent: "not sent",
  };
  return `${account ?? shortenId(request)}  ${texts[status]}`;
}

function summarize(outcomes: readonly StepOutcome[]): string[] {
  if (outcomes.length <= 1) return outcomes.length === 0 ? ["there is nothing to sign"] : [];
  const groups = Map.groupBy(outcomes, ({ status }) => status);
  return [Array.from(groups, ([status, { length }]) => `${length} ${status}`).join(", ")];
}

/** Says who has to act next. The outcomes are known by now, so a node that fails only costs these lines. */
async function listHints(reader: AccountReader, user: User, outcomes: readonly StepOutcome[]): Promise<string[]> {
  if (outcomes.some(({ status }) => status === "unknown" || status === "unsent")) return [];
  reader.forgetAccounts();
  const mayNeedMore = ({ status, operation }: StepOutcome) =>
    status === "waiting" || (status === "done" && (operation === "decline" || operation === "withdrawApproval"));
  const names = new Set(outcomes.flatMap(({ account }) => account ?? []));
  try {
    const open = outcomes.filter(mayNeedMore);
    const views = await mapConcurrently(open, ({ request }) => reader.getRequest(request!));
    const outlasting = views.filter((view, index) => isWaiting(view) && open[index]!.operation === "decline");
    const accounts = names.size === 0 ? [] : await reader.listAccounts(user.organisation);
    return [
      ...outlasting.map(
        (view) => `${shortenId(view.request)} has enough other parties, and is ${describeStatus(view)}`,
      ),
      ...views.flatMap((view) => (!isWaiting(view) && view.isUnreleased ? hintAtRelease(view.request) : [])),
      ...(await hintAtApprovals(reader, views.filter(isWaiting))),
      ...(await hintAtConfirmations(
        reader,
        accounts.filter(({ name }) => names.has(name)),
      )),
    ];
  } catch (error) {
    if (toFailure(error) === undefined) throw error;
    return [];
  }
}

function computeStatus(outcomes: readonly StepOutcome[]): ExitStatus {
  const has = (status: StepOutcome["status"]) => outcomes.some((each) => each.status === status);
  if (has("failed")) return EXIT.no;
  if (has("unknown") || has("unsent")) return EXIT.unreachable;
  return has("waiting") ? EXIT.waiting : EXIT.ok;
}
