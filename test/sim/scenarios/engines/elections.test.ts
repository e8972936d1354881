/** Elections under Raft: quorums, crashes, partitions and competing candidates. All oracles check these runs, too. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { describe, expect, it } from "vitest";
import { NO_FAULTS, NO_WORKLOAD } from "../../../../tools/sim/faultProfiles.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

describe("quorum", () => {
  it.each([
    [1, 0],
    [2, 0],
    [3, 1],
    [4, 1],
    [5, 2],
    [6, 2],
    [7, 3],
  ])("%d producers commit with %d of them down, and not with one more", (producers, tolerated) => {
    const cluster = Cluster.open(producers);
    for (const victim of cluster.listOtherNodes(cluster.leader).slice(0, tolerated)) cluster.crash(victim);
    cluster.commit(cluster.awaitLeader());
    cluster.advance(200);
    const victim = cluster.up.find((index) => index !== cluster.leader) ?? cluster.leader;
    cluster.crash(victim);
    const [survivor] = cluster.up;
    if (survivor !== undefined) {
      const height = cluster.height(survivor);
      cluster.submit(survivor);
      cluster.advance(10_000);
      expect(cluster.height(survivor)).toBe(height);
      expect(cluster.simulation.findLeader()).toBeUndefined();
    }
    cluster.startAll();
    cluster.awaitConvergence();
  });

  it("Two equal halves have no leader, and lose nothing when the partition ends", () => {
    const cluster = Cluster.open(4);
    cluster.commit(0);
    cluster.part([0, 1], [2, 3]);
    cluster.advance(8_000);
    expect(cluster.simulation.findLeader()).toBeUndefined();
    const height = Math.max(...cluster.up.map((index) => cluster.height(index)));
    const ids = cluster.up.flatMap((index) => cluster.submit(index));
    cluster.advance(5_000);
    for (const index of cluster.up) expect(cluster.height(index)).toBeLessThanOrEqual(height);
    cluster.heal();
    cluster.awaitLeader();
    cluster.awaitConvergence();
    for (const id of ids) expect(cluster.findTransactionPosition(id)).toBeDefined();
  });
});

/** Runs until the workload has had some more transactions acknowledged, and then up to a random moment. */
function awaitSomeCommits(cluster: Cluster): void {
  const { workload, random } = cluster.simulation;
  const before = workload.counts.irreversible;
  cluster.runUntil("the chain goes on", () => workload.counts.irreversible >= before + 8, 5_000);
  cluster.advance(random.between(0, 200));
}

describe("crashes", () => {
  it(
    "Random producers crash every 10 s for 100 s: acknowledged transactions stay, and the chain goes on",
    { tags: ["release"] },
    () => {
      const cluster = Cluster.open(5, { seed: 3, workload: { ...NO_WORKLOAD, transactionsPerSecond: 4 } });
      const { random, workload } = cluster.simulation;
      cluster.runUnderLoad(() => {
        for (let round = 0; round < 10; round++) {
          const victims = random.shuffled(cluster.listOtherNodes()).slice(0, random.integer(1, 5));
          for (const victim of victims) cluster.crash(victim, random.chance(0.5));
          cluster.advance(random.between(0, 9_000));
          const before = workload.counts.irreversible;
          cluster.startAll();
          cluster.advance(10_000 - (cluster.simulation.nowMs % 10_000));
          if (round % 5 === 4) {
            cluster.awaitLeader();
            cluster.runUntil("the chain goes on", () => workload.counts.irreversible > before, 10_000);
          }
        }
      });
      expect(workload.counts.irreversible).toBeGreaterThan(100);
    },
  );

  it("Another leader is there soon after a crash with broken links, and within two timeouts and a vote after a silent one", () => {
    for (const [silent, boundMs] of [
      [false, 300],
      [true, 2_000],
    ] as const) {
      const cluster = Cluster.open(3);
      const old = cluster.leader;
      cluster.crash(old, silent);
      cluster.runUntil("another leader", () => cluster.simulation.findLeader() !== undefined, boundMs);
      expect(cluster.leader).not.toBe(old);
    }
  });

  it("Acknowledged transactions survive when power fails on all machines again and again, with unsynced writes lost", () => {
    const cluster = Cluster.open(3, {
      seed: 11,
      followers: 1,
      workload: { ...NO_WORKLOAD, transactionsPerSecond: 50 },
    });
    cluster.runUnderLoad(() => {
      for (let round = 0; round < 15; round++) {
        awaitSomeCommits(cluster);
        for (const index of cluster.listOtherNodes()) cluster.crash(index, true);
        cluster.startAll();
      }
      awaitSomeCommits(cluster);
    });
    expect(cluster.simulation.workload.counts.irreversible).toBeGreaterThan(100);
  });

  it("A single producer loses no transaction that it has acknowledged", () => {
    const cluster = Cluster.open(1, { seed: 12, workload: { ...NO_WORKLOAD, transactionsPerSecond: 50 } });
    cluster.runUnderLoad(() => {
      for (let round = 0; round < 15; round++) {
        awaitSomeCommits(cluster);
        cluster.crash(0);
        cluster.start(0);
      }
    });
    expect(cluster.simulation.workload.counts.irreversible).toBeGreaterThan(100);
  });
});

