/** Merges a draft, the approvals in proposal files and the network's open proposals into one proposal. */
import type { ProducerProposal } from "../../chain/producers/producerChange.ts";
import type { Proposals, ProposalView } from "../api/proposals.ts";
import type { Signer } from "../directory/signing/signer.ts";
import { getGovernanceKey } from "../../consensus/gossip/storedProposals.ts";
import { encodeProposalText, decodeProposedChange } from "../../consensus/gossip/signedProposal.ts";
import { Failure } from "../system/failure.ts";
import { formatUtcTime } from "../system/displayText.ts";
import type { NodeContext } from "./proposalSafetyChecks.ts";
import { mergeApprovals, type ProposalFile, readProposal } from "./proposalFile.ts";
import { listMatchingProposals } from "./publishedProposals.ts";

/** The queried node's client and status, with the proposals that the node lists. */
export interface ProposalContext extends NodeContext {
  readonly listed: Proposals;
  /** The node's time, ms since the epoch. */
  readonly time: number;
}

export interface NamedProposalFile extends ProposalFile {
  readonly name: string;
}

/** Merges a draft and proposal files into one proposal with all their approvals. Throws a Failure. */
export function assembleProposal(
  files: readonly NamedProposalFile[],
  known: ProposalContext,
  keys: readonly Signer[],
  draft: ProducerProposal | undefined,
): ProposalFile {
  const { now, status, time } = known;
  const { chainId } = status;
  const proposal = draft === undefined ? files[0]?.proposal : preferExistingProposal(draft, files, known, keys);
  if (proposal === undefined) {
    const options =
      "--add, --remove, --replace, --limit, --engine, --upgrade, --application, --private, --open, or --approve FILE";
    throw new Failure("invalid", `what is to change? ${options}`);
  }
  return files.reduce<ProposalFile>(
    (whole, file) => {
      const { name, proposal: filed } = file;
      if (file.chainId !== chainId)
        throw new Failure("invalid", `${name} is for chain ${file.chainId}, the node has chain ${chainId}`);
      if (filed.base !== now.config || filed.changesBefore !== now.changes) {
        const why = `${name} was made for an earlier set of producers, which has changed since. Make a new proposal`;
        throw new Failure("refused", why);
      }
      if (filed.expiresAt !== undefined && filed.expiresAt < time)
        throw new Failure("refused", `${name} expired at ${formatUtcTime(filed.expiresAt)}. Make a new proposal`);
      const both = mergeApprovals(whole, file);
      if (both === undefined) throw new Failure("invalid", `${name} approves a different change from the proposed one`);
      return both;
    },
    { chainId, proposal, approvals: [] },
  );
}

/**
 * Returns an existing proposal instead of the draft if they differ only in expiry, so that all approvals go to one
 * proposal.
 */
function preferExistingProposal(
  draft: ProducerProposal,
  files: readonly ProposalFile[],
  known: ProposalContext,
  keys: readonly Signer[],
): ProducerProposal {
  const timeless = (proposal: ProducerProposal): string => encodeProposalText({ ...proposal, expiresAt: undefined });
  const open = known.listed.proposals.filter((view) => isProposalOpenForSigners(view, keys));
  const others = [
    ...files.map(({ proposal }) => proposal),
    ...open.flatMap(({ signed }) => decodeProposedChange(signed) ?? []),
  ];
  return others.find((other) => timeless(other) === timeless(draft)) ?? draft;
}

function isProposalOpenForSigners({ state, withdrawnBy }: ProposalView, keys: readonly Signer[]): boolean {
  const hasWithdrawn = withdrawnBy.some((each) => keys.some(({ publicKey }) => publicKey === getGovernanceKey(each)));
  return (state === "open" || state === "approved") && !hasWithdrawn;
}

export function findOpenProposal(
  proposal: ProducerProposal,
  { listed }: ProposalContext,
  keys: readonly Signer[],
): ProposalView | undefined {
  return listMatchingProposals(listed, proposal).find((view) => isProposalOpenForSigners(view, keys));
}

/** Whether a proposal file can be safely overwritten: its proposal is obsolete, or the node has all its approvals. */
export function canOverwriteProposalFile(name: string, { status, now, listed, time }: ProposalContext): boolean {
  let file: ProposalFile;
  try {
    file = readProposal(name);
  } catch {
    return false; // The file is not a readable proposal.
  }
  const { chainId, proposal, approvals } = file;
  if (chainId !== status.chainId) return false;
  const isReplaced =
    proposal.changesBefore < now.changes || (proposal.changesBefore === now.changes && proposal.base !== now.config);
  if (isReplaced || (proposal.expiresAt ?? time) < time) return true;
  return listMatchingProposals(listed, proposal).some(
    ({ state, signed }) =>
      state === "withdrawn" ||
      approvals.every(({ producer }) => signed.approvals.some((each) => each.producer === producer)),
  );
}
