/** `cairn producers approve`, `withdraw` and `save`, which act on an existing proposal. */
import { existsSync } from "node:fs";
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { ProposalView } from "../../api/proposals.ts";
import type { Signer } from "../../directory/signing/signer.ts";
import type { Asked } from "../../governance/checks.ts";
import { withConsent, withdrawConsent } from "../../governance/consent.ts";
import { engineOf, factsOf, toleranceText } from "../../governance/engine.ts";
import { approved, readProposal, requireReplaceable, writeProposal } from "../../governance/proposalFile.ts";
import { findProposal, isProposalId, publish } from "../../governance/published.ts";
import { requireDeciding, signedBy, signersFor } from "../../governance/signer.ts";
import { signerOf } from "../../../consensus/replica/gossip/proposalBoard.ts";
import {
  approvalsIn,
  isLive,
  withApprovals,
  withWithdrawal,
} from "../../../consensus/replica/gossip/signedProposal.ts";
import { shortId } from "../../system/shownText.ts";
import { type ClientFlags, clientOf, type WithAnyNode } from "../client.ts";
import { showBeforeAsking } from "../confirm.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { type SignerFlags, signerOfFlags } from "../setup/keyNames.ts";
import { print, printError, printResult } from "../terminal.ts";
import { ask, checkProposal, tryUpgrade } from "./checks.ts";
import type { Flags } from "./commands.ts";
import { answeringNode, fileDifference, wholeProposalText } from "./fileDifference.ts";
import { awaitSubmitted } from "./outcome.ts";
import { askingOwnNode } from "./ownNode.ts";
import { showDependents } from "./shownDependents.ts";
import { approvalLines, consentSteps, differenceAt, differenceText, headline, indented } from "./shownProposals.ts";

export type ApproveFlags = WithAnyNode<Flags["approve"]>;

export function producersApproveCommand(proposal: string, dir: string, flags: ApproveFlags): Promise<ExitStatus> {
  const isId = isProposalId(proposal) && !existsSync(proposal);
  return isId ? approvePublished(proposal, dir, flags) : approveFile(proposal, dir, flags);
}

/** A proposal that was fetched from a node, with the key that signs for the operator. */
interface Found {
  readonly asked: Asked;
  readonly key: Signer;
  readonly view: ProposalView;
  readonly proposal: ProducerProposal;
}

function signerFor(dir: string, chainId: string, flags: SignerFlags): Signer {
  return signersFor([dir], chainId, signerOfFlags(flags))[0] as Signer;
}

async function find(id: string, dir: string, flags: ClientFlags & SignerFlags): Promise<Found> {
  const client = clientOf(flags);
  const { chainId } = await client.status();
  const key = signerFor(dir, chainId, flags);
  const found = await findProposal(client, chainId, id);
  return { asked: await ask(flags, dir), key, ...found };
}

/** Throws CliError 1 unless the proposal is open, and the key is among those that decide about it. */
function requireSay({ asked, key, view }: Found, dir: string, flags: SignerFlags): void {
  if (!isLive(view)) throw new CliError(EXIT.no, headline(view));
  requireDeciding([key], asked.now);
  const deciding = [...view.approvedBy, ...view.withdrawnBy, ...view.undecided];
  if (!deciding.some((each) => signerOf(each) === key.publicKey))
    throw new CliError(
      EXIT.no,
      flags.key === undefined
        ? `the key of ${dir} is not a current producer, so it cannot approve`
        : `--key ${flags.key} decides for no current producer; cairn producers lists the governance keys`,
    );
}

async function approvePublished(id: string, dir: string, given: ApproveFlags): Promise<ExitStatus> {
  if (given.out !== undefined) throw new CliError(EXIT.usage, "--out is for a file; cairn producers save writes one");
  const flags = await askingOwnNode([dir], given);
  const found = await find(id, dir, flags);
  const { asked, key, view, proposal } = found;
  const { client, status, now } = asked;
  const { json } = flags;
  if (json !== true && (isLive(view) || view.state === "accepted")) print(headline(view));
  const steps = consentSteps([dir], flags, view.difference);
  if (view.state === "approved" || view.state === "accepted") {
    // The chain needs no further approval, but this node still needs its operator's consent to the code.
    if (proposal.code !== undefined) await withConsent(proposal, [dir], { ...steps, check: () => Promise.resolve({}) });
    return awaitSubmitted({ asked, proposal, told: { difference: view.difference }, json }, view);
  }
  requireSay(found, dir, flags);
  if (view.withdrawnBy.some((each) => signerOf(each) === key.publicKey))
    throw new CliError(EXIT.no, `${dir} has permanently withdrawn from this proposal; propose the change again`);
  if (now.change !== null || now.config !== proposal.base || now.changes !== proposal.changesBefore)
    throw new CliError(EXIT.no, "a change of the producers is in progress; see cairn producers");
  const difference = differenceAt(now, proposal);
  showBeforeAsking(differenceText(difference, proposal.expiresAt, view.expiresAt), flags);
  const shown = await showDependents(proposal, difference, { client, dir }, flags);
  const check = () => checkProposal(proposal, asked, [dir], flags);
  const told = { ...(await withConsent(proposal, [dir], { ...steps, difference, check })), difference, ...shown };
  const { approvals } = await signedBy(key, (each) =>
    approved({ chainId: status.chainId, proposal, approvals: [] }, each),
  );
  const after = await publish(client, withApprovals(view.signed, approvals));
  if (after.state !== "open") return awaitSubmitted({ asked, proposal, told, json }, after);
  const content = { status: "approvals missing", ...tallyOf(after), ...told };
  return printResult(flags, content, () => `approved; ${headline(after)}\n${indented(approvalLines(after))}`);
}

