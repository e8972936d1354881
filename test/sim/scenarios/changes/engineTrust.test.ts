/**
 * Nodes that do not know yet that the engine has changed: what they believe of producers that may be Byzantine by now,
 * and what they know of their own promises (docs/design/protocol.md, section 4, "Engines").
 */
import { describe, expect, it } from "vitest";
import type { Block } from "../../../../chain/block/block.ts";
import type { EngineName } from "../../../../chain/producers/engineName.ts";
import { certificateMessage } from "../../../../consensus/certificate.ts";
import { toAckContent } from "../../../../consensus/leading/ackTable.ts";
import { hashSignedContent } from "../../../../consensus/messages/engineMessages.ts";
import { encodeCertificatePayload } from "../../../../consensus/sync/messages.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const FOLLOWER = 4;
const CHANGING = { changes: "proposed" } as const;

function changeEngine(cluster: Cluster, producers: readonly number[], engine: EngineName): void {
  cluster.awaitLeader(undefined, 10_000);
  cluster.propose(cluster.leader, producers, engine);
  const isChanged = (): boolean => cluster.up.every((index) => cluster.node(index).engine === engine);
  cluster.runUntil(`all nodes run ${engine}`, isChanged, 15_000);
  cluster.growChain(cluster.awaitLeader(undefined, 10_000), 3);
}

/** Three producers become four under BFT while one node is down. Their last leader turns into a Byzantine producer. */
function missChange(engine: EngineName, who: "follower" | "producer") {
  const cluster = Cluster.open(3, { ...CHANGING, engine, followers: 2 });
  const { leader } = cluster;
  cluster.commit(leader, 2);
  cluster.awaitConvergence();
  cluster.advance(1_000);
  const away = who === "follower" ? FOLLOWER : (cluster.listOtherNodes(leader)[0] as number);
  const known = cluster.head(away).block;
  cluster.crash(away);
  changeEngine(cluster, [0, 1, 2, 3], "bft");
  // The leader goes on in its own view, of which the node has a true certificate.
  const { blockMaker } = cluster;
  const first = blockMaker.makeBlock(known, known.header.view, leader);
  const child = blockMaker.makeBlock(first, known.header.view, leader);
  const second = blockMaker.withHeaderFields(child, { irreversibleHeight: first.header.height }, leader);
  return { cluster, away, byzantine: cluster.replaceWithScriptedPeer(leader), first, second };
}

function certificateOf({ simulation }: Cluster, { id, header, headerBytes }: Block, signers: readonly number[]) {
  const digest = hashSignedContent(simulation.genesis.chainId, toAckContent({ ...header, id }));
  const acks = signers.map((index) => {
    const { key } = simulation.node(index);
    return { signer: key, position: 0, signature: simulation.keys.sign(key, digest) };
  });
  return encodeCertificatePayload(certificateMessage.encode({ view: header.view, path: [headerBytes], acks }));
}

