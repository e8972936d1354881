/**
 * `cairn producers propose`: publishes a proposal or approvals from files, and submits the change once it has enough
 * approvals.
 */
import { existsSync } from "node:fs";
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { ProposalView } from "../../api/proposals.ts";
import type { Signer } from "../../directory/signing/signer.ts";
import {
  canOverwriteProposalFile,
  type ProposalContext,
  findOpenProposal,
  type NamedProposalFile,
  assembleProposal,
} from "../../governance/assembleProposal.ts";
import { withOperatorConsent } from "../../governance/codeConsent.ts";
import {
  buildProposal,
  hasRequestedChange,
  requireNonEmptyProposal,
  type RequestedChanges,
} from "../../governance/buildProposal.ts";
import {
  addApproval,
  mergeApprovals,
  type ProposalFile,
  readProposal,
  tallyApprovals,
  requireSafeToOverwrite,
  writeProposal,
} from "../../governance/proposalFile.ts";
import {
  listMatchingProposals,
  fetchProposals,
  publishProposal,
  findApprovedProposal,
} from "../../governance/publishedProposals.ts";
import {
  readDirectoryGenesis,
  listProducersWithGovernanceKeys,
  requireGovernanceKeys,
  signWithAsyncSigner,
  resolveSigners,
} from "../../governance/signer.ts";
import { getGovernanceKey } from "../../../consensus/gossip/storedProposals.ts";
import {
  listActiveApprovals,
  LIFETIME_MAX_MS,
  createSignedProposal,
  withApprovals,
} from "../../../consensus/gossip/signedProposal.ts";
import { Failure } from "../../system/failure.ts";
import { toPrintable, shortenId, formatUtcTime } from "../../system/displayText.ts";
import type { WithClientFlags } from "../client.ts";
import { printBeforeConfirm } from "../confirm.ts";
import { type ExitStatus, toFailure } from "../error.ts";
import { parseDurationFlag } from "../input.ts";
import { openSignerFromFlags } from "../setup/keyNames.ts";
import { colourize, print, printError, printResult } from "../terminal.ts";
import { fetchNodeContext, checkProposal, requirePrivateChainSupport } from "./proposalChecks.ts";
import type { Flags } from "./commands.ts";
import { type ApprovedChange, awaitSubmissionByNodes, submitProducerChange } from "./submitProposal.ts";
import { resolveUrlAndTokenFlags } from "./localNodeClient.ts";
import { formatChangeInProgress } from "./producers.ts";
import { printProposalImpact } from "./printProposalImpact.ts";
import { computeProposalDiff, formatProposalDiff, formatProposalHeadline } from "./formatProposals.ts";
import { buildCompleteRemoval } from "./completeRemoval.ts";
import { createConfirmationCallbacks } from "./formatCodeChange.ts";

/** Default of `--out`. */
const DEFAULT_FILE = "proposal.json";

export type ProposeFlags = WithClientFlags<Flags["propose"]> & RequestedChanges;

/**
 * Parses `--expires`, the time for which a proposal stays open, in ms. Throws a Failure (exit status 2) if it is
 * invalid.
 */
export function parseLifetimeMs({ expires = "14d" }: Pick<ProposeFlags, "expires">): number {
  return parseDurationFlag("--expires", expires, { minMs: 1_000, maxMs: LIFETIME_MAX_MS });
}

