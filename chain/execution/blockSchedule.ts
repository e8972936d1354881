/** The rules for scheduled calls within one block: which call comes next, when others may follow, and what may be scheduled. */
import { utf8 } from "../../base/bytes.ts";
import { SCHEDULED_TIME_MAX, scheduledNonce, timeInNonce } from "../block/scheduledCall.ts";
import type { ChainLimits } from "../genesis.ts";
import type { ApplicationRefusal, CallTerms, StateAccess } from "./application.ts";
import { advancePace, type CallPace } from "./callPace.ts";
import { BLOCK_STEPS_MAX } from "./isolation.ts";
import {
  addCall,
  callWithKey,
  PERIOD_SECONDS,
  queueOf,
  removeCall,
  type WaitingCall,
  waitingCalls,
} from "./schedule.ts";
import { bookingOf, freeRoom, hasRoom, PERIOD_STEPS, spendRoom, takeRoom } from "./scheduleRoom.ts";

/** Results depend on all of these values. */
export const SCHEDULE_LIMITS = {
  keyBytes: 256,
  payloadBytes: 16 * 1024,
  /** Calls that one transaction may schedule. */
  transactionCalls: 1_000,
  /** Credit of a call that a submitted transaction schedules. With its descendants, at most 128 calls have priority. */
  credit: 8,
  /** Least time after which a call without priority runs, ms. */
  pauseMs: 1_000,
  /** The same under a cap of zero, ms. A call that waited for ever would stay lost when the cap is raised. */
  zeroCapPauseMs: 86_400_000,
  /** Steps that a call may take: unless it names them, at least, and at most. Two parties always leave room for the most. */
  steps: 1_000_000,
  stepsMin: 100_000,
  stepsMax: PERIOD_STEPS / 10,
  /** Calls without priority in one block, and their steps after which no other may begin. */
  blockCalls: 32,
  blockSteps: BLOCK_STEPS_MAX / 2,
} as const;

/** More than a call takes in a block besides its payload, bytes. */
const ENVELOPE_BYTES = 32;
/** Operations on the state that scheduling or cancelling takes from the budget of a transaction. */
const OPERATIONS = 15;

/** Receipts contain this message, so it has to stay the same in all releases. */
export const NOT_ISOLATED: ApplicationRefusal = {
  code: "NOT_ISOLATED",
  message: "with several producers, only isolated code has scheduled calls; pack the application without --trusted",
};

export interface ScheduleSetting {
  readonly state: StateAccess;
  readonly limits: ChainLimits;
  /** Height as the application sees it, and time of the block. */
  readonly height: number;
  readonly time: number;
  /** False if the code takes other steps than the code that made the block, so that no rule can go by them. */
  readonly knowsSteps: boolean;
  /** False if producers could disagree on the result of a call. No call is scheduled then, and each due one fails [Q6]. */
  readonly runsCalls: boolean;
  /** Whether the rules are of version 7 or later. */
  readonly hasShares: boolean;
  /** Places that the duplicate window has for the block under such rules. */
  readonly windowRoom: number;
  /** Time for which the account of each cap is exhausted, ms. */
  readonly capWaitsMs: ReadonlyMap<number, number> | undefined;
  /** Number of transactions in the duplicate window, with those of the block so far. */
  readonly windowCount: () => number;
  /** Takes from the budget of the running transaction, and throws beyond it. */
  readonly charge: (operations: number, bytes: number) => void;
}

export class BlockSchedule {
  readonly #setting: ScheduleSetting;
  readonly #payloadBytesMax: number;
  /** Calls without priority leave at least half of a block to submitted transactions. */
  readonly #blockCallsMax: number;
  /** The calls without priority that the block has run so far. */
  readonly #withoutPriority = { calls: 0, steps: 0 };
  /** Whether a submitted transaction is in the block, so that no call may follow. */
  #isOver = false;
  /** The running transaction: its index, itself if it is a call, its author, and the calls that it has scheduled. */
  #index = 0;
  #running: WaitingCall | undefined;
  #author = "";
  #ordinal = 0;
  /** Account of the cap that pays for the running transaction. */
  #account: number | undefined;

