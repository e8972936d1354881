/** BFT saves messages while all is well. Writes must not wait for them when a node misses something. */
import { expect, it } from "vitest";
import { CERTIFICATE_INTERVAL_MS } from "../../../../consensus/sync/stream/certificateBroadcast.ts";
import { GRAFT_AFTER_MS } from "../../../../consensus/sync/constants.ts";
import { NO_FAULTS } from "../../../../tools/sim/faultProfiles.ts";
import { type Cluster, type ClusterOptions, openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";

const HOP_MS = 10;

function open(latency: object = { lowMs: HOP_MS, highMs: HOP_MS, jitter: 0 }, options: ClusterOptions = {}): Cluster {
  const faults = { ...NO_FAULTS, latency: { ...NO_FAULTS.latency, ...latency } };
  const cluster = openBftCluster(4, { faults, ...options });
  cluster.advance(2_000);
  return cluster;
}

/** Returns the virtual time of each of some writes, ms. */
function timeWrites(cluster: Cluster, count: number, ...nodes: number[]): number[] {
  return Array.from({ length: count }, (_, index) => {
    const began = cluster.simulation.nowMs;
    cluster.commit(nodes[index % nodes.length]!);
    return cluster.simulation.nowMs - began;
  });
}

it("A write takes three message delays although a producer has died unnoticed", () => {
  const cluster = open();
  const { leader } = cluster;
  cluster.crash((leader + 3) % 4, true);
  cluster.commit(leader);
  expect(Math.min(...timeWrites(cluster, 5, leader))).toBeLessThan(3.3 * HOP_MS);
});

it("A producer that misses the votes of others learns of each commit from the leader", () => {
  const cluster = open();
  const { leader } = cluster;
  const deaf = (leader + 1) % 4;
  for (const from of cluster.listOtherNodes(leader, deaf)) cluster.block(from, deaf);
  expect(Math.max(...timeWrites(cluster, 3, deaf))).toBeLessThan(7 * HOP_MS + CERTIFICATE_INTERVAL_MS);
  timeWrites(cluster, 5, leader);
  expect(cluster.height(deaf)).toBeGreaterThanOrEqual(cluster.height(leader) - 1);
});

it.each([1, 2, 3])(
  "Followers keep a stream of blocks while the lead rotates (seed %i)",
  { tags: ["release"] },
  (seed) => {
    const cluster = open({ lowMs: 2, highMs: 20 }, { followers: 2, seed });
    expect(Math.max(...timeWrites(cluster, 130, 4, 5))).toBeLessThan(GRAFT_AFTER_MS / 2);
  },
);
