/** Disks that fail, fill up, lose data or are slow. A node never loses what it has promised, or it stops promising. */
import { describe, expect, it } from "vitest";
import type { EngineName } from "../../../chain/genesis.ts";
import { CONSENSUS_DEFAULTS } from "../../../consensus/constants.ts";
import { raftRecordMessage } from "../../../consensus/raft/raftVoteRecord.ts";
import { OUTSTANDING_PERSISTS_MAX } from "../../../consensus/protocol/stepEffects.ts";
import { NO_FAULTS, NO_WORKLOAD } from "../../../tools/sim/faultProfiles.ts";
import { Cluster } from "../../../tools/sim/scenarios/cluster.ts";
import { countViewChanges } from "../../fixtures/viewChanges.ts";

describe("nodes that are killed at a write", () => {
  /** Runs a small load, kills the node when its write with this number is on disk, and starts it again. */
  function killAtWrite(write: number, all: boolean): void {
    const cluster = Cluster.closed(3, { seed: 5, workload: { ...NO_WORKLOAD, transactionsPerSecond: 20 } });
    let writes = 0;
    let killed = false;
    cluster.simulation.listeners.push({
      onPersist: ({ index }) => {
        if (index !== 0 || ++writes !== write) return;
        killed = true;
        const { queue } = cluster.simulation;
        queue.schedule(queue.now, () => (all ? cluster.listOtherNodes() : [0]).forEach((each) => cluster.crash(each)));
      },
    });
    cluster.startAll();
    cluster.runUnderLoad(() => {
      cluster.runUntil("the node is killed", () => killed, 5_000);
      // The others have time to elect a leader and to commit.
      cluster.advance(400);
      cluster.startAll();
      cluster.advance(200);
    });
  }

  it("A node that is killed after any of its writes comes back, and loses nothing that it promised", () => {
    for (let write = 1; write <= 60; write += write < 20 ? 1 : 5) killAtWrite(write, false);
  });

  it("All nodes can be killed at a write of one of them without losing a committed block", () => {
    for (let write = 1; write <= 40; write += 5) killAtWrite(write, true);
  });
});

describe("an unreadable block", () => {
  it("The node fetches it again from peers before it takes part, and never sends the damaged one", () => {
    const cluster = Cluster.open(3, { seed: 2 });
    const [victim, other] = cluster.listOtherNodes(cluster.leader) as [number, number];
    cluster.commit(cluster.leader, 2);
    // While one of the others is away, the ack of the victim commits the block. Then the victim does not get the
    // certificate.
    cluster.crash(other);
    cluster.advance(100);
    cluster.submit(cluster.leader);
    const old = cluster.leader;
    const height = cluster.height(old);
    cluster.runUntil("its ack has committed the block", () => cluster.height(old) > height, 1_000);
    const { id } = cluster.head(victim);
    expect([cluster.height(victim), cluster.node(victim).disk.has(id)]).toEqual([height, true]);
    cluster.crash(victim);
    cluster.node(victim).disk.damageLowestBlock();
    expect(cluster.node(victim).disk.has(id)).toBe(false);
    // The victim may not elect a leader with the node that never had the block, because the block could be lost.
    cluster.crash(old);
    cluster.start(victim);
    cluster.start(other);
    cluster.advance(5_000);
    expect(cluster.simulation.findLeader()).toBeUndefined();
    expect(cluster.status(victim).engine.status).toBe("recovering");
    cluster.start(old);
    cluster.runUntil("it has the block again", () => cluster.node(victim).disk.has(id), 5_000);
    cluster.awaitLeader();
    cluster.awaitConvergence();
    expect(cluster.status(victim).engine.status).not.toBe("recovering");
  });
});

describe("a disk that cannot be read", () => {
  it("When it has the only copy of the chain, the node sends nothing wrong, and the follower waits for the blocks", () => {
    const cluster = Cluster.open(1, { followers: 1 });
    cluster.crash(1);
    for (let i = 0; i < 200; i++) cluster.commit(0);
    cluster.node(0).failReads(20_000);
    cluster.start(1);
    cluster.advance(15_000);
    expect(cluster.height(1)).toBe(0);
    cluster.runUntil("the follower has all", () => cluster.height(1) === cluster.height(0), 40_000);
    cluster.awaitConvergence();
  });
});

