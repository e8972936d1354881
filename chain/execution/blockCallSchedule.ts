/** The rules for scheduled calls within one block: which call comes next, and when other transactions may follow. */
import { equalBytes, utf8 } from "../../base/bytes.ts";
import type { ApplicationRefusal, Scheduler } from "./application.ts";
import {
  advanceCallRateState,
  type CallPace,
  computeNextCallAllowedAt,
  PACED_BLOCK_STEPS,
  type PacedTier,
} from "./calls/callRateLimit.ts";
import { CallScheduler, NOT_ISOLATED_REFUSAL, type SchedulerContext } from "./calls/callScheduler.ts";
import { dequeueCall, suspendPartyQueue } from "./calls/roundRobinQueues.ts";
import { ENVELOPE_BYTES, getMaxCallPayloadBytes, SCHEDULE_LIMITS } from "./calls/limits.ts";
import { findDueCalls, type NextCall } from "./calls/nextCalls.ts";
import { consumeCapacity } from "./calls/scheduleCapacity.ts";
import { BudgetedState } from "./executionBudget.ts";
import { recordFailedCall } from "./failedCalls.ts";
import { decodeFailure, isFailureReceipt } from "./failureReceipt.ts";
import { encodeCallTransaction } from "./schedule.ts";

export interface ScheduleContext extends SchedulerContext {
  readonly parentTime: number;
  /** State of the rate limiter for scheduled calls after the parent block. */
  readonly pace: CallPace;
  /**
   * False if other code than the chain references executes the block. Its step counts differ, so no rule may depend on
   * them.
   */
  readonly knowsSteps: boolean;
  /** Number of transactions that the duplicate window allows in the block. Enforced from rules version 7 on. */
  readonly windowRoom: number;
  /** Number of transactions in the duplicate window, with those of the block so far. */
  readonly countWindowTransactions: () => number;
}

/** The leader's current load, which decides whether it defers scheduled calls without priority to a later block. */
export interface LeaderLoad {
  /** Whether the block has used up its execution time. */
  readonly isLate?: boolean;
  /** Whether the block replaces one that an exception has aborted. It has only the calls that the rules require. */
  readonly isRetry?: boolean;
  /** Whether submitted transactions are waiting for a block. */
  readonly othersWait?: boolean;
  /** Number of the block's ancestors that are not committed. */
  readonly uncommitted?: number;
  /** Minimum pause after each call that the chain itself scheduled (through a migration), ms. */
  readonly chainRestMs?: number;
}

export class BlockCallSchedule {
  readonly #setting: ScheduleContext;
  readonly #scheduler: CallScheduler;
  readonly #payloadBytesMax: number;
  /**
   * Maximum number of calls without priority in the block. Leaves at least half of the block to submitted transactions.
   */
  readonly #blockCallsMax: number;
  /**
   * The scheduled calls without priority that the block has run so far: the tier of each call, and the steps used per
   * tier.
   */
  readonly #tiers: PacedTier[] = [];
  readonly #steps = { chain: 0, parties: 0 };
  /** Whether a submitted transaction is in the block, so that no call may follow. */
  #isCallPhaseOver = false;
  /** The running transaction's index, its scheduled call (if any), and the quota account that pays for it. */
  #index = 0;
  #running: NextCall | undefined;
  #account: number | undefined;