  constructor(setting: ScheduleSetting) {
    this.#setting = setting;
    const { transactionBytes, blockBytes, blockTransactions } = setting.limits;
    const fitting = Math.min(transactionBytes, blockBytes) - ENVELOPE_BYTES;
    this.#payloadBytesMax = Math.min(SCHEDULE_LIMITS.payloadBytes, fitting);
    const places = setting.hasShares ? Math.min(blockTransactions, setting.windowRoom) : blockTransactions;
    const half = Math.min(places, blockBytes / (this.#payloadBytesMax + ENVELOPE_BYTES)) / 2;
    // If half a block holds no call, they get every second block.
    this.#blockCallsMax = Math.min(SCHEDULE_LIMITS.blockCalls, half < 1 ? setting.height % 2 : Math.floor(half));
  }

  /** The only call that may come next; undefined if none may [Q2]. */
  next(): WaitingCall | undefined {
    if (this.#isOver) return undefined;
    const { state, time, knowsSteps, limits, windowCount, hasShares } = this.#setting;
    const first = waitingCalls(state, 1).find(({ nonce }) => timeInNonce(nonce) <= time);
    if (first === undefined) return undefined;
    // The producers may have lowered the limits since. No block would hold the call then, so it fails as an empty one.
    const due = utf8(first.payload).length > this.#payloadBytesMax ? { ...first, payload: "{}" } : first;
    if (queueOf(due) === 0) return due;
    // Calls that repeat would otherwise take each place of the window as soon as it is free.
    if (!hasShares && 2 * (windowCount() + 1) > limits.duplicateWindowCount) return undefined;
    const { calls, steps } = this.#withoutPriority;
    return calls < this.#blockCallsMax && (steps < SCHEDULE_LIMITS.blockSteps || !knowsSteps) ? due : undefined;
  }

  /** The call that must come before a submitted transaction; undefined if there is none [Q3]. */
  owed(): WaitingCall | undefined {
    const next = this.next();
    // The leader paces the calls without priority (callPace.ts).
    if (this.#setting.hasShares) return next && queueOf(next) === 0 ? next : undefined;
    // The steps of the calls so far may have reached their limit in the code that made the block.
    return this.#setting.knowsSteps || this.#withoutPriority.calls === 0 ? next : undefined;
  }

  /** Notes a transaction of the block before it runs. A call leaves the schedule, whatever its result will be. */
  take(index: number, call: WaitingCall | undefined, account: number | undefined): void {
    this.#account = account;
    this.#index = index;
    this.#running = call;
    this.#isOver ||= call === undefined;
    if (call === undefined) return;
    removeCall(this.#setting.state, call);
    spendRoom(this.#setting.state, call, this.#setting.time);
  }

  /** Begins an execution of that transaction. @returns why it fails without any code of the application */
  beginAttempt(author = ""): ApplicationRefusal | undefined {
    this.#ordinal = 0;
    this.#author = author;
    return this.#running === undefined || this.#setting.runsCalls ? undefined : NOT_ISOLATED;
  }

  /**
   * The pace of the calls without priority, if the block ended here.
   * @param othersWait whether submitted transactions are going to follow
   */
  findPace(before: CallPace, othersWait: boolean): CallPace {
    const { hasShares, time } = this.#setting;
    return hasShares ? advancePace(before, time, this.#withoutPriority.steps, this.#isOver || othersWait) : before;
  }

  ranWithoutPriority(steps: number): void {
    this.#withoutPriority.calls++;
    this.#withoutPriority.steps += steps;
  }

  /** Receipts contain these messages, so they have to stay the same in all releases. */
  schedule(key: string, at: number, payload: string, terms: CallTerms = {}): ApplicationRefusal | undefined {
    const { state, limits, charge, runsCalls, hasShares } = this.#setting;
    const { keyBytes, transactionCalls, stepsMin, stepsMax } = SCHEDULE_LIMITS;
    const { steps = SCHEDULE_LIMITS.steps } = terms;
    const party = this.#running?.party ?? terms.party ?? this.#author;
    charge(OPERATIONS, key.length + payload.length);
    if (!runsCalls) return NOT_ISOLATED;
    if (party !== "" && !isKey(party)) return invalid(`its party must be text of at most ${keyBytes} bytes`);
    if (!Number.isInteger(steps) || steps < stepsMin || steps > stepsMax)
      return invalid(`its steps must be a whole number from ${stepsMin} to ${stepsMax}`);
    if (!isKey(key)) return invalid(`its key must be text of 1 to ${keyBytes} bytes`);
    if (!(at <= SCHEDULED_TIME_MAX)) return invalid("its time must be milliseconds since the epoch");
    // Any other payload could be one of the chain's own, such as a change of the producers.
    if (!payload.startsWith("{")) return invalid("it must be an operation");
    const bytes = utf8(payload).length;
    if (bytes > this.#payloadBytesMax) return invalid(`it may have at most ${this.#payloadBytesMax} bytes`);
    if (this.#ordinal === transactionCalls) return tooMany(`a transaction schedules at most ${transactionCalls} calls`);
    const replaced = callWithKey(state, key);
    if (replaced !== undefined) freeRoom(state, replaced);
    const booked = bookingOf(steps, bytes + ENVELOPE_BYTES, limits);
    const [period, noRoom] = hasShares ? [PERIOD_SECONDS, PERIOD_IS_FULL] : [undefined, SECOND_IS_FULL];
    const places = this.#placesFor({ key, payload, steps, booked, party, period, account: this.#account }, at);
    // The first call of a call only succeeds it. If that needed room, a debtor could end its payments by filling its own share.
    const isSuccessor = this.#running !== undefined && this.#ordinal === 0;
    const unbooked = isSuccessor ? { ...(places.at(-1) as WaitingCall), booked: 0 } : undefined;
    const call = places.find((each) => hasRoom(state, each)) ?? unbooked;
    const kept = call ?? replaced;
    if (kept !== undefined) takeRoom(state, kept);
    if (call === undefined) return tooMany(this.#running === undefined ? noRoom : QUEUE_IS_FULL);
    if (replaced !== undefined) removeCall(state, replaced);
    addCall(state, call);
    this.#ordinal++;
    return undefined;
  }

  /** The places that a new call can take, the best first. A call of a call does without priority, since nobody could try again. */
  #placesFor(call: Omit<WaitingCall, "credit" | "nonce">, at: number): WaitingCall[] {
    const { height, time, capWaitsMs } = this.#setting;
    // Calls that repeat would otherwise go on beyond the cap for ever [M3].
    const recoveryMs = call.account === undefined ? 0 : (capWaitsMs?.get(call.account) ?? 0);
    const capWaitMs = Number.isFinite(recoveryMs) ? recoveryMs : SCHEDULE_LIMITS.zeroCapPauseMs;
    const pauseMs = Math.max(SCHEDULE_LIMITS.pauseMs, Math.min(capWaitMs, SCHEDULED_TIME_MAX - time));
    const placed = (credit: number): WaitingCall => {
      const dueAt = Math.max(Math.ceil(at), time + (credit === 0 ? pauseMs : 1));
      return { ...call, credit, nonce: scheduledNonce(dueAt, { height, index: this.#index, ordinal: this.#ordinal }) };
    };
    if (this.#running === undefined) return [placed(SCHEDULE_LIMITS.credit)];
    const credit = this.#running.credit - this.#ordinal - 1;
    return credit > 0 ? [placed(credit), placed(0)] : [placed(0)];
  }

  cancel(key: string): boolean {
    const { state, charge } = this.#setting;
    charge(OPERATIONS, key.length);
    const call = isKey(key) ? callWithKey(state, key) : undefined;
    if (call === undefined) return false;
    removeCall(state, call);
    freeRoom(state, call);
    return true;
  }
}

const SECOND_IS_FULL = "the scheduler has used its share of that second; choose another second, or fewer steps";
const PERIOD_IS_FULL = "the scheduler has used its share of those five seconds; choose another time, or fewer steps";
const QUEUE_IS_FULL = "the scheduler has used its share of the calls without priority";

function isKey(key: string): boolean {
  return key !== "" && key.isWellFormed() && utf8(key).length <= SCHEDULE_LIMITS.keyBytes;
}

function invalid(why: string): ApplicationRefusal {
  return { code: "INVALID_SCHEDULE", message: `a scheduled call: ${why}` };
}

function tooMany(message: string): ApplicationRefusal {
  return { code: "TOO_MANY_SCHEDULED", message };
}
