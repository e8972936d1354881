/** With a machine for each node, the leader fills a block while the others execute the one before. */
import { expect, it } from "vitest";
import type { EngineName } from "../../../chain/genesis.ts";
import { Cluster } from "../../../tools/sim/scenarios/cluster.ts";

const TRANSACTION_MS = 2;
const WARM_MS = 300;
/** Under BFT this spans two changes of the leader. */
const RUN_MS = 2_300;

/**
 * Keeps some work in flight at one node.
 * @param blockMs time that a block costs each node besides its transactions
 */
function runLoad(engine: EngineName, workMs: number, blockMs: number) {
  const producers = engine === "bft" ? 4 : 3;
  let executions = 0;
  const cluster = Cluster.open(producers, { engine, heavy: () => (executions++, 1_000 * TRANSACTION_MS) });
  const { workload, listeners, queue } = cluster.simulation;
  listeners.push({
    onStep: (node, _, effects) => {
      for (const effect of effects)
        if (effect.kind === "head")
          node.pausedUntil = Math.max(node.pausedUntil, queue.now) + 1_000 * blockMs * effect.applied;
    },
  });
  const node = cluster.node(cluster.leader);
  const commits: { ms: number; done: number }[] = [];
  let sent = 0;
  for (let ms = 0; ms < WARM_MS + RUN_MS; ms++) {
    const done = workload.counts.irreversible;
    const next = Array.from({ length: workMs / TRANSACTION_MS - sent + done }, () =>
      workload.makeSizedTransaction(node, 100),
    );
    sent += next.length;
    if (next.length > 0) workload.submit(node, next);
    if (next.length > 0 && ms >= WARM_MS) commits.push({ ms, done });
    cluster.advance(1);
  }
  cluster.awaitConvergence();
  const [first, last] = [commits[0]!, commits.at(-1)!];
  return {
    share: (TRANSACTION_MS * (last.done - first.done)) / (last.ms - first.ms),
    executionsPerNode: executions / sent / producers,
    workPerBlockMs: (TRANSACTION_MS * sent) / cluster.height(node.index),
  };
}

// Three blocks of 4 ms leave 32 ms of work no more than 0.73 of the time.
it.each<[EngineName, number, number, number]>([
  ["bft", 32, 2, 0.75],
  ["bft", 32, 4, 0.67],
  ["bft", 128, 4, 0.8],
  ["bft", 512, 4, 0.8],
  ["raft", 32, 2, 0.8],
  ["vsr", 128, 2, 0.9],
])(
  "%s with %i ms of work in flight, and %i ms for a block, reaches %f of one executor's rate",
  { tags: ["release"] },
  (engine, workMs, blockMs, least) => {
    const { share, executionsPerNode, workPerBlockMs } = runLoad(engine, workMs, blockMs);
    expect(share).toBeGreaterThanOrEqual(least);
    expect(executionsPerNode).toBe(1);
    expect(workPerBlockMs).toBeGreaterThan(Math.min(workMs / 4, 80));
  },
);

it.each([0, 15])("Transactions with little work share one block, with a pause of %i ms for the leader", (pauseMs) => {
  let executions = 0;
  const cluster = Cluster.open(4, { engine: "bft", heavy: () => 100 + (++executions === 5 ? 1_000 * pauseMs : 0) });
  const { leader } = cluster;
  const height = cluster.height(leader);
  cluster.commit(leader, 120);
  expect(cluster.height(leader)).toBe(height + 1);
});
