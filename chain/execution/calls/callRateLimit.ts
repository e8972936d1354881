/**
 * Rate-limits the scheduled calls without priority that a leader runs [Q3]. Each node derives the pacing state from the
 * blocks that it has executed, so the state survives a leader change. Block validity does not depend on it.
 */
import { STEPS_PER_MS } from "../isolationLimits.ts";
import type { Tier } from "./roundRobinQueues.ts";
import { SCHEDULE_LIMITS } from "./limits.ts";

export type PacedTier = Exclude<Tier, "priority">;

/**
 * Fraction of execution time for calls that migrations scheduled, while transactions are being submitted. A quorum has
 * approved these calls.
 */
const CHAIN_SHARE = 1 / 3;
/**
 * Fraction of execution time for the scheduled calls of all parties together. The fraction halves as the load rises to
 * `HIGH_LOAD`.
 */
const PARTIES_SHARE = 1 / 8;
const HIGH_LOAD = 1 / 5;
/**
 * Time over which the load is averaged, ms. Longer than the time for which one BFT producer leads, which a faulty
 * leader can waste.
 */
const LOAD_MS = 4_000;
/** Burst allowance, ms: rate-limited calls may use their share of this much past time at once. */
const BURST_MS = 1_000;
/**
 * Maximum time that scheduled calls wait after exceeding their share of execution time, ms. Bounds how long a faulty
 * leader can suspend them.
 */
const AHEAD_MAX_MS = 4_000;
/** Time for which the chain counts as busy after a submitted transaction, ms. */
const BUSY_MS = 1_000;
/**
 * Minimum time between two blocks with rate-limited calls, ms. Cheap, endlessly repeating calls would otherwise fill
 * the disks.
 */
const PACED_INTERVAL_MIN_MS = 20;

/**
 * Once rate-limited calls have used this many steps in a block, the leader adds no more. Bounds the delay of other
 * transactions.
 */
export const PACED_BLOCK_STEPS = 50 * STEPS_PER_MS;

/** State of the rate limiter for scheduled calls without priority. All times are block times, ms. */
export interface CallPace {
  /**
   * For each tier, the time up to which its calls have used their share of execution time. On a busy chain, further
   * calls wait until then.
   */
  readonly usedUntil: Readonly<Record<PacedTier, number>>;
  readonly busyUntil: number;
  /** Estimated time at which a typical node finishes executing the latest call that the chain itself scheduled. */
  readonly chainDoneAt: number;
  /** Fraction of a node's time recently spent on transactions other than rate-limited calls. */
  readonly load: number;
  /** Steps that other transactions must still use before a second uncommitted block may contain rate-limited calls. */
  readonly owedSteps: number;
  /**
   * The last block with rate-limited calls: its height, the tier of its first such call, and the estimated end of their
   * execution.
   */
  readonly last?: { readonly height: number; readonly tier: PacedTier; readonly doneAt: number } | undefined;
}

export const IDLE_PACE: CallPace = {
  usedUntil: { chain: 0, parties: 0 },
  busyUntil: 0,
  chainDoneAt: 0,
  load: 0,
  owedSteps: 0,
};

export interface BlockWork {
  readonly height: number;
  readonly time: number;
  readonly parentTime: number;
  readonly steps: Readonly<Record<PacedTier, number>>;
  /** Steps of submitted transactions, and of calls with priority. */
  readonly otherSteps: number;
  /** Tier of the first call without priority, if there is one. */
  readonly tier: PacedTier | undefined;
  readonly hasSubmitted: boolean;
}

/**
 * Computes the rate limiter's state after a block. While no transactions are submitted, calls do not count against
 * their time share.
 */
export function advanceCallRateState(before: CallPace, work: BlockWork): CallPace {
  const { height, time, steps, tier } = work;
  const pacedSteps = steps.chain + steps.parties;
  const owedSteps = Math.max(0, (tier === undefined ? before.owedSteps : pacedSteps + 1) - work.otherSteps);
  const doneAt = time + Math.max(PACED_INTERVAL_MIN_MS, Math.ceil(pacedSteps / STEPS_PER_MS));
  const last = tier === undefined ? before.last : { height, tier, doneAt };
  const chainDoneAt = steps.chain > 0 ? doneAt : before.chainDoneAt;
  const stallMs = measureCallStallMs(before, work);
  const busyUntil = work.hasSubmitted || stallMs > 0 ? time + BUSY_MS : before.busyUntil;
  const load =
    before.load * Math.max(0, 1 - (time - work.parentTime) / LOAD_MS) + work.otherSteps / STEPS_PER_MS / LOAD_MS;
  if (time >= busyUntil) return { ...before, chainDoneAt, load, owedSteps, last };
  const advance = (each: PacedTier, share: number): number => {
    const from = Math.max(before.usedUntil[each] + stallMs, time - BURST_MS);
    return Math.min(from + steps[each] / (share * STEPS_PER_MS), time + AHEAD_MAX_MS);
  };
  const parties = advance("parties", PARTIES_SHARE / (1 + Math.min(1, load / HIGH_LOAD)));
  return {
    usedUntil: { chain: advance("chain", CHAIN_SHARE), parties },
    busyUntil,
    chainDoneAt,
    load,
    owedSteps,
    last,
  };
}

/**
 * Measures how long an oversized background call in the parent block stalled a busy chain, ms. This time is excluded
 * from the calls' share; otherwise every block could contain an oversized call.
 */
function measureCallStallMs({ last, busyUntil }: CallPace, { height, time, parentTime }: BlockWork): number {
  if (last?.height !== height - 1 || busyUntil <= parentTime) return 0;
  const isOverlong = (last.doneAt - parentTime) * STEPS_PER_MS > PACED_BLOCK_STEPS + SCHEDULE_LIMITS.stepsMax;
  return isOverlong && time > last.doneAt + BUSY_MS ? time - parentTime : 0;
}

/**
 * Returns the earliest time at which the rate limit allows the next call of a tier, ms.
 * @param chainRestMs minimum pause after each call that the chain itself scheduled
 */
export function computeNextCallAllowedAt(
  { usedUntil, busyUntil, chainDoneAt, last }: CallPace,
  tier: Tier,
  chainRestMs = 0,
): number {
  if (tier === "priority") return 0;
  const restedAt = tier === "chain" ? chainDoneAt + chainRestMs : 0;
  return Math.max(last?.doneAt ?? 0, restedAt, Math.ceil(Math.min(usedUntil[tier], busyUntil)));
}