describe("start of all producers at once", () => {
  /** Longest time of a commit, in ms: a link takes 1 ms one way, and a disk 0.5 to 5 ms. */
  const AT_ONCE_MS = 100;
  const link = (cluster: Cluster): void => {
    const isLinked = (index: number): boolean => cluster.status(index).peers.length === cluster.up.length - 1;
    cluster.runUntil("all are linked", () => cluster.up.every(isLinked), 1_000);
  };
  const electAtOnce = (cluster: Cluster): number => {
    link(cluster);
    return cluster.awaitLeader(undefined, AT_ONCE_MS);
  };

  it.each([1, 2, 3, 5])("%d producers soon have a leader, in a new chain and after all were down", (producers) => {
    for (let seed = 1; seed <= 5; seed++) {
      const cluster = Cluster.closed(producers, { seed });
      cluster.startAll();
      electAtOnce(cluster);
      for (let round = 0; round < 3; round++) {
        cluster.commit(cluster.leader, 2);
        const { leader } = cluster;
        const { view } = cluster.status(leader).engine;
        for (const index of cluster.listOtherNodes()) cluster.crash(index, true);
        for (const index of cluster.simulation.random.shuffled(cluster.listOtherNodes())) {
          cluster.start(index);
          cluster.advance(3);
        }
        expect(electAtOnce(cluster)).toBe(leader);
        expect(cluster.status(leader).engine.view).toBe(view + 1);
      }
      cluster.awaitConvergence();
    }
  });

  it.each([
    ["raft", 3],
    ["vsr", 3],
    ["bft", 4],
  ] as const)("%s commits at once, also after the leader of an idle network has restarted", (engine, producers) => {
    for (let seed = 1; seed <= 5; seed++) {
      const cluster = Cluster.closed(producers, { engine, seed });
      cluster.startAll();
      for (const crashed of [cluster.listOtherNodes(), [1], cluster.listOtherNodes()]) {
        link(cluster);
        const [id] = cluster.submit(0) as [string];
        cluster.runUntil(
          "a transaction is committed",
          () => cluster.findTransactionPosition(id) !== undefined,
          AT_ONCE_MS,
        );
        cluster.advance(2_000);
        for (const index of crashed) cluster.crash(index, true);
        for (const index of crashed) cluster.start(index);
      }
      cluster.awaitConvergence();
    }
  });

  it("A former leader that restarts with the rest of a majority leaves the lead to the present leader", () => {
    for (let seed = 1; seed <= 10; seed++) {
      const cluster = Cluster.open(5, { seed });
      const old = cluster.leader;
      cluster.commit(old);
      cluster.crash(old);
      const leader = cluster.awaitLeader(old);
      cluster.commit(leader);
      const { view } = cluster.status(leader).engine;
      const [one, other] = cluster.listOtherNodes(old, leader) as [number, number];
      for (const index of [one, other]) cluster.crash(index, true);
      for (const index of [old, one, other]) cluster.start(index);
      cluster.advance(3_000);
      expect(cluster.leader).toBe(leader);
      expect(cluster.status(leader).engine.view).toBe(view);
      cluster.awaitConvergence();
    }
  });
});

