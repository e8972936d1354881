/** A migration in the background keeps to the speed of a BFT producer that the quorum could leave behind [Q4]. */
import { expect, it } from "vitest";
import { toHex } from "../../../../base/bytes.ts";
import { computeTransactionId } from "../../../../chain/block/transaction.ts";
import { HARD_LIMITS } from "../../../../chain/constants.ts";
import { computeStepCosts, encodeCostPayload } from "../../../../tools/sim/flood/application.ts";
import {
  createSchedulingApplication,
  scheduleIgnoringRefusal,
} from "../../../../tools/sim/flood/scheduledCallWorkload.ts";
import { InclusionOracle } from "../../../../tools/sim/oracles/guarantees/inclusion.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const PIECE = { key: "migration", kind: "background", steps: 10_000_000, takes: 4_000_000, copies: 1 } as const;
const WRITE_EVERY_MS = 200;
const SLOW = 3;

/** Starts four producers with a migration that never ends. */
function beginMigration() {
  const application = () => ({
    ...createSchedulingApplication(),
    prepare: (_state, _version, _rules, { scheduler, time }) => scheduleIgnoringRefusal(scheduler, time, PIECE),
  });
  const cluster = Cluster.closed(4, { engine: "bft", costs: true, limits: HARD_LIMITS, application });
  const { simulation } = cluster;
  const { workload, oracles, queue } = simulation;
  oracles.transactions.allowsCalls = true;
  cluster.startAll();
  cluster.awaitLeader();
  const inclusion = new InclusionOracle(() => simulation.nowMs);
  simulation.listeners.push({ onStep: (_, __, effects) => inclusion.onStep(effects) });
  const countPieces = (): number =>
    oracles.listCommittedBlocks(cluster.height(0)).filter(({ body }) => Buffer.from(body).includes(PIECE.key)).length;

  /** Writes at some nodes in turn. @returns the pieces in a second */
  const writeFor = (seconds: number, nodes: readonly number[]): number => {
    const before = countPieces();
    for (let turn = 0; turn < (1_000 * seconds) / WRITE_EVERY_MS; turn++) {
      const node = cluster.node(nodes[turn % nodes.length]);
      const bytes = workload.makeSignedTransaction(node, encodeCostPayload(computeStepCosts(3)), node.index);
      inclusion.onSubmit(node.index, toHex(computeTransactionId(bytes)), bytes.length);
      queue.schedule(queue.now, () => workload.submit(node, [bytes]), node);
      cluster.advance(WRITE_EVERY_MS);
    }
    return (countPieces() - before) / seconds;
  };
  return { cluster, inclusion, writeFor };
}

it(
  "No write waits 3 s at a producer that is four times slower, and the migration regains its pace with it",
  { tags: ["release"] },
  () => {
    const { cluster, inclusion, writeFor } = beginMigration();
    const usual = writeFor(4, cluster.up);
    cluster.node(SLOW).slowness = 4;
    writeFor(20, cluster.up);
    cluster.node(SLOW).slowness = 1;
    writeFor(15, cluster.up);
    expect(inclusion.longestMs).toBeLessThan(3_000);
    expect(writeFor(4, cluster.up)).toBeGreaterThan(0.75 * usual);
  },
);

it("A slow producer catches up after a restart, and its missed turns delay no write by a second", () => {
  const { cluster, inclusion, writeFor } = beginMigration();
  const others = cluster.listOtherNodes(SLOW);
  writeFor(2, others);
  cluster.crash(SLOW);
  expect(writeFor(4, others)).toBeGreaterThan(5);
  cluster.node(SLOW).slowness = 3;
  cluster.start(SLOW);
  writeFor(12, others);
  expect(cluster.height(0) - cluster.height(SLOW)).toBeLessThan(10);
  expect(inclusion.longestMs).toBeLessThan(1_000);
});

it("A producer that never catches up leaves the migration more than a piece a second", () => {
  const { cluster, writeFor } = beginMigration();
  cluster.node(SLOW).slowness = 15;
  expect(writeFor(12, cluster.listOtherNodes(SLOW))).toBeGreaterThan(1.4);
});
