/** A prepare beyond the quorum is taken unchecked from its signer's link, and checked before any other node sees it. */
import { expect, it } from "vitest";
import type { SignedVote } from "../../../../consensus/messages/bft.ts";
import { forgeBlock } from "../../../../tools/sim/byzantine/forgery.ts";
import { decodeWireFrame } from "../../../../tools/sim/oracles/wireDecoders.ts";
import { withFaultyLeader } from "../guarantees/faultyLeader.ts";

/** The honest producers certify a block without its leader. Their commit votes are lost, so that it stays uncommitted. */
function withCertifiedBlock(isValid?: boolean) {
  const faulty = withFaultyLeader();
  const { cluster, honest, toolkit, timeMs, show, tell } = faulty;
  for (const index of honest)
    cluster.interceptFrames(index, (lane, parts) => {
      const message = decodeWireFrame(lane, parts);
      return message.kind === "votes" && message.votes.some(({ commit }) => commit) ? [] : [parts];
    });
  const { block } = forgeBlock(toolkit, cluster.head(honest[0]), { time: timeMs() });
  show(block);
  cluster.advance(20);
  const send = (vote: SignedVote): void => {
    tell(toolkit.encodeVotes([vote]));
    cluster.advance(20);
  };
  const surplus = toolkit.signVote(false, { ...block.header, id: block.id });
  if (isValid !== undefined) send(isValid ? surplus : { ...surplus, signature: new Uint8Array(64) });
  return { ...faulty, ref: surplus.vote, send };
}

it.each([true, false])("A surplus prepare becomes evidence only if its signature is valid (%s)", (isValid) => {
  const { cluster, honest, toolkit, ref, send } = withCertifiedBlock(isValid);
  send(toolkit.signVote(false, { ...ref, id: "f".repeat(64) }));
  for (const index of honest) expect(cluster.node(index).replica.evidence).toHaveLength(Number(isValid));
});

it.each([true, false])("A surplus prepare returns to its signer only if its signature is valid (%s)", (isValid) => {
  const { cluster, honest, peer, ref } = withCertifiedBlock(isValid);
  peer.disconnect(honest[0]);
  cluster.advance(20);
  peer.connect(honest[0]);
  const returned = peer.heard
    .map(({ lane, frame }) => decodeWireFrame(lane, [frame]))
    .flatMap((message) =>
      message.kind === "votes" && message.signer === peer.key ? message.votes.map(({ id }) => id) : [],
    );
  expect(returned.length).toBeGreaterThan(0);
  expect(returned.includes(ref.id)).toBe(isValid);
});

it("A false surplus prepare does not hide two signed prepares at its place", () => {
  const { cluster, honest, toolkit, ref, send } = withCertifiedBlock(false);
  for (const digit of "ef") send(toolkit.signVote(false, { ...ref, id: digit.repeat(64) }));
  for (const index of honest) expect(cluster.node(index).replica.evidence).toHaveLength(1);
});

it("False prepares that contradict a signed one cost a node one check within its steps", () => {
  const { cluster, honest, toolkit, ref, tell } = withCertifiedBlock();
  const other = toolkit.signVote(false, { ...ref, id: "f".repeat(64) });
  const forged = Array.from({ length: 100 }, () => ({ commit: false, vote: ref, signature: new Uint8Array(64) }));
  let checks = 0;
  cluster.simulation.listeners.push({
    onStep: (node) => void (checks += node.index === honest[0] ? node.checksInStep : 0),
  });
  for (let i = 0; i < 10; i++) {
    tell(toolkit.encodeVotes([other, ...forged]));
    cluster.advance(5);
  }
  // The signed prepare is checked, too.
  expect(checks).toBeLessThanOrEqual(2);
});
