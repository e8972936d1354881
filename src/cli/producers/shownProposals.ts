/** Formats proposals, and asks the user to confirm an approval. */
import type { ProducerEntry, ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { ProposalSummary, ProposalView } from "../../api/proposals.ts";
import {
  differenceLines,
  differenceSummary,
  type ProducerDifference,
  producerText,
  proposedDifference,
  shortName,
} from "../../../chain/producers/producerDifference.ts";
import type { Producers } from "../../client/answers.ts";
import { type CodeChange, NAME_KINDS } from "../../governance/codeChange.ts";
import type { ConsentSteps, NewConsent } from "../../governance/consent.ts";
import { printable, shortId, timeText } from "../../system/shownText.ts";
import { type AskFlags, confirm, showBeforeAsking } from "../confirm.ts";
import { fields, printError } from "../terminal.ts";

/** Maximum number of closed proposals that `cairn producers` lists. */
const ENDED_SHOWN = 5;

const TRUSTED = "trusted code: it runs with all rights of the node";
const NO_CALLS = "With several producers it has no scheduled calls, and those that wait will fail";

/** Computes what a proposal changes in the node's current producer set. */
export function differenceAt(now: Producers, proposal: ProducerProposal): ProducerDifference {
  const producers = now.producers.map(({ key, name, address }) => ({ key, name, address }));
  const { engine, versions, terms, limits } = now;
  const before = { producers, engine, versions, terms, limits };
  return proposedDifference(before, proposal, now.waiting !== undefined);
}

export function indented(lines: readonly (readonly [string, string])[]): string {
  return fields(lines.map(([label, text]) => [`  ${label}`, printable(text)]));
}

/**
 * @param validUntil the expiry that an approval signs
 * @param openUntil the expiry of the open proposal, which the chain does not know
 */
export function differenceText(difference: ProducerDifference, validUntil?: number, openUntil = validUntil): string {
  const until = validUntil === undefined ? "the producers change" : timeText(validUntil);
  const caveat = validUntil === openUntil ? "" : `, but an approval stays valid until ${until}`;
  const expiry = openUntil === undefined ? [] : [["expires", `${timeText(openUntil)}${caveat}`] as const];
  return `The proposal changes:\n${indented([...differenceLines(difference), ...expiry])}\n`;
}

export function entryCells({ name, key, address }: ProducerEntry): string[] {
  return [printable(name) || "-", key, printable(address) || "-"];
}

/** Describes a proposal's state, to follow the words "proposal ID". */
export function stateText({ state, because = "", missing, expiresAt, transaction }: ProposalView): string {
  switch (state) {
    case "open":
      return `needs ${missingText(missing)}`;
    case "approved":
      return "has enough approvals, and the nodes submit it as soon as the chain can commit";
    case "accepted":
      return `was accepted by the chain${transaction === undefined ? "" : ` in block ${transaction.height}`}`;
    case "withdrawn":
      return "was withdrawn by its proposer";
    case "expired":
      return `expired at ${timeText(expiresAt)}`;
    case "replaced":
      return `is void: ${printable(because)}`;
    case "refused":
      return `was refused by the chain: ${printable(because)}`;
  }
}

function missingText(missing: number): string {
  return `${missing} more ${missing === 1 ? "approval" : "approvals"}`;
}

function namesText(producers: ProposalView["approvedBy"]): string {
  return producers.map(shortName).join(", ") || "nobody";
}

/** Names the producers that have approved a proposal, and those that still may. */
export function approvalLines({ approvedBy, withdrawnBy, undecided }: ProposalView): [string, string][] {
  const lines: [string, string][] = [["approved by", namesText(approvedBy)]];
  if (withdrawnBy.length > 0) lines.push(["withdrawn by", namesText(withdrawnBy)]);
  if (undecided.length > 0) lines.push(["undecided", namesText(undecided)]);
  return lines;
}

export function headline(view: ProposalView): string {
  return printable(`proposal ${shortId(view.id)} of ${producerText(view.proposer)} ${stateText(view)}`);
}

/** Formats the open proposals in full, and a line for each that ended lately. */
export function proposalsText(proposals: readonly ProposalView[]): string {
  const open = proposals.filter(({ state }) => state === "open" || state === "approved");
  const ended = proposals.filter((each) => !open.includes(each)).slice(-ENDED_SHOWN);
  const parts = open.map((view) => {
    const lines = [...differenceLines(view.difference), ...approvalLines(view)];
    return `${headline(view)}\n${indented([...lines, ["expires", timeText(view.expiresAt)]])}`;
  });
  parts.push(open.length === 0 ? "no open proposals" : "To approve a proposal: cairn producers approve ID DIR");
  const endedLine = (view: ProposalView): string =>
    printable(`proposal ${shortId(view.id)} (${differenceSummary(view.difference)}) ${stateText(view)}`);
  if (ended.length > 0) parts.push(ended.map(endedLine).join("\n"));
  return parts.join("\n\n");
}

/** Formats an open proposal in one line of `cairn status`. */
export function summaryText({ id, summary, approvedBy, missing }: ProposalSummary): string {
  const needs = missing === 0 ? "is being submitted" : `needs ${missingText(missing)}`;
  return printable(`${shortId(id)}: ${summary}; approved by ${namesText(approvedBy)}; ${needs}`);
}

function codeChangeText(change: CodeChange): string {
  const reach = change.changesProducers
    ? "the chain's state, and CAN REPLACE THE PRODUCERS without their approval"
    : "only the chain's state";
  const kind = change.isolated ? `is isolated: it reaches ${reach}` : `is ${TRUSTED}`;
  const lines = NAME_KINDS.flatMap((name): [string, string][] => {
    const { added = [], removed = [], changed = [] } = change[name] ?? {};
    return [
      [`new ${name}`, added.join(", ")],
      [`removed ${name}`, removed.join(", ")],
      [`${name} with another input`, changed.join(", ")],
    ];
  }).filter(([, names]) => names !== "");
  const otherwise =
    change.operations === undefined
      ? "  its operations, queries and collections cannot be compared with those in force"
      : "  it has the same operations, queries and collections";
  return `The proposed code ${kind}\n${lines.length > 0 ? indented(lines) : otherwise}\n`;
}

/** Creates the callbacks by which `withConsent` shows the proposed code, and asks for confirmation. */
export function consentSteps(
  dirs: readonly string[],
  flags: AskFlags & { readonly application?: string; readonly key?: string },
  difference: ProducerDifference | undefined,
): Omit<ConsentSteps<unknown>, "check"> {
  const ask = (consent: NewConsent | undefined): Promise<void> => {
    if (consent !== undefined && flags.json !== true)
      printError(
        `cairn: this allows ${consent.dirs.join(", ")} to run the code in ${consent.file}, which is ${TRUSTED}\n${NO_CALLS}`,
      );
    const whose = flags.key ?? `of ${dirs.join(", ")}`;
    return confirm(`Approve this with the key ${whose}?`, "nothing was signed", flags, flags.key !== undefined);
  };
  const show = (change: CodeChange): void => showBeforeAsking(codeChangeText(change), flags);
  return { application: flags.application, difference, show, confirm: ask };
}
