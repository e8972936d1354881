/** Shows the followers, open proposals and approval requests that a proposal would invalidate, and who keeps access. */
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { ProducerDifference } from "../../../chain/producers/producerDifference.ts";
import {
  type Dependents,
  findProposalImpact,
  type AffectedFollower,
  type DependentSources,
  type RetainedAccess,
} from "../../governance/proposalImpact.ts";
import { formatNameOrKey, shortenId } from "../../system/displayText.ts";
import { type ConfirmFlags, printBeforeConfirm } from "../confirm.ts";
import { printError } from "../terminal.ts";
import { formatIndentedFields } from "./formatProposals.ts";

const SUBJECTS = { followers: "followers", proposals: "open proposals", requests: "approval requests" } as const;

/**
 * Prints the followers and open proposals that the proposal would invalidate. It only mentions the approval requests,
 * because it cannot know which of them the new version keeps.
 * @returns the same as a field of the `--json` output; empty if the proposal's changes are unknown
 */
export async function printProposalImpact(
  proposal: ProducerProposal,
  difference: ProducerDifference | undefined,
  sources: DependentSources,
  flags: ConfirmFlags,
): Promise<{ readonly dependents?: Dependents }> {
  if (difference === undefined) return {};
  const dependents = await findProposalImpact(proposal, difference, sources);
  const { followers, keepAccess, proposals, requests, incomplete } = dependents;
  const waiting = "some are waiting; the trial of the upgrade counts those that end";
  const lines = [
    ...followers.map((each) => ["loses access", describeAffectedFollower(each)] as const),
    ...keepAccess.map((each) => ["keeps access", describeRetainedAccess(each)] as const),
    ...proposals.map(({ id, summary }) => ["becomes void", `proposal ${shortenId(id)}: ${summary}`] as const),
    ...(requests.length > 0 ? [["requests", waiting] as const] : []),
    ...incomplete.map((each) => ["unknown", `further ${SUBJECTS[each]} may end, too`] as const),
  ];
  const remedy = followers.some(({ producer }) => producer !== undefined)
    ? "A producer keeps such followers with: cairn followers keep DIR [PRODUCER]\n"
    : "";
  if (lines.length > 0) printBeforeConfirm(`When it takes effect:\n${formatIndentedFields(lines)}\n${remedy}`, flags);
  for (const { key, name } of keepAccess)
    printError(
      `warning: ${formatNameOrKey({ key, name })} can still read and write after this change. To end that, each producer ` +
        `that admits it runs: cairn followers revoke DIR ${key}\nOr the producers propose, also together with this ` +
        `change: --bar ${key}`,
    );
  return { dependents };
}

function describeRetainedAccess({ key, name, admittedBy }: RetainedAccess): string {
  return `${name === "" ? key : `${name} (${shortenId(key)})`}, as a follower admitted by ${admittedBy.join(", ")}`;
}

function describeAffectedFollower({ key, name, producer, hasNewKey }: AffectedFollower): string {
  const follower = `follower ${name === "" ? key : `${name} (${shortenId(key)})`}`;
  if (producer === undefined) return `${follower}, which is barred`;
  return `${follower} of ${producer}${hasNewKey ? ", unless the new key's followers.json admits it" : ""}`;
}