  constructor(setting: ScheduleContext) {
    this.#setting = setting;
    this.#scheduler = new CallScheduler(setting);
    const { blockBytes, blockTransactions } = setting.limits;
    this.#payloadBytesMax = getMaxCallPayloadBytes(setting.limits);
    const places = setting.hasShares ? Math.min(blockTransactions, setting.windowRoom) : blockTransactions;
    const half = Math.min(places, blockBytes / (this.#payloadBytesMax + ENVELOPE_BYTES)) / 2;
    // If half a block is too small for one call, every second block may have one.
    this.#blockCallsMax = Math.min(SCHEDULE_LIMITS.blockCalls, half < 1 ? setting.height % 2 : Math.floor(half));
  }

  get scheduler(): Scheduler {
    return this.#scheduler.methods;
  }

  /**
   * Creates a migration's scheduler. It depends only on the parent block, because a sibling block may resume the
   * migration.
   */
  openMigrationScheduler(): Scheduler | undefined {
    const { state, limits, height, parentTime, runsCalls, hasShares, rules } = this.#setting;
    if (!runsCalls || !hasShares) return undefined;
    const budget = new BudgetedState(state, limits);
    const charge = budget.charge.bind(budget);
    return new CallScheduler({ state, limits, height, time: parentTime + 1, runsCalls, hasShares, rules, charge })
      .methods;
  }

  /** Lists the scheduled calls that may be the block's next transaction [Q2]. */
  #listAllowedCalls(): NextCall[] {
    if (this.#isCallPhaseOver) return [];
    const { state, time, knowsSteps, limits, countWindowTransactions, hasShares } = this.#setting;
    const due = findDueCalls(state, time);
    if (due[0]?.tier === "priority") return due;
    // Before rules version 7, calls without priority stop once the duplicate window is half full. Otherwise repeating
    // calls would fill it and lock out submitted transactions.
    if (!hasShares && 2 * (countWindowTransactions() + 1) > limits.duplicateWindowCount) return [];
    const hasSteps = this.#pacedSteps < SCHEDULE_LIMITS.blockSteps || !knowsSteps;
    return this.#tiers.length < this.#blockCallsMax && hasSteps ? due : [];
  }

  get #pacedSteps(): number {
    return this.#steps.chain + this.#steps.parties;
  }

  /**
   * Encodes a call as a transaction. If lowered limits make it too large for any block, it gets an empty payload, and
   * fails.
   */
  encodeCall(call: NextCall): Uint8Array {
    return encodeCallTransaction(utf8(call.payload).length > this.#payloadBytesMax ? { ...call, payload: "{}" } : call);
  }

  /** Finds the due call that encodes to these bytes, if that call may run next. */
  findMatchingCall(bytes: Uint8Array): NextCall | undefined {
    return this.#isCallPhaseOver
      ? undefined
      : this.#listAllowedCalls().find((call) => equalBytes(bytes, this.encodeCall(call)));
  }

  /** Chooses the scheduled call that the leader runs next. Without `load`, calls are not rate-limited. */
  chooseNextCall(load?: LeaderLoad): NextCall | undefined {
    const { hasShares, height, time, pace } = this.#setting;
    const allowed = this.#listAllowedCalls();
    if (load === undefined || !hasShares || allowed[0]?.tier === "priority") return allowed[0];
    if (load.isRetry === true) return undefined;
    const { isLate = false, othersWait = false, uncommitted = 0, chainRestMs } = load;
    const { last, chainDoneAt } = pace;
    // Step counts underestimate the time on slow machines, so rate-limited calls also wait until the last block with
    // such calls is committed.
    const isInFlight = last !== undefined && last.height >= height - uncommitted && pace.owedSteps > 0;
    if (isLate || isInFlight || this.#pacedSteps >= PACED_BLOCK_STEPS) return undefined;
    const paceNow = { ...this.computeCallRateState(0, othersWait), last, chainDoneAt };
    const ready = allowed.filter(({ tier }) => computeNextCallAllowedAt(paceNow, tier, chainRestMs) <= time);
    // Alternate between the chain's calls and the parties' calls as the first in a block, because a single call can
    // fill the block.
    return ready.find(({ tier }) => tier !== last?.tier) ?? ready[0];
  }

  /** Finds the scheduled call that must run before any submitted transaction; undefined if there is none [Q3]. */
  findRequiredCall(): NextCall | undefined {
    const [next] = this.#listAllowedCalls();
    if (this.#setting.hasShares) return next?.tier === "priority" ? next : undefined;
    // Only the code that the chain references can tell whether earlier calls reached the block's step limit. With other
    // code, only the first call is required.
    return this.#setting.knowsSteps || this.#tiers.length === 0 ? next : undefined;
  }

  /** Sets the running call for a dry run, without touching the schedule. */
  setDryRunCall(call: NextCall | undefined): void {
    this.#running = call;
  }

  /**
   * Records a transaction before it runs. If it is a scheduled call, removes it from the schedule, whatever its result.
   */
  onTransactionStart(index: number, call: NextCall | undefined, account: number | undefined): void {
    this.#account = account;
    this.#index = index;
    this.#running = call;
    this.#isCallPhaseOver ||= call === undefined;
    // A repeated idempotency key is answered without an attempt, and must not keep the previous transaction's follow-up.
    this.#scheduler.beginCaller({ index });
    if (call === undefined) return;
    const { state, height, time, capWaitsMs } = this.#setting;
    dequeueCall(state, call, { height, time, index, capWaitsMs }, call.steps);
    consumeCapacity(state, call, time);
  }

  /**
   * Begins an attempt to execute the current transaction.
   * @returns a refusal if it fails before the application runs
   */
  beginExecutionAttempt(author: string | undefined): ApplicationRefusal | undefined {
    this.#scheduler.beginCaller({ index: this.#index, author, call: this.#running, account: this.#account });
    return this.#running === undefined || this.#setting.runsCalls ? undefined : NOT_ISOLATED_REFUSAL;
  }

  /** See {@link CallScheduler.checkpointCallCount}. */
  checkpointCallCount(): () => void {
    return this.#scheduler.checkpointCallCount();
  }

  onSubmissionEnded(receipt: Uint8Array): void {
    if (isFailureReceipt(receipt)) this.#scheduler.onSubmissionFailed();
  }

  onCallEnded(call: NextCall, id: string, receipt: Uint8Array, steps: number): void {
    const { state, height, time, hasShares, capWaitsMs } = this.#setting;
    const failure = hasShares ? decodeFailure(receipt) : undefined;
    const failed = failure && this.#scheduler.onCallFailed(call);
    if (failure && failed) recordFailedCall(state, failed, failure, { id, height, index: this.#index, time });
    if (call.tier === "priority") return;
    suspendPartyQueue(state, call, { height, time, index: this.#index, capWaitsMs }, steps);
    this.#tiers.push(call.tier);
    this.#steps[call.tier] += steps;
  }

  /**
   * Computes the rate limiter's state for calls without priority, as if the block ended here.
   * @param otherSteps steps of the block's other transactions
   * @param othersWait whether submitted transactions will follow
   */
  computeCallRateState(otherSteps: number, othersWait = false): CallPace {
    const { hasShares, height, time, parentTime, pace } = this.#setting;
    if (!hasShares) return pace;
    const [steps, tier, hasSubmitted] = [this.#steps, this.#tiers[0], this.#isCallPhaseOver || othersWait];
    return advanceCallRateState(pace, { height, time, parentTime, steps, otherSteps, tier, hasSubmitted });
  }
}
