/**
 * A producer that continues to run BFT after the chain has switched to another engine. With a former producer's key, it
 * can sign for every height and view of the BFT period, and for views that never existed.
 */
import type { EngineName } from "../../../chain/producers/engineName.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import {
  encodeQuorumCertificate,
  encodeHandoffJustification,
  type SignerSignature,
} from "../../../consensus/bft/certificates.ts";
import { encodeCertificatePayload } from "../../../consensus/sync/messages.ts";
import { decodeFramePayload } from "./messageBehaviours.ts";
import type { BehaviourFactory, ByzantineToolkit } from "./toolkit.ts";

/** Number of views after the last BFT view for which the Byzantine producer forges messages. */
const EXTRA_VIEWS = 4;

/** The last block under BFT, and the votes for it that the Byzantine producer has received. */
interface LastBftBlock {
  readonly last: BlockNode;
  readonly prepares: Map<number, SignerSignature>;
  readonly commits: Map<number, SignerSignature>;
}

export const continueBftAfterEngineSwitch: BehaviourFactory = (toolkit) => {
  let end: LastBftBlock | undefined;
  let round = 0;
  return {
    onStep(input) {
      const { head } = toolkit.ledger;
      if (isLastBftBlock(head, toolkit.firstEngine) && end?.last.id !== head.id)
        end = { last: { ...head }, prepares: new Map(), commits: new Map() };
      const payload =
        input.kind === "received" && input.lane === "urgent" ? decodeFramePayload(toolkit, [input.frame]) : undefined;
      if (end === undefined || payload?.kind !== "votes") return;
      const signer = end.last.sets.members.indexOf(payload.votes.signer);
      if (signer === -1) return;
      for (const { commit, vote, signature } of payload.votes.votes)
        if (vote.id === end.last.id) (commit ? end.commits : end.prepares).set(signer, { signer, signature });
    },
    tick() {
      if (end !== undefined) sendObsoleteBftMessages(toolkit, end, ++round);
    },
  };
};

/**
 * Returns whether a block is the last one that BFT commits. The first producer set has no engine field, so
 * `firstEngine` applies.
 */
function isLastBftBlock({ sets, setsAfter }: BlockNode, firstEngine: EngineName): boolean {
  const { engine = firstEngine } = sets.current;
  return engine === "bft" && sets.successor === undefined && setsAfter.successor !== undefined;
}

/** Sends a child of the last BFT block, votes for both blocks, a view change and a certificate. */
function sendObsoleteBftMessages(
  toolkit: ByzantineToolkit,
  { last, prepares, commits }: LastBftBlock,
  round: number,
): void {
  const { random } = toolkit;
  const view = last.view + random.integer(1, EXTRA_VIEWS);
  const prepared = encodeQuorumCertificate(false, last.block.headerBytes, [...prepares.values()]);
  const committed = encodeQuorumCertificate(true, last.block.headerBytes, [...commits.values()]);
  const nextConfiguration = last.setsAfter.successor?.current;
  // Forge a child of the last BFT block that proposes the next configuration. The child is valid if `view` directly
  // follows the last BFT view and the Byzantine producer leads `view`.
  const above = toolkit.makeEmptyChild(
    last,
    view,
    { closing: true, ...(nextConfiguration && { nextConfiguration: nextConfiguration.hash }) },
    { entry: encodeHandoffJustification(prepared), nextConfiguration },
  );
  const votes = [false, true].flatMap((commit) => [
    toolkit.signVote(commit, { ...above.header, id: above.id }),
    toolkit.signVote(commit, { view, height: last.height, id: last.id }),
  ]);
  const request = toolkit.signMessage({ kind: "viewChange", content: { view, highQc: last } }, prepared);
  // Also claim to lead the last BFT view, with a Raft heartbeat or a VSR Commit message.
  const { height, id } = last;
  const beat = { view: last.view, round };
  const heartbeat = toolkit.signMessage(
    nextConfiguration?.engine === "vsr"
      ? { kind: "commitNotice", content: { ...beat, height, id } }
      : { kind: "heartbeat", content: { ...beat, irreversibleHeight: height } },
  );
  for (const to of toolkit.others) {
    toolkit.sendPayload(to, "urgent", heartbeat);
    toolkit.node.sendFrame(to, "chain", toolkit.encodeBlockFrame(above));
    toolkit.sendPayload(to, "urgent", toolkit.encodeVotes(votes));
    toolkit.sendPayload(to, "urgent", request);
    toolkit.sendPayload(to, "urgent", encodeCertificatePayload(random.chance(0.5) ? prepared : committed));
  }
}
