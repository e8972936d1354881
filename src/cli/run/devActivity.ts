/** Prints the transactions of a development chain, and the errors of its application. */
import {
  describeFailedApprovals,
  formatRequestStepLine,
  readWaitingRequests,
  requestStepsOf,
} from "../../application/approvalRequestSteps.ts";
import { describeRequestCall } from "../../application/requestCallText.ts";
import type { Activity } from "../../devnet/nodeActivity.ts";
import { elideCiphertext, toPrintable } from "../../system/displayText.ts";
import { replaceKeysWithNames } from "../setup/keyNames.ts";
import { colourize, print } from "../terminal.ts";

export async function printActivity(chain: string | undefined, activities: AsyncIterable<Activity>): Promise<void> {
  for await (const activity of activities)
    for (const line of formatActivity(activity)) print(`${chain === undefined ? "" : `${chain}: `}${line}`);
}

function formatActivity(activity: Activity): string[] {
  if (activity.kind === "error") return [colourize("red", toPrintable(activity.text))];
  if (activity.kind === "warning") return [colourize("yellow", toPrintable(activity.text))];
  const { operations, receipt, author, authorName } = activity;
  const hasFailed = (typeof receipt === "object" && !receipt.ok) || describeFailedApprovals(receipt).length > 0;
  const endings = requestStepsOf(receipt).flatMap((step) =>
    step.status === "waiting" || step.status === "executed"
      ? []
      : `${colourize(step.isUnreleased ? "red" : "yellow", "ended ")} ${toPrintable(formatRequestStepLine(step))}`,
  );
  // The chain's own calls for requests matter only by their endings and failures.
  const call = describeRequestCall([operations].flat()[0]);
  if (call !== undefined && !hasFailed) return endings;
  const success = readWaitingRequests(receipt).waiting === undefined ? colourize("green", "done  ") : "waiting";
  const verdict = hasFailed ? colourize("red", "failed") : success;
  const texts = [operations, receipt, author].map((value) =>
    replaceKeysWithNames(toPrintable(elideCiphertext(JSON.stringify(value) ?? ""))),
  );
  const [what, outcome = "", by = ""] = texts;
  const signer = [...(authorName ? [toPrintable(authorName)] : []), ...(by.startsWith("@") ? [by] : [])];
  const does = call === undefined ? what : `to ${toPrintable(call)}`;
  return [[verdict, ...signer, does, colourize("dim", outcome)].join(" "), ...endings];
}
