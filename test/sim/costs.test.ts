import { expect, it } from "vitest";
import { BLOCK_STEPS_MAX, STEPS_PER_MS } from "../../chain/execution/isolationLimits.ts";
import { Cluster } from "../../tools/sim/scenarios/cluster.ts";
import { OPERATION_STEPS } from "../../tools/sim/world/cpuCosts.ts";

/** Submits equal transactions of one operation each. @returns the virtual time until all are irreversible, ms */
function commitBatch(cluster: Cluster, count: number): number {
  const { workload } = cluster.simulation;
  const leader = cluster.node(cluster.leader);
  const total = workload.counts.irreversible + count;
  workload.submit(
    leader,
    Array.from({ length: count }, () => workload.makeSizedTransaction(leader, 200)),
  );
  return cluster.runUntil("all are irreversible", () => workload.counts.irreversible === total, 5_000);
}

it("With costs, a transaction takes a lone producer the time of one check and one execution", () => {
  const [free, costly] = [false, true].map((costs) => commitBatch(Cluster.open(1, { costs }), 150));
  const eachMs = (OPERATION_STEPS.check + OPERATION_STEPS.execute) / STEPS_PER_MS;
  expect(free).toBeLessThan(20);
  expect(Math.abs(costly - 150 * eachMs)).toBeLessThan(6);
});

it("With costs, the limit of steps ends the block of a leader that executes at once", () => {
  const cluster = Cluster.open(3, { costs: true });
  cluster.node(cluster.leader).executesAtOnce = true;
  // A first batch opens the window of the leader.
  commitBatch(cluster, 200);
  commitBatch(cluster, 900);
  const { oracles } = cluster.simulation;
  const counts = oracles.listCommittedBlocks(oracles.finality.height).map(({ transactions }) => transactions.count);
  expect(Math.max(...counts)).toBe(Math.ceil(BLOCK_STEPS_MAX / OPERATION_STEPS.execute));
});