export async function producersProposeCommand(dirs: readonly string[], given: ProposeFlags): Promise<ExitStatus> {
  parseLifetimeMs(given);
  if (given.key !== undefined && dirs.length === 0)
    throw new Failure(
      "invalid",
      "--key: name a directory with the chain's genesis.json, which checks the node's answers",
    );
  const named = given.url ?? process.env["CAIRN_URL"];
  const typed = await resolveUrlAndTokenFlags(dirs, named === undefined ? given : { ...given, url: named });
  const asked = await fetchNodeContext(typed, dirs[0]);
  const application = given.upgrade
    ? await (await import("./projectUpgrade.ts")).packNewerSources(asked, typed, dirs[0])
    : undefined;
  const flags = application === undefined ? typed : { ...typed, application };
  const { client, status, now } = asked;
  const listed = await fetchProposals(client);
  const known = { ...asked, listed, time: listed.time };
  const files = (flags.approve ?? []).map((name) => ({ name, ...readProposal(name) }));
  const late = hasRequestedChange(flags) ? undefined : await reportIfAlreadySubmitted(files, known, flags);
  if (late !== undefined) return late;
  if (now.change !== null) {
    const why = `a change is in progress (${formatChangeInProgress(now.change)}); wait until cairn producers says that it is done`;
    throw new Failure("refused", why);
  }
  const keys = resolveSigners(dirs, status.chainId, openSignerFromFlags(flags));
  // Check the keys only without `--approve`: with it, a key may merely sign the transaction, and need not be entitled
  // to approve.
  if (files.length === 0) requireGovernanceKeys(keys, now);
  if (flags.private === true) await requirePrivateChainSupport(now, flags);
  const first = dirs[0] === undefined ? undefined : readDirectoryGenesis(dirs[0]).limits;
  const build = (wanted: RequestedChanges) => buildProposal(known, wanted, known.time + parseLifetimeMs(flags), first);
  const draft = hasRequestedChange(flags) ? await buildCompleteRemoval(build, flags, asked) : undefined;
  const unsigned = assembleProposal(files, known, keys, draft);
  const { proposal } = unsigned;
  requireNonEmptyProposal(proposal, now, flags);
  const entry = findOpenProposal(proposal, known, keys);
  if (entry === undefined && files.length > 0) requireProposalNotWithdrawn(proposal, known, flags);
  const difference = computeProposalDiff(now, proposal);
  // Skip the confirmation prompt for a change typed on the command line, unless a governance key (`--key`) signs it.
  const isTyped = hasRequestedChange(flags) && flags.key === undefined;
  const asking = { ...flags, yes: flags.yes === true || isTyped || keys.length === 0 };
  printBeforeConfirm(formatProposalDiff(difference, proposal.expiresAt), asking);
  const shown = await printProposalImpact(proposal, difference, { client, dir: dirs[0] }, asking);
  const checked = await withOperatorConsent(proposal, dirs, {
    ...createConfirmationCallbacks(dirs, asking, difference),
    client,
    check: () => checkProposal(proposal, asked, dirs, flags),
  });
  const told = { ...checked, difference, ...shown };
  let signed = unsigned;
  for (const key of keys) signed = await signWithAsyncSigner(key, addApproval.bind(undefined, signed));
  const isTakenBack = (key: string): boolean =>
    entry?.withdrawnBy.some((each) => getGovernanceKey(each) === key) === true;
  const file = { ...signed, approvals: signed.approvals.filter(({ producer }) => !isTakenBack(producer)) };
  const change = { asked, proposal, told, json: flags.json };
  if (entry?.state === "approved") return awaitSubmissionByNodes(change, entry);
  if (tallyApprovals(file, listProducersWithGovernanceKeys(now)).have >= now.approval.needed)
    return submitProducerChange(change, file, keys[0]);
  return publishPartialApprovals(change, file, { entry, keys, known }, flags);
}

/** Reports the outcome if the nodes have already submitted the proposal of these files. Returns undefined otherwise. */
async function reportIfAlreadySubmitted(
  files: readonly NamedProposalFile[],
  known: ProposalContext,
  { json }: ProposeFlags,
): Promise<ExitStatus | undefined> {
  const [first] = files;
  if (first?.chainId !== known.status.chainId || files.some((file) => !mergeApprovals(first, file))) return undefined;
  const view = findApprovedProposal(known.listed, first.proposal);
  if (view === undefined) return undefined;
  if (json !== true) print(formatProposalHeadline(view));
  return awaitSubmissionByNodes(
    { asked: known, proposal: first.proposal, told: { difference: view.difference }, json },
    view,
  );
}

/**
 * Throws a Failure (exit status 1) for a withdrawn proposal, unless `--force` is set. The chain itself would still
 * accept that proposal's signatures.
 */
function requireProposalNotWithdrawn(
  proposal: ProducerProposal,
  { listed }: ProposalContext,
  { force }: ProposeFlags,
): void {
  const view = listMatchingProposals(listed, proposal).findLast(({ state }) => state === "withdrawn");
  if (view === undefined || force === true) return;
  throw new Failure("refused", `${formatProposalHeadline(view)}\nMake a new proposal, or override with --force`);
}

/**
 * Publishes approvals that fall short of the quorum, and writes them to a file. If the nodes already have the missing
 * approvals, waits for the change.
 */
