/**
 * The calls that wait for their time (docs/design/protocol.md, section 4, "Scheduled calls"). They are part of the state, so
 * the state hash covers them, and fork switches, snapshots, backups and recoveries need no code for them.
 *
 *     PREFIX n              numbers of the calls in the queues; absent if all are empty
 *     PREFIX 0 NONCE        a deadline, or a call of rules 6 with priority
 *     PREFIX 1 NONCE        a call of rules 6 without priority
 *     PREFIX 2 NONCE        a flexible or background call
 *     PREFIX k KEY          queue and nonce of the call with this key
 *
 * calls/roundRobinQueues.ts, calls/scheduleCapacity.ts and failedCalls.ts have further keys.
 */
import { fromBinaryString, toBinaryString, utf8 } from "../../base/bytes.ts";
import { SCHEDULED_EXPIRY, readDueTimeFromNonce } from "../block/scheduledCall.ts";
import { encodeTransaction } from "../block/transaction.ts";
import { NONCE_BYTES } from "../constants.ts";
import { SCHEDULE_RULES } from "../versions.ts";
import type { Application, CallTerms, RunningCall, StateAccess, StateView } from "./application.ts";
import { toCallIndexKey, parseRecord, SCHEDULE_PREFIX, writeRecord } from "./calls/scheduleRecords.ts";

export { CHAIN_PARTY, SCHEDULE_PREFIX } from "./calls/scheduleRecords.ts";

const COUNTS_KEY = `${SCHEDULE_PREFIX}n`;

/**
 * Length of the time periods into which the schedule is divided, from rules 7 on. Each period has its own capacity for
 * priority calls [Q5].
 */
export const PERIOD_SECONDS = 5;

const QUEUES = [0, 1, 2] as const;
type Queue = (typeof QUEUES)[number];
/** The keys of all queues are at least `start`, and less than `end`. */
export const QUEUE_KEYS = { start: `${SCHEDULE_PREFIX}0`, end: `${SCHEDULE_PREFIX}3` } as const;

export interface WaitingCall {
  /** The key by which the application replaces or cancels the call. */
  readonly key: string;
  /** JSON of an operation. */
  readonly payload: string;
  /**
   * The call's kind. Under rules version 6 a call has a `credit` instead, and has priority if the credit is above 0.
   */
  readonly kind?: CallTerms["kind"];
  readonly credit?: number | undefined;
  readonly nonce: Uint8Array;
  /** Step limit of the call. */
  readonly steps: number;
  /**
   * Execution steps reserved for the call in the period in which it is due: its limit, or more on a chain with small
   * blocks. 0 means no priority [Q5].
   */
  readonly booked: number;
  /** The party whose quota of scheduling capacity the call uses [Q5]. */
  readonly party: string;
  /** Number of storage slots that the call uses, from rules 7 on [Q5]. */
  readonly places?: number | undefined;
  /**
   * Quota account that pays for the call, inherited from the submitted transaction that the call descends from [M3].
   */
  readonly account?: number | undefined;
  /** See {@link RunningCall}. `plannedAt` is absent if it equals the time in the nonce. */
  readonly plannedAt?: number | undefined;
  readonly hasRepeated?: boolean | undefined;
  readonly scheduledAt?: number | undefined;
}

export function toRunningCall({
  key,
  steps,
  nonce,
  plannedAt,
  hasRepeated = false,
  scheduledAt,
}: WaitingCall): RunningCall {
  return { key, steps, plannedAt: plannedAt ?? readDueTimeFromNonce(nonce), hasRepeated, scheduledAt };
}

export function supportsScheduledCalls({ usesAllKeys }: Pick<Application, "usesAllKeys">, rules: number): boolean {
  return rules >= SCHEDULE_RULES && usesAllKeys !== true;
}

export function isCallKind(kind: unknown): boolean {
  return kind === "deadline" || kind === "flexible" || kind === "background";
}

export function getCallQueue({ kind, credit = 0 }: Pick<WaitingCall, "kind" | "credit">): Queue {
  if (kind === undefined) return credit > 0 ? 0 : 1;
  return kind === "deadline" ? 0 : 2;
}

/**
 * Whether a call has priority, that is, reserved capacity at its due time. A flexible call still waits for earlier
 * calls in its party's queue [Q7].
 */
