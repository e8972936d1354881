/**
 * Byzantine followers prove a change of the producers to a follower before its blocks arrive. The follower then drops its
 * streams and pulls a range, and the Byzantine followers have its oldest links.
 */
import { expect, it } from "vitest";
import { INCLUSION_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { encodeRangeResponsePayload, SYNC_MESSAGES } from "../../../../consensus/sync/messages.ts";
import type { RangeRequest } from "../../../../consensus/sync/blockRange.ts";
import { RANGE_TIMEOUT_MS } from "../../../../consensus/sync/constants.ts";
import { decodeEnvelope } from "../../../../net/transport/envelope.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { type Cluster, openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import type { ScriptedPeer } from "../../../../tools/sim/scenarios/scriptedPeer.ts";
import { FAR_AHEAD, sayHello } from "./falseHellos.ts";

const [VICTIM, UPSTREAM] = [4, 5];
const BYZANTINE = [6, 7, 8, 9];
const STEP_MS = 10;

/** Sends a request to a producer, and returns the payload of its answer. */
function askProducer(cluster: Cluster, peer: ScriptedPeer, request: Uint8Array): Uint8Array {
  peer.connect(0);
  peer.unicast(0, "bulk", request);
  cluster.advance(STEP_MS);
  const answer = peer.heard.findLast(({ from, lane }) => from === 0 && lane === "bulk");
  return decodeEnvelope(answer?.frame as Uint8Array)?.payload as Uint8Array;
}

/** Changes the producers while the stream to the victim is late. The victim has asked all Byzantine followers for proofs. */
function changeUnseen(): { cluster: Cluster; peers: ScriptedPeer[]; proof: Uint8Array; deliver: () => void } {
  const wired = (a: number, b: number): boolean => (a !== VICTIM && b !== VICTIM) || a + b === VICTIM + UPSTREAM;
  const cluster = openBftCluster(4, { followers: 6, wired, changes: "proposed" });
  const peers = BYZANTINE.map((index) => cluster.replaceWithScriptedPeer(index));
  for (const peer of peers) peer.connect(VICTIM);
  cluster.simulation.network.breakLink(VICTIM, UPSTREAM);
  cluster.advance(5_000);
  for (const peer of peers) sayHello(peer, VICTIM, 1, FAR_AHEAD);
  cluster.advance(2_500);
  let held: (() => void)[] | undefined = [];
  cluster.interceptFrames(UPSTREAM, (lane, parts, to) => {
    if (held === undefined || to !== VICTIM) return [parts];
    held.push(() => cluster.node(UPSTREAM).sendFrame(to, lane, parts));
    return [];
  });
  cluster.growChain(0, 4);
  cluster.propose(0, [1, 2, 3, 0]);
  cluster.awaitProducerChangeDone([1, 2, 3, 0], 1_000, [VICTIM]);
  const proof = askProducer(cluster, peers[0] as ScriptedPeer, SYNC_MESSAGES.proofRequest.encode({ above: 0 }));
  const deliver = (): void => {
    const late = held ?? [];
    held = undefined;
    for (const send of late) send();
  };
  return { cluster, peers, proof, deliver };
}

function prove({ cluster, peers, proof, deliver }: ReturnType<typeof changeUnseen>): void {
  peers[0]?.unicast(VICTIM, "bulk", proof);
  cluster.advance(5);
  expect(cluster.node(VICTIM).replica.shownChain?.ends).toHaveLength(1);
  deliver();
}

/** Returns the victim's requests for ranges that a peer has heard since the last call. */
function takeRequests(cluster: Cluster, peer: ScriptedPeer): RangeRequest[] {
  return peer.heard.splice(0).flatMap(({ from, lane, frame }) => {
    const payload = from === VICTIM && lane === "bulk" ? decodeEnvelope(frame)?.payload : undefined;
    const decoded = payload && decodePayload(cluster.simulation.genesis.chainId, payload);
    return decoded?.ok === true && decoded.value.kind === "rangeRequest" ? [decoded.value.request] : [];
  });
}

const ANSWERS: Record<string, (cluster: Cluster, peer: ScriptedPeer, request: RangeRequest) => void> = {
  "staying silent": () => undefined,
  "leaving just in time": (_, peer) => peer.disconnect(VICTIM),
  "refusing just in time": (_, peer, { from, anchorHeight }) =>
    peer.unicast(VICTIM, "bulk", encodeRangeResponsePayload([], { from, anchorHeight, path: [] })),
  "sending one block just in time": (cluster, peer, request) =>
    peer.unicast(
      VICTIM,
      "bulk",
      askProducer(cluster, peer, SYNC_MESSAGES.rangeRequest.encode({ ...request, to: request.from })),
    ),
};

it.each(Object.entries(ANSWERS))("Sources of the range cannot each hold up the follower by %s", (_, answer) => {
  const scene = changeUnseen();
  const { cluster, peers } = scene;
  const { simulation } = cluster;
  const { height } = cluster.head(0);
  prove(scene);
  const due: { at: number; peer: ScriptedPeer; request: RangeRequest }[] = [];
  for (const end = simulation.nowMs + INCLUSION_MAX_MS; simulation.nowMs < end; cluster.advance(STEP_MS)) {
    const at = simulation.nowMs + RANGE_TIMEOUT_MS - 10 * STEP_MS;
    for (const peer of peers) for (const request of takeRequests(cluster, peer)) due.push({ at, peer, request });
    const next = due[0] !== undefined && due[0].at <= simulation.nowMs ? due.shift() : undefined;
    if (next !== undefined) answer(cluster, next.peer, next.request);
  }
  expect(cluster.height(VICTIM)).toBeGreaterThanOrEqual(height);
  cluster.commit(VICTIM);
});

it("Neighbours cannot each hold up the follower by streaming a block while it pulls, and keeping it afterwards", () => {
  const scene = changeUnseen();
  const { cluster, peers } = scene;
  prove(scene);
  cluster.commit(0);
  const { block, height } = cluster.head(0);
  for (const peer of peers) peer.sendFrame(VICTIM, "chain", encodeBlockFrame(block));
  cluster.runUntil("the follower has the block", () => cluster.height(VICTIM) >= height, INCLUSION_MAX_MS);
});

it("A follower that has not stored a change takes one answer to its request for a proof", () => {
  const { cluster, peers, deliver } = changeUnseen();
  const prover = peers[0] as ScriptedPeer;
  const victim = cluster.node(VICTIM);
  victim.fillDisk(1_000);
  deliver();
  cluster.advance(100);
  const { committed, irreversible } = victim.replica.ledger;
  expect(committed.setsAfter).not.toBe(irreversible.setsAfter);
  cluster.interceptFrames(UPSTREAM, () => []);
  cluster.commit(0);
  const certificate = cluster.node(0).replica.newestCertificate?.bytes as Uint8Array;
  const checksOfAnswer = (): number => {
    prover.readAndResetCost();
    prover.unicast(VICTIM, "bulk", SYNC_MESSAGES.proofResponse.encode({ steps: [{ certificate }] }));
    cluster.advance(STEP_MS);
    return prover.readAndResetCost().signatureChecks;
  };
  expect(checksOfAnswer()).toBeGreaterThan(0);
  expect(checksOfAnswer()).toBe(0);
});
