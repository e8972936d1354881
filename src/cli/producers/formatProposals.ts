/** Formats proposals. */
import type { ProducerEntry, ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { ProposalSummary, ProposalView } from "../../api/proposals.ts";
import {
  formatDifferenceLines,
  summarizeDifference,
  type ProducerDifference,
  formatProducer,
  diffProposal,
  formatShortName,
} from "../../../chain/producers/producerDifference.ts";
import type { Producers } from "../../client/responseGuards.ts";
import { toPrintable, shortenId, formatUtcTime } from "../../system/displayText.ts";
import { formatFields } from "../terminal.ts";

/** Maximum number of closed proposals that `cairn producers` lists. */
const CLOSED_SHOWN_MAX = 5;

/** Computes what a proposal changes in the node's current producer set. */
export function computeProposalDiff(now: Producers, proposal: ProducerProposal): ProducerDifference {
  const producers = now.producers.map(({ key, name, address }) => ({ key, name, address }));
  const { engine, versions, terms, limits } = now;
  const before = { producers, engine, versions, terms, limits };
  return diffProposal(before, proposal, now.waiting !== undefined);
}

export function formatIndentedFields(lines: readonly (readonly [string, string])[]): string {
  return formatFields(lines.map(([label, text]) => [`  ${label}`, toPrintable(text)]));
}

/**
 * Formats a proposal's changes and its expiry.
 * @param validUntil the signed expiry time, until which approvals stay valid
 * @param openUntil the time at which nodes close the proposal; the chain does not enforce it
 */
export function formatProposalDiff(
  difference: ProducerDifference,
  validUntil?: number,
  openUntil = validUntil,
): string {
  const until = validUntil === undefined ? "the producers change" : formatUtcTime(validUntil);
  const caveat = validUntil === openUntil ? "" : `, but an approval stays valid until ${until}`;
  const expiry = openUntil === undefined ? [] : [["expires", `${formatUtcTime(openUntil)}${caveat}`] as const];
  return `The proposal changes:\n${formatIndentedFields([...formatDifferenceLines(difference), ...expiry])}\n`;
}

export function toProducerCells({ name, key, address }: ProducerEntry): string[] {
  return [toPrintable(name) || "-", key, toPrintable(address) || "-"];
}

/** Describes a proposal's state, to follow the words "proposal ID". */
export function describeProposalState({ state, because = "", missing, expiresAt, transaction }: ProposalView): string {
  switch (state) {
    case "open":
      return `needs ${formatMissingApprovals(missing)}`;
    case "approved":
      return "has enough approvals, and the nodes submit it as soon as the chain can commit";
    case "accepted":
      return `was accepted by the chain${transaction === undefined ? "" : ` in block ${transaction.height}`}`;
    case "withdrawn":
      return "was withdrawn by its proposer";
    case "expired":
      return `expired at ${formatUtcTime(expiresAt)}`;
    case "replaced":
      return `is void: ${toPrintable(because)}`;
    case "refused":
      return `was refused by the chain: ${toPrintable(because)}`;
  }
}

function formatMissingApprovals(missing: number): string {
  return `${missing} more ${missing === 1 ? "approval" : "approvals"}`;
}

function formatProducerNames(producers: ProposalView["approvedBy"]): string {
  return producers.map(formatShortName).join(", ") || "nobody";
}

/** Lists the producers that have approved a proposal, have withdrawn, or are undecided, as output fields. */
export function listApprovalFields({ approvedBy, withdrawnBy, undecided }: ProposalView): [string, string][] {
  const lines: [string, string][] = [["approved by", formatProducerNames(approvedBy)]];
  if (withdrawnBy.length > 0) lines.push(["withdrawn by", formatProducerNames(withdrawnBy)]);
  if (undecided.length > 0) lines.push(["undecided", formatProducerNames(undecided)]);
  return lines;
}

export function formatProposalHeadline(view: ProposalView): string {
  return toPrintable(
    `proposal ${shortenId(view.id)} of ${formatProducer(view.proposer)} ${describeProposalState(view)}`,
  );
}

/** Formats the open proposals in full, and each recently closed proposal in one line. */
export function formatProposals(proposals: readonly ProposalView[]): string {
  const open = proposals.filter(({ state }) => state === "open" || state === "approved");
  const ended = proposals.filter((each) => !open.includes(each)).slice(-CLOSED_SHOWN_MAX);
  const parts = open.map((view) => {
    const lines = [...formatDifferenceLines(view.difference), ...listApprovalFields(view)];
    return `${formatProposalHeadline(view)}\n${formatIndentedFields([...lines, ["expires", formatUtcTime(view.expiresAt)]])}`;
  });
  parts.push(open.length === 0 ? "no open proposals" : "To approve a proposal: cairn producers approve ID DIR");
  const endedLine = (view: ProposalView): string =>
    toPrintable(
      `proposal ${shortenId(view.id)} (${summarizeDifference(view.difference)}) ${describeProposalState(view)}`,
    );
  if (ended.length > 0) parts.push(ended.map(endedLine).join("\n"));
  return parts.join("\n\n");
}

/** Formats an open proposal in one line of `cairn status`. */
export function formatProposalSummary({ id, summary, approvedBy, missing }: ProposalSummary): string {
  const needs = missing === 0 ? "is being submitted" : `needs ${formatMissingApprovals(missing)}`;
  return toPrintable(`${shortenId(id)}: ${summary}; approved by ${formatProducerNames(approvedBy)}; ${needs}`);
}
