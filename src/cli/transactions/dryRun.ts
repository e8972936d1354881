/** `cairn call --dry-run`: shows what an operation would do. */
import { describeFailedApprovals } from "../../application/approvalRequestSteps.ts";
import type { DryRun } from "../../client/index.ts";
import { escapeForSingleLine, formatUtcTime } from "../../system/displayText.ts";
import { createCliClient } from "../client.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { parseTime } from "../input.ts";
import { readAuthorFromFlags, replaceKeysWithNamesOnTty } from "../setup/keyNames.ts";
import { printResult } from "../terminal.ts";
import type { Flags } from "./commands.ts";

export async function dryRunCommand(operation: object, flags: Flags["call"]): Promise<ExitStatus> {
  const { scheduled, idempotencyKey } = flags;
  const time = flags.time === undefined ? undefined : parseTime("--time", flags.time);
  const author = scheduled ? undefined : readAuthorFromFlags(flags, process.env["CAIRN_KEY"]);
  const client = createCliClient(flags);
  const { application } = await client.genesis();
  const answer = await client.for(application.name).dryRun(operation, { author, scheduled, time, idempotencyKey });
  printResult(flags, answer, (each) =>
    replaceKeysWithNamesOnTty(formatDryRun(each).map(escapeForSingleLine).join("\n")),
  );
  if (!answer.ok || describeFailedApprovals(answer).length > 0) return EXIT.no;
  return answer.waiting === undefined ? EXIT.ok : EXIT.waiting;
}

function formatDryRun(answer: DryRun): string[] {
  const { stringify } = JSON;
  const steps = answer.steps === null ? "" : `, ${answer.steps} steps`;
  const end = [
    ...(answer.warning === undefined ? [] : [`warning: ${answer.warning}`]),
    `nothing was submitted (state of block ${answer.height}${steps})`,
  ];
  if (!answer.ok) return [`it would fail: ${answer.error.message} (${answer.error.code})`, ...end];
  const success =
    answer.result === undefined ? "it would succeed" : `it would succeed with ${stringify(answer.result)}`;
  const waits = answer.waiting?.map(({ operation }) => `it would wait for approvals: ${operation} was not tried`);
  return [...(waits ?? [success]), ...describeFailedApprovals(answer), ...formatEffects(answer), ...end];
}

/** Returns a line for each event, changed entry and scheduled call of a dry run. */
export function formatEffects(answer: Pick<DryRun, "events" | "changes" | "scheduled">): string[] {
  const { stringify } = JSON;
  return [
    ...answer.events.map((event) => `emits ${stringify(event)}`),
    ...answer.changes.map(({ collection, key, before, after, oldForm }) => {
      const entry = `${collection} ${stringify(key)}`;
      if (before === undefined) return `adds ${entry}: ${stringify(after)}`;
      const stored = stringify(before) + (oldForm ? " (in the previous version's form)" : "");
      if (after === undefined) return `deletes ${entry}: ${stored}`;
      return `changes ${entry}: ${stored} -> ${stringify(after)}`;
    }),
    ...answer.scheduled.map(({ at, operation }) => `schedules ${stringify(operation)} for ${formatUtcTime(at)}`),
  ];
}
