/**
 * Evidence against a producer (docs/design/protocol.md, section 7). Nodes accept true evidence from any peer, keep it and pass
 * it on. A peer that sends false evidence loses its link.
 */
import { describe, expect, it } from "vitest";
import { utf8 } from "../../../../base/bytes.ts";
import { sha256Hex } from "../../../../base/hash.ts";
import { encodeVoteEvidence } from "../../../../consensus/bft/evidence.ts";
import { type SignedVote, hashVote } from "../../../../consensus/messages/bft.ts";
import { PEER_MESSAGES } from "../../../../consensus/peers/messages.ts";
import { EXCESS_DUPLICATES_MAX } from "../../../../consensus/peers/peerScore.ts";
import { FAULT_WEIGHTS, SCORE_DISCONNECT } from "../../../../consensus/protocol/faults.ts";
import { type Cluster, openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { assertAttackCostsAttackerMore, type ScriptedPeer } from "../../../../tools/sim/scenarios/scriptedPeer.ts";

/** A dead producer whose key an attacker has. */
const BYZANTINE = 3;
/** A follower that is linked to node 0 only. */
const TELLER = 4;
const HONEST = [0, 1, 2];
/** Largest number of repeated messages that a link may carry before it is closed. */
const MOST = (EXCESS_DUPLICATES_MAX + 1) * Math.ceil((2 * SCORE_DISCONNECT) / FAULT_WEIGHTS.duplicates);

function scene(): { readonly cluster: Cluster; readonly teller: ScriptedPeer } {
  const cluster = openBftCluster(4, { followers: 1 });
  cluster.replaceWithScriptedPeer(BYZANTINE);
  const teller = cluster.replaceWithScriptedPeer(TELLER);
  cluster.advance(500);
  teller.connect(0);
  teller.readAndResetCost();
  return { cluster, teller };
}

function signedBy(
  cluster: Cluster,
  name: string,
  signer = BYZANTINE,
  chainId = cluster.simulation.genesis.chainId,
): SignedVote {
  const { keys } = cluster.simulation;
  const vote = { view: 1, height: 2, id: sha256Hex(utf8(name)) };
  return { commit: true, vote, signature: keys.sign(cluster.node(signer).key, hashVote(chainId, true, vote)) };
}

/** Evidence of two votes by the Byzantine producer at the same place. */
function piece(cluster: Cluster, first = "a", second = "b"): Uint8Array {
  const { key } = cluster.node(BYZANTINE);
  return encodeVoteEvidence(key, signedBy(cluster, first), signedBy(cluster, second), []);
}

function tell(teller: ScriptedPeer, evidence: Uint8Array): boolean {
  return teller.unicast(0, "urgent", PEER_MESSAGES.evidence.encode(evidence));
}

const namedAt = (cluster: Cluster, index: number): string[] =>
  cluster.node(index).replica.evidence.map(({ producer }) => producer);

describe("true evidence", () => {
  it("All nodes accept it from any peer, pass it on and keep it, and report the producer as faulty after a restart", () => {
    const { cluster, teller } = scene();
    tell(teller, piece(cluster));
    const { key } = cluster.node(BYZANTINE);
    cluster.runUntil("all name it", () => HONEST.every((index) => namedAt(cluster, index)[0] === key), 1_000);
    cluster.advance(100);
    for (const index of HONEST) cluster.crash(index);
    cluster.advance(100);
    cluster.startAll();
    for (const index of HONEST) {
      expect(namedAt(cluster, index)).toEqual([key]);
      expect(cluster.status(index).producers.find((each) => each.key === key)).toMatchObject({
        state: "faulty",
        because: "two votes at one place, or on two branches",
      });
    }
    cluster.commit(0, 3);
  });

  it("A node that connects later gets it, too", () => {
    const { cluster, teller } = scene();
    cluster.crash(2);
    tell(teller, piece(cluster));
    cluster.advance(1_000);
    cluster.start(2);
    cluster.runUntil("the late one names it", () => namedAt(cluster, 2).length === 1, 1_000);
  });

  it("A node keeps one piece of each kind, and writes no further ones", () => {
    const { cluster, teller } = scene();
    tell(teller, piece(cluster));
    cluster.advance(100);
    const bill = teller.readAndResetCost();
    expect(bill.bytesPersisted).toBe(piece(cluster).length);
    for (let i = 0; i < 100; i++) tell(teller, piece(cluster, `c${i}`, `d${i}`));
    cluster.advance(100);
    expect(teller.readAndResetCost()).toMatchObject({ signatureChecks: 0, bytesPersisted: 0 });
    expect(cluster.status(0).sizes["evidence"]).toBe(1);
  });

  it("A peer that sends it again and again loses its link, and harms no other node", () => {
    const { cluster, teller } = scene();
    const known = piece(cluster);
    for (let told = 0; told < MOST && tell(teller, known); told++) if (told % 50 === 0) cluster.advance(1);
    expect(teller.closed).toMatchObject([{ by: 0, reason: "misbehaviour" }]);
    assertAttackCostsAttackerMore(teller.readAndResetCost(), { signatures: 2 });
    cluster.commit(0, 3);
  });
});

describe("false evidence", () => {
  it.each<[string, (cluster: Cluster) => Uint8Array]>([
    [
      "with a signature that is not the accused's",
      (cluster) => encodeVoteEvidence(cluster.node(1).key, signedBy(cluster, "a"), signedBy(cluster, "b"), []),
    ],
    [
      "of another chain",
      (cluster) => {
        const other = sha256Hex(utf8("another chain"));
        const votes = ["a", "b"].map((name) => signedBy(cluster, name, BYZANTINE, other)) as [SignedVote, SignedVote];
        return encodeVoteEvidence(cluster.node(BYZANTINE).key, ...votes, []);
      },
    ],
    ["that shows one vote twice", (cluster) => piece(cluster, "a", "a")],
    ["that is not a message", () => utf8("it was him")],
  ])("Evidence %s costs its sender the link at once, accuses nobody and is not passed on", (_, make) => {
    const { cluster, teller } = scene();
    tell(teller, make(cluster));
    cluster.advance(200);
    expect(teller.closed).toMatchObject([{ by: 0, reason: "misbehaviour" }]);
    expect(HONEST.map((index) => namedAt(cluster, index))).toEqual([[], [], []]);
    expect(teller.readAndResetCost().signatureChecks).toBeLessThanOrEqual(2);
    cluster.commit(0, 3);
  });

  it("Evidence against a node that may have become a producer in a newer chain costs a peer no more than known evidence", () => {
    const { cluster, teller } = scene();
    const votes = ["a", "b"].map((name) => signedBy(cluster, name, TELLER)) as [SignedVote, SignedVote];
    const evidence = encodeVoteEvidence(cluster.node(TELLER).key, ...votes, []);
    tell(teller, evidence);
    cluster.advance(200);
    expect(teller.closed).toEqual([]);
    expect(HONEST.map((index) => namedAt(cluster, index))).toEqual([[], [], []]);
    expect(teller.readAndResetCost()).toMatchObject({ signatureChecks: 0, bytesPersisted: 0 });
    for (let told = 0; told < MOST && tell(teller, evidence); told++) if (told % 50 === 0) cluster.advance(1);
    expect(teller.closed).toMatchObject([{ by: 0, reason: "misbehaviour" }]);
    cluster.commit(0, 3);
  });
});
