/**
 * Nodes that delete old blocks (docs/design/storage.md, "Deleted blocks"). Blocks that a node or its peers need stay, or
 * another node has them.
 */
import { describe, expect, it } from "vitest";
import type { EngineName } from "../../../../chain/genesis.ts";
import { Cluster, type ClusterOptions, openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";

const LIMITS = { farBehindBlocks: 4, rangeBlocks: 4, rangeBytes: 16 * 1024, pullRanges: 4 };
const ARCHIVE = 0;
/** All nodes but one keep a single block, or as many as they need. */
const OPTIONS: ClusterOptions = {
  syncLimits: LIMITS,
  prunes: (index) => (index === ARCHIVE ? undefined : 1),
  snapshots: true,
  // A node that is behind fetches blocks instead of a snapshot as long as any node has them.
  joinBlocks: 1_000,
};

/** Longer than any transaction lives, in ms. */
const EXPIRED_MS = 9_000;

/** Lets time pass until the present blocks may be deleted, and makes further blocks, with which nodes delete them. */
function age(cluster: Cluster): void {
  cluster.advance(EXPIRED_MS);
  for (let seconds = 0; seconds < 4; seconds++) {
    cluster.growChain(ARCHIVE, 10);
    cluster.advance(1_000);
  }
}

describe("nodes that delete old blocks", () => {
  it("A producer that was away compares its last vote with the chain, and votes again in the same view", () => {
    // The turn lasts as long as the test.
    const cluster = openBftCluster(4, { ...OPTIONS, settings: { viewTimeoutMs: 600_000 } });
    const { view } = cluster.status(ARCHIVE).engine;
    const away = 3;
    expect(cluster.leader).not.toBe(away);
    cluster.growChain(ARCHIVE, 5);
    const voted = cluster.head(away).height;
    cluster.isolate(away);
    age(cluster);
    age(cluster);
    cluster.heal();
    // The node pulls old blocks and has not voted again.
    cluster.runUntil("it has pulled a part", () => cluster.height(away) > 60, 10_000);
    cluster.crash(away);
    // No other node can tell it meanwhile what it has promised.
    const others = cluster.listOtherNodes(away, ARCHIVE);
    cluster.part([away, ARCHIVE], others);
    cluster.start(away);
    cluster.awaitConvergence();
    expect(cluster.status(away).engine.status).toBe("recovering");
    // It must not delete the block of its last vote.
    expect(cluster.node(away).replica.lowestAsked).toBeLessThanOrEqual(voted);
    cluster.heal();
    cluster.growChain(ARCHIVE, 20);
    cluster.advance(1_000);
    expect(cluster.status(away).engine.status).toBe("follower");
    // Its vote is needed when one of the others is down.
    cluster.crash(cluster.listOtherNodes(cluster.leader, away, ARCHIVE)[0] as number);
    cluster.growChain(ARCHIVE, 5);
    expect(cluster.status(ARCHIVE).engine.view).toBe(view);
    cluster.advance(EXPIRED_MS);
    cluster.growChain(ARCHIVE, 5);
    cluster.advance(1_000);
    cluster.growChain(ARCHIVE, 20);
    expect(cluster.node(away).disk.firstHeight).toBeGreaterThan(50);
  });

  it("A node that is a little behind gets the blocks that it lacks, although all nodes keep as few as they may", () => {
    const cluster = Cluster.open(3, {
      ...OPTIONS,
      syncLimits: { ...LIMITS, farBehindBlocks: 8 },
      prunes: () => 1,
      followers: 1,
    });
    const follower = 3;
    age(cluster);
    age(cluster);
    cluster.awaitConvergence();
    cluster.crash(follower);
    const { height } = cluster.head(0);
    for (let times = 0; times < 6; times++) {
      cluster.growChain(0, 1);
      cluster.advance(EXPIRED_MS);
    }
    for (const other of [0, 1, 2]) expect(cluster.node(other).disk.firstHeight).toBeGreaterThan(height - 20);
    // Blocks are streamed to peers that are up to 8 blocks behind, as far as is known.
    expect(cluster.node(0).replica.lowestAsked).toBeLessThanOrEqual(cluster.height(0) - 2 * 8);
    cluster.start(follower);
    cluster.awaitConvergence();
  });

  it("A node that lacks blocks that all others have deleted starts from a snapshot, even if it is not far behind", () => {
    const cluster = Cluster.open(3, { ...OPTIONS, prunes: () => 1, followers: 1 });
    const follower = 3;
    cluster.growChain(0, 30);
    cluster.awaitConvergence();
    cluster.crash(follower);
    for (let times = 0; times < 4; times++) age(cluster);
    for (const other of [0, 1, 2]) expect(cluster.node(other).disk.firstHeight).toBeGreaterThan(50);
    cluster.start(follower);
    cluster.awaitConvergence();
    expect(cluster.simulation.oracles.snapshots.joined).toBe(1);
  });

  it.each([undefined, 10_000])(
    "A producer with keepBlocks %s keeps its blocks when it needs a snapshot, and votes again",
    (keepBlocks) => {
      const away = 2;
      const cluster = Cluster.open(3, { ...OPTIONS, prunes: (index) => (index === away ? keepBlocks : 1) });
      cluster.growChain(0, 30);
      cluster.awaitConvergence();
      cluster.crash(away);
      const to = cluster.node(away).disk.irreversibleHeight;
      for (let times = 0; times < 4; times++) age(cluster);
      cluster.start(away);
      cluster.awaitConvergence();
      cluster.crash(1);
      age(cluster);
      expect(cluster.node(away).disk.archived).toEqual([{ from: 1, to }]);
    },
  );

  it("A node gets the blocks that its neighbours have deleted from the one that keeps all", () => {
    const cluster = Cluster.open(3, { ...OPTIONS, followers: 1 });
    const follower = 3;
    cluster.crash(follower);
    cluster.loseDisk(follower);
    cluster.growChain(ARCHIVE, 60);
    age(cluster);
    for (const pruned of [1, 2]) expect(cluster.node(pruned).disk.firstHeight).toBeGreaterThan(50);
    expect(cluster.node(ARCHIVE).disk.firstHeight).toBe(1);
    cluster.start(follower);
    cluster.awaitConvergence();
  });
});

const ENGINES = ["raft", "vsr", "bft"] as const;
const PERIODS_MS = 30_000;

/** A cluster whose nodes keep only the blocks that they need. One producer may be down. None has started yet. */
function bareStage(engine: EngineName, options: ClusterOptions = {}): Cluster {
  const producers = engine === "bft" ? 4 : 3;
  return Cluster.closed(producers, { ...OPTIONS, prunes: () => 1, snapshotsEveryMs: PERIODS_MS, ...options, engine });
}

/** Makes blocks, and waits until their transactions have expired. */
function grown(cluster: Cluster, blocks: number, times: number): void {
  for (let i = 0; i < times; i++) {
    cluster.growChain(cluster.leader, blocks);
    cluster.advance(EXPIRED_MS);
  }
}

/** Stops another producer than this one, so that the others need this one to go on. */
function goesOnWith(cluster: Cluster, away: number): void {
  cluster.crash(cluster.listOtherNodes(cluster.leader, away)[0] as number);
  cluster.start(away);
  const { finality } = cluster.simulation.oracles;
  const { height } = finality;
  cluster.advance(60_000);
  cluster.submit(away);
  cluster.runUntil("a majority commits", () => finality.height > height, 30_000);
  cluster.awaitConvergence();
}

describe.each(ENGINES)("a majority goes on under %s although no node has all blocks", (engine) => {
  it.each([
    ["before the first snapshot", { snapshotsEveryMs: 10 ** 12 }],
    ["without snapshots", { snapshots: false }],
  ])("No node deletes blocks that others may need %s", (_, options) => {
    const cluster = bareStage(engine, options);
    cluster.startAll();
    const away = cluster.listOtherNodes(cluster.awaitLeader())[0] as number;
    cluster.crash(away);
    grown(cluster, 20, 4);
    goesOnWith(cluster, away);
    expect(cluster.simulation.oracles.snapshots.joined).toBe(0);
  });

  it("A producer that has uncommitted blocks of its own above the snapshot joins by the snapshot", () => {
    const cluster = bareStage(engine, { settings: { batchDelayMs: 0 } });
    cluster.startAll();
    const away = cluster.awaitLeader();
    cluster.isolate(away);
    for (let i = 0; i < 200 && cluster.head(away).height < 60; i++) {
      cluster.submit(away);
      cluster.advance(6);
    }
    const own = cluster.head(away).height;
    cluster.crash(away);
    cluster.heal();
    cluster.advance(1_000);
    cluster.submit(cluster.up[0] as number);
    cluster.awaitLeader(away, 20_000);
    const { oracles } = cluster.simulation;
    while (oracles.snapshots.proven < 2 * cluster.up.length) grown(cluster, 1, 1);
    const newest = cluster.node(cluster.leader).snapshotDisk.newest?.height;
    expect(newest).toBeLessThan(own);
    grown(cluster, 15, 2);
    goesOnWith(cluster, away);
    expect(oracles.snapshots.joined).toBe(1);
  });
});
