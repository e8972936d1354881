/** Draws an operator's accident on a small chain. */
import type { EngineName } from "../../../chain/genesis.ts";
import { SeededRandom } from "../world/seededRandom.ts";

export const ACCIDENT = "accident";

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
}

export function drawAccidentPlan(seed: number, engine: EngineName): AccidentPlan {
  const random = SeededRandom.createNamedStream(seed, ACCIDENT);
  const producers = random.integer(1, 3);
  const drawn = random.pick(["lostDisk", "oldImage", "oldImages"] as const);
  const kind = producers === 1 && drawn === "oldImage" ? "oldImages" : drawn;
  // Only its operator knows that a producer is alone, and says so only if the producers never change.
  const isAlone = producers === 1 && kind === "lostDisk";
  return {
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
  };
}
