/**
 * Schedules, cancels and retries calls for a transaction or a migration. Its error messages are part of receipts, and
 * must not change.
 */
import { utf8 } from "../../../base/bytes.ts";
import { SCHEDULED_TIME_MAX, scheduledNonce, timeInNonce } from "../../block/scheduledCall.ts";
import type { ChainLimits } from "../../genesis.ts";
import type { ApplicationRefusal, CallTerms, Scheduler, StateAccess } from "../application.ts";
import { dismissFailedCall } from "../failedCalls.ts";
import { callWithKey, CHAIN_PARTY, describeRunningCall, isCallKind, type WaitingCall } from "../schedule.ts";
import { placeByCredit } from "./creditPlacement.ts";
import { dequeueCall, enqueueCall, type Moment } from "./lanes.ts";
import { ENVELOPE_BYTES, findPayloadBytesMax, SCHEDULE_LIMITS } from "./limits.ts";
import { placeCall } from "./placement.ts";
import { bookingOf, freeRoom, takeRoom } from "./scheduleRoom.ts";

/** Operations on the state that each method takes from the budget of a transaction. */
const OPERATIONS = 15;
/** The index in the nonces of a migration's calls. No transaction has it. */
const MIGRATION_INDEX = 0xffff;

export const NOT_ISOLATED: ApplicationRefusal = {
  code: "NOT_ISOLATED",
  message: "with several producers, only isolated code has scheduled calls; pack the application without --trusted",
};

/** The block in which calls are scheduled. Its height is the one that the application sees. */
export interface SchedulerSetting extends Omit<Moment, "index"> {
  readonly state: StateAccess;
  readonly limits: ChainLimits;
  /** False if producers could disagree on the result of a call. No call is scheduled then, and each due one fails [Q6]. */
  readonly runsCalls: boolean;
  /** Whether the rules are of version 7 or later. */
  readonly hasShares: boolean;
  /** Charges the running transaction's budget, and throws if that is exceeded. */
  readonly charge: (operations: number, bytes: number) => void;
}

/** The transaction that uses the scheduler. */
interface Caller {
  readonly index: number;
  readonly author?: string | undefined;
  /** The running scheduled call; absent for a submitted transaction. */
  readonly call?: WaitingCall | undefined;
  /** The cap account that pays for the transaction. */
  readonly account?: number | undefined;
}

export class CallScheduler {
  readonly #setting: SchedulerSetting;
  #caller: Caller = { index: MIGRATION_INDEX };
  /** Number of calls that the caller has scheduled. */
  #ordinal = 0;
  /** Whether the transaction has not changed the schedule yet, so that a rollback leaves the same capacity. */
  #isUntouched = true;
  /** The next run of a repeating call, which stays scheduled even if the current run fails. */
  #repetition: WaitingCall | undefined;

  /** The methods that an application gets. Before {@link begin}, they act for the chain itself. */
  readonly methods: Scheduler = {
    schedule: (key, at, payload, terms = {}) => this.#schedule(key, at, payload, terms),
    cancel: (key) => this.#cancel(key),
    retry: (key) => this.#retry(key),
  };

  constructor(setting: SchedulerSetting) {
    this.#setting = setting;
  }

  begin(caller: Caller): void {
    this.#caller = caller;
    this.#ordinal = 0;
    this.#isUntouched = true;
    this.#repetition = undefined;
  }

