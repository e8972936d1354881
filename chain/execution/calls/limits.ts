/** The limits of scheduled calls. Results depend on all of these values. */
import type { ChainLimits } from "../../genesis.ts";
import { BLOCK_STEPS_MAX } from "../isolation.ts";

export const SCHEDULE_LIMITS = {
  keyBytes: 256,
  payloadBytes: 16 * 1024,
  /** Calls that one transaction may schedule. */
  transactionCalls: 1_000,
  /** Least time after which a call repeats itself without priority, ms. */
  pauseMs: 1_000,
  /** Most time for which a cap holds a call back, ms. A call that waited for ever would stay lost when the cap is raised. */
  capPauseMaxMs: 86_400_000,
  /** Default, minimum and maximum step limit of a call. Two parties always leave room for a call with the maximum. */
  steps: 1_000_000,
  stepsMin: 100_000,
  stepsMax: 10_000_000,
  /** Steps of a single entry of a party's job. With many more, its block would outlast the turns of honest BFT leaders. */
  entrySteps: 25_000_000,
  /** Steps with priority that can be due in one period: those of deadlines, and those of flexible calls. */
  deadlineSteps: 100_000_000,
  flexibleSteps: 20_000_000,
  /**
   * Number of storage slots for waiting calls, and bytes per slot. Calls can multiply without any submitted
   * transaction.
   */
  places: 2_000_000,
  placeBytes: 512,
  /** Calls without priority that may wait under rules 6. */
  creditlessCalls: 100_000,
  /** Maximum number of failed calls in the state: per party, and in total. */
  partyFailures: 10_000,
  failures: 100_000,
  /** Maximum number of calls without priority in a block, and their total steps after which no further one starts. */
  blockCalls: 32,
  blockSteps: BLOCK_STEPS_MAX / 2,
  /** Time for which a lane rests for each `blockSteps` that one of its calls has taken, ms. */
  restMs: 10_000,
} as const;

/** Upper bound of a call's size in a block without its payload, bytes. */
export const ENVELOPE_BYTES = 32;

export function findPayloadBytesMax({ transactionBytes, blockBytes }: ChainLimits): number {
  return Math.min(SCHEDULE_LIMITS.payloadBytes, Math.min(transactionBytes, blockBytes) - ENVELOPE_BYTES);
}