export function hasPriority(call: WaitingCall): boolean {
  return call.kind === "flexible" ? call.booked > 0 : getCallQueue(call) === 0;
}

export function encodeCallTransaction({ payload, nonce }: WaitingCall): Uint8Array {
  return encodeTransaction({ payload: utf8(payload), nonce, expiresAt: SCHEDULED_EXPIRY });
}

/** Numbers of the waiting calls, by queue. */
export function countCalls(state: StateView): [number, number, number] {
  const counts = parseRecord(state.get(COUNTS_KEY));
  return Array.isArray(counts) ? [Number(counts[0]), Number(counts[1]), Number(counts[2] ?? 0)] : [0, 0, 0];
}

/** Lists the first calls of each queue. An empty schedule costs one state read and no range scan. */
export function listFirstWaitingCalls(state: StateView, limit: number): WaitingCall[] {
  const counts = countCalls(state);
  return QUEUES.flatMap((queue) => (counts[queue] > 0 ? listQueue(state, queue, limit) : []));
}

export function listQueue(state: StateView, queue: Queue, limit: number): WaitingCall[] {
  const rows = state.range(`${SCHEDULE_PREFIX}${queue}`, `${SCHEDULE_PREFIX}${queue + 1}`, limit);
  return rows.flatMap(({ key, value }) => parseQueueEntry(key, value) ?? []);
}

export function findCallByKey(state: StateView, key: string): WaitingCall | undefined {
  const place = parseRecord(state.get(toCallIndexKey(key)));
  return typeof place === "string" ? readCall(state, place) : undefined;
}

/** Reads a waiting call. @param place the queue's digit, followed by the call's nonce */
export function readCall(state: StateView, place: string): WaitingCall | undefined {
  return parseQueueEntry(SCHEDULE_PREFIX + place, state.get(SCHEDULE_PREFIX + place));
}

/**
 * Parses and validates a queue entry, because under earlier rules an application with raw keys could write anything
 * there.
 */
export function parseQueueEntry(place: string, value: Uint8Array | undefined): WaitingCall | undefined {
  const record = Object(parseRecord(value)) as Partial<WaitingCall>;
  const { key, payload, kind, credit, steps, booked, party, places, account, plannedAt, hasRepeated, scheduledAt } =
    record;
  if (typeof key !== "string" || typeof payload !== "string" || typeof party !== "string") return undefined;
  if (typeof steps !== "number" || typeof booked !== "number") return undefined;
  const nonce = fromBinaryString(place.slice(SCHEDULE_PREFIX.length + 1));
  if (nonce.length !== NONCE_BYTES || !payload.startsWith("{")) return undefined;
  if (typeof credit === "number") return { key, payload, credit, nonce, steps, booked, party };
  return isCallKind(kind)
    ? { key, payload, kind, nonce, steps, booked, party, places, account, plannedAt, hasRepeated, scheduledAt }
    : undefined;
}

/** Adds a call with an unused key to its queue. Use `enqueueCall` to also add it to the round robin between parties. */
export function addCall(state: StateAccess, call: WaitingCall): void {
  const { key, payload, kind, credit, steps, booked, party, places, account, plannedAt, hasRepeated, scheduledAt } =
    call;
  const queue = getCallQueue(call);
  const place = `${queue}${toBinaryString(call.nonce)}`;
  const record = {
    key,
    payload,
    kind,
    credit,
    steps,
    booked,
    party,
    places,
    account,
    plannedAt,
    hasRepeated,
    scheduledAt,
  };
  writeRecord(state, SCHEDULE_PREFIX + place, record);
  writeRecord(state, toCallIndexKey(key), place);
  updateQueueCount(state, queue, 1);
}

export function removeCall(state: StateAccess, call: WaitingCall): void {
  const queue = getCallQueue(call);
  state.delete(`${SCHEDULE_PREFIX}${queue}${toBinaryString(call.nonce)}`);
  state.delete(toCallIndexKey(call.key));
  updateQueueCount(state, queue, -1);
}

function updateQueueCount(state: StateAccess, queue: Queue, more: number): void {
  const counts = countCalls(state);
  counts[queue] += more;
  if (counts[0] + counts[1] + counts[2] === 0) state.delete(COUNTS_KEY);
  // An empty third queue is left out, so that the record stays as rules 6 wrote it.
  else writeRecord(state, COUNTS_KEY, counts[2] === 0 ? counts.slice(0, 2) : counts);
}