describe("full disks", () => {
  const records = (cluster: Cluster): (Uint8Array | undefined)[] =>
    cluster.up.map((index) => cluster.node(index).disk.record);

  it("While all disks are full, nothing is voted, acknowledged or committed; it goes on when there is room", () => {
    const cluster = Cluster.open(3);
    cluster.commit(cluster.leader, 3);
    cluster.advance(500);
    const heights = cluster.up.map((index) => cluster.height(index));
    const before = records(cluster);
    for (const index of cluster.up) cluster.node(index).fillDisk(6_000);
    const [id] = cluster.submit(cluster.leader);
    cluster.advance(5_900);
    expect(cluster.up.map((index) => cluster.height(index))).toEqual(heights);
    expect(records(cluster)).toEqual(before);
    expect(cluster.findTransactionPosition(id as string)).toBeUndefined();
    cluster.awaitConvergence();
    expect(cluster.findTransactionPosition(id as string)).toBeDefined();
  });

  it("No leader is elected while the disks of a majority are full", () => {
    const cluster = Cluster.open(3);
    const [first, second] = cluster.listOtherNodes(cluster.leader) as [number, number];
    cluster.node(first).fillDisk(20_000);
    cluster.node(second).fillDisk(20_000);
    cluster.crash(cluster.leader);
    cluster.advance(19_000);
    expect(cluster.simulation.findLeader()).toBeUndefined();
    cluster.awaitLeader(undefined, 5_000);
    cluster.commit(cluster.leader);
    cluster.startAll();
    cluster.awaitConvergence();
  });

  it("A leader whose disk is full gives up the lead, and follows when there is room again", () => {
    const cluster = Cluster.open(3, { workload: { ...NO_WORKLOAD, transactionsPerSecond: 5 } });
    const full = cluster.leader;
    cluster.simulation.beginWorkload();
    cluster.node(full).fillDisk(60_000);
    cluster.runUntil("it gives up", () => cluster.status(full).engine.status !== "leader", 8_000);
    const height = cluster.height(full);
    const leader = cluster.awaitLeader(full);
    cluster.advance(40_000);
    expect(cluster.leader).toBe(leader);
    expect(cluster.height(full)).toBe(height);
    cluster.simulation.endWorkload();
    cluster.awaitConvergence();
  });

  it(
    "A disk that is full for long does not fill the memory, and the node catches up when there is room",
    { tags: ["release"] },
    () => {
      const cluster = Cluster.open(3, { workload: { ...NO_WORKLOAD, transactionsPerSecond: 100 } });
      const full = cluster.listOtherNodes(cluster.leader)[0] as number;
      cluster.simulation.beginWorkload();
      cluster.node(full).fillDisk(40_000);
      // The oracle of bounds checks the memory meanwhile.
      cluster.advance(29_000);
      const { persistOutstanding } = cluster.status(full).sizes;
      expect(persistOutstanding).toBeGreaterThan(OUTSTANDING_PERSISTS_MAX);
      cluster.simulation.endWorkload();
      // Elections need this node's vote from here on, so none succeeds.
      cluster.crash(cluster.leader);
      cluster.advance(10_000);
      expect(cluster.status(full).sizes.persistOutstanding).toBeLessThan(persistOutstanding + 3);
      cluster.startAll();
      cluster.awaitConvergence();
    },
  );

  it("A node that dies while its disk is full has promised nothing of what it could not write", () => {
    const cluster = Cluster.open(3);
    const victim = cluster.listOtherNodes(cluster.leader)[0] as number;
    cluster.commit(cluster.leader, 3);
    cluster.advance(500);
    const { irreversibleHeight } = cluster.node(victim).disk;
    cluster.node(victim).fillDisk(2_000);
    cluster.commit(cluster.leader, 3);
    cluster.crash(victim);
    expect(cluster.node(victim).disk.irreversibleHeight).toBe(irreversibleHeight);
    cluster.start(victim);
    cluster.awaitConvergence();
  });
});

