/** Limits of scheduled calls. Execution results depend on every value, so all are consensus rules. */
import type { ChainLimits } from "../../genesis.ts";
import { BLOCK_STEPS_MAX } from "../isolation.ts";

export const SCHEDULE_LIMITS = {
  keyBytes: 256,
  payloadBytes: 16 * 1024,
  /** Calls that one transaction may schedule. */
  transactionCalls: 1_000,
  /** Minimum delay before a call without priority repeats itself, ms. */
  pauseMs: 1_000,
  /**
   * Maximum time for which an exhausted cap delays a call, ms. Without a bound, the call might not run even after the
   * cap is raised.
   */
  capPauseMaxMs: 86_400_000,
  /**
   * Default, minimum and maximum step limit of a call. Even after two parties fill their quotas, a maximum-size call
   * still fits.
   */
  steps: 1_000_000,
  stepsMin: 100_000,
  stepsMax: 10_000_000,
  /**
   * Step limit for a single entry of a party's job. With a much higher limit, its block would outlast an honest BFT
   * leader's turn.
   */
  entrySteps: 25_000_000,
  /** Steps with priority that can be due in one period: those of deadlines, and those of flexible calls. */
  deadlineSteps: 100_000_000,
  flexibleSteps: 20_000_000,
  /**
   * Number of storage slots for waiting calls, and bytes per slot. Bounded because calls can schedule more calls on
   * their own.
   */
  places: 2_000_000,
  placeBytes: 512,
  /** Maximum number of waiting calls without priority under rules version 6. */
  creditlessCalls: 100_000,
  /** Maximum number of failed calls in the state: per party, and in total. */
  partyFailures: 10_000,
  failures: 100_000,
  /** Maximum number of calls without priority in a block, and their total steps after which no further one starts. */
  blockCalls: 32,
  blockSteps: BLOCK_STEPS_MAX / 2,
  /** Time for which a lane is suspended per `blockSteps` steps that one of its calls has used, ms. */
  restMs: 10_000,
} as const;

/** Upper bound of a call's size in a block without its payload, bytes. */
export const ENVELOPE_BYTES = 32;

export function findPayloadBytesMax({ transactionBytes, blockBytes }: ChainLimits): number {
  return Math.min(SCHEDULE_LIMITS.payloadBytes, Math.min(transactionBytes, blockBytes) - ENVELOPE_BYTES);
}
