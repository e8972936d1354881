/** The producers change the engine of a running chain (docs/design/protocol.md, section 4, "Engines"). */
import { describe, expect, it } from "vitest";
import { sha256Hex } from "../../../../base/hash.ts";
import { ENGINE_NAMES, type EngineName } from "../../../../chain/producers/engineName.ts";
import type { BlockNode } from "../../../../chain/blockNode.ts";
import { headerMessage } from "../../../../chain/block/header.ts";
import { encodeQuorumCertificate } from "../../../../consensus/bft/certificates.ts";
import { hashVote } from "../../../../consensus/messages/bft.ts";
import { STREAM_MESSAGES } from "../../../../consensus/sync/streamMessages.ts";
import { Cluster, startByzantineBehaviour } from "../../../../tools/sim/scenarios/cluster.ts";
import { decodeWireFrame } from "../../../../tools/sim/oracles/wireDecoders.ts";

const open = (engine: EngineName, followers = 1, byzantine = 0): Cluster =>
  Cluster.open(4, { engine, changes: "proposed", followers, byzantine });

const CHANGES = ENGINE_NAMES.flatMap((from) =>
  ENGINE_NAMES.filter((to) => to !== from).map((to) => [from, to] as const),
);

function awaitEngine(cluster: Cluster, engine: EngineName): void {
  const runs = (): boolean => cluster.up.every((index) => cluster.node(index).engine === engine);
  cluster.runUntil(`all nodes run ${engine}`, runs, 15_000);
}

/** Waits until another node than its producer has the last block of an engine, and nobody knows that it is irreversible. */
function awaitLast(cluster: Cluster): BlockNode {
  const lastAt = (index: number): BlockNode | undefined => {
    const head = cluster.head(index);
    const isOwn = head.block.header.producer === cluster.node(index).key;
    return head.setsAfter.successor === undefined || isOwn ? undefined : head;
  };
  const found = (): BlockNode | undefined => cluster.up.map(lastAt).find((each) => each !== undefined);
  cluster.runUntil("the last block of the engine arrives", () => found() !== undefined, 10_000);
  return found() as BlockNode;
}

/** Loses all votes to commit a block. */
function loseCommits(cluster: Cluster, isLost: (id: string) => boolean): void {
  for (const index of cluster.up)
    cluster.interceptFrames(index, (lane, parts) => {
      const message = decodeWireFrame(lane, parts);
      const has = message.kind === "votes" && message.votes.some(({ commit, id }) => commit && isLost(id));
      return has ? [] : [parts];
    });
}

