/** The view timeout of BFT adapts to the network (docs/design/protocol.md, section 7, "Timing"). */
import { expect, it } from "vitest";
import { CONSENSUS_DEFAULTS } from "../../../../consensus/constants.ts";
import { NO_FAULTS } from "../../../../tools/sim/faultProfiles.ts";
import { Cluster, openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { commitOneTransaction, getHighestView, getLeaderIndex } from "../../../../tools/sim/scenarios/conformance.ts";
import { countViewChanges } from "../../../fixtures/viewChanges.ts";

const { viewTimeoutMs } = CONSENSUS_DEFAULTS;

/** Writes at one producer after the other. @returns the time that each write took, ms */
function write(cluster: Cluster, count: number): number[] {
  return Array.from({ length: count }, (_, n) => {
    const id = cluster.write(n % 4, `key ${n}`);
    return cluster.runUntil("a write is committed", () => cluster.findTransactionPosition(id) !== undefined, 50_000);
  });
}

/** Lets the leader die silently while all others have a transaction. @returns the time until the next view, ms */
function failover(cluster: Cluster): number {
  const view = getHighestView(cluster);
  const leader = getLeaderIndex(cluster, view);
  cluster.crash(leader, true);
  for (const index of cluster.up) cluster.submit(index);
  const tookMs = cluster.runUntil("the view changes", () => getHighestView(cluster) > view, 10 * viewTimeoutMs);
  commitOneTransaction(cluster, cluster.up[0] as number, 10 * viewTimeoutMs);
  return tookMs;
}

it("With 800 ms one way the view changes stop, and a write takes four messages, or five at the end of a turn", () => {
  const latency = { ...NO_FAULTS.latency, lowMs: 800, highMs: 800, jitter: 0.05 };
  const cluster = Cluster.closed(4, { engine: "bft", faults: { ...NO_FAULTS, latency } });
  cluster.startAll();
  cluster.advance(10_000);
  write(cluster, 8);
  const viewChanges = countViewChanges(cluster);
  const tookMs = write(cluster, 12);
  expect(tookMs.filter((ms) => ms > 4.5 * 800).length).toBeLessThanOrEqual(3);
  expect(Math.max(...tookMs)).toBeLessThan(5.5 * 800);
  expect(viewChanges()).toBe(0);
});

it("One round after a slow time, a fast network replaces a silent leader as quickly as before", () => {
  const cluster = openBftCluster(4);
  const { network } = cluster.simulation;
  network.profile = { ...NO_FAULTS, latency: { ...NO_FAULTS.latency, tailChance: 1, tailMs: 1_200 } };
  write(cluster, 10);
  expect(getHighestView(cluster)).toBeGreaterThan(1);
  network.profile = NO_FAULTS;
  cluster.advance(5_000);
  for (const end = getHighestView(cluster) + 4; getHighestView(cluster) < end; cluster.advance(150)) write(cluster, 1);
  cluster.awaitConvergence();
  expect(failover(cluster)).toBeLessThan(1.6 * viewTimeoutMs);
});

it("A failover on a fast network does not slow down the next one", () => {
  const cluster = openBftCluster(7);
  cluster.advance(3_000);
  for (let i = 0; i < 2; i++) {
    expect(failover(cluster)).toBeLessThan(1.6 * viewTimeoutMs);
    cluster.awaitConvergence();
  }
});
