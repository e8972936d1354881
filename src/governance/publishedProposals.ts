/** Fetches proposals from a node, and publishes proposals to it. Requests may reject with a ClientError. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ProducerProposal } from "../../chain/producers/producerChange.ts";
import {
  type Proposals,
  proposalsRoute,
  publishProposalRoute,
  type ProposalView,
  type SignedProposal,
} from "../api/proposals.ts";
import { callRoute } from "../client/callRoute.ts";
import type { CairnClient } from "../client/index.ts";
import { encodeProposalText, computeProposalId, decodeProposedChange } from "../../consensus/gossip/signedProposal.ts";
import { Failure } from "../system/failure.ts";
import { normalizeHex } from "../system/displayText.ts";

/** Time allowed for a new proposal to propagate to all running nodes, ms. */
const PROPAGATION_TIMEOUT_MS = 3_000;
const POLL_INTERVAL_MS = 100;

export function isProposalId(text: string): boolean {
  return /^[0-9a-f]{8,64}$/i.test(text);
}

export function fetchProposals(client: CairnClient): Promise<Proposals> {
  return callRoute(client, proposalsRoute, {});
}

/** Fetches a proposal by a prefix of its id, and verifies its content against the id. Throws a Failure. */
export async function findProposal(
  client: CairnClient,
  chainId: string,
  given: string,
): Promise<{ readonly view: ProposalView; readonly proposal: ProducerProposal }> {
  if (!isProposalId(given))
    throw new Failure("invalid", `${given}: the id of a proposal is 8 to 64 hex digits; cairn producers lists them`);
  for (const until = Date.now() + PROPAGATION_TIMEOUT_MS; ; await sleep(POLL_INTERVAL_MS)) {
    const listed = await fetchProposals(client);
    const [view, other] = listed.proposals.filter(({ id }) => id.startsWith(normalizeHex(given)));
    if (other !== undefined) throw new Failure("refused", `several proposals begin with ${given}; give more digits`);
    if (view !== undefined) {
      const proposal = decodeProposedChange(view.signed);
      if (proposal !== undefined && computeProposalId(chainId, view.signed) === view.id) return { view, proposal };
      throw new Failure("unavailable", `the node shows a different proposal under the id ${view.id}`);
    }
    if (Date.now() < until) continue;
    const remedy = "cairn producers lists the open proposals, and cairn status says whether the node is synced";
    throw new Failure("refused", `the node has no proposal ${given}\n${remedy}`);
  }
}

/**
 * Sends a proposal with its signatures to a node.
 * @returns the node's updated view of the proposal
 */
export function publishProposal(client: CairnClient, signed: SignedProposal): Promise<ProposalView> {
  return callRoute(client, publishProposalRoute, { json: signed });
}

/** Lists a node's proposals that encode exactly this change, oldest first. */
export function listMatchingProposals(listed: Proposals, proposal: ProducerProposal): ProposalView[] {
  const encoded = encodeProposalText(proposal);
  return listed.proposals.filter(({ signed }) => signed.proposal === encoded);
}

/**
 * Finds an identical proposal that already has enough approvals. The caller need not submit it, because the nodes do.
 */
export function findApprovedProposal(listed: Proposals, proposal: ProducerProposal): ProposalView | undefined {
  return listMatchingProposals(listed, proposal).find(
    ({ state, transaction }) => state === "approved" || (state === "accepted" && transaction?.byNode !== false),
  );
}
