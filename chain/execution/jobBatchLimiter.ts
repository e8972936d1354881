/**
 * Limits how many entries one background call processes. The call asks for permission before each entry. Code cannot
 * catch an exhausted budget, so a failed call is retried with fewer entries, and fails permanently only if its first
 * entry fails.
 *
 * The limit counts state accesses, because these are the same whichever code executes the call. The step limit affects
 * only expensive entries, and is checked only when the entry count is a power of two, so that small differences in
 * steps rarely matter.
 */
import type { PieceControl } from "./application.ts";
import { SCHEDULE_LIMITS } from "./calls/limits.ts";
import type { BudgetedState } from "./executionBudget.ts";
import { appendFailureLocation, isFailureReceipt } from "./failureReceipt.ts";
import { CALL_STEPS_MAX } from "./isolationLimits.ts";
import { CHAIN_PARTY, type WaitingCall } from "./schedule.ts";

/** Resource use after which a background call processes no further entry. Results depend on these values. */
const PIECE_LIMITS = { operations: 800, bytes: 256 * 1024, steps: 4_000_000 } as const;

export class JobBatchLimiter implements PieceControl {
  readonly #access: BudgetedState;
  #entries = 0;
  #entriesMax = Number.POSITIVE_INFINITY;
  #label: string | undefined;

  constructor(access: BudgetedState) {
    this.#access = access;
  }

  admit(steps = 0): boolean {
    const entries = this.#entries;
    const isHeavy = steps > PIECE_LIMITS.steps && (entries & (entries - 1)) === 0;
    if (entries > 0 && (entries >= this.#entriesMax || isHeavy || this.#access.hasReachedUsage(PIECE_LIMITS)))
      return false;
    this.#entries++;
    return true;
  }

  label(text: string): void {
    this.#label = text;
  }

  /**
   * Attempts the call at most three times: at full size, with about half the entries, and with one entry. In a
   * migration, a single entry gets a whole transaction's step limit, because writing the entry may have needed as much.
   * @param attempt executes the call, and undoes its changes if it fails
   * @returns the last receipt
   */
  runWithShrinkingBatch({ steps, party }: WaitingCall, attempt: (stepsMax: number) => Uint8Array): Uint8Array {
    const entrySteps = party === CHAIN_PARTY ? CALL_STEPS_MAX : SCHEDULE_LIMITS.entrySteps;
    const attemptWith = (entriesMax: number): Uint8Array => {
      [this.#entries, this.#entriesMax, this.#label] = [0, entriesMax, undefined];
      return attempt(entriesMax === 1 ? entrySteps : steps);
    };
    let receipt = attemptWith(Number.POSITIVE_INFINITY);
    if (isFailureReceipt(receipt) && this.#entries > 2)
      receipt = attemptWith(2 ** (31 - Math.clz32(this.#entries - 1)));
    if (isFailureReceipt(receipt) && this.#entries > 0) receipt = attemptWith(1);
    return this.#label === undefined ? receipt : appendFailureLocation(receipt, this.#label);
  }
}