describe("partitions", () => {
  it("The uncommitted blocks of a leader that was cut off are replaced by those of the new leader", () => {
    const cluster = Cluster.open(3, { settings: { electionTimeoutMs: 400 } });
    const old = cluster.leader;
    cluster.isolate(old);
    const [lost] = cluster.submit(old);
    cluster.runUntil("a block that nobody hears of", () => cluster.head(old).height > cluster.height(old), 1_000);
    const abandoned = cluster.head(old).id;
    cluster.commit(cluster.awaitLeader(old), 3);
    cluster.runUntil("the old one gives up", () => cluster.status(old).engine.status !== "leader", 1_000);
    cluster.heal();
    cluster.awaitConvergence();
    const { chain } = cluster.node(old).replica;
    cluster.runUntil("its block is dropped", () => chain.findCommonHeight(abandoned) === undefined, 1_000);
    // The transaction of the lost block is still committed, because the node that accepted it keeps it.
    expect(cluster.findTransactionPosition(lost as string)).toBeDefined();
  });

  it("A leader that is not heard is replaced, and steps down when it hears of the new one", () => {
    const cluster = Cluster.open(5);
    const mute = cluster.leader;
    for (const other of cluster.listOtherNodes(mute)) cluster.block(mute, other);
    const leader = cluster.awaitLeader(mute, 6_000);
    cluster.commit(leader);
    expect(cluster.status(mute).engine.status).not.toBe("leader");
    cluster.heal();
    cluster.awaitConvergence();
  });

  it("A leader that hears nobody steps down, because no quorum answers", () => {
    const cluster = Cluster.open(5);
    const deaf = cluster.leader;
    for (const other of cluster.listOtherNodes(deaf)) cluster.block(other, deaf);
    const { electionTimeoutMs } = cluster.simulation.settings;
    cluster.runUntil("it gives up", () => cluster.status(deaf).engine.status !== "leader", 2 * electionTimeoutMs);
    cluster.commit(cluster.awaitLeader(deaf, 6_000));
    cluster.heal();
    cluster.awaitConvergence();
  });

  it("A node that returns from a partition does not disturb the leader, and the view stays the same", () => {
    const cluster = Cluster.open(3);
    const { leader } = cluster;
    const away = cluster.listOtherNodes(leader)[0] as number;
    cluster.isolate(away);
    cluster.advance(8_000);
    cluster.commit(leader);
    const { view } = cluster.status(leader).engine;
    // The node asked for pre-votes all the time and never raised its view.
    expect(cluster.status(away).engine.view).toBe(view);
    cluster.heal();
    cluster.awaitConvergence();
    expect(cluster.leader).toBe(leader);
    expect(cluster.status(leader).engine.view).toBe(view);
  });
});

describe("candidates", () => {
  it("Two candidates do not compete for ever: a later view has a leader", () => {
    for (let seed = 1; seed <= 20; seed++) {
      // Candidates collide often with equal timeouts and a slow network.
      const latency = { lowMs: 20, highMs: 40, jitter: 0.5, tailChance: 0, tailMs: 0 };
      const cluster = Cluster.open(4, { seed, settings: { brokenLinkJitterMs: 0 } });
      cluster.simulation.network.profile = { ...cluster.simulation.profile, latency };
      cluster.crash(cluster.leader);
      cluster.runUntil("a leader", () => cluster.simulation.findLeader() !== undefined, 5_000);
    }
  });

  it("When two elected candidates crash before they open their views, the third one leads", () => {
    const cluster = Cluster.open(7);
    for (let round = 0; round < 2; round++) {
      const old = cluster.leader;
      cluster.crash(old);
      cluster.runUntil("a leader", () => cluster.simulation.findLeader() !== undefined, 3_000);
    }
    cluster.commit(cluster.awaitLeader());
    cluster.startAll();
    cluster.awaitConvergence();
  });

  it("A candidate whose chain is behind gets no vote, however high its view is [S1]", () => {
    const cluster = Cluster.open(3);
    const { leader } = cluster;
    const [behind, other] = cluster.listOtherNodes(leader) as [number, number];
    // The node gets votes, but no blocks.
    cluster.simulation.network.clog(behind);
    cluster.commit(leader, 3);
    const irreversible = cluster.height(leader);
    expect(cluster.head(behind).height).toBeLessThan(irreversible);
    cluster.crash(leader);
    cluster.runUntil("a leader", () => cluster.simulation.findLeader() !== undefined, 3_000);
    expect(cluster.leader).toBe(other);
    cluster.heal();
    cluster.startAll();
    cluster.awaitConvergence();
  });

  it("A candidate with a longer chain of an earlier view gets no vote [S1]", () => {
    const cluster = Cluster.open(3, { settings: { batchDelayMs: 0 } });
    const first = cluster.leader;
    const others = cluster.listOtherNodes(first);
    cluster.commit(first);
    for (const index of others) cluster.block(first, index);
    for (let i = 0; i < 5; i++) {
      cluster.submit(first);
      cluster.advance(20);
    }
    const { height } = cluster.head(first);
    cluster.crash(first);
    cluster.heal();
    cluster.runUntil("a second leader", () => cluster.simulation.findLeader() !== undefined, 3_000);
    const second = cluster.leader;
    const [third] = cluster.listOtherNodes(first, second) as [number];
    cluster.commit(second);
    expect(cluster.head(third).height).toBeLessThan(height);
    cluster.crash(second);
    // The first leader gets votes, but no blocks.
    cluster.simulation.network.clog(first);
    cluster.start(first);
    expect(cluster.head(first).height).toBe(height);
    cluster.runUntil("a third leader", () => cluster.simulation.findLeader() !== undefined, 5_000);
    expect(cluster.leader).toBe(third);
  });
});

