/**
 * A run in which a line of new followers starts together, on a chain that has a history. Only the first follower reaches
 * the producers, so each of the others syncs from a peer that still syncs itself.
 */
import type { EngineName } from "../../../chain/genesis.ts";
import { SYNC_LIMITS } from "../../../consensus/sync/constants.ts";
import { NO_FAULTS } from "../faultProfiles.ts";
import { assertReadyMeansCurrent, assertUncommittedBounded, isReady } from "../oracles/readiness.ts";
import { CONVERGENCE_MS, runAndCollectResult, type SimulationResult } from "../run.ts";
import { Cluster } from "../scenarios/cluster.ts";
import { SeededRandom } from "../world/seededRandom.ts";

/** The value of `--faults` that selects these runs. */
export const LINE = "line";

export interface LinePlan {
  readonly seed: number;
  readonly engine: EngineName;
  readonly producers: number;
  readonly followers: number;
  /** The length of the chain when the followers start. */
  readonly blocks: number;
  readonly farBehindBlocks: number;
  readonly latencyMs: number;
  readonly diskMs: number;
  /** Time between the starts of two followers, ms. */
  readonly staggerMs: number;
  readonly hasSnapshots: boolean;
  /** Whether the chain grows while the followers sync. */
  readonly isBusy: boolean;
}

/** Time in which the producers report their last height, ms. */
const REPORT_MS = 15_000;
/** Time that each follower of the line may take to become ready, ms. It covers the longest pause between two requests. */
const READY_EACH_MS = 45_000;

export function drawLinePlan(seed: number, engine: EngineName): LinePlan {
  const random = SeededRandom.createNamedStream(seed, LINE);
  return {
    seed,
    engine,
    producers: random.pick(engine === "bft" ? [1, 4, 4] : [1, 3]),
    followers: random.integer(2, 4),
    blocks: random.pick([20, 60, 200]),
    farBehindBlocks: random.pick([8, 32, SYNC_LIMITS.farBehindBlocks]),
    latencyMs: random.pick([1, 25, 100]),
    diskMs: random.pick([2, 50]),
    staggerMs: random.pick([0, 0, 300, 2_000]),
    hasSnapshots: random.chance(0.25),
    isBusy: random.chance(0.3),
  };
}

/** Runs a plan. The result is deterministic. */
export function runLine(plan: LinePlan, print?: (line: string) => void): SimulationResult {
  const { seed, engine, producers, followers, farBehindBlocks, latencyMs, diskMs } = plan;
  const cluster = Cluster.closed(producers, {
    seed,
    engine,
    followers,
    gossip: true,
    snapshots: plan.hasSnapshots,
    syncLimits: { ...SYNC_LIMITS, farBehindBlocks, rangeBlocks: 4, pullRanges: 4 },
    wired: (a, b) => Math.max(a, b) <= producers || Math.abs(a - b) === 1,
    faults: {
      ...NO_FAULTS,
      name: LINE,
      latency: { ...NO_FAULTS.latency, lowMs: latencyMs / 2, highMs: latencyMs },
      disk: { typicalMs: diskMs / 3, capMs: diskMs },
    },
    ...(print && { print }),
  });
  return runAndCollectResult(cluster.simulation, () => runPhases(cluster, plan));
}

function runPhases(cluster: Cluster, plan: LinePlan): void {
  const { simulation } = cluster;
  const line = simulation.nodes.slice(plan.producers);
  for (let index = 0; index < plan.producers; index++) cluster.start(index);
  cluster.advance(REPORT_MS);
  growChain(cluster, plan.blocks);
  cluster.advance(REPORT_MS);
  const { height } = simulation.oracles.finality;
  simulation.listeners.push({
    onStep(node) {
      if (node.index < plan.producers) return;
      assertReadyMeansCurrent(node, height);
      assertUncommittedBounded(node, plan.farBehindBlocks);
    },
  });
  for (const { index } of line) {
    cluster.start(index);
    cluster.advance(plan.staggerMs);
  }
  if (plan.isBusy) growChain(cluster, plan.blocks / 2);
  const isDone = (): boolean =>
    line.every((node) => node.isUp && cluster.height(node.index) >= height && isReady(node));
  cluster.runUntil("a line of new followers becomes ready", isDone, READY_EACH_MS * line.length);
}

function growChain(cluster: Cluster, blocks: number): void {
  for (let count = 0; count < blocks; count++) {
    const height = cluster.height(0);
    cluster.write(0, "key");
    cluster.runUntil("the chain grows", () => cluster.height(0) > height, CONVERGENCE_MS);
  }
}