async function publishPartialApprovals(
  change: ApprovedChange,
  file: ProposalFile,
  { entry, keys, known }: { entry: ProposalView | undefined; keys: readonly Signer[]; known: ProposalContext },
  flags: ProposeFlags,
): Promise<ExitStatus> {
  const { now } = known;
  const { out = DEFAULT_FILE, approve = [] } = flags;
  if (flags.out === undefined && existsSync(out) && !approve.includes(out) && !canOverwriteProposalFile(out, known)) {
    const remedy = "delete it if you no longer want its change, or name another file with --out";
    throw new Failure("invalid", `${out} exists already, and has a proposal that no node holds; ${remedy}`);
  }
  requireSafeToOverwrite(out);
  const view = await tryPublishApprovals(file, entry, keys, known, flags);
  const whole = (view && mergeApprovals(file, { ...file, approvals: listActiveApprovals(view.signed) })) ?? file;
  const isWritten = writeProposalCopy(out, whole, view !== undefined && flags.out === undefined);
  if (view?.state === "approved") return awaitSubmissionByNodes(change, view);
  const { needed } = now.approval;
  const { have, open, foreign } = tallyApprovals(whole, listProducersWithGovernanceKeys(now));
  const content = {
    status: "approvals missing",
    proposal: view?.id ?? null,
    file: isWritten ? out : null,
    approvals: { have, needed },
    open: open.map(({ key }) => key),
    foreign,
    ...change.told,
  };
  const byFile = [`  cairn producers approve ${out} DIR`, `  cairn producers propose --approve ${out}`];
  return printResult(flags, content, () =>
    [
      ...(view ? [`proposal ${shortenId(view.id)} is open until ${formatUtcTime(view.expiresAt)}`] : []),
      `${have} of ${needed} approvals; nothing was submitted. ${needed - have} more of these must approve:`,
      ...open.map(({ key, name }) => `  ${toPrintable(name) || "-"}  ${key}`),
      ...foreign.map((key) => `the approval of ${key} does not count: this key decides for no current producer`),
      ...(view ? ["each on its own node, with:", `  cairn producers approve ${shortenId(view.id)} DIR`] : []),
      ...(view && isWritten ? [`${out} is a copy, for offline keys`] : []),
      ...(view ? [] : ["each signs the file, and then anyone submits it:", ...byFile]),
    ].join("\n"),
  );
}

/** Publishes approvals through the node. Warns and returns undefined if that is not possible. */
async function tryPublishApprovals(
  file: ProposalFile,
  entry: ProposalView | undefined,
  keys: readonly Signer[],
  { client, now, time }: ProposalContext,
  flags: ProposeFlags,
): Promise<ProposalView | undefined> {
  const isProducer = (key: string): boolean =>
    listProducersWithGovernanceKeys(now).some((each) => getGovernanceKey(each) === key);
  const proposer = keys.find(({ publicKey }) => isProducer(publicKey));
  const expiresAt = Math.min(time + parseLifetimeMs(flags), file.proposal.expiresAt ?? Number.POSITIVE_INFINITY);
  const signed =
    entry?.signed ??
    (proposer &&
      (await signWithAsyncSigner(proposer, (key) =>
        createSignedProposal(file.chainId, file.proposal, { openedAt: time, expiresAt }, key),
      )));
  const warn = (why: string): undefined => {
    printError(colourize("yellow", `cairn: only the file has these approvals: ${why}`));
    return undefined;
  };
  if (signed === undefined) return warn("to publish a proposal, name the directory of a producer");
  try {
    const approvals = file.approvals.filter(({ producer }) => isProducer(producer));
    return await publishProposal(client, withApprovals(signed, approvals));
  } catch (error) {
    const expected = toFailure(error);
    if (expected === undefined) throw error;
    return warn(expected.message);
  }
}

/**
 * Writes a proposal file, and returns whether that succeeded.
 * @param isOptional whether a failure is only a warning
 */
function writeProposalCopy(out: string, file: ProposalFile, isOptional: boolean): boolean {
  try {
    writeProposal(out, file);
    return true;
  } catch (error) {
    if (!isOptional || !(error instanceof Failure)) throw error;
    printError(colourize("yellow", `cairn: the proposal is published, but ${error.message}`));
    return false;
  }
}
