/**
 * The calls that wait for their time (docs/design/protocol.md, section 4, "Scheduled calls"). They are part of the state, so
 * the state hash covers them, and fork switches, snapshots, backups and recoveries need no code for them.
 *
 *     PREFIX n              numbers of the calls in the two queues; absent if both are empty
 *     PREFIX 0 NONCE        a call with priority
 *     PREFIX 1 NONCE        a call without priority
 *     PREFIX k KEY          queue and nonce of the call with this key
 *
 * scheduleRoom.ts has further keys. All values are JSON, like those of collections.
 */
import { fromBinaryString, fromUtf8, toBinaryString, utf8 } from "../../base/bytes.ts";
import { SCHEDULED_EXPIRY, timeInNonce } from "../block/scheduledCall.ts";
import { encodeTransaction } from "../block/transaction.ts";
import { NONCE_BYTES } from "../constants.ts";
import { SCHEDULE_RULES } from "../versions.ts";
import type { Application, StateAccess, StateView } from "./application.ts";

/** Beginning of all keys of the schedule. No application may write them. */
export const SCHEDULE_PREFIX = "\0cairn/schedule/";
const COUNTS_KEY = `${SCHEDULE_PREFIX}n`;

/** Length of the periods that each have one room for calls with priority, from rules 7 on [Q5]. */
export const PERIOD_SECONDS = 5;

/** Calls with priority are in the queue 0, and the others in the queue 1. */
export type Queue = 0 | 1;
const QUEUES = [0, 1] as const;
/** The keys of both queues are at least `start`, and less than `end`. */
export const QUEUE_KEYS = { start: `${SCHEDULE_PREFIX}0`, end: `${SCHEDULE_PREFIX}2` } as const;

export interface WaitingCall {
  /** The name by which the application replaces or cancels it. */
  readonly key: string;
  /** JSON of an operation. */
  readonly payload: string;
  /** The call has priority if this is above 0 [Q3]. */
  readonly credit: number;
  readonly nonce: Uint8Array;
  /** Most steps that the call may take. */
  readonly steps: number;
  /** Steps that it has booked in its period: its own, or more under small limits. With 0 it holds no room of any kind [Q5]. */
  readonly booked: number;
  /** The party whose room the call takes [Q5]. */
  readonly party: string;
  /** Length of the period in which it has booked its steps, in seconds. Calls of rules 6 lack it, and have booked in one. */
  readonly period?: number | undefined;
  /** Account of the cap to which the call is charged, if its first transaction had one [M3]. */
  readonly account?: number | undefined;
}

export function hasSchedule({ usesAllKeys }: Pick<Application, "usesAllKeys">, rules: number): boolean {
  return rules >= SCHEDULE_RULES && usesAllKeys !== true;
}

export function queueOf({ credit }: Pick<WaitingCall, "credit">): Queue {
  return credit > 0 ? 0 : 1;
}

export function transactionOf({ payload, nonce }: WaitingCall): Uint8Array {
  return encodeTransaction({ payload: utf8(payload), nonce, expiresAt: SCHEDULED_EXPIRY });
}

/** Numbers of the waiting calls, by queue. */
function countsIn(state: StateView): [number, number] {
  const counts = jsonAt(state.get(COUNTS_KEY));
  return Array.isArray(counts) ? [Number(counts[0]), Number(counts[1])] : [0, 0];
}

/** The first calls of each queue. A state without calls costs one read, and no range. */
export function waitingCalls(state: StateView, limit: number): WaitingCall[] {
  const counts = countsIn(state);
  return QUEUES.flatMap((queue) => {
    const start = `${SCHEDULE_PREFIX}${queue}`;
    const rows = counts[queue] > 0 ? state.range(start, `${SCHEDULE_PREFIX}${queue + 1}`, limit) : [];
    return rows.flatMap(({ key, value }) => callAt(key, value) ?? []);
  });
}

export function callWithKey(state: StateView, key: string): WaitingCall | undefined {
  const place = jsonAt(state.get(keyOfName(key)));
  return typeof place === "string" ? callAt(SCHEDULE_PREFIX + place, state.get(SCHEDULE_PREFIX + place)) : undefined;
}

/** Reads an entry of a queue. Under earlier rules, an application with its own keys could write anything there. */
export function callAt(place: string, value: Uint8Array | undefined): WaitingCall | undefined {
  const { key, payload, credit, steps, booked, party, period, account } = Object(jsonAt(value)) as Partial<WaitingCall>;
  if (typeof key !== "string" || typeof payload !== "string" || typeof party !== "string") return undefined;
  if (typeof credit !== "number" || typeof steps !== "number" || typeof booked !== "number") return undefined;
  const nonce = fromBinaryString(place.slice(SCHEDULE_PREFIX.length + 1));
  return nonce.length === NONCE_BYTES && payload.startsWith("{")
    ? {
        key,
        payload,
        credit,
        nonce,
        steps,
        booked,
        party,
        ...(period === PERIOD_SECONDS && { period }),
        ...(typeof account === "number" && { account }),
      }
    : undefined;
}

/**
 * Time of the earliest call, ms; Infinity if none waits.
 * @param resumeTime time before which no call without priority runs, ms
 */
export function nextCallTime(state: StateView, resumeTime = 0): number {
  const findTime = (call: WaitingCall): number =>
    Math.max(timeInNonce(call.nonce), queueOf(call) === 0 ? 0 : resumeTime);
  return Math.min(...waitingCalls(state, 1).map(findTime));
}

/** Adds a call whose key no other has. */
export function addCall(state: StateAccess, { nonce, ...call }: WaitingCall): void {
  const { key, payload, credit, steps, booked, party, period, account } = call;
  const queue = queueOf(call);
  const place = `${queue}${toBinaryString(nonce)}`;
  state.put(
    SCHEDULE_PREFIX + place,
    utf8(JSON.stringify({ key, payload, credit, steps, booked, party, period, account })),
  );
  state.put(keyOfName(key), utf8(JSON.stringify(place)));
  count(state, queue, 1);
}

export function removeCall(state: StateAccess, call: WaitingCall): void {
  const queue = queueOf(call);
  state.delete(`${SCHEDULE_PREFIX}${queue}${toBinaryString(call.nonce)}`);
  state.delete(keyOfName(call.key));
  count(state, queue, -1);
}

function count(state: StateAccess, queue: Queue, more: number): void {
  const counts = countsIn(state);
  counts[queue] += more;
  if (counts[0] + counts[1] === 0) state.delete(COUNTS_KEY);
  else state.put(COUNTS_KEY, utf8(JSON.stringify(counts)));
}

function keyOfName(key: string): string {
  return `${SCHEDULE_PREFIX}k${toBinaryString(utf8(key))}`;
}

function jsonAt(value: Uint8Array | undefined): unknown {
  if (value === undefined) return undefined;
  try {
    return JSON.parse(fromUtf8(value) ?? "") as unknown;
  } catch {
    return undefined;
  }
}