describe("leaders", () => {
  it("A leader without followers stops producing and steps down", () => {
    const cluster = Cluster.open(3);
    const { leader } = cluster;
    cluster.commit(leader);
    for (const other of cluster.listOtherNodes(leader)) cluster.crash(other, true);
    cluster.runUntil("it steps down", () => cluster.simulation.findLeader() === undefined, 1_000);
    const { id } = cluster.head(leader);
    cluster.submit(leader, 5);
    cluster.advance(10_000);
    expect(cluster.head(leader).id).toBe(id);
    cluster.startAll();
    cluster.awaitConvergence();
  });

  it("A leader that hears of a higher view while it fills a block gives the block up. Its transactions are committed later, once", () => {
    const cluster = Cluster.open(4);
    const { leader } = cluster;
    const usurper = cluster.replaceWithScriptedPeer(cluster.listOtherNodes(leader)[0] as number);
    usurper.connect(leader);
    cluster.advance(200);
    const ids = cluster.submit(leader, 5_000);
    cluster.runUntil("it is filling a block", () => cluster.node(leader).replica.ledger.isProducing, 1_000);
    const { view } = cluster.status(leader).engine;
    // The reply has a higher view, like one of a leader that was elected behind a partition.
    usurper.sendSignedMessage(leader, { kind: "heartbeatReply", content: { view: view + 1, round: 1 } });
    cluster.runUntil("it follows", () => cluster.status(leader).engine.status !== "leader", 100);
    cluster.runUntil("it gives the block up", () => !cluster.node(leader).replica.ledger.isProducing, 10);
    cluster.awaitLeader();
    cluster.awaitConvergence();
    for (const id of ids) expect(cluster.findTransactionPosition(id)).toBeDefined();
  });

  it("An idle leader that gets a transaction after a long time keeps its view, even with a slow disk", () => {
    const cluster = Cluster.open(3, { faults: { ...NO_FAULTS, disk: { typicalMs: 150, capMs: 400 } } });
    const { view } = cluster.status(cluster.leader).engine;
    for (let i = 0; i < 10; i++) {
      cluster.advance(10_000);
      cluster.commit(i % 3);
    }
    expect(cluster.simulation.oracles.views.highestView).toBe(view);
  });
});

// Memory of a producer that has led.

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

it("A former leader with an uncommitted block does not keep the following blocks in memory", async () => {
  const cluster = Cluster.open(3);
  const old = cluster.leader;
  const [asked, other] = cluster.listOtherNodes(old) as [number, number];
  const { height } = cluster.head(old);
  cluster.submit(asked);
  cluster.runUntil("the leader has a block of what was passed on", () => cluster.head(old).height > height, 1_000);
  // The others get the block, and their acks are lost.
  cluster.block(asked, old);
  cluster.block(other, old);
  cluster.runUntil("another one leads", () => ![old, undefined].includes(cluster.simulation.findLeader()), 10_000);
  cluster.heal();
  cluster.awaitConvergence();
  const later: WeakRef<object>[] = [];
  for (let i = 0; i < 20; i++) {
    cluster.commit(cluster.leader);
    later.push(new WeakRef(cluster.head(old)));
  }
  for (let i = 0; i < 3; i++) {
    cluster.advance(1_000); // until the state database has what they changed
    cluster.commit(cluster.leader);
  }
  await new Promise((resolve) => void setImmediate(resolve)); // a new WeakRef holds its object until then
  collect();
  expect(later.filter((each) => each.deref() !== undefined)).toHaveLength(0);
});
