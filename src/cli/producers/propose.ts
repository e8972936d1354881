/** `cairn producers propose`: publishes a proposal, hands in the approvals of files, and submits a change that has enough. */
import { existsSync } from "node:fs";
import type { ProducerProposal } from "../../../chain/producers/producerChange.ts";
import type { ProposalView } from "../../api/proposals.ts";
import type { Signer } from "../../directory/signing/signer.ts";
import { isDispensable, type Known, liveEntryOf, type NamedFile, proposalOf } from "../../governance/assembly.ts";
import { withConsent } from "../../governance/consent.ts";
import { draftOf, namesChange, requireChange, type Wanted } from "../../governance/draft.ts";
import {
  approved,
  merged,
  type ProposalFile,
  readProposal,
  tally,
  requireReplaceable,
  writeProposal,
} from "../../governance/proposalFile.ts";
import { entriesOf, proposalsAt, publish, submittedByNodes } from "../../governance/published.ts";
import { genesisIn, governedProducers, requireDeciding, signedBy, signersFor } from "../../governance/signer.ts";
import { signerOf } from "../../../consensus/replica/gossip/proposalBoard.ts";
import {
  approvalsIn,
  LIFETIME_MAX_MS,
  opened,
  withApprovals,
} from "../../../consensus/replica/gossip/signedProposal.ts";
import { Failure } from "../../system/failure.ts";
import { printable, shortId, timeText } from "../../system/shownText.ts";
import type { WithAnyNode } from "../client.ts";
import { showBeforeAsking } from "../confirm.ts";
import { CliError, EXIT, type ExitStatus, toCliError } from "../error.ts";
import { durationMs } from "../input.ts";
import { signerOfFlags } from "../setup/keyNames.ts";
import { colour, print, printError, printResult } from "../terminal.ts";
import { ask, checkProposal, requireClosable } from "./checks.ts";
import type { Flags } from "./commands.ts";
import { type Approved, awaitSubmitted, submit } from "./outcome.ts";
import { askingOwnNode } from "./ownNode.ts";
import { changeText } from "./producers.ts";
import { showDependents } from "./shownDependents.ts";
import { consentSteps, differenceAt, differenceText, headline } from "./shownProposals.ts";

/** Default of `--out`. */
const DEFAULT_FILE = "proposal.json";

export type ProposeFlags = WithAnyNode<Flags["propose"]> & Wanted;

/** Parses `--expires`, the time for which a proposal stays open, in ms. Throws CliError 2. */
export function lifetimeOf({ expires = "14d" }: Pick<ProposeFlags, "expires">): number {
  return durationMs("--expires", expires, { minMs: 1_000, maxMs: LIFETIME_MAX_MS });
}

export async function producersProposeCommand(dirs: readonly string[], given: ProposeFlags): Promise<ExitStatus> {
  lifetimeOf(given);
  if (given.key !== undefined && dirs.length === 0)
    throw new CliError(
      EXIT.usage,
      "--key: name a directory with the chain's genesis.json, which checks the node's answers",
    );
  const named = given.url ?? process.env["CAIRN_URL"];
  const flags = await askingOwnNode(dirs, named === undefined ? given : { ...given, url: named });
  const asked = await ask(flags, dirs[0]);
  const { client, status, now } = asked;
  const listed = await proposalsAt(client);
  const known = { ...asked, listed, time: listed.time };
  const files = (flags.approve ?? []).map((name) => ({ name, ...readProposal(name) }));
  const late = namesChange(flags) ? undefined : await reportIfSubmitted(files, known, flags);
  if (late !== undefined) return late;
  if (now.change !== null) {
    const why = `a change is in progress (${changeText(now.change)}); wait until cairn producers says that it is done`;
    throw new CliError(EXIT.no, why);
  }
  const keys = signersFor(dirs, status.chainId, signerOfFlags(flags));
  // With `--approve`, a key may only sign the transaction, and need not be entitled to approve.
  if (files.length === 0) requireDeciding(keys, now);
  if (flags.private === true) await requireClosable(now, flags);
  const first = dirs[0] === undefined ? undefined : genesisIn(dirs[0]).limits;
  const draft = namesChange(flags) ? draftOf(known, flags, known.time + lifetimeOf(flags), first) : undefined;
  const unsigned = proposalOf(files, known, keys, draft);
  const { proposal } = unsigned;
  requireChange(proposal, now, flags);
  const entry = liveEntryOf(proposal, known, keys);
  if (entry === undefined && files.length > 0) requireNotWithdrawn(proposal, known, flags);
  const difference = differenceAt(now, proposal);
  // A user who has typed the change is not asked about it, unless a governance key signs.
  const isTyped = namesChange(flags) && flags.key === undefined;
  const asking = { ...flags, yes: flags.yes === true || isTyped || keys.length === 0 };
  showBeforeAsking(differenceText(difference, proposal.expiresAt), asking);
  const shown = await showDependents(proposal, difference, { client, dir: dirs[0] }, asking);
  const checked = await withConsent(proposal, dirs, {
    ...consentSteps(dirs, asking, difference),
    check: () => checkProposal(proposal, asked, dirs, flags),
  });
  const told = { ...checked, difference, ...shown };
  let signed = unsigned;
  for (const key of keys) signed = await signedBy(key, approved.bind(undefined, signed));
  const isTakenBack = (key: string): boolean => entry?.withdrawnBy.some((each) => signerOf(each) === key) === true;
  const file = { ...signed, approvals: signed.approvals.filter(({ producer }) => !isTakenBack(producer)) };
  const change = { asked, proposal, told, json: flags.json };
  if (entry?.state === "approved") return awaitSubmitted(change, entry);
  if (tally(file, governedProducers(now)).have >= now.approval.needed) return submit(change, file, keys[0]);
  return collect(change, file, { entry, keys, known }, flags);
}

