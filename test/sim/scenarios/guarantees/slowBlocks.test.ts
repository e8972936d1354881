/** Under BFT a faulty leader's slow blocks take no more than its turns, and an honest leader's slow blocks commit [B15]. */
import { expect, it } from "vitest";
import { toHex } from "../../../../base/bytes.ts";
import { computeTransactionId } from "../../../../chain/block/transaction.ts";
import { CALL_STEPS_MAX } from "../../../../chain/execution/isolationLimits.ts";
import { TIMELY_NETWORK } from "../../../../tools/sim/attack/attack.ts";
import { Attacker } from "../../../../tools/sim/attack/attacker.ts";
import {
  computeStepCosts,
  createDeclaredCostApplication,
  encodeCostPayload,
  type Work,
} from "../../../../tools/sim/flood/application.ts";
import { beginHonestLoad } from "../../../../tools/sim/flood/honestMembers.ts";
import { wasteLeaderTurns } from "../../../../tools/sim/flood/flooderLeaderTurns.ts";
import { InclusionOracle } from "../../../../tools/sim/oracles/guarantees/inclusion.ts";
import { openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { countViewChanges } from "../../../fixtures/viewChanges.ts";

/** @param busy nodes that keep a quick transaction under way */
function openChain(busy: number[]) {
  const cluster = openBftCluster(4, {
    costs: true,
    application: createDeclaredCostApplication,
    faults: TIMELY_NETWORK,
  });
  const { simulation } = cluster;
  const { workload, queue } = simulation;
  cluster.advance(1_000);
  const inclusion = new InclusionOracle(() => simulation.nowMs);
  simulation.listeners.push({ onStep: (_, __, effects) => inclusion.onStep(effects) });
  for (const index of busy)
    beginHonestLoad(simulation, cluster.node(index), { load: { underWay: 1, operations: 20 } }, inclusion);
  const node = cluster.node(0);
  const submitUntilAccepted = (bytes: Uint8Array): string => {
    const id = toHex(computeTransactionId(bytes));
    simulation.listeners.push({
      onStep(_, __, effects) {
        for (const { retryAfterMs } of effects.flatMap(({ answers = [] }) => answers).filter((each) => each.id === id))
          if (retryAfterMs > 0)
            queue.schedule(queue.now + 1_000 * retryAfterMs, () => workload.submit(node, [bytes]), node);
      },
    });
    return workload.submit(node, [bytes])[0];
  };
  const commit = (work: Work, length: number, boundMs: number): string[] => {
    const ids = Array.from({ length }, () =>
      submitUntilAccepted(workload.makeSignedTransaction(node, encodeCostPayload(work), 0)),
    );
    cluster.runUntil(
      "the slow transactions commit",
      () => ids.every((id) => cluster.findTransactionPosition(id)),
      boundMs,
    );
    return ids;
  };
  return { cluster, simulation, inclusion, commit, viewChanges: countViewChanges(cluster) };
}

it("A leader that sends slow blocks without end delays nobody beyond its deadline and one transaction", () => {
  const { cluster, simulation, inclusion } = openChain([0, 1]);
  wasteLeaderTurns(new Attacker(simulation, cluster.node(2)), "slow", () => undefined);
  const reachView = (view: number): number =>
    cluster.runUntil("the view begins", () => cluster.head(0).view >= view, 10_000);
  reachView(5);
  expect(inclusion.longestMs).toBeGreaterThan(2_000);
  expect(inclusion.longestMs).toBeLessThan(4_800);
});

// After ten quick transactions the turn is too old for the check, and after five only for the execution.
it.each([5, 10])("A check and an execution at the step limit cause no view change after %i quick writes", (count) => {
  const { simulation, commit, viewChanges } = openChain([]);
  for (let i = 0; i < count; i++) {
    commit(computeStepCosts(1), 1, 1_000);
    simulation.advance(400);
  }
  commit({ check: CALL_STEPS_MAX, execute: CALL_STEPS_MAX }, 1, 15_000);
  expect(viewChanges()).toBe(0);
});

it("Beside other traffic, a transaction at the step limit commits in its own member's turn", () => {
  const { cluster, simulation, commit, viewChanges } = openChain([1, 2]);
  cluster.advance(300);
  const [id] = commit({ check: 0, execute: CALL_STEPS_MAX }, 1, 15_000);
  const blocks = simulation.oracles.listCommittedBlocks(cluster.findTransactionPosition(id).height);
  expect(blocks.at(-1).header.producer).toBe(cluster.node(0).key);
  expect(viewChanges()).toBe(0);
});

it("Beside other traffic, a transaction at half of the step limit causes no view change", () => {
  const { cluster, commit, viewChanges } = openChain([1, 2, 3]);
  cluster.advance(300);
  commit({ check: 0, execute: CALL_STEPS_MAX / 2 }, 2, 30_000);
  expect(viewChanges()).toBe(0);
});

it("On machines of a third of the speed, a transaction at the step limit causes no view change", () => {
  const { cluster, simulation, commit, viewChanges } = openChain([1, 2]);
  for (const node of simulation.nodes) node.slowness = 3;
  cluster.advance(4_000);
  commit({ check: 0, execute: CALL_STEPS_MAX }, 1, 30_000);
  expect(viewChanges()).toBe(0);
});

it("A leader of half the voters' speed commits its member's longest transaction in each of its turns", () => {
  const { cluster, commit } = openChain([1]);
  cluster.node(0).slowness = 2;
  expect(commit({ check: 0, execute: CALL_STEPS_MAX }, 2, 30_000)).toHaveLength(2);
});

it("The next leader runs the long transaction of a member whose producer is too slow to lead", () => {
  const { cluster, simulation, commit } = openChain([1, 2]);
  cluster.node(0).slowness = 10;
  const [id] = commit({ check: 0, execute: CALL_STEPS_MAX / 2 }, 1, 45_000);
  const blocks = simulation.oracles.listCommittedBlocks(cluster.findTransactionPosition(id).height);
  expect(blocks.at(-1).header.producer).toBe(cluster.node(1).key);
});

it("A lone member commits transactions whose checks and executions are at the step limit", () => {
  const { commit } = openChain([]);
  for (let i = 0; i < 4; i++)
    expect(commit({ check: CALL_STEPS_MAX, execute: CALL_STEPS_MAX }, 1, 15_000)).toHaveLength(1);
});

it.each([
  [1_000, 1],
  [100, 10],
])("Batches of %i operations on machines of slowness %i cause no view change once they are usual", (size, slowness) => {
  const { simulation, commit, viewChanges } = openChain([]);
  for (const node of simulation.nodes) node.slowness = slowness;
  const commitRounds = (): number => {
    for (let i = 0; i < 4; i++) commit(computeStepCosts(size), 2, 15_000);
    return viewChanges();
  };
  const atFirst = commitRounds();
  expect(commitRounds()).toBe(atFirst);
});
