/**
 * Leadership transfer when a leader stops as planned (docs/design/protocol.md, section 5): no accepted transaction is lost,
 * and the next leader takes over at once.
 */
import { describe, expect, it } from "vitest";
import type { EngineName } from "../../../../chain/genesis.ts";
import { CONSENSUS_DEFAULTS } from "../../../../consensus/constants.ts";
import { SHUTDOWN_TIMEOUTS } from "../../../../consensus/production/gracefulShutdown.ts";
import { NO_WORKLOAD } from "../../../../tools/sim/faultProfiles.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const { electionTimeoutMs } = CONSENSUS_DEFAULTS;
/**
 * Longest pause without a commit, in ms: far less than the wait before a graft (250 ms) or an election. With 100
 * transactions a second a block is due at least every 20 ms.
 */
const LITTLE_MS = 100;
/**
 * Longest time of a planned hand-over, in ms: five messages and three writes from TimeoutNow to a committed block. A
 * link takes 1 ms one way, and a disk 0.5 to 5 ms.
 */
const FEW_ROUND_TRIPS_MS = 30;

describe("leadership transfer", () => {
  it.each([2, 3, 5])("It loses no time and no transaction, with %d producers under load", (producers) => {
    for (let seed = 1; seed <= 5; seed++) {
      const cluster = Cluster.open(producers, { seed, workload: { ...NO_WORKLOAD, transactionsPerSecond: 100 } });
      const { simulation } = cluster;
      cluster.advance(400);
      simulation.beginWorkload();
      cluster.advance(100 + 7 * seed);
      const old = cluster.leader;
      const { view } = cluster.status(old).engine;
      const height = simulation.oracles.finality.height;
      const held = cluster.submit(old, 50);
      const before = simulation.nowMs;
      let committedAt: number | undefined;
      simulation.listeners.push({
        onStep: (_, __, effects) => {
          const isNext = effects.some((effect) => effect.kind === "irreversible" && effect.block.view > view);
          if (isNext) committedAt ??= simulation.nowMs;
        },
      });
      cluster.stop(old, SHUTDOWN_TIMEOUTS * electionTimeoutMs);
      cluster.runUntil("the next view commits", () => committedAt !== undefined, electionTimeoutMs);
      expect((committedAt as number) - before).toBeLessThan(FEW_ROUND_TRIPS_MS);
      expect(simulation.oracles.finality.height).toBeGreaterThan(height);
      expect(cluster.leader).not.toBe(old);
      for (const id of held) expect(cluster.findTransactionPosition(id)).toBeDefined();
      if (producers === 2) cluster.start(old);
      simulation.endWorkload();
      cluster.awaitConvergence();
      // The hand-over changes the view once, and the stop of the old leader does not change it again.
      const highest = Math.max(...cluster.up.map((index) => cluster.status(index).engine.view));
      expect(highest).toBe(view + 1);
    }
  });

  it("The leader asks a producer that has its newest block, and none that lags behind", () => {
    const cluster = Cluster.open(3);
    const old = cluster.leader;
    const [lagging, near] = cluster.listOtherNodes(old) as [number, number];
    cluster.block(old, lagging);
    cluster.block(near, lagging);
    cluster.commit(old, 5);
    cluster.submit(old);
    // If the leader asked the producer that lags behind, its question would be lost, and it would ask another one only
    // after half a timeout.
    expect(cluster.stop(old)).toBeLessThan(electionTimeoutMs / 2);
    expect(cluster.simulation.findLeader()).toBe(near);
    cluster.heal();
    cluster.awaitConvergence();
  });

  it.each<EngineName>(["raft", "vsr"])(
    "Under %s, a leader that passes the lead on follows, and may lead again",
    (engine) => {
      const cluster = Cluster.open(3, { engine });
      const first = cluster.leader;
      cluster.commit(first, 5);
      const leaders = [first];
      for (let i = 0; i < 6; i++) {
        const { leader } = cluster;
        cluster.node(leader).step({ kind: "passLead" });
        cluster.runUntil("another one leads", () => cluster.simulation.findLeader() !== leader, electionTimeoutMs / 2);
        cluster.commit(cluster.awaitLeader(), 1);
        expect(cluster.leader).not.toBe(leader);
        leaders.push(cluster.leader);
      }
      expect(leaders.indexOf(first, 1)).toBeGreaterThan(0);
      cluster.node(cluster.listOtherNodes(cluster.leader)[0] as number).step({ kind: "passLead" }); // a follower has none to pass
      cluster.awaitConvergence();
    },
  );

  it("When the first producer that was asked stays silent, the next one takes over in time", () => {
    const cluster = Cluster.open(3);
    const old = cluster.leader;
    cluster.commit(old);
    cluster.advance(50);
    const asked: number[] = [];
    cluster.simulation.listeners.push({
      onSend: (node, to, lane, parts) => {
        if (node.index !== old || lane !== "urgent" || parts.at(-1)?.[0] !== 21) return;
        if (asked.length === 0) cluster.simulation.node(to).pause(2_000);
        asked.push(to);
      },
    });
    cluster.stop(old, SHUTDOWN_TIMEOUTS * electionTimeoutMs);
    expect(new Set(asked).size).toBe(2);
    expect(cluster.awaitLeader(old)).toBe(asked[1]);
    cluster.awaitConvergence();
  });

  it("When nobody can take over, the leader gets its transactions committed and stops in time", () => {
    const cluster = Cluster.open(3);
    const old = cluster.leader;
    for (const index of cluster.listOtherNodes(old)) cluster.node(index).pause(10_000);
    cluster.submit(old, 5);
    expect(cluster.stop(old)).toBeGreaterThanOrEqual(electionTimeoutMs);
    cluster.advance(10_000);
    cluster.awaitLeader(old);
    cluster.start(old);
    cluster.awaitConvergence();
  });

  it("A single producer gets its transactions committed and stops without a warning", () => {
    const warnings = [];
    const onStep = (_, __, effects) => warnings.push(...effects.filter(({ level }) => level === "warn"));
    const cluster = Cluster.open(1, { listener: { onStep } });
    const held = cluster.submit(0, 50);
    expect(cluster.stop(0)).toBeLessThan(50);
    expect(warnings).toEqual([]);
    for (const id of held) expect(cluster.findTransactionPosition(id)).toBeDefined();
  });

  it.each<EngineName>(["raft", "vsr", "bft"])(
    "Under %s, the followers of a single producer that stops know that its last block is committed",
    (engine) => {
      const cluster = Cluster.open(1, { engine, followers: 1 });
      // Under BFT a new follower listens to its neighbours for a while before it chooses a chain.
      cluster.advance(3_000);
      for (let i = 0; i < 3; i++) cluster.commit(0);
      const { height } = cluster.head(0);
      expect(cluster.height(0)).toBe(height);
      cluster.node(0).step({ kind: "handOver" });
      // Messages that have left the node before it stopped still arrive.
      cluster.advance(5);
      cluster.crash(0);
      cluster.advance(1_000);
      expect(cluster.height(1)).toBe(height);
    },
  );

  it("A producer that does not lead sends its transactions to the leader before it stops, and costs no view", () => {
    const cluster = Cluster.open(3);
    const { leader } = cluster;
    const [follower] = cluster.listOtherNodes(leader) as [number];
    const { view } = cluster.status(leader).engine;
    const held = cluster.submit(follower, 50);
    cluster.stop(follower);
    for (const id of held) expect(cluster.findTransactionPosition(id)).toBeDefined();
    cluster.advance(2_000);
    expect(cluster.status(leader).engine).toMatchObject({ view, status: "leader" });
  });

  it("When all producers stop at once, none waits for the timeouts of the others", () => {
    const cluster = Cluster.open(3);
    const { leader } = cluster;
    cluster.commit(leader);
    for (const index of cluster.listOtherNodes(leader)) cluster.node(index).step({ kind: "handOver" });
    cluster.node(leader).step({ kind: "handOver" });
    for (const index of cluster.listOtherNodes(leader)) cluster.crash(index);
    expect(cluster.stop(leader)).toBeLessThan(50);
  });
});

