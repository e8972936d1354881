/** `cairn producers approve`, `withdraw` and `save`, which act on an existing proposal. */
import { existsSync } from "node:fs";
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { ProposalView } from "../../api/proposals.ts";
import type { Signer } from "../../directory/signing/signer.ts";
import type { NodeContext } from "../../governance/proposalSafetyChecks.ts";
import { withOperatorConsent, uninstallWithdrawnCode } from "../../governance/codeConsent.ts";
import {
  getProposedEngine,
  computeEngineFaultTolerance,
  describeFaultTolerance,
} from "../../governance/faultTolerance.ts";
import { addApproval, readProposal, requireSafeToOverwrite, writeProposal } from "../../governance/proposalFile.ts";
import { findProposal, isProposalId, publishProposal } from "../../governance/publishedProposals.ts";
import { requireGovernanceKeys, signWithAsyncSigner, resolveSigners } from "../../governance/signer.ts";
import { getGovernanceKey } from "../../../consensus/gossip/storedProposals.ts";
import {
  listActiveApprovals,
  isLive,
  withApprovals,
  withWithdrawal,
} from "../../../consensus/gossip/signedProposal.ts";
import { shortenId } from "../../system/displayText.ts";
import { type ClientFlags, createCliClient, type WithClientFlags } from "../client.ts";
import { printBeforeConfirm } from "../confirm.ts";
import { Failure } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { type SignerFlags, openSignerFromFlags } from "../setup/keyNames.ts";
import { print, printError, printResult } from "../terminal.ts";
import { fetchNodeContext, checkProposal, runUpgradeTrial } from "./proposalChecks.ts";
import type { Flags } from "./commands.ts";
import { findReachableNode, computeProposalFileDiff, formatFullProposal } from "./proposalFileDiff.ts";
import { awaitSubmissionByNodes } from "./submitProposal.ts";
import { resolveUrlAndTokenFlags } from "./localNodeClient.ts";
import { printProposalImpact } from "./printProposalImpact.ts";
import {
  listApprovalFields,
  computeProposalDiff,
  formatProposalDiff,
  formatProposalHeadline,
  formatIndentedFields,
} from "./formatProposals.ts";
import { createConfirmationCallbacks } from "./formatCodeChange.ts";

export type ApproveFlags = WithClientFlags<Flags["approve"]>;

export function producersApproveCommand(proposal: string, dir: string, flags: ApproveFlags): Promise<ExitStatus> {
  const isId = isProposalId(proposal) && !existsSync(proposal);
  return isId ? approvePublishedProposal(proposal, dir, flags) : approveProposalFile(proposal, dir, flags);
}

/** A proposal that was fetched from a node, with the key that signs for the operator. */
interface FetchedProposal {
  readonly asked: NodeContext;
  readonly key: Signer;
  readonly view: ProposalView;
  readonly proposal: ProducerProposal;
}

function resolveSigner(dir: string, chainId: string, flags: SignerFlags): Signer {
  return resolveSigners([dir], chainId, openSignerFromFlags(flags))[0] as Signer;
}

async function fetchProposal(id: string, dir: string, flags: ClientFlags & SignerFlags): Promise<FetchedProposal> {
  const client = createCliClient(flags);
  const { chainId } = await client.status();
  const key = resolveSigner(dir, chainId, flags);
  const found = await findProposal(client, chainId, id);
  return { asked: await fetchNodeContext(flags, dir), key, ...found };
}

/**
 * Throws a Failure (exit status 1) unless the proposal is still pending and the key may approve for a current producer.
 */
function requireEligibleApprover({ asked, key, view }: FetchedProposal, dir: string, flags: SignerFlags): void {
  if (!isLive(view)) throw new Failure("refused", formatProposalHeadline(view));
  requireGovernanceKeys([key], asked.now);
  const deciding = [...view.approvedBy, ...view.withdrawnBy, ...view.undecided];
  if (!deciding.some((each) => getGovernanceKey(each) === key.publicKey))
    throw new Failure(
      "refused",
      flags.key === undefined
        ? `the key of ${dir} is not a current producer, so it cannot approve`
        : `--key ${flags.key} decides for no current producer; cairn producers lists the governance keys`,
    );
}

async function approvePublishedProposal(id: string, dir: string, given: ApproveFlags): Promise<ExitStatus> {
  if (given.out !== undefined) throw new Failure("invalid", "--out is for a file; cairn producers save writes one");
  const flags = await resolveUrlAndTokenFlags([dir], given);
  const found = await fetchProposal(id, dir, flags);
  const { asked, key, view, proposal } = found;
  const { client, status, now } = asked;
  const { json } = flags;
  if (json !== true && (isLive(view) || view.state === "accepted")) print(formatProposalHeadline(view));
  if (view.state === "approved" || view.state === "accepted") {
    // The chain needs no further approval, but this node's operator must still allow it to run the proposed code.
    // A refusal would only stop this node, so mistakes are warnings.
    const steps = { ...createConfirmationCallbacks([dir], flags, view.difference), client, force: true };
    if (proposal.code !== undefined)
      await withOperatorConsent(proposal, [dir], { ...steps, check: () => Promise.resolve({}) });
    return awaitSubmissionByNodes({ asked, proposal, told: { difference: view.difference }, json }, view);
  }
  requireEligibleApprover(found, dir, flags);
  if (view.withdrawnBy.some((each) => getGovernanceKey(each) === key.publicKey))
    throw new Failure("refused", `${dir} has permanently withdrawn from this proposal; propose the change again`);
  if (now.change !== null || now.config !== proposal.base || now.changes !== proposal.changesBefore)
    throw new Failure("refused", "a change of the producers is in progress; see cairn producers");
  const difference = computeProposalDiff(now, proposal);
  printBeforeConfirm(formatProposalDiff(difference, proposal.expiresAt, view.expiresAt), flags);
  const shown = await printProposalImpact(proposal, difference, { client, dir }, flags);
  const check = () => checkProposal(proposal, asked, [dir], flags);
  const steps = { ...createConfirmationCallbacks([dir], flags, difference), client, check };
  const told = { ...(await withOperatorConsent(proposal, [dir], steps)), difference, ...shown };
  const { approvals } = await signWithAsyncSigner(key, (each) =>
    addApproval({ chainId: status.chainId, proposal, approvals: [] }, each),
  );
  const after = await publishProposal(client, withApprovals(view.signed, approvals));
  if (after.state !== "open") return awaitSubmissionByNodes({ asked, proposal, told, json }, after);
  const content = { status: "approvals missing", ...toApprovalTallyJson(after), ...told };
  return printResult(
    flags,
    content,
    () => `approved; ${formatProposalHeadline(after)}\n${formatIndentedFields(listApprovalFields(after))}`,
  );
}