  /** @returns a function that sets the number of the caller's calls back to the present one */
  saveCount(): () => void {
    const ordinal = this.#ordinal;
    return () => void (this.#ordinal = ordinal);
  }

  /**
   * Restores the successor of a repeating call whose changes were undone.
   * @returns the call as its failure is kept; undefined if a call waits under that key
   */
  onCallFailed(call: WaitingCall): WaitingCall | undefined {
    const { plannedAt } = describeRunningCall(call);
    if (this.#repetition === undefined) return { ...call, plannedAt };
    this.#ordinal = 0;
    this.#add(this.#repetition);
    const key = `${call.key}@${plannedAt}`;
    dismissFailedCall(this.#setting.state, key);
    return callWithKey(this.#setting.state, key) ? undefined : { ...call, key, plannedAt, hasRepeated: true };
  }

  get #origin(): Moment & { readonly ordinal: number } {
    const { height, time, capWaitsMs } = this.#setting;
    return { height, time, capWaitsMs, index: this.#caller.index, ordinal: this.#ordinal };
  }

  #schedule(key: string, at: number, payload: string, terms: CallTerms): ApplicationRefusal | undefined {
    const { state, limits, charge, runsCalls, hasShares } = this.#setting;
    const { keyBytes, transactionCalls, stepsMin, stepsMax } = SCHEDULE_LIMITS;
    const { index, call: parent, author = "", account } = this.#caller;
    const { steps = SCHEDULE_LIMITS.steps, kind } = terms;
    const inherited = index === MIGRATION_INDEX ? CHAIN_PARTY : parent?.party;
    const party = inherited ?? terms.party ?? author;
    charge(OPERATIONS, key.length + payload.length);
    if (!runsCalls) return NOT_ISOLATED;
    if (party !== "" && !isKey(party)) return invalid(`its party must be text of at most ${keyBytes} bytes`);
    if (hasShares && party === CHAIN_PARTY && inherited === undefined) return invalid(`its party cannot be ${party}`);
    if (hasShares && kind !== undefined && !isCallKind(kind))
      return invalid("its kind must be deadline, flexible or background");
    if (!Number.isInteger(steps) || steps < stepsMin || steps > stepsMax)
      return invalid(`its steps must be a whole number from ${stepsMin} to ${stepsMax}`);
    if (!isKey(key)) return invalid(`its key must be text of 1 to ${keyBytes} bytes`);
    if (!(at <= SCHEDULED_TIME_MAX)) return invalid("its time must be milliseconds since the epoch");
    // A payload that is not a JSON object could be one of the chain's own, such as a change of the producers.
    if (!payload.startsWith("{")) return invalid("it must be an operation");
    const [bytes, bytesMax] = [utf8(payload).length, findPayloadBytesMax(limits)];
    if (bytes > bytesMax) return invalid(`it may have at most ${bytesMax} bytes`);
    if (this.#ordinal === transactionCalls) return tooMany(`a transaction schedules at most ${transactionCalls} calls`);
    const replaced = callWithKey(state, key);
    if (replaced !== undefined) freeRoom(state, replaced);
    const call = {
      key,
      payload,
      kind,
      steps,
      booked: bookingOf(steps, bytes + ENVELOPE_BYTES, limits),
      party,
      account,
    };
    const placed = (hasShares ? placeCall : placeByCredit)(state, { call, at, origin: this.#origin, parent });
    if (!placed.ok) {
      if (replaced !== undefined) takeRoom(state, replaced);
      return tooMany(placed.error);
    }
    if (replaced !== undefined) dequeueCall(state, replaced, this.#origin);
    else if (hasShares) dismissFailedCall(state, key);
    const plannedAt = Math.max(0, Math.ceil(at));
    const isLate = placed.value.kind === "flexible" && plannedAt < timeInNonce(placed.value.nonce);
    const added = isLate ? { ...placed.value, plannedAt } : placed.value;
    const repeats = terms.repeats === true && added.kind === "flexible" && key === parent?.key && this.#isUntouched;
    if (repeats) this.#repetition = added;
    this.#add(added);
    return undefined;
  }

  #cancel(key: string): boolean {
    const { state, charge, hasShares } = this.#setting;
    charge(OPERATIONS, key.length);
    // The key of a failed repetition can be longer than those that `schedule` takes.
    if (!(hasShares ? key.isWellFormed() : isKey(key))) return false;
    if (hasShares) dismissFailedCall(state, key);
    const call = callWithKey(state, key);
    if (call === undefined) return false;
    dequeueCall(state, call, this.#origin);
    freeRoom(state, call);
    this.#isUntouched = false;
    return true;
  }

  /** Schedules a failed call again. It skips the capacity check, so that a full share cannot prevent a repair. */
  #retry(key: string): boolean {
    const { state, time, charge, hasShares } = this.#setting;
    const { transactionCalls } = SCHEDULE_LIMITS;
    // One call too many exceeds the budget, which fails the transaction.
    charge(this.#ordinal === transactionCalls ? Number.POSITIVE_INFINITY : OPERATIONS, key.length);
    const failed =
      hasShares && key.isWellFormed() && !callWithKey(state, key) ? dismissFailedCall(state, key) : undefined;
    if (failed === undefined) return false;
    const { payload, steps, party, places, plannedAt, hasRepeated } = failed;
    charge(0, payload.length);
    const kind = failed.kind === "background" ? "background" : "flexible";
    const account = party === CHAIN_PARTY ? undefined : (failed.account ?? this.#caller.account);
    const nonce = scheduledNonce(time + 1, this.#origin);
    this.#add({ key, payload, kind, nonce, steps, booked: 0, places, party, account, plannedAt, hasRepeated });
    return true;
  }

  #add(call: WaitingCall): void {
    takeRoom(this.#setting.state, call);
    enqueueCall(this.#setting.state, call, this.#origin);
    this.#ordinal++;
    this.#isUntouched = false;
  }
}

function isKey(key: string): boolean {
  return key !== "" && key.isWellFormed() && utf8(key).length <= SCHEDULE_LIMITS.keyBytes;
}

function invalid(why: string): ApplicationRefusal {
  return { code: "INVALID_SCHEDULE", message: `a scheduled call: ${why}` };
}

function tooMany(message: string): ApplicationRefusal {
  return { code: "TOO_MANY_SCHEDULED", message };
}