describe("a producer is stopped and started again under load", () => {
  /** Without any one of three BFT producers nothing can be committed. */
  const needsAll = (engine: EngineName, producers: number): boolean => engine === "bft" && producers === 3;

  it.each<[EngineName, number, "leader" | "follower", number]>([
    ["raft", 3, "leader", 1],
    ["raft", 3, "follower", 2],
    ["vsr", 3, "leader", 3],
    ["vsr", 3, "follower", 6],
    ["bft", 4, "leader", 1],
    ["bft", 4, "follower", 1],
    ["bft", 3, "leader", 1],
    ["bft", 3, "leader", 5],
    ["bft", 3, "follower", 1],
  ])(
    "Under %s with %d producers, a restart of the %s hardly interrupts commits, and its new transactions are committed at once",
    { tags: ["release"] },
    (engine, producers, who, seed) => {
      const cluster = Cluster.open(producers, {
        engine,
        seed,
        workload: { ...NO_WORKLOAD, transactionsPerSecond: 100 },
      });
      const { simulation } = cluster;
      const { finality } = simulation.oracles;
      cluster.advance(500);
      simulation.beginWorkload();
      cluster.advance(200 + 7 * seed);
      const { leader } = cluster;
      const one = who === "leader" ? leader : (cluster.listOtherNodes(leader)[seed % (producers - 1)] as number);
      let [height, since, longestMs] = [finality.height, simulation.nowMs, 0];
      simulation.listeners.push({
        onStep: () => {
          if (finality.height === height) return;
          longestMs = Math.max(longestMs, simulation.nowMs - since);
          [height, since] = [finality.height, simulation.nowMs];
        },
      });
      cluster.stop(one);
      cluster.advance(LITTLE_MS);
      expect(longestMs).toBeLessThan(LITTLE_MS);
      cluster.advance(500);
      cluster.start(one);
      const held = cluster.submit(one, 5);
      const { network } = simulation;
      cluster.runUntil(
        "its links are up",
        () => cluster.listOtherNodes(one).every((each) => network.isLinked(one, each)),
        2_000,
      );
      const before = height;
      cluster.runUntil("more is committed", () => height > before, LITTLE_MS);
      if (needsAll(engine, producers)) longestMs = 0;
      cluster.runUntil(
        "what it was given is committed",
        () => held.every((id) => cluster.findTransactionPosition(id) !== undefined),
        LITTLE_MS,
      );
      cluster.advance(1_000);
      expect(longestMs).toBeLessThan(needsAll(engine, producers) ? 2 * LITTLE_MS : LITTLE_MS);
      simulation.endWorkload();
      cluster.awaitConvergence();
    },
  );
});
