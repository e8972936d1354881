/** Under BFT a leader can neither take its successor's turn nor prolong its own by sending one voter ahead to the next view. */
import { describe, expect, it } from "vitest";
import type { BlockRef } from "../../../../chain/block/header.ts";
import { encodeQuorumCertificate, encodeHandoffJustification } from "../../../../consensus/bft/certificates.ts";
import { bftRecordMessage } from "../../../../consensus/bft/bftVoteRecord.ts";
import { type ParentBlock, forgeBlock } from "../../../../tools/sim/byzantine/forgery.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { openBftCluster, createByzantineToolkit } from "../../../../tools/sim/scenarios/cluster.ts";
import { withFaultyLeader } from "./faultyLeader.ts";

/** Time between two commits of a faulty leader, ms. */
const BEAT_MS = 900;

/**
 * The leader tells one producer alone that it gives up its view. That producer stops voting, so each commit needs the leader.
 * The others then get a certificate for each of some blocks, of which the last closes the view.
 * @param after position of that producer after the leader
 */
function withVoterAhead(producers: number, after: number, blocks: number) {
  const faulty = withFaultyLeader({}, undefined, producers);
  const { cluster, byzantine, honest, peer, toolkit, timeMs, show } = faulty;
  const ahead = (byzantine + after) % producers;
  let top: ParentBlock = cluster.head(ahead);
  const { view } = top.block.header;
  const { highQc, highQcBytes } = bftRecordMessage.decode(cluster.node(ahead).disk.record).value;
  peer.sendSignedMessage(ahead, { kind: "viewChange", content: { view: view + 1, highQc } }, highQcBytes);
  const refs = Array.from({ length: blocks }, (_, index): BlockRef => {
    top = forgeBlock(toolkit, top, { time: timeMs() + index, closing: index === blocks - 1 });
    show(top.block);
    return { ...top.block.header, id: top.block.id };
  });
  const vote = (commit: boolean, ref: BlockRef): void => {
    for (const to of honest)
      if (to !== ahead && cluster.node(to).isUp)
        peer.unicast(to, "urgent", toolkit.encodeVotes([toolkit.signVote(commit, ref)]));
  };
  for (const ref of refs) vote(false, ref);
  return { ...faulty, ahead, view, refs, vote };
}

describe("turns under BFT", () => {
  it("The next leader opens its view after a closing block, although it has asked for that view already", () => {
    const { cluster, ahead, view, refs, vote } = withVoterAhead(4, 1, 1);
    for (const ref of refs) vote(true, ref);
    cluster.commit(ahead);
    expect(cluster.head(ahead).block.header).toMatchObject({ view: view + 1, producer: cluster.node(ahead).key });
  });

  it("A leader whose successor is down gains no time by committing its certified blocks one by one", () => {
    const { cluster, byzantine, ahead, refs, vote } = withVoterAhead(7, 2, 10);
    cluster.crash((byzantine + 1) % 7);
    const id = cluster.write(ahead, "censored");
    for (const ref of refs.slice(0, 5)) {
      cluster.advance(BEAT_MS);
      vote(true, ref);
    }
    expect(cluster.findTransactionPosition(id)).toBeDefined();
  });

  it("The next leader cannot keep a closing block from committing by sending a voter ahead before it has the certificate", () => {
    const cluster = openBftCluster(4);
    cluster.commit(0);
    cluster.awaitConvergence();
    const { leader } = cluster;
    const [byzantine, near, far] = [1, 2, 3].map((after) => (leader + after) % 4) as [number, number, number];
    const peer = cluster.replaceWithScriptedPeer(byzantine);
    for (const to of [leader, near, far]) peer.connect(to);
    const { queue } = cluster.simulation;
    cluster.interceptFrames(far, (lane, parts, to) => {
      if (to !== near) return [parts];
      queue.schedule(queue.now + 20_000, () => cluster.node(far).sendFrame(to, lane, parts));
      return [];
    });
    while (!cluster.head(near).block.header.closing) {
      cluster.advance(400);
      cluster.write(leader, "work");
      cluster.advance(8);
    }
    const closing = cluster.head(near);
    const prepares = [byzantine, leader, near].map((signer) => ({
      signer,
      signature: createByzantineToolkit(cluster, signer).signVote(false, closing).signature,
    }));
    const entry = encodeHandoffJustification(encodeQuorumCertificate(false, closing.block.headerBytes, prepares));
    // An invalid block makes its receiver ask for the next view.
    const fields = { view: closing.view + 1, stateHash: "f".repeat(64) };
    peer.sendFrame(
      near,
      "chain",
      encodeBlockFrame(forgeBlock(createByzantineToolkit(cluster, byzantine), closing, fields, { entry }).block),
    );
    cluster.advance(100);
    expect(cluster.status(near).engine.view).toBe(closing.view + 2);
    expect(cluster.height(leader)).toBe(closing.height);
  });
});