describe.each([
  ["raft", "follower"],
  ["raft", "producer"],
  ["vsr", "follower"],
  ["vsr", "producer"],
] as const)("%s has given way to BFT while a %s was down", (engine, who) => {
  it("The word of its last leader makes nothing irreversible, even after a restart without other neighbours [S9]", () => {
    const { cluster, away, byzantine, first, second } = missChange(engine, who);
    cluster.isolate(away);
    cluster.start(away);
    byzantine.connect(away);
    for (const block of [first, second]) byzantine.sendFrame(away, "chain", encodeBlockFrame(block));
    cluster.advance(5_000);
    expect(cluster.head(away).id).toBe(second.id);
    cluster.simulation.restart(away);
    cluster.advance(1_000);
    expect([cluster.head(away).id, cluster.height(away)]).toEqual([second.id, first.header.height - 1]);
    cluster.heal();
    cluster.awaitConvergence();
  });

  it.each(["Heartbeats", "Blocks"])(
    "%s of its last leader cannot put the node in a view that BFT never reaches [E3]",
    (sent) => {
      const { cluster, away, byzantine, first } = missChange(engine, who);
      // The Byzantine producer leads this view under VSR, too.
      const view = first.header.view + 3_000_000;
      const block = cluster.blockMaker.withHeaderFields(first, { view }, byzantine.index);
      cluster.start(away);
      byzantine.connect(away);
      // The forgery comes before every hello, and again after each step up to the change of the engine.
      let raised = view;
      const hasChanged = (): boolean => {
        const content = { view: raised++, round: 1, irreversibleHeight: 0, height: 0, id: first.id };
        if (sent === "Blocks") byzantine.sendFrame(away, "chain", encodeBlockFrame(block));
        else byzantine.sendSignedMessage(away, { kind: engine === "raft" ? "heartbeat" : "commitNotice", content });
        return cluster.node(away).engine === "bft";
      };
      cluster.runUntil("the node runs BFT", hasChanged, 10_000);
      cluster.advance(3_000);
      expect(cluster.status(away).engine.view).toBeLessThan(100);
      if (who === "producer") cluster.commit(away);
    },
  );

  it("A certificate of the former majority counts for nothing once an honest neighbour has said hello [J3]", () => {
    const { cluster, away, byzantine, first } = missChange(engine, who);
    cluster.start(away);
    cluster.runUntil(
      "a hello has come",
      () => cluster.status(away).peers.some(({ height }) => height !== undefined),
      5_000,
    );
    byzantine.connect(away);
    byzantine.sendFrame(away, "chain", encodeBlockFrame(first));
    // A producer that was down would give the second ack itself.
    const accomplice = who === "producer" ? away : (cluster.listOtherNodes(byzantine.index)[0] as number);
    byzantine.unicast(away, "urgent", certificateOf(cluster, first, [byzantine.index, accomplice]));
    cluster.awaitConvergence();
    expect(cluster.node(away).disk.wasEverStored(first.id)).toBe(false);
  });
});

describe.each([
  ["vsr", "raft"],
  ["vsr", "bft"],
  ["raft", "bft"],
  ["bft", "raft"],
] as const)("%s has given way to %s", (from, to) => {
  const producers = [0, 1, 2, 3, 4];

  it("A loss that is confirmed in an empty directory keeps the producer out until all others have answered [S13]", () => {
    const cluster = Cluster.open(producers.length, { ...CHANGING, engine: from });
    changeEngine(cluster, producers, to);
    const [loser, silent] = cluster.listOtherNodes(cluster.leader) as [number, number];
    for (const index of [loser, silent]) cluster.crash(index);
    cluster.damageDisk(loser, "replaced");
    cluster.start(loser);
    cluster.advance(10_000);
    expect(cluster.status(loser).engine).toMatchObject({ name: to, status: "recovering" });
    cluster.start(silent);
    cluster.advance(5_000);
    // The others have to open a later view, and under BFT several.
    const isBack = (): boolean => cluster.status(loser).engine.status !== "recovering";
    for (let views = 0; views < 4 && !isBack(); views++) {
      const leader = cluster.awaitLeader(undefined, 30_000);
      cluster.stop(leader);
      cluster.start(leader);
      cluster.commit(cluster.awaitLeader(undefined, 30_000));
      cluster.advance(2_000);
    }
    expect(isBack()).toBe(true);
  });
});

it("A backup from the time of BFT is noticed by the Raft promises that were returned before the producer ran Raft", () => {
  const producers = [0, 1, 2, 3];
  const cluster = Cluster.open(producers.length, { ...CHANGING, engine: "bft", backsUp: true });
  const restored = 3;
  cluster.commit(0);
  cluster.awaitConvergence();
  // The backup is made at a start.
  cluster.simulation.restart(restored);
  changeEngine(cluster, producers, "raft");
  cluster.awaitConvergence();
  // No certificate that the producer sees again has its ack.
  cluster.crash(restored);
  cluster.growChain(cluster.awaitLeader(restored, 10_000), 3);
  cluster.damageDisk(restored, "backup");
  cluster.start(restored);
  cluster.advance(10_000);
  expect(cluster.status(restored).engine).toMatchObject({ name: "raft", status: "recovering" });
});