/** The approvals of a proposal as fields of the printed JSON. */
function tallyOf({ id, approvedBy, needed, undecided }: ProposalView): object {
  return { proposal: id, approvals: { have: approvedBy.length, needed }, open: undecided.map(({ key }) => key) };
}

/** Signs a proposal file offline. The approval takes effect only when somebody submits the file. */
async function approveFile(file: string, dir: string, flags: ApproveFlags): Promise<ExitStatus> {
  if (flags.out !== undefined) requireReplaceable(flags.out);
  const read = readProposal(file);
  const { chainId, proposal } = read;
  const key = signerFor(dir, chainId, flags);
  const client = await answeringNode(dir, flags);
  const { before, difference } = (await fileDifference(proposal, dir, client)) ?? {};
  if (before !== undefined) requireDeciding([key], before);
  showBeforeAsking(difference ? differenceText(difference, proposal.expiresAt) : wholeProposalText(proposal), flags);
  const shown = await showDependents(proposal, difference, { client, dir }, flags);
  const engine = engineOf(proposal);
  if (engine !== undefined) printError(`cairn: ${toleranceText(proposal.producers, engine)}`);
  const tried = await withConsent(proposal, [dir], {
    ...consentSteps([dir], flags, difference),
    check: () => tryUpgrade(proposal, dir, flags),
  });
  const signed = await signedBy(key, (each) => approved(read, each));
  const out = flags.out ?? file;
  writeProposal(out, signed);
  const approvals = signed.approvals.map(({ producer }) => producer);
  const told = { ...factsOf(proposal.producers, engine), ...tried, ...shown };
  return printResult(flags, { file: out, approvals, ...told, difference: difference ?? null }, () =>
    [
      `approved: this set in place of ${shortId(proposal.base)}, on chain ${shortId(chainId)}`,
      `${out} has ${approvals.length} approval(s): pass it on, or submit it with:`,
      `  cairn producers propose --approve ${out}`,
    ].join("\n"),
  );
}

export async function producersWithdrawCommand(
  id: string,
  dir: string,
  given: ClientFlags & SignerFlags,
): Promise<ExitStatus> {
  const flags = await askingOwnNode([dir], given);
  const found = await find(id, dir, flags);
  const { asked, key, view, proposal } = found;
  if (view.state === "accepted" && asked.now.waiting !== undefined) {
    const remedy = "To cancel the waiting change: cairn producers propose DIR --cancel-waiting";
    throw new CliError(EXIT.no, `${headline(view)}\n${remedy}`);
  }
  if (view.state !== "withdrawn") requireSay(found, dir, flags);
  const withdrawal = await signedBy(key, (each) => withWithdrawal(asked.status.chainId, view.signed, each));
  const after = view.state === "withdrawn" ? view : await publish(asked.client, withdrawal);
  if (after.state === "accepted") throw new CliError(EXIT.no, `too late: ${headline(after)}`);
  if (proposal.code !== undefined) await withdrawConsent(dir, key.publicKey, proposal.code, asked);
  const until = proposal.expiresAt === undefined ? "the producers change" : "it expires or the producers change";
  const caveat =
    view.state === "approved"
      ? "It had enough approvals, so a node may have submitted it already; see cairn producers"
      : `Signatures stay valid until ${until}: anyone who has enough of them can still submit the change`;
  const own = after.state === "withdrawn" ? "" : `the approval of ${dir} does not count; `;
  return printResult(flags, { status: after.state, ...tallyOf(after) }, () => `${own}${headline(after)}\n${caveat}`);
}

export async function producersSaveCommand(id: string, file: string, flags: ClientFlags): Promise<ExitStatus> {
  const client = clientOf(flags);
  const { chainId } = await client.status();
  const { view, proposal } = await findProposal(client, chainId, id);
  if (!isLive(view)) throw new CliError(EXIT.no, headline(view));
  if (existsSync(file)) throw new CliError(EXIT.usage, `${file} exists already; name another file`);
  writeProposal(file, { chainId, proposal, approvals: approvalsIn(view.signed) });
  const text = `${headline(view)}\nsign it with:  cairn producers approve ${file} DIR`;
  return printResult(flags, { file, ...tallyOf(view) }, () => text);
}