describe("a lost disk", () => {
  it("A producer fetches the chain from its peers, and votes no more", () => {
    const cluster = Cluster.open(3);
    for (let i = 0; i < 20; i++) cluster.commit(i % 3);
    const victim = cluster.listOtherNodes(cluster.leader)[0] as number;
    loseDisk(cluster, victim);
    cluster.start(victim);
    cluster.awaitConvergence();
    expect(cluster.status(victim).engine.status).toBe("recovering");
    // The vote of the victim does not count, so that no leader is elected when another producer is away.
    const other = cluster.listOtherNodes(victim, cluster.leader)[0] as number;
    cluster.crash(other);
    cluster.crash(cluster.leader);
    cluster.startAll();
    cluster.crash(other);
    cluster.advance(8_000);
    expect(cluster.simulation.findLeader()).toBeUndefined();
    cluster.startAll();
    cluster.awaitLeader();
    cluster.awaitConvergence();
  });

  it("A follower starts again from nothing", () => {
    const cluster = Cluster.open(1, { followers: 1 });
    for (let i = 0; i < 100; i++) cluster.commit(0);
    loseDisk(cluster, 1);
    cluster.start(1);
    cluster.runUntil("it has all", () => cluster.height(1) === cluster.height(0), 10_000);
    cluster.awaitConvergence();
  });

  function loseDisk({ simulation }: Cluster, index: number): void {
    simulation.crash(index);
    simulation.node(index).damageDisk("disk");
    simulation.oracles.onDiskDamage(simulation.node(index), "disk");
  }
});

describe("the state database", () => {
  it("A state that lost its last flushes is rebuilt from the blocks", () => {
    const cluster = Cluster.open(3);
    for (let i = 0; i < 20; i++) {
      cluster.commit(cluster.leader);
      cluster.advance(120);
    }
    const victim = cluster.listOtherNodes(cluster.leader)[0] as number;
    cluster.crash(victim);
    const { stateDisk } = cluster.node(victim);
    const before = stateDisk.height;
    stateDisk.undoFlushes(10);
    expect(stateDisk.height).toBeLessThan(before);
    cluster.start(victim);
    expect(stateDisk.height).toBeGreaterThanOrEqual(before);
    cluster.awaitConvergence();
  });
});

describe("a Raft producer restored from an old backup (docs/design/protocol.md, section 4)", () => {
  /**
   * One of three producers is cut off, and the other two elect a leader and commit blocks. The voter dies and is
   * restored from an older backup. Only urgent messages reach it, so that it knows its votes from its record and from
   * the others.
   */
  function restored(): { readonly cluster: Cluster; readonly voter: number; readonly leader: number } {
    const cluster = Cluster.closed(3, { seed: 3, backsUp: true });
    cluster.isolate(2);
    cluster.startAll();
    const leader = cluster.awaitLeader();
    const voter = 1 - leader;
    cluster.commit(leader, 3);
    cluster.crash(voter);
    cluster.damageDisk(voter, "backup");
    cluster.simulation.network.clog(voter);
    return { cluster, voter, leader };
  }

  it("It learns from the leader that it voted for that its record is old, and elects no node that lacks committed blocks", () => {
    const { cluster, voter, leader } = restored();
    cluster.start(voter);
    const isOutdated = (): boolean => {
      const record = raftRecordMessage.decode(cluster.node(voter).disk.record as Uint8Array);
      return record.ok && record.value.outdated === true;
    };
    cluster.runUntil("it knows that its record is old", isOutdated, 2_000);
    cluster.isolate(leader);
    cluster.join([2], [voter]);
    cluster.advance(10_000);
    expect(cluster.simulation.findLeader([cluster.node(2), cluster.node(voter)])).toBeUndefined();
    // The producer does not vote after a restart either, and follows the chain like a node outside the producer set.
    cluster.crash(voter);
    cluster.heal();
    cluster.start(voter);
    cluster.awaitLeader(undefined, 15_000);
    cluster.commit(cluster.leader);
    cluster.awaitConvergence();
    expect(cluster.status(voter).engine.status).toBe("recovering");
  });

  it("It votes twice when it is linked only with a node that knows none of its votes (a known limit)", () => {
    const { cluster, voter, leader } = restored();
    cluster.isolate(leader);
    cluster.join([2], [voter]);
    cluster.start(voter);
    expect(() => cluster.advance(10_000)).toThrow("a producer votes once in each view [R1]");
  });
});

