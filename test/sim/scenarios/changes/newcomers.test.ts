/** A change of the producers begins only when its newcomers have confirmed it [N1] (docs/design/protocol.md, "Producer sets"). */
import { describe, expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { ENGINE_NAMES, type EngineName } from "../../../../chain/producers/engineName.ts";
import { PRODUCER_SET_KEY, readProducerSetRecord } from "../../../../chain/producers/producerChange.ts";
import { decodeSyncMessage, STREAM_MESSAGES } from "../../../../consensus/sync/streamMessages.ts";
import type { Lane } from "../../../../net/types.ts";
import type { FrameParts } from "../../../../tools/sim/byzantine/toolkit.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const open = (engine: EngineName, producers: number, followers: number): Cluster =>
  Cluster.open(producers, { engine, changes: "proposed", followers });

/** Returns the nodes for which a change waits, as node 0 knows it. */
function awaited(cluster: Cluster): number[] {
  const { waiting } = readProducerSetRecord(
    cluster.node(0).replica.ledger.state.read(PRODUCER_SET_KEY, "irreversible"),
  );
  return waiting?.awaited.map((key) => cluster.simulation.indexOf(key)) ?? [];
}

function expectToWaitFor(cluster: Cluster, nodes: readonly number[]): void {
  cluster.advance(5_000);
  cluster.commit(0);
  expect(awaited(cluster)).toEqual(nodes);
  expect(cluster.head(0).setsAfter.next).toBeUndefined();
}

describe.each(ENGINE_NAMES)("Under %s", (engine) => {
  it("a chain does not come to depend on a node that has lost its vote record, and takes another one instead", () => {
    const cluster = open(engine, 1, 2);
    cluster.crash(1);
    cluster.damageDisk(1, "record");
    cluster.start(1);
    cluster.propose(0, [0, 1]);
    expectToWaitFor(cluster, [1]);
    cluster.changeProducers(0, [0, 2]);
    cluster.commit(0);
  });

  it("a change waits for a node that is down and for one that gets no blocks, and ends when they have caught up", () => {
    const cluster = open(engine, 1, 3);
    cluster.crash(2);
    cluster.simulation.network.clog(3);
    cluster.propose(0, [0, 1, 2, 3], engine === "bft" ? "raft" : "bft");
    expectToWaitFor(cluster, [2, 3]);
    cluster.start(2);
    expectToWaitFor(cluster, [3]);
    cluster.heal();
    cluster.awaitProducerChangeDone([0, 1, 2, 3], 20_000);
    cluster.commit(0);
  });
});

it("A node that sees the proposal while it is far behind confirms only when it has caught up", () => {
  const cluster = open("raft", 1, 1);
  cluster.crash(1);
  cluster.propose(0, [0, 1]);
  cluster.growChain(0, 600);
  let lackedAtMost = 0;
  cluster.simulation.listeners.push({
    onStep: ({ index, replica }) => {
      if (index === 1 && replica.mempool.count > 0)
        lackedAtMost = Math.max(lackedAtMost, cluster.height(0) - replica.ledger.head.height);
    },
  });
  cluster.start(1);
  cluster.awaitProducerChangeDone([0, 1], 20_000);
  expect(lackedAtMost).toBeLessThan(10);
});

it("A BFT producer that claims a better chain keeps no node from being synced, and is replaced by a newcomer", () => {
  const cluster = open("bft", 4, 1);
  const byzantine = cluster.node(3);
  cluster.simulation.corrupt(byzantine);
  const instead = (lane: Lane, parts: FrameParts): FrameParts[] => {
    if (lane !== "chain") return [parts];
    const message = decodeSyncMessage(concatBytes(...parts));
    if (!message.ok || message.value.kind !== "hello") return [];
    const head = { view: 1_000, height: 100, id: "a".repeat(64) };
    return [[STREAM_MESSAGES.hello.encode({ ...message.value.hello, head, locator: [] })]];
  };
  byzantine.hostile = { index: byzantine.index, garbles: true, rewriteFrame: instead, onHeal: () => undefined };
  cluster.advance(15_000);
  for (const index of cluster.listOtherNodes(byzantine.index)) {
    expect(cluster.status(index).peers.map(({ height }) => height)).toContain(100);
    expect(cluster.status(index).sync.state).toBe("synced");
  }
  cluster.propose(0, [0, 1, 2, 4]);
  cluster.awaitProducerChangeDone([0, 1, 2, 4], 20_000, [byzantine.index]);
});

it("A node that a Byzantine node has put in a view which BFT never reaches joins the producers, and votes [E3]", () => {
  const cluster = open("raft", 3, 2);
  cluster.crash(4);
  cluster.propose(0, [0, 1, 2, 3], "bft");
  cluster.runUntil("all run BFT", () => cluster.up.every((index) => cluster.node(index).engine === "bft"), 15_000);
  cluster.commit(0);
  const byzantine = cluster.replaceWithScriptedPeer(2);
  cluster.isolate(4);
  cluster.start(4);
  byzantine.connect(4);
  cluster.advance(5_000);
  byzantine.sendSignedMessage(4, { kind: "heartbeat", content: { view: 1_000_000, round: 1, irreversibleHeight: 0 } });
  cluster.heal();
  cluster.awaitConvergence();
  cluster.changeProducers(0, [0, 1, 3, 4]);
  cluster.crash(cluster.listOtherNodes(cluster.leader, 2, 4)[0] as number);
  cluster.commit(4);
});

it("A newcomer has one confirmation under way while the producers commit nothing", () => {
  const cluster = open("raft", 2, 1);
  cluster.propose(0, [0, 1, 2]);
  cluster.runUntil("it confirms", () => cluster.node(2).replica.mempool.count > 0, 5_000);
  cluster.crash(0);
  cluster.crash(1);
  cluster.advance(60_000);
  expect(cluster.node(2).replica.mempool.count).toBe(1);
  cluster.startAll();
  cluster.awaitProducerChangeDone([0, 1, 2], 30_000);
});
