/**
 * Schedules, cancels and retries calls for a transaction or a migration. Its error messages are part of receipts, and
 * must not change.
 */
import { utf8 } from "../../../base/bytes.ts";
import { encodeScheduledNonce, readDueTimeFromNonce } from "../../block/scheduledCall.ts";
import { SCHEDULED_TIME_MAX } from "../../constants.ts";
import type { ChainLimits } from "../../genesis.ts";
import { FOLLOW_UP_RULES, MISSED_RUN_RULES } from "../../versions.ts";
import type { ApplicationRefusal, CallTerms, Scheduler, StateAccess } from "../application.ts";
import { removeFailedCall } from "../failedCalls.ts";
import { findCallByKey, CHAIN_PARTY, toRunningCall, isCallKind, type WaitingCall } from "../schedule.ts";
import { placeCallUnderRules6 } from "../../legacy/callPlacement.ts";
import { dequeueCall, enqueueCall, type ScheduleChangeContext } from "./roundRobinQueues.ts";
import { ENVELOPE_BYTES, getMaxCallPayloadBytes, SCHEDULE_LIMITS } from "./limits.ts";
import { placeScheduledCall } from "./callPlacement.ts";
import { computeReservedSteps, releaseCapacity, reserveCapacity } from "./scheduleCapacity.ts";

/** Number of state operations that each scheduler method charges to the transaction's budget. */
const OPERATIONS_PER_METHOD = 15;
/** Transaction index used in the nonces of calls that a migration schedules. No real transaction has this index. */
const MIGRATION_INDEX = 0xffff;

export const NOT_ISOLATED_REFUSAL: ApplicationRefusal = {
  code: "NOT_ISOLATED",
  message: "with several producers, only isolated code has scheduled calls; pack the application without --trusted",
};

/** The block in which calls are scheduled. Its height is the one that the application sees. */
export interface SchedulerContext extends Omit<ScheduleChangeContext, "index"> {
  readonly state: StateAccess;
  readonly limits: ChainLimits;
  /**
   * False if producers could disagree on a call's result. Scheduling is then refused, and every due call fails [Q6].
   */
  readonly runsCalls: boolean;
  /** Whether the chain's rules are version 7 or later, in which scheduled calls have kinds and are rate-limited. */
  readonly hasShares: boolean;
  readonly rules: number;
  /** Charges the running transaction's budget, and throws if that is exceeded. */
  readonly charge: (operations: number, bytes: number) => void;
}

/** The transaction that uses the scheduler. */
interface Caller {
  readonly index: number;
  readonly author?: string | undefined;
  /** The running scheduled call; absent for a submitted transaction. */
  readonly call?: WaitingCall | undefined;
  /** The quota account that pays for the transaction. */
  readonly account?: number | undefined;
}

export class CallScheduler {
  readonly #setting: SchedulerContext;
  #caller: Caller = { index: MIGRATION_INDEX };
  /** Number of calls that the caller has scheduled. */
  #ordinal = 0;
  /**
   * True until the transaction changes the schedule. Only its first change may schedule a call that survives a
   * rollback.
   */
  #isScheduleUnchanged = true;
  /** The call that stays scheduled if the transaction fails: the next run of a repeating call, or a follow-up. */
  #lastingCall: WaitingCall | undefined;

  /**
   * The scheduler API given to the application. Until {@link beginCaller} is called, calls are scheduled on behalf of the
   * chain.
   */
  readonly methods: Scheduler = {
    schedule: (key, at, payload, terms = {}) => this.#schedule(key, at, payload, terms),
    cancel: (key) => this.#cancel(key),
    retry: (key) => this.#retry(key),
  };

  constructor(setting: SchedulerContext) {
    this.#setting = setting;
  }

  beginCaller(caller: Caller): void {
    this.#caller = caller;
    this.#ordinal = 0;
    this.#isScheduleUnchanged = true;
    this.#lastingCall = undefined;
  }

