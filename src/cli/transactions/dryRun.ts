/** `cairn call --dry-run`: shows what an operation would do. */
import type { DryRun } from "../../client/index.ts";
import { oneLine, timeText } from "../../system/shownText.ts";
import { answerOf, type ClientFlags, clientOf } from "../client.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { authorOfFlags, forPeople, type SignerFlags } from "../setup/keyNames.ts";
import { printResult } from "../terminal.ts";

export async function dryRunCommand(operation: object, flags: ClientFlags & SignerFlags): Promise<ExitStatus> {
  const author = authorOfFlags(flags, process.env["CAIRN_KEY"]);
  const client = clientOf(flags);
  const { application } = await answerOf(client.genesis());
  const answer = await answerOf(client.for(application.name).dryRun(operation, { author }));
  printResult(flags, answer, (each) => forPeople(linesOf(each).map(oneLine).join("\n")));
  return answer.ok ? EXIT.ok : EXIT.no;
}

function linesOf(answer: DryRun): string[] {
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
  return [
    ...(waits ?? [success]),
    ...answer.events.map((event) => `emits ${stringify(event)}`),
    ...answer.changes.map(({ collection, key, before, after }) => {
      const entry = `${collection} ${stringify(key)}`;
      if (before === undefined) return `adds ${entry}: ${stringify(after)}`;
      if (after === undefined) return `deletes ${entry}: ${stringify(before)}`;
      return `changes ${entry}: ${stringify(before)} -> ${stringify(after)}`;
    }),
    ...answer.scheduled.map(({ at, operation }) => `schedules ${stringify(operation)} for ${timeText(at)}`),
    ...end,
  ];
}
