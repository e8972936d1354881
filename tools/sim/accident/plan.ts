/** Draws an operator's accident on a small chain. */
import type { EngineName } from "../../../chain/genesis.ts";
import { SeededRandom } from "../world/seededRandom.ts";

export const ACCIDENT = "accident";

/** The clocks of all producers jump ahead, and later back to the true time. */
export interface ClockJump {
  readonly aheadMs: number;
  /** Time for which the clocks stay ahead after the chain has followed them, ms. */
  readonly lastsMs: number;
  /** Time between the jumps of two machines, ms. */
  readonly staggerMs: number;
  /** Whether a node is down while its clock is set. */
  readonly restarts: boolean;
  readonly includesFollowers: boolean;
  /** Whether the images are taken before the jump, so that they forget it. */
  readonly isForgotten: boolean;
}

/** The further faults while a producer loses its disk and rejoins. */
export interface Mishaps {
  /** Share of the consensus messages that the links lose. */
  readonly loss: number;
  /** Time for which the process of another producer stands still while the lost one is down, ms. */
  readonly pauseMs: number;
  /** Time by which the outage is longer than usual, so that the others back off, ms. */
  readonly longerMs: number;
  /** Number of restarts of any producer during the rejoin. */
  readonly restarts: number;
  /** Whether a producer also restarts within a round trip after the new record has become complete. */
  readonly restartsAtRejoin: boolean;
}

/** A change of the producers that is under way when the last disk is lost. */
export interface ProducerChange {
  /** The new set. A newcomer is the first follower. */
  readonly producers: readonly number[];
  readonly loser: number;
  /** Time from the block that begins the change until the loss, in latencies of a link. */
  readonly hops: number;
}

export interface AccidentPlan {
  readonly seed: number;
  readonly engine: EngineName;
  readonly producers: number;
  readonly followers: number;
  /** One producer loses its disk or returns to an older image of it, or all producers return to their images. */
  readonly kind: "lostDisk" | "oldImage" | "oldImages";
  readonly latencyMs: number;
  readonly transactionsPerSecond: number;
  /** Time between the images and the accident, ms, and what else happens in it. */
  readonly forgottenMs: number;
  readonly restarts: number;
  readonly upgrades: boolean;
  /** Time for which the followers are cut off from producers that have all returned to their images, ms. */
  readonly apartMs: number;
  /** Whether a lost disk's record is confirmed in the empty directory, before the node has caught up. */
  readonly confirmsAtOnce: boolean;
  /** Whether producers that have all returned to their images upgrade the rules before they meet their followers. */
  readonly upgradesApart: boolean;
  readonly clockJump: ClockJump | undefined;
  /** Factor by which the producers' machines are slower just before each loss. That lengthens the deadlines of BFT. */
  readonly slowness: number;
  readonly mishaps: Mishaps;
  readonly change: ProducerChange | undefined;
}

/** The chain catches up with the shortest jump during a run, and the next one outlasts every transaction. */
const JUMPS_MS = [20_000, 600_000, 365 * 86_400_000];

export function drawAccidentPlan(seed: number, engine: EngineName): AccidentPlan {
  const random = SeededRandom.createNamedStream(seed, ACCIDENT);
  const producers = random.integer(1, 3);
  const drawn = random.pick(["lostDisk", "oldImage", "oldImages"] as const);
  const kind = producers === 1 && drawn === "oldImage" ? "oldImages" : drawn;
  // Only its operator knows that a producer is alone, and says so only if the producers never change.
  const isAlone = producers === 1 && kind === "lostDisk";
  const rejoins = producers > 1 && kind !== "oldImages";
  const plan: AccidentPlan = {
    seed,
    engine,
    producers,
    followers: random.integer(1, 2),
    kind,
    latencyMs: random.pick([1, 5, 30]),
    transactionsPerSecond: random.pick([2, 10, 30]),
    forgottenMs: random.integer(500, 4_000),
    restarts: random.pick([0, 0, 1, 3]),
    upgrades: random.chance(0.3) && !isAlone,
    apartMs: random.pick([0, random.integer(0, 8_000)]),
    confirmsAtOnce: random.chance(0.5) && !isAlone,
    upgradesApart: random.chance(0.4) && kind === "oldImages",
    clockJump: random.chance(0.5) ? drawClockJump(random) : undefined,
    mishaps: drawMishaps(random),
    slowness: engine === "bft" && rejoins ? SeededRandom.createNamedStream(seed, "slow time").pick([1, 50]) : 1,
    change: rejoins ? drawChange(seed, producers) : undefined,
  };
  // A jump, a long outage or a slow time makes a run much longer, so its load is light.
  const isLong = plan.clockJump !== undefined || plan.mishaps.longerMs > 0 || plan.slowness > 1;
  return isLong ? { ...plan, transactionsPerSecond: random.pick([2, 5]) } : plan;
}

function drawChange(seed: number, count: number): ProducerChange | undefined {
  const random = SeededRandom.createNamedStream(seed, "change in an accident");
  if (random.chance(0.5)) return undefined;
  const old = Array.from({ length: count }, (_, index) => index);
  const leaver = random.pick(old);
  const staying = old.filter((index) => index !== leaver);
  const producers = random.pick([[...old, count], [...staying, count], staying]);
  // Nobody can vouch for a producer that the change leaves alone.
  return { producers, loser: producers.length === 1 ? leaver : random.pick(old), hops: random.between(0, 6) };
}

function drawMishaps(random: SeededRandom): Mishaps {
  return {
    loss: random.pick([0, 0, 0.02, 0.1]),
    pauseMs: random.pick([0, 0, 4_000, 25_000]),
    longerMs: random.pick([0, 0, 40_000]),
    restarts: random.pick([0, 0, 1, 3]),
    restartsAtRejoin: random.chance(0.5),
  };
}

function drawClockJump(random: SeededRandom): ClockJump {
  return {
    aheadMs: random.pick(JUMPS_MS),
    lastsMs: random.integer(0, 4_000),
    staggerMs: random.pick([0, random.integer(0, 3_000)]),
    restarts: random.chance(0.5),
    includesFollowers: random.chance(0.5),
    isForgotten: random.chance(0.5),
  };
}