  /** @returns a function that restores the caller's count of scheduled calls to its current value */
  checkpointCallCount(): () => void {
    const ordinal = this.#ordinal;
    return () => void (this.#ordinal = ordinal);
  }

  /**
   * Reschedules the next repetition of a failed call, which the rollback has removed.
   * @returns the call to record as failed; undefined if a pending call already uses that record's key
   */
  onCallFailed(call: WaitingCall): WaitingCall | undefined {
    const { plannedAt } = toRunningCall(call);
    if (this.#lastingCall === undefined) return { ...call, plannedAt };
    this.#ordinal = 0;
    this.#add(this.#lastingCall);
    const key = `${call.key}@${plannedAt}`;
    removeFailedCall(this.#setting.state, key);
    return findCallByKey(this.#setting.state, key) ? undefined : { ...call, key, plannedAt, hasRepeated: true };
  }

  /** Reschedules the follow-up of a submitted transaction that has failed [Q10]. */
  onSubmissionFailed(): void {
    if (this.#lastingCall === undefined) return;
    this.#ordinal = 0;
    this.#add(this.#lastingCall);
  }

  get #origin(): ScheduleChangeContext & { readonly ordinal: number } {
    const { height, time, capWaitsMs } = this.#setting;
    return { height, time, capWaitsMs, index: this.#caller.index, ordinal: this.#ordinal };
  }

  #schedule(key: string, at: number, payload: string, terms: CallTerms): ApplicationRefusal | undefined {
    const { state, limits, charge, runsCalls, hasShares, rules, time } = this.#setting;
    const { keyBytes, transactionCalls, stepsMin, stepsMax } = SCHEDULE_LIMITS;
    const { index, call: parent, author = "", account } = this.#caller;
    const { steps = SCHEDULE_LIMITS.steps, kind } = terms;
    const inherited = index === MIGRATION_INDEX ? CHAIN_PARTY : parent?.party;
    const party = inherited ?? terms.party ?? author;
    const isRepetition = terms.repeats === true && key === parent?.key;
    charge(OPERATIONS_PER_METHOD, key.length + payload.length);
    if (!runsCalls) return NOT_ISOLATED_REFUSAL;
    if (party !== "" && !isValidCallKey(party))
      return makeInvalidScheduleError(`its party must be text of at most ${keyBytes} bytes`);
    if (hasShares && party === CHAIN_PARTY && inherited === undefined)
      return makeInvalidScheduleError(`its party cannot be ${party}`);
    if (hasShares && kind !== undefined && !isCallKind(kind))
      return makeInvalidScheduleError("its kind must be deadline, flexible or background");
    if (!Number.isInteger(steps) || steps < stepsMin || steps > stepsMax)
      return makeInvalidScheduleError(`its steps must be a whole number from ${stepsMin} to ${stepsMax}`);
    if (!isValidCallKey(key)) return makeInvalidScheduleError(`its key must be text of 1 to ${keyBytes} bytes`);
    if (!(at <= SCHEDULED_TIME_MAX)) return makeInvalidScheduleError("its time must be milliseconds since the epoch");
    // Accept only JSON objects. Any other payload could be a system transaction, such as a producer change.
    if (!payload.startsWith("{")) return makeInvalidScheduleError("it must be an operation");
    const [bytes, bytesMax] = [utf8(payload).length, getMaxCallPayloadBytes(limits)];
    if (bytes > bytesMax) return makeInvalidScheduleError(`it may have at most ${bytesMax} bytes`);
    if (this.#ordinal === transactionCalls)
      return makeTooManyCallsError(`a transaction schedules at most ${transactionCalls} calls`);
    const replaced = findCallByKey(state, key);
    if (replaced !== undefined) releaseCapacity(state, replaced);
    const call = {
      key,
      payload,
      kind,
      steps,
      booked: computeReservedSteps(steps, bytes + ENVELOPE_BYTES, limits),
      party,
      account,
    };
    const placed = (hasShares ? placeScheduledCall : placeCallUnderRules6)(state, {
      call,
      at,
      origin: this.#origin,
      parent,
    });
    if (!placed.ok) {
      if (replaced !== undefined) reserveCapacity(state, replaced);
      return makeTooManyCallsError(placed.error);
    }
    if (replaced !== undefined) dequeueCall(state, replaced, this.#origin);
    const isNewKey = replaced === undefined && hasShares && removeFailedCall(state, key) === undefined;
    const plannedAt = Math.max(0, Math.ceil(at));
    const isLate = placed.value.kind === "flexible" && plannedAt < readDueTimeFromNonce(placed.value.nonce);
    const scheduledAt = rules >= MISSED_RUN_RULES && !isRepetition && plannedAt < time ? time : undefined;
    const added = isLate ? { ...placed.value, plannedAt, scheduledAt } : placed.value;
    const repeats = isRepetition && added.kind === "flexible" && this.#isScheduleUnchanged;
    const isFollowUp = terms.repeats === true && rules >= FOLLOW_UP_RULES && !parent && kind === "background";
    if (repeats || (isFollowUp && isNewKey && this.#isScheduleUnchanged)) this.#lastingCall = added;
    this.#add(added);
    return undefined;
  }

  #cancel(key: string): boolean {
    const { state, charge, hasShares } = this.#setting;
    charge(OPERATIONS_PER_METHOD, key.length);
    // A failed repetition's key (`KEY@TIME`) can exceed the length limit of `schedule`, so rules version 7 skips that
    // check.
    if (!(hasShares ? key.isWellFormed() : isValidCallKey(key))) return false;
    if (hasShares) removeFailedCall(state, key);
    const call = findCallByKey(state, key);
    if (call === undefined) return false;
    dequeueCall(state, call, this.#origin);
    releaseCapacity(state, call);
    this.#isScheduleUnchanged = false;
    return true;
  }

  /**
   * Schedules a failed call again. Skips the capacity check, so that a party that has used up its quota can still
   * retry.
   */
  #retry(key: string): boolean {
    const { state, time, charge, hasShares } = this.#setting;
    const { transactionCalls } = SCHEDULE_LIMITS;
    // Exceeding the limit of calls per transaction is charged as an infinite cost, so that the transaction fails.
    charge(this.#ordinal === transactionCalls ? Number.POSITIVE_INFINITY : OPERATIONS_PER_METHOD, key.length);
    const failed =
      hasShares && key.isWellFormed() && !findCallByKey(state, key) ? removeFailedCall(state, key) : undefined;
    if (failed === undefined) return false;
    const { payload, steps, party, places, plannedAt, hasRepeated, scheduledAt } = failed;
    charge(0, payload.length);
    const kind = failed.kind === "background" ? "background" : "flexible";
    const account = party === CHAIN_PARTY ? undefined : (failed.account ?? this.#caller.account);
    const nonce = encodeScheduledNonce(time + 1, this.#origin);
    const run = { plannedAt, hasRepeated, scheduledAt };
    this.#add({ key, payload, kind, nonce, steps, booked: 0, places, party, account, ...run });
    return true;
  }

  #add(call: WaitingCall): void {
    reserveCapacity(this.#setting.state, call);
    enqueueCall(this.#setting.state, call, this.#origin);
    this.#ordinal++;
    this.#isScheduleUnchanged = false;
  }
}

function isValidCallKey(key: string): boolean {
  return key !== "" && key.isWellFormed() && utf8(key).length <= SCHEDULE_LIMITS.keyBytes;
}

function makeInvalidScheduleError(why: string): ApplicationRefusal {
  return { code: "INVALID_SCHEDULE", message: `a scheduled call: ${why}` };
}

function makeTooManyCallsError(message: string): ApplicationRefusal {
  return { code: "TOO_MANY_SCHEDULED", message };
}