describe("another engine commits from a block on", () => {
  it.each(CHANGES)("%s gives way to %s, and comes back", (from, to) => {
    const cluster = open(from);
    for (const engine of [to, from]) {
      cluster.submit(0, 3);
      cluster.propose(0, [0, 1, 2, 3], engine);
      awaitEngine(cluster, engine);
      cluster.submit(4, 3);
      cluster.awaitConvergence();
    }
  });

  it.each(CHANGES)("From %s to %s no process starts again, and the chain soon goes on", (from, to) => {
    const cluster = open(from);
    const lives = cluster.up.map((index) => cluster.node(index).life);
    cluster.propose(0, [0, 1, 2, 3], to);
    awaitEngine(cluster, to);
    const height = cluster.height(0);
    cluster.submit(0, 1);
    cluster.runUntil("the next block is irreversible", () => cluster.height(0) > height, 200);
    expect(cluster.up.map((index) => cluster.node(index).life)).toEqual(lives);
  });

  it.each(CHANGES)(
    "From %s to %s the chain soon goes on although the last leader is not a producer any more",
    (from, to) => {
      const cluster = open(from);
      cluster.commit(0, 3);
      const others = cluster.listOtherNodes(cluster.leader, 4);
      const at = others[0] as number;
      cluster.propose(at, [...others, 4], to);
      awaitEngine(cluster, to);
      const height = cluster.height(at);
      cluster.submit(at, 1);
      cluster.runUntil("the next block is irreversible", () => cluster.height(at) > height, 200);
    },
  );

  it.each(CHANGES)(
    "From %s to %s a node with a slow disk takes the blocks that came before it was ready",
    (from, to) => {
      const cluster = open(from);
      // A node that is linked only after the change would first choose its chain [J3].
      cluster.awaitConvergence();
      cluster.propose(0, [0, 1, 2, 3], to);
      awaitLast(cluster);
      const slow = 4;
      cluster.node(slow).fillDisk(2_000);
      const others = cluster.listOtherNodes(slow);
      cluster.runUntil("the others go on", () => others.every((index) => cluster.node(index).engine === to), 1_500);
      cluster.advance(500);
      expect(cluster.node(slow).engine).toBe(from);
      awaitEngine(cluster, to);
      cluster.advance(50);
      expect(cluster.height(slow)).toBe(cluster.height(0));
    },
  );

  it.each(CHANGES)("%s gives way to %s with other producers", (from, to) => {
    const cluster = open(from, 4);
    cluster.propose(0, [2, 3, 4, 5, 6, 7], to);
    awaitEngine(cluster, to);
    cluster.submit(0, 3);
    cluster.awaitConvergence();
    expect(cluster.listProducers(0)).toEqual([2, 3, 4, 5, 6, 7]);
  });

  it.each(CHANGES)("%s gives way to %s although nobody counts the votes for its last block [E1]", (from, to) => {
    const cluster = open(from);
    cluster.propose(0, [0, 1, 2, 3], to);
    if (from === "bft") {
      const isLast = (id: string): boolean =>
        cluster.up.some((index) => cluster.node(index).replica.ledger.get(id)?.sets.successor === undefined);
      const isOfEnd = (id: string): boolean =>
        cluster.up.some((index) => cluster.node(index).replica.ledger.get(id)?.setsAfter.successor !== undefined);
      loseCommits(cluster, (id) => isOfEnd(id) && isLast(id));
    } else cluster.crash(cluster.simulation.indexOf(awaitLast(cluster).block.header.producer));
    awaitEngine(cluster, to);
    cluster.submit(cluster.up[0] as number, 3);
    cluster.startAll();
    awaitEngine(cluster, to);
    cluster.awaitConvergence();
    expect(cluster.simulation.oracles.producerSets.carriers).toBeGreaterThan(0);
  });

  it.each(["twoBlocks", "withheldVotes", "staleReports", "viewChanges", "oldEngine"] as const)(
    "bft gives way to raft without a Byzantine producer (%s)",
    (behaviour) => {
      const cluster = open("bft", 1, 1);
      const [byzantine] = cluster.simulation.byzantineNodes.map(({ index }) => index) as [number];
      const honest = cluster.listOtherNodes(byzantine);
      startByzantineBehaviour(cluster, byzantine, behaviour);
      cluster.submit(honest[0] as number, 3);
      cluster.propose(honest[0] as number, honest, "raft");
      const runs = (): boolean => honest.every((index) => cluster.node(index).engine === "raft");
      cluster.runUntil("all others run raft", runs, 30_000);
      cluster.submit(honest[0] as number, 3);
      cluster.advance(1_000);
      cluster.crash(byzantine);
      cluster.awaitConvergence();
    },
  );
});

it("A node takes no block that another one has only prepared under BFT for an irreversible one", () => {
  const cluster = open("bft");
  cluster.commit(0, 3);
  cluster.propose(0, [0, 1, 2, 3], "raft");
  awaitEngine(cluster, "raft");
  const { oracles, keys, genesis } = cluster.simulation;
  // Four producers have prepared this block, and then another one in its place.
  const { header } = oracles.getBlock(oracles.finality.getBlockId(2) as string);
  const headerBytes = headerMessage.encode({ ...header, time: header.time + 1 });
  const certified = { view: header.view, height: 2, id: sha256Hex(headerBytes) };
  const signatures = genesis.configuration.producers.map((key, signer) => ({
    signer,
    signature: keys.sign(key, hashVote(genesis.chainId, false, certified)),
  }));
  const certificate = encodeQuorumCertificate(false, headerBytes, signatures);
  const late = cluster.replaceWithScriptedPeer(4);
  late.connect(0);
  const hello = {
    seq: 1,
    echo: 0,
    head: certified,
    certified,
    certificate,
    locator: [{ height: 1, id: header.parent }],
  };
  late.sendFrame(0, "chain", STREAM_MESSAGES.hello.encode(hello));
  cluster.advance(100);
  expect(late.closed).toEqual([]);
});
