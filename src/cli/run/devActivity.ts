/** Prints the transactions of a development chain, and the errors of its application. */
import { readWaitingRequests } from "../../application/approvalRequestSteps.ts";
import type { Activity } from "../../devnet/nodeActivity.ts";
import { elideCiphertext, toPrintable } from "../../system/displayText.ts";
import { replaceKeysWithNames } from "../setup/keyNames.ts";
import { colourize, print } from "../terminal.ts";

export async function printActivity(chain: string | undefined, activities: AsyncIterable<Activity>): Promise<void> {
  for await (const activity of activities)
    print(`${chain === undefined ? "" : `${chain}: `}${formatActivity(activity)}`);
}

function formatActivity(activity: Activity): string {
  if (activity.kind === "error") return colourize("red", toPrintable(activity.text));
  if (activity.kind === "warning") return colourize("yellow", toPrintable(activity.text));
  const { operations, receipt, author, authorName } = activity;
  const success = readWaitingRequests(receipt).waiting === undefined ? colourize("green", "done  ") : "waiting";
  const verdict = typeof receipt !== "object" || receipt.ok ? success : colourize("red", "failed");
  const texts = [operations, receipt, author].map((value) =>
    replaceKeysWithNames(toPrintable(elideCiphertext(JSON.stringify(value) ?? ""))),
  );
  const [what, outcome = "", by = ""] = texts;
  const signer = [...(authorName ? [toPrintable(authorName)] : []), ...(by.startsWith("@") ? [by] : [])];
  return [verdict, ...signer, what, colourize("dim", outcome)].join(" ");
}
