/**
 * Transactions that take long to execute. A busy producer is neither dead nor cut off, so none of them costs the leader
 * its lead or keeps others from the chain.
 */
import { describe, expect, it } from "vitest";
import type { EngineName } from "../../../chain/genesis.ts";
import { Cluster } from "../../../tools/sim/scenarios/cluster.ts";
import { countViewChanges } from "../../fixtures/viewChanges.ts";

/** The leader's view, when all transactions that were submitted are committed. */
function committed(cluster: Cluster, count: number, boundMs: number): number {
  const { workload } = cluster.simulation;
  cluster.runUntil("all are irreversible", () => workload.counts.irreversible === count, boundMs);
  expect(workload.counts.expired).toBe(0);
  return cluster.status(cluster.leader).engine.view;
}

describe.each<[EngineName, number]>([
  ["raft", 3],
  ["vsr", 3],
  ["bft", 4],
])("%s with %i producers", (engine, producers) => {
  it("1,000 transactions of 4 ms each at once cost no leader its lead", () => {
    const cluster = Cluster.open(producers, { engine, heavy: () => 4_000 });
    const { view } = cluster.status(cluster.leader).engine;
    const viewChanges = countViewChanges(cluster);
    cluster.submit(cluster.leader, 1_000);
    const last = committed(cluster, 1_000, 10_000);
    expect(engine === "bft" ? viewChanges() : last - view).toBe(0);
  });

  it("A transaction that takes longer than a timeout is committed after a few views", () => {
    const cluster = Cluster.open(producers, { engine, heavy: () => 1_500_000 });
    const { view } = cluster.status(cluster.leader).engine;
    cluster.submit(cluster.leader);
    expect(committed(cluster, 1, 30_000)).toBeLessThanOrEqual(view + producers);
  });

  it("A restarted leader reports and stores its progress while it slowly catches up with a busy cluster", () => {
    const cluster = Cluster.open(producers, {
      engine,
      heavy: () => 20_000,
      listener: {
        // A stored certificate must be that of an irreversible block, because proofs are made from the stored chain.
        onPersist: (_, { irreversible }) => {
          if (irreversible?.below !== undefined)
            expect(irreversible.below.height).toBeLessThanOrEqual(irreversible.height);
        },
      },
    });
    const stopped = cluster.leader;
    const [other] = cluster.listOtherNodes(stopped) as [number];
    /** Keeps every node busy for four fifths of the time. */
    const write = (ms: number): void => {
      for (let passed = 0; passed < ms; passed += 100) {
        cluster.submit(other, 4);
        cluster.advance(100);
      }
    };
    write(300);
    cluster.stop(stopped);
    write(4_000);
    cluster.start(stopped);
    write(1_000);
    for (let look = 0; look < 3; look++) {
      const before = cluster.status(stopped);
      write(1_500);
      const { head, irreversible } = cluster.status(stopped);
      expect(head.height).toBeGreaterThan(before.head.height);
      expect(irreversible.height).toBeGreaterThan(before.irreversible.height);
      expect(head.height).toBeLessThan(cluster.node(stopped).replica.ledger.committed.height);
      expect(cluster.node(stopped).disk.irreversibleHeight).toBeGreaterThan(before.irreversible.height);
    }
    // The node restarts from an irreversible block for which it has no certificate.
    cluster.crash(stopped);
    cluster.start(stopped);
    cluster.awaitConvergence();
  });
});

describe.each<EngineName>(["raft", "vsr", "bft"])("%s with a single producer", (engine) => {
  it("It goes on after a transaction of 20 s", () => {
    const cluster = Cluster.open(1, { engine, heavy: () => 20_000_000 });
    const { view } = cluster.status(0).engine;
    cluster.submit(0, 2);
    expect(committed(cluster, 2, 50_000)).toBe(view);
  });

  it("It goes on after its disk was full for 10 s", () => {
    const cluster = Cluster.open(1, { engine });
    const { view } = cluster.status(0).engine;
    cluster.node(0).fillDisk(10_000);
    cluster.submit(0);
    expect(committed(cluster, 1, 15_000)).toBe(view);
  });
});
