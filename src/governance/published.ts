/** The proposals that a node holds, as operators ask for them and add to them. Requests may reject with a ClientError. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ProducerProposal } from "../../chain/producers/producerChange.ts";
import {
  type Proposals,
  proposalsRoute,
  publishProposalRoute,
  type ProposalView,
  type SignedProposal,
} from "../api/proposals.ts";
import { call } from "../client/call.ts";
import type { CairnClient } from "../client/index.ts";
import { encodedProposal, idOf, proposalIn } from "../../consensus/replica/gossip/signedProposal.ts";
import { Failure } from "../system/failure.ts";
import { asHex } from "../system/shownText.ts";

/** Time in which a new proposal reaches all nodes that run, ms. */
const ARRIVES_WITHIN_MS = 3_000;
const ASK_EVERY_MS = 100;

export function isProposalId(text: string): boolean {
  return /^[0-9a-f]{8,64}$/i.test(text);
}

export function proposalsAt(client: CairnClient): Promise<Proposals> {
  return call(client, proposalsRoute, {});
}

/** Fetches a proposal by a prefix of its id, and verifies its content against the id. Throws a Failure. */
export async function findProposal(
  client: CairnClient,
  chainId: string,
  given: string,
): Promise<{ readonly view: ProposalView; readonly proposal: ProducerProposal }> {
  if (!isProposalId(given))
    throw new Failure("invalid", `${given}: the id of a proposal is 8 to 64 hex digits; cairn producers lists them`);
  for (const until = Date.now() + ARRIVES_WITHIN_MS; ; await sleep(ASK_EVERY_MS)) {
    const listed = await proposalsAt(client);
    const [view, other] = listed.proposals.filter(({ id }) => id.startsWith(asHex(given)));
    if (other !== undefined) throw new Failure("refused", `several proposals begin with ${given}; give more digits`);
    if (view !== undefined) {
      const proposal = proposalIn(view.signed);
      if (proposal !== undefined && idOf(chainId, view.signed) === view.id) return { view, proposal };
      throw new Failure("unavailable", `the node shows a different proposal under the id ${view.id}`);
    }
    if (Date.now() < until) continue;
    const remedy = "cairn producers lists the open proposals, and cairn status says whether the node is synced";
    throw new Failure("refused", `the node has no proposal ${given}\n${remedy}`);
  }
}

/** Hands signatures to a node. @returns the proposal as the node has it then */
export function publish(client: CairnClient, signed: SignedProposal): Promise<ProposalView> {
  return call(client, publishProposalRoute, { json: signed });
}

/** Lists a node's proposals that encode exactly this change, oldest first. */
export function entriesOf(listed: Proposals, proposal: ProducerProposal): ProposalView[] {
  const encoded = encodedProposal(proposal);
  return listed.proposals.filter(({ signed }) => signed.proposal === encoded);
}

/** Finds an equal proposal that has enough approvals, so that the nodes submit it themselves or already have. */
export function submittedByNodes(listed: Proposals, proposal: ProducerProposal): ProposalView | undefined {
  return entriesOf(listed, proposal).find(
    ({ state, transaction }) => state === "approved" || (state === "accepted" && transaction?.byNode !== false),
  );
}
