/** Under BFT a leader cannot use a change of the producers to make the others wait for blocks that nobody serves. */
import { expect, it } from "vitest";
import { fromTrustedHex, toHex } from "../../../../base/bytes.ts";
import type { Block } from "../../../../chain/block/block.ts";
import type { BlockRef } from "../../../../chain/block/header.ts";
import { encodeTransaction, computeTransactionId } from "../../../../chain/block/transaction.ts";
import { appendLeaf, hashLeaf } from "../../../../chain/history/merkle.ts";
import { type Configuration, encodeConfiguration } from "../../../../chain/producers/configuration.ts";
import { makeJointSets } from "../../../../chain/producers/producerSets.ts";
import { encodeQuorumCertificate } from "../../../../consensus/bft/certificates.ts";
import { bftRecordMessage } from "../../../../consensus/bft/bftVoteRecord.ts";
import { SYNC_MESSAGES } from "../../../../consensus/sync/messages.ts";
import { forgeBlock } from "../../../../tools/sim/byzantine/forgery.ts";
import { decodeWireFrame } from "../../../../tools/sim/oracles/wireDecoders.ts";
import { NO_FAULTS } from "../../../../tools/sim/faultProfiles.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { createByzantineToolkit } from "../../../../tools/sim/scenarios/cluster.ts";
import type { ScriptedPeer } from "../../../../tools/sim/scenarios/scriptedPeer.ts";
import { encodeProposalPayload } from "../../../../tools/sim/world/application.ts";
import { FAR_AHEAD, sayHello } from "./falseHellos.ts";
import { withFaultyLeader } from "./faultyLeader.ts";

it.each([
  ["all producers", [1, 2, 3]],
  ["the one producer that lacks the block", [1]],
])("A leader stops nobody by showing the certificate that begins a change only in a proof, to %s", (_, shownTo) => {
  // Copies of the proof wait together for their signatures.
  const faults = { ...NO_FAULTS, checkedOnTheSpot: 0 };
  const { cluster, byzantine, peer, toolkit, timeMs } = withFaultyLeader({ changes: "proposed", followers: 3, faults });
  const { oracles, network } = cluster.simulation;
  const [ahead, ...voters] = [1, 2, 3].map((after) => (byzantine + after) % 4) as [number, number, number];
  // Silent followers have the oldest links, and claim to have every block.
  const followers = [4, 5, 6].map((index) => cluster.replaceWithScriptedPeer(index));
  for (const follower of followers) follower.connect(ahead);
  for (const to of voters) network.breakLink(ahead, to);
  cluster.advance(5_000);
  for (const follower of followers) sayHello(follower, ahead, 1, FAR_AHEAD);
  for (const to of [ahead, ...voters]) sayHello(peer, to, 1, FAR_AHEAD);
  cluster.advance(2_500);

  const top = cluster.head(ahead);
  const { highQc, highQcBytes } = bftRecordMessage.decode(cluster.node(ahead).disk.record).value;
  peer.sendSignedMessage(ahead, { kind: "viewChange", content: { view: top.view + 1, highQc } }, highQcBytes);
  const payload = encodeProposalPayload(top.setsAfter.members.toReversed());
  const proposal = encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt: top.block.header.time + 50_000 });
  oracles.transactions.onSubmit(toHex(computeTransactionId(proposal)));
  const block = toolkit.withHeaderFields(cluster.blockMaker.makeBlock(top.block, top.view, byzantine, [proposal]), {
    time: timeMs(),
  });
  const producers = block.nextConfiguration as Configuration;
  const { hash: configuration } = makeJointSets(top.setsAfter.current, producers, block.header.height);
  const begun = { block, frontier: appendLeaf(top.frontier, hashLeaf(fromTrustedHex(block.id))) };
  // A proof that stops at a change would only make the node ask for the next page.
  const blocks = [block, forgeBlock(toolkit, begun, { configuration }).block];
  const refOf = ({ header, id }: Block): BlockRef => ({ ...header, id });
  let isHidden = true;
  for (const index of voters) {
    cluster.interceptFrames(index, (lane, parts, to) => (isHidden && to === ahead && lane === "chain" ? [] : [parts]));
    for (const each of blocks) peer.sendFrame(index, "chain", encodeBlockFrame(each));
    peer.unicast(index, "urgent", toolkit.encodeVotes(blocks.map((each) => toolkit.signVote(false, refOf(each)))));
  }
  cluster.advance(50);
  isHidden = false;
  const steps = blocks.map((each) => {
    const commits = [byzantine, ...voters].map((signer) => ({
      signer,
      signature: createByzantineToolkit(cluster, signer).signVote(true, refOf(each)).signature,
    }));
    const certificate = encodeQuorumCertificate(true, each.headerBytes, commits);
    return each === block ? { certificate, producers: encodeConfiguration(producers) } : { certificate };
  });
  const { heard } = followers[0] as ScriptedPeer;
  heard.length = 0;
  const proof = SYNC_MESSAGES.proofResponse.encode({ steps });
  for (const after of shownTo) for (let i = 0; i < 20; i++) peer.unicast((byzantine + after) % 4, "bulk", proof);
  cluster.advance(10);
  // Each of the two certificates is passed on once at most.
  expect(
    heard.filter(({ lane, frame }) => decodeWireFrame(lane, [frame]).kind === "quorum").length,
  ).toBeLessThanOrEqual(2);
  expect(cluster.node(ahead).replica.shownChain?.ends).toHaveLength(1);
  cluster.commit(voters[0]);
});
