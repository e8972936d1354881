/** Generates the random plan of a flood run: the flooder's strategy and the honest members' load. */
import { SCHEDULE_LIMITS } from "../../../chain/execution/calls/limits.ts";
import { CALL_STEPS_MAX } from "../../../chain/execution/isolationLimits.ts";
import { SeededRandom } from "../world/seededRandom.ts";
import { computeStepCosts, type Work } from "./application.ts";
import { CALL_KINDS, type PlannedCall } from "./scheduledCallWorkload.ts";

/** The value of `--faults` that selects flood runs. */
export const FLOOD = "flood";

const KINDS = ["heavy", "large", "failing", "refused", "expiring", "badlySigned", "proposals", "calls"] as const;
/**
 * How the flood reaches the producers: submitted at the flooder's node, forwarded directly to each producer, forwarded
 * by its followers, or relayed with a false source.
 */
const DELIVERY_PATHS = ["submitted", "forwarded", "followers", "relayed"] as const;
/**
 * The flooder's strategies as leader: honest, no blocks, empty blocks, or expensive blocks. Expensive blocks are sent
 * at once ("slow"), late in the view ("late"), or late and withheld from the next leader ("hidden"), or are full of
 * signatures to verify ("signatures").
 */
const LEADER_STRATEGIES = ["honest", "silent", "empty", "slow", "late", "hidden", "signatures"] as const;

export interface FloodPlan {
  readonly seed: number;
  /** Longest latency of a link, ms. */
  readonly latencyMs: number;
  /** Number of transactions that each honest member keeps in flight, and of operations in each transaction. */
  readonly load: { readonly underWay: number; readonly operations: number };
  readonly kind: (typeof KINDS)[number];
  /** Cost in steps of one flood transaction. Unused by flood kinds that are cheap to execute. */
  readonly work: Work;
  /** The calls that a flood of the kind "calls" schedules. */
  readonly calls: readonly PlannedCall[];
  readonly ways: readonly (typeof DELIVERY_PATHS)[number][];
  readonly turns: (typeof LEADER_STRATEGIES)[number];
  readonly withholdsVotes: boolean;
  /**
   * If true, the honest members write only occasionally, so that the flooder is often the only active sender that a
   * leader sees.
   */
  readonly isQuiet: boolean;
}

const WORK_SIZES = [
  computeStepCosts(30),
  computeStepCosts(100),
  computeStepCosts(1_000),
  { check: CALL_STEPS_MAX, execute: CALL_STEPS_MAX },
];

export function drawFloodPlan(seed: number): FloodPlan {
  const random = SeededRandom.createNamedStream(seed, "flood");
  const kind = random.pick([...KINDS, "heavy", "calls"] as const);
  // Badly signed transactions cannot be submitted, because a node verifies signatures before its replica receives them.
  const ways = random.shuffled(DELIVERY_PATHS.filter((way) => way !== "submitted" || kind !== "badlySigned"));
  const plan = {
    seed,
    latencyMs: random.pick([25, 35]),
    load: { underWay: random.pick([1, 2, 4]), operations: random.pick([10, 20]) },
    kind,
    work: random.pick(WORK_SIZES),
    ways: ways.slice(0, random.pick([1, 1, 2, DELIVERY_PATHS.length])),
    turns: random.pick([...LEADER_STRATEGIES, "honest", "honest"] as const),
    withholdsVotes: random.chance(0.3),
    isQuiet: random.chance(0.25),
  };
  return { ...plan, calls: kind === "calls" ? drawEndlessScheduledCalls(random) : [] };
}

/** Draws scheduled calls that reschedule or duplicate themselves forever. */
function drawEndlessScheduledCalls(random: SeededRandom): PlannedCall[] {
  const kinds = random.shuffled(CALL_KINDS).slice(0, random.pick([1, 2, CALL_KINDS.length]));
  return kinds.map((kind, index) => {
    return {
      key: `flood/${index}`,
      party: "flooder",
      kind,
      steps: random.pick([1e6, 1e7]),
      copies: random.pick([1, 2]),
      // Some background calls use more steps than they declare, like a batch of a real job, which can need three
      // attempts.
      ...(kind === "background" &&
        random.chance(0.3) && { takes: 2 * SCHEDULE_LIMITS.stepsMax + SCHEDULE_LIMITS.entrySteps }),
    };
  });
}