// Disks that are slower than an election timeout. Everything takes longer, and no leader is replaced because of it.

/** Time of each write on each node, in ms. */
const WRITE_MS = 2 * CONSENSUS_DEFAULTS.electionTimeoutMs;
/**
 * Longest time of a commit, in ms. Prepare votes, commit votes and committed blocks are written one after the other,
 * and acks and commits may wait for an earlier write.
 */
const COMMIT_MS = 4 * WRITE_MS;

function open(engine: EngineName): Cluster {
  // The shortest time that is drawn is half of the typical one.
  const faults = { ...NO_FAULTS, disk: { typicalMs: 2 * WRITE_MS, capMs: WRITE_MS } };
  const cluster = Cluster.closed(engine === "bft" ? 4 : 3, { engine, faults });
  cluster.startAll();
  // BFT producers learn their deadline from the first turns.
  cluster.awaitLeader(undefined, (engine === "bft" ? 6 : 2) * COMMIT_MS);
  for (let i = 0; i < 4 && engine === "bft"; i++) commit(cluster, i, 6 * COMMIT_MS);
  cluster.awaitLeader(undefined, 2 * COMMIT_MS);
  return cluster;
}

function commit(cluster: Cluster, at: number, boundMs: number): void {
  const { workload } = cluster.simulation;
  const before = workload.counts.irreversible;
  cluster.submit(at);
  cluster.runUntil("a transaction is committed", () => workload.counts.irreversible > before, boundMs);
}

const viewOf = (cluster: Cluster, at: number): number => cluster.status(at).engine.view;

describe.each(["raft", "vsr", "bft"] as const)("slow disks under %s", (engine) => {
  it("A leader keeps its view, under load and idle, and each node reports how slow its disk is", () => {
    const cluster = open(engine);
    const { leader } = cluster;
    const view = viewOf(cluster, leader);
    const viewChanges = countViewChanges(cluster);
    // Under BFT a transaction may wait for the handoff at the end of a turn.
    const boundMs = engine === "bft" ? COMMIT_MS + 3 * WRITE_MS : COMMIT_MS;
    for (let i = 0; i < 10; i++) commit(cluster, i % 3, boundMs);
    for (const at of cluster.up) expect(cluster.status(at).diskMs).toBeGreaterThanOrEqual(WRITE_MS);
    cluster.advance(20_000);
    commit(cluster, leader, boundMs);
    if (engine === "bft") expect(viewChanges()).toBe(0);
    else expect([cluster.leader, viewOf(cluster, leader)]).toEqual([leader, view]);
  });

  it("Another producer soon takes over when the leader dies", () => {
    const cluster = open(engine);
    commit(cluster, cluster.leader, engine === "bft" ? 2 * COMMIT_MS : COMMIT_MS);
    cluster.advance(COMMIT_MS);
    const { leader } = cluster;
    const view = viewOf(cluster, leader);
    cluster.crash(leader);
    const [other] = cluster.listOtherNodes(leader) as [number];
    commit(cluster, other, 3 * COMMIT_MS);
    expect(viewOf(cluster, other)).toBeLessThanOrEqual(view + 2);
  });
});

describe.each(["raft", "vsr"] as const)("a linearizable read under %s with slow disks", (engine) => {
  it("It does not wait for a disk", () => {
    const cluster = open(engine);
    const { leader } = cluster;
    commit(cluster, leader, COMMIT_MS);
    cluster.submit(leader);
    cluster.advance(20);
    const { seen } = cluster.reads;
    cluster.read(leader);
    cluster.runUntil("the read is answered", () => cluster.reads.seen > seen, 50);
    expect(cluster.status(leader).head.height).toBeGreaterThan(cluster.height(leader));
  });
});
