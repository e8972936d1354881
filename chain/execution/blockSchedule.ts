/** The rules for scheduled calls within one block: which call comes next, when others may follow, and what may be scheduled. */
import { utf8 } from "../../base/bytes.ts";
import { SCHEDULED_TIME_MAX, scheduledNonce, timeInNonce } from "../block/scheduledCall.ts";
import type { ChainLimits } from "../genesis.ts";
import type { ApplicationRefusal, StateAccess } from "./application.ts";
import { BLOCK_STEPS_MAX } from "./isolation.ts";
import { addCall, countsIn, queueOf, removeCall, type WaitingCall, waitingCalls } from "./schedule.ts";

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
  /** Calls without priority that may wait. They can multiply without any submitted transaction. */
  waitingWithoutPriority: 100_000,
  /** Calls without priority in one block, and their steps after which no other may begin. */
  blockCalls: 32,
  blockSteps: BLOCK_STEPS_MAX / 2,
} as const;

/** More than a call takes in a block besides its payload, bytes. */
const ENVELOPE_BYTES = 32;
/** Operations on the state that scheduling or cancelling takes from the budget of a transaction. */
const OPERATIONS = 5;

export interface ScheduleSetting {
  readonly state: StateAccess;
  readonly limits: ChainLimits;
  /** Height as the application sees it, and time of the block. */
  readonly height: number;
  readonly time: number;
  /** False if the code takes other steps than the code that made the block, so that no rule can go by them. */
  readonly knowsSteps: boolean;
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
  /** The running transaction: its index, its credit if it is a call, and the calls that it has scheduled. */
  #index = 0;
  #credit: number | undefined;
  #ordinal = 0;

  constructor(setting: ScheduleSetting) {
    this.#setting = setting;
    const { transactionBytes, blockBytes, blockTransactions } = setting.limits;
    const fitting = Math.min(transactionBytes, blockBytes) - ENVELOPE_BYTES;
    this.#payloadBytesMax = Math.min(SCHEDULE_LIMITS.payloadBytes, fitting);
    const half = Math.min(blockTransactions, blockBytes / (this.#payloadBytesMax + ENVELOPE_BYTES)) / 2;
    // If half a block holds no call, they get every second block.
    this.#blockCallsMax = Math.min(SCHEDULE_LIMITS.blockCalls, half < 1 ? setting.height % 2 : Math.floor(half));
  }

  /** The only call that may come next; undefined if none may [Q2]. */
  next(): WaitingCall | undefined {
    if (this.#isOver) return undefined;
    const { state, time, knowsSteps, limits, windowCount } = this.#setting;
    const first = waitingCalls(state, 1).find(({ nonce }) => timeInNonce(nonce) <= time);
    if (first === undefined) return undefined;
    // The producers may have lowered the limits since. No block would hold the call then, so it fails as an empty one.
    const due = utf8(first.payload).length > this.#payloadBytesMax ? { ...first, payload: "{}" } : first;
    if (queueOf(due) === 0) return due;
    // Calls that repeat would otherwise take each place of the window as soon as it is free.
    if (2 * (windowCount() + 1) > limits.duplicateWindowCount) return undefined;
    const { calls, steps } = this.#withoutPriority;
    return calls < this.#blockCallsMax && (steps < SCHEDULE_LIMITS.blockSteps || !knowsSteps) ? due : undefined;
  }

  /** The call that must come before a submitted transaction; undefined if there is none [Q3]. */
  owed(): WaitingCall | undefined {
    const next = this.next();
    // The steps of the calls so far may have reached their limit in the code that made the block.
    return this.#setting.knowsSteps || this.#withoutPriority.calls === 0 ? next : undefined;
  }

  /** Notes a transaction of the block before it runs. A call leaves the schedule, whatever its result will be. */
  take(index: number, call: WaitingCall | undefined): void {
    this.#index = index;
    this.#credit = call?.credit;
    if (call === undefined) this.#isOver = true;
    else removeCall(this.#setting.state, call.key);
  }

  /** Begins an execution of that transaction. */
  beginAttempt(): void {
    this.#ordinal = 0;
  }

  ranWithoutPriority(steps: number): void {
    this.#withoutPriority.calls++;
    this.#withoutPriority.steps += steps;
  }

  /** Receipts contain these messages, so they have to stay the same in all releases. */
  schedule(key: string, at: number, payload: string): ApplicationRefusal | undefined {
    const { state, height, time, charge } = this.#setting;
    const { keyBytes, transactionCalls, waitingWithoutPriority, pauseMs } = SCHEDULE_LIMITS;
    charge(OPERATIONS, key.length + payload.length);
    if (!isKey(key)) return invalid(`its key must be text of 1 to ${keyBytes} bytes`);
    if (!(at <= SCHEDULED_TIME_MAX)) return invalid("its time must be milliseconds since the epoch");
    // Any other payload could be one of the chain's own, such as a change of the producers.
    if (!payload.startsWith("{")) return invalid("it must be an operation");
    if (utf8(payload).length > this.#payloadBytesMax)
      return invalid(`it may have at most ${this.#payloadBytesMax} bytes`);
    if (this.#ordinal === transactionCalls) return tooMany(`a transaction schedules at most ${transactionCalls} calls`);
    const credit = this.#credit === undefined ? SCHEDULE_LIMITS.credit : Math.max(0, this.#credit - this.#ordinal - 1);
    if (credit === 0 && countsIn(state)[1] >= waitingWithoutPriority)
      return tooMany(`${waitingWithoutPriority} calls without priority wait already`);
    const dueAt = Math.max(Math.ceil(at), time + (credit === 0 ? pauseMs : 1));
    const nonce = scheduledNonce(dueAt, { height, index: this.#index, ordinal: this.#ordinal++ });
    removeCall(state, key);
    addCall(state, { key, payload, credit, nonce });
    return undefined;
  }

  cancel(key: string): boolean {
    this.#setting.charge(OPERATIONS, key.length);
    return isKey(key) && removeCall(this.#setting.state, key);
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
