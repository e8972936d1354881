/** Draws the machines, links and load of a slow run, and computes how long its transactions may wait. */
import { CALL_STEPS_MAX, STEPS_PER_MS } from "../../../chain/execution/isolationLimits.ts";
import type { EngineName } from "../../../chain/genesis.ts";
import { computeStepCosts, type Work } from "../flood/application.ts";
import { SeededRandom } from "../world/seededRandom.ts";

/** The value of `--faults` that selects slow runs. */
export const SLOW = "slow";

/** A client submits `count` transactions at a node, and does so again when they are irreversible. */
export interface SlowClient extends Work {
  readonly node: number;
  readonly count: number;
}

export interface SlowPlan {
  readonly seed: number;
  readonly engine: EngineName;
  readonly producers: number;
  /** For each node, the factor by which it is slower than the nominal machine. The last one starts at half-time. */
  readonly slowness: readonly number[];
  readonly bytesPerMs: number;
  /** The longest latency of a link, and the longest write of a disk. */
  readonly latencyMs: number;
  readonly diskMs: number;
  readonly isPrivate: boolean;
  readonly clients: readonly SlowClient[];
  /** The steps of each piece of a job, and of a migration. With 0, the run has none. */
  readonly jobSteps: number;
  readonly migrationSteps: number;
}

/** A job has this many pieces. A migration has as many in its first block, and as many in the background. */
export const PIECES = 6;
/** A transaction is forwarded, proposed, prepared, committed and reported, each with a message and at most one write. */
const HOPS = 5;
/** Time that a transaction may wait in any run, because elections and retries take no less on fast machines, ms. */
const WAIT_FLOOR_MS = 60_000;

export function drawSlowPlan(seed: number, engine: EngineName): SlowPlan {
  const random = SeededRandom.createNamedStream(seed, SLOW);
  const producers = random.pick(engine === "bft" ? [4, 4, 4, 4, 4, 5] : [2, 3, 3, 3, 4, 5]);
  const slowest = random.pick([1, 2, 3, 5, 10, 10, 20, 30, 50, 100]);
  const fastest = Math.ceil(slowest / random.pick([1, 3, 10, 10]));
  const drawSlowness = (): number => random.pick([fastest, slowest, random.integer(fastest, slowest)]);
  const isFullSize = random.chance(0.1);
  // A run costs CPU by its virtual time, so most runs on the slowest machines have smaller pieces of work.
  const scale = (work: number): number => Math.ceil(work * (isFullSize ? 1 : Math.min(1, 10 / slowest)));
  const writes = { ...computeStepCosts(scale(random.pick([1, 10]))), count: 1 };
  const large = random.pick([
    { bytes: 1_000_000, count: 1 },
    { bytes: 250_000, count: 1 },
    { bytes: 60_000, count: 8 },
  ]);
  const heavy = [
    { ...computeStepCosts(scale(100)), count: 3 },
    { ...computeStepCosts(1), execute: scale(CALL_STEPS_MAX / random.pick([1, 2, 4])), count: 1 },
    { ...computeStepCosts(1), ...large },
  ].filter(() => random.chance(0.4));
  return {
    seed,
    engine,
    producers,
    bytesPerMs: 125 * random.pick([1, 2, 5, 20, 100, 1_000]),
    latencyMs: random.pick([2, 35, 35, 100, 300]),
    diskMs: random.pick([5, 5, 50, 200, 1_000]),
    isPrivate: random.chance(0.5),
    jobSteps: scale(random.pick([0, 0, 3e6, 1e7])),
    migrationSteps: scale(random.pick([0, 0, 4e6])),
    clients: [writes, writes, ...heavy].map((client) => ({ ...client, node: random.below(producers + 1) })),
    slowness: Array.from({ length: producers + 2 }, drawSlowness),
  };
}

/** Returns the time in which the slowest machine, link and disk handle all that can be under way at once, ms. */
export function computePassMs(plan: SlowPlan): number {
  const stepMs = Math.max(...plan.slowness) / STEPS_PER_MS;
  let ms = HOPS * (plan.latencyMs + plan.diskMs) + (plan.jobSteps + PIECES * plan.migrationSteps) * stepMs;
  for (const { count, check, execute, bytes = 0 } of plan.clients)
    ms += count * ((check + execute) * stepMs + bytes / plan.bytesPerMs);
  return ms;
}

/**
 * Returns the longest time that an accepted transaction may wait, ms. It may wait for each producer to lead before it
 * is taken, and each time first the leader and then the voters need a pass.
 */
export function computeWaitMaxMs(plan: SlowPlan): number {
  return Math.max(WAIT_FLOOR_MS, Math.ceil(2 * (plan.producers + 1) * computePassMs(plan)));
}