/** Reports the outcome if the nodes have already submitted the proposal of these files. Returns undefined otherwise. */
async function reportIfSubmitted(
  files: readonly NamedFile[],
  known: Known,
  { json }: ProposeFlags,
): Promise<ExitStatus | undefined> {
  const [first] = files;
  if (first?.chainId !== known.status.chainId || files.some((file) => !merged(first, file))) return undefined;
  const view = submittedByNodes(known.listed, first.proposal);
  if (view === undefined) return undefined;
  if (json !== true) print(headline(view));
  return awaitSubmitted({ asked: known, proposal: first.proposal, told: { difference: view.difference }, json }, view);
}

/** Throws CliError 1 for the file of a withdrawn proposal, whose signatures the chain would still accept. */
function requireNotWithdrawn(proposal: ProducerProposal, { listed }: Known, { force }: ProposeFlags): void {
  const view = entriesOf(listed, proposal).findLast(({ state }) => state === "withdrawn");
  if (view === undefined || force === true) return;
  throw new CliError(EXIT.no, `${headline(view)}\nMake a new proposal, or override with --force`);
}

/** Publishes approvals that fall short of the quorum, and writes them to a file. Nodes may already hold the rest. */
async function collect(
  change: Approved,
  file: ProposalFile,
  { entry, keys, known }: { entry: ProposalView | undefined; keys: readonly Signer[]; known: Known },
  flags: ProposeFlags,
): Promise<ExitStatus> {
  const { now } = known;
  const { out = DEFAULT_FILE, approve = [] } = flags;
  if (flags.out === undefined && existsSync(out) && !approve.includes(out) && !isDispensable(out, known)) {
    const remedy = "delete it if you no longer want its change, or name another file with --out";
    throw new CliError(EXIT.usage, `${out} exists already, and has a proposal that no node holds; ${remedy}`);
  }
  requireReplaceable(out);
  const view = await published(file, entry, keys, known, flags);
  const whole = (view && merged(file, { ...file, approvals: approvalsIn(view.signed) })) ?? file;
  const isWritten = writeCopy(out, whole, view !== undefined && flags.out === undefined);
  if (view?.state === "approved") return awaitSubmitted(change, view);
  const { needed } = now.approval;
  const { have, open, foreign } = tally(whole, governedProducers(now));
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
      ...(view ? [`proposal ${shortId(view.id)} is open until ${timeText(view.expiresAt)}`] : []),
      `${have} of ${needed} approvals; nothing was submitted. ${needed - have} more of these must approve:`,
      ...open.map(({ key, name }) => `  ${printable(name) || "-"}  ${key}`),
      ...foreign.map((key) => `the approval of ${key} does not count: this key decides for no current producer`),
      ...(view ? ["each on its own node, with:", `  cairn producers approve ${shortId(view.id)} DIR`] : []),
      ...(view && isWritten ? [`${out} is a copy, for offline keys`] : []),
      ...(view ? [] : ["each signs the file, and then anyone submits it:", ...byFile]),
    ].join("\n"),
  );
}

/** Publishes approvals through the node. Warns and returns undefined if that is not possible. */
async function published(
  file: ProposalFile,
  entry: ProposalView | undefined,
  keys: readonly Signer[],
  { client, now, time }: Known,
  flags: ProposeFlags,
): Promise<ProposalView | undefined> {
  const isProducer = (key: string): boolean => governedProducers(now).some((each) => signerOf(each) === key);
  const proposer = keys.find(({ publicKey }) => isProducer(publicKey));
  const expiresAt = Math.min(time + lifetimeOf(flags), file.proposal.expiresAt ?? Number.POSITIVE_INFINITY);
  const signed =
    entry?.signed ??
    (proposer &&
      (await signedBy(proposer, (key) => opened(file.chainId, file.proposal, { openedAt: time, expiresAt }, key))));
  const warn = (why: string): undefined => {
    printError(colour("yellow", `cairn: only the file has these approvals: ${why}`));
    return undefined;
  };
  if (signed === undefined) return warn("to publish a proposal, name the directory of a producer");
  try {
    const approvals = file.approvals.filter(({ producer }) => isProducer(producer));
    return await publish(client, withApprovals(signed, approvals));
  } catch (error) {
    const expected = toCliError(error);
    if (expected === undefined) throw error;
    return warn(expected.message);
  }
}

/**
 * Writes a proposal file, and returns whether that succeeded.
 * @param isOptional whether a failure is only a warning
 */
function writeCopy(out: string, file: ProposalFile, isOptional: boolean): boolean {
  try {
    writeProposal(out, file);
    return true;
  } catch (error) {
    if (!isOptional || !(error instanceof Failure)) throw error;
    printError(colour("yellow", `cairn: the proposal is published, but ${error.message}`));
    return false;
  }
}