/** Returns a proposal's approval count and undecided producers, as fields of the `--json` output. */
function toApprovalTallyJson({ id, approvedBy, needed, undecided }: ProposalView): object {
  return { proposal: id, approvals: { have: approvedBy.length, needed }, open: undecided.map(({ key }) => key) };
}

/** Signs a proposal file offline. The approval takes effect only when somebody submits the file. */
async function approveProposalFile(file: string, dir: string, flags: ApproveFlags): Promise<ExitStatus> {
  if (flags.out !== undefined) requireSafeToOverwrite(flags.out);
  const read = readProposal(file);
  const { chainId, proposal } = read;
  const key = resolveSigner(dir, chainId, flags);
  const client = await findReachableNode(dir, flags);
  const { before, difference } = (await computeProposalFileDiff(proposal, dir, client)) ?? {};
  if (before !== undefined) requireGovernanceKeys([key], before);
  printBeforeConfirm(
    difference ? formatProposalDiff(difference, proposal.expiresAt) : formatFullProposal(proposal),
    flags,
  );
  const shown = await printProposalImpact(proposal, difference, { client, dir }, flags);
  const engine = getProposedEngine(proposal);
  if (engine !== undefined) printError(`cairn: ${describeFaultTolerance(proposal.producers, engine)}`);
  const tried = await withOperatorConsent(proposal, [dir], {
    ...createConfirmationCallbacks([dir], flags, difference),
    client,
    check: () => runUpgradeTrial(proposal, dir, client, flags),
  });
  const signed = await signWithAsyncSigner(key, (each) => addApproval(read, each));
  const out = flags.out ?? file;
  writeProposal(out, signed);
  const approvals = signed.approvals.map(({ producer }) => producer);
  const told = { ...computeEngineFaultTolerance(proposal.producers, engine), ...tried, ...shown };
  return printResult(flags, { file: out, approvals, ...told, difference: difference ?? null }, () =>
    [
      `approved: this set in place of ${shortenId(proposal.base)}, on chain ${shortenId(chainId)}`,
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
  const flags = await resolveUrlAndTokenFlags([dir], given);
  const found = await fetchProposal(id, dir, flags);
  const { asked, key, view, proposal } = found;
  if (view.state === "accepted" && asked.now.waiting !== undefined) {
    const remedy = "To cancel the waiting change: cairn producers propose DIR --cancel-waiting";
    throw new Failure("refused", `${formatProposalHeadline(view)}\n${remedy}`);
  }
  if (view.state !== "withdrawn") requireEligibleApprover(found, dir, flags);
  const withdrawal = await signWithAsyncSigner(key, (each) => withWithdrawal(asked.status.chainId, view.signed, each));
  const after = view.state === "withdrawn" ? view : await publishProposal(asked.client, withdrawal);
  if (after.state === "accepted") throw new Failure("refused", `too late: ${formatProposalHeadline(after)}`);
  if (proposal.code !== undefined) await uninstallWithdrawnCode(dir, key.publicKey, proposal.code, asked);
  const until = proposal.expiresAt === undefined ? "the producers change" : "it expires or the producers change";
  const caveat =
    view.state === "approved"
      ? "It had enough approvals, so a node may have submitted it already; see cairn producers"
      : `Signatures stay valid until ${until}: anyone who has enough of them can still submit the change`;
  const own = after.state === "withdrawn" ? "" : `the approval of ${dir} does not count; `;
  return printResult(
    flags,
    { status: after.state, ...toApprovalTallyJson(after) },
    () => `${own}${formatProposalHeadline(after)}\n${caveat}`,
  );
}

export async function producersSaveCommand(id: string, file: string, flags: ClientFlags): Promise<ExitStatus> {
  const client = createCliClient(flags);
  const { chainId } = await client.status();
  const { view, proposal } = await findProposal(client, chainId, id);
  if (!isLive(view)) throw new Failure("refused", formatProposalHeadline(view));
  if (existsSync(file)) throw new Failure("invalid", `${file} exists already; name another file`);
  writeProposal(file, { chainId, proposal, approvals: listActiveApprovals(view.signed) });
  const text = `${formatProposalHeadline(view)}\nsign it with:  cairn producers approve ${file} DIR`;
  return printResult(flags, { file, ...toApprovalTallyJson(view) }, () => text);
}
