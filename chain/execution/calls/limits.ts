/** Limits of scheduled calls. Execution results depend on every value, so all are consensus rules. */
import type { ChainLimits } from "../../genesis.ts";
import { BLOCK_STEPS_MAX } from "../isolationLimits.ts";

export const SCHEDULE_LIMITS = {
  keyBytes: 256,
  payloadBytes: 16 * 1024,
  /** Calls that one transaction may schedule. */
  transactionCalls: 1_000,
  /** Minimum delay before a call without priority repeats itself, ms. */
  pauseMs: 1_000,
  /**
   * Maximum time for which a used-up quota delays a call, ms. Without a bound, the call might not run even after the
   * quota is raised.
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
   * Step limit for processing one entry in a party's background job. With a much higher limit, the block would take
   * longer than an honest BFT leader may lead.
   */
  entrySteps: 25_000_000,
  /**
   * Maximum total steps of the priority calls that are due in one five-second period, for deadline calls and for
   * flexible calls.
   */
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
  /**
   * Maximum number of calls without priority in a block, and the total of their steps after which no further call
   * starts.
   */
  blockCalls: 32,
  blockSteps: BLOCK_STEPS_MAX / 2,
  /** Time for which a party's call queue is suspended per `blockSteps` steps that one of its calls has used, ms. */
  restMs: 10_000,
} as const;

/** Upper bound of a call's size in a block without its payload, bytes. */
export const ENVELOPE_BYTES = 32;

export function getMaxCallPayloadBytes({ transactionBytes, blockBytes }: ChainLimits): number {
  return Math.min(SCHEDULE_LIMITS.payloadBytes, Math.min(transactionBytes, blockBytes) - ENVELOPE_BYTES);
}
