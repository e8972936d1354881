/**
 * Faults at the moment when another engine takes over (docs/design/protocol.md, section 4, "Engines"). Other chains that changed
 * their consensus met them.
 */
import { describe, expect, it } from "vitest";
import { ENGINE_NAMES, type EngineName } from "../../../../chain/producers/engineName.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { decodeBftVoteRecord, decodeWireFrame, type WireMessage } from "../../../../tools/sim/oracles/wireDecoders.ts";

const CHANGES = ENGINE_NAMES.flatMap((from) =>
  ENGINE_NAMES.filter((to) => to !== from).map((to) => [from, to] as const),
);

const open = (engine: EngineName, producers: number, followers: number): Cluster =>
  Cluster.open(producers, { engine, changes: "proposed", followers });

function awaitEngine(cluster: Cluster, engine: EngineName): void {
  const runs = (): boolean => cluster.up.every((index) => cluster.node(index).engine === engine);
  cluster.runUntil(`all nodes run ${engine}`, runs, 5_000);
}

/** Lets only the BFT leader hear that a quorum has prepared its next block. The next leader does not get that block. */
function prepareAlone(cluster: Cluster, leader: number): void {
  const { view } = cluster.status(leader).engine;
  const isLost = (message: WireMessage, to: number): boolean => {
    if (message.kind === "block") return message.header.view === view && to === (leader + 1) % 4;
    if (message.kind === "votes") return message.votes.some((vote) => vote.view === view) && to !== leader;
    return message.kind === "quorum" && message.certificate.view === view;
  };
  for (const index of cluster.up)
    cluster.interceptFrames(index, (lane, parts, to) => (isLost(decodeWireFrame(lane, parts), to) ? [] : [parts]));
}

/** How far a node is in a change of the engine. The proposal itself may be lost until it is irreversible. */
const STAGES = {
  "an irreversible proposal": (cluster: Cluster) =>
    cluster.node(1).replica.ledger.irreversible.setsAfter.next !== undefined,
  "the last block of the old engine": (cluster: Cluster) => cluster.head(1).setsAfter.successor !== undefined,
  "the new engine": (cluster: Cluster, to: EngineName) => cluster.node(1).engine === to,
} as const;

describe.each(CHANGES)("%s gives way to %s", (from, to) => {
  it("One producer hands over to four others although they are cut off from it meanwhile", () => {
    const cluster = open(from, 1, 4);
    const next = [1, 2, 3, 4];
    cluster.propose(0, next, to);
    cluster.runUntil("the proposal arrives", () => cluster.head(1).setsAfter.next !== undefined, 10_000);
    // The others look for a leader in the meantime. They must not stay views ahead of it.
    cluster.part([0], next);
    cluster.advance(10_000);
    expect(next.map((index) => cluster.node(index).engine)).toEqual(next.map(() => from));
    cluster.heal();
    awaitEngine(cluster, to);
    cluster.commit(1, 3);
    cluster.awaitConvergence();
  });

  it("Two producers become four at the same block", () => {
    const cluster = open(from, 2, 2);
    cluster.propose(0, [0, 1, 2, 3], to);
    awaitEngine(cluster, to);
    cluster.commit(3, 3);
    cluster.awaitConvergence();
  });

  it("A leader that was cut off with a branch of its own leaves it for the blocks of the new engine", () => {
    const cluster = open(from, 4, 1);
    cluster.awaitConvergence();
    const away = cluster.leader;
    const others = cluster.listOtherNodes(away);
    if (from === "bft") prepareAlone(cluster, away);
    else cluster.isolate(away);
    cluster.submit(away, 1);
    cluster.advance(50);
    cluster.isolate(away);
    const own = cluster.head(away);
    if (from === "bft")
      expect(decodeBftVoteRecord(cluster.node(away).disk.record as Uint8Array).committed?.id).toBe(own.id);
    cluster.propose(others[0] as number, [0, 1, 2, 3], to);
    cluster.runUntil(`the others run ${to}`, () => others.every((index) => cluster.node(index).engine === to), 20_000);
    cluster.heal();
    awaitEngine(cluster, to);
    cluster.commit(away, 3);
    cluster.awaitConvergence();
    expect(cluster.simulation.oracles.finality.getBlockId(own.height)).not.toBe(own.id);
  });

  it.each(Object.entries(STAGES))("All nodes lose power as soon as one has %s, and go on", (stage, isReached) => {
    const cluster = open(from, 4, 1);
    cluster.submit(0, 3);
    cluster.propose(0, [0, 1, 2, 3], to);
    cluster.runUntil(`a node has ${stage}`, () => isReached(cluster, to), 10_000);
    for (const index of cluster.up) cluster.crash(index);
    cluster.startAll();
    awaitEngine(cluster, to);
    cluster.commit(4, 3);
    cluster.awaitConvergence();
  });
});
