/**
 * Stores failed scheduled calls, from rules version 7 on [Q8]. Each stays in the state until its key is retried,
 * cancelled or scheduled again, or until newer failures evict it. PLACE is the height and index of its transaction.
 * State keys:
 * - `PREFIX f c PLACE`: a failed call
 * - `PREFIX f k KEY`: the PLACE of the failed call with this key
 * - `PREFIX f o PLACE`: index of the calls that other parties' failures can evict, which excludes the chain's own
 * - `PREFIX f p OWNER PLACE`: index by party; a party's background calls count as a separate owner
 * - `PREFIX f n [OWNER]`: number of failed calls, in total or per owner
 */
import type { StateAccess, StateView } from "./application.ts";
import { SCHEDULE_LIMITS } from "./calls/limits.ts";
import {
  addToCounter,
  CHAIN_PARTY,
  encodeKeyPart,
  findFirstKeySuffix,
  parseRecord,
  readCounter,
  SCHEDULE_PREFIX,
  writeRecord,
} from "./calls/scheduleRecords.ts";
import type { TransactionFailure } from "./failureReceipt.ts";
import type { WaitingCall } from "./schedule.ts";

const CALLS_PREFIX = `${SCHEDULE_PREFIX}fc`;
const CALLS_END = `${SCHEDULE_PREFIX}fd`;
/** The keys of all failed calls are at least `start`, and less than `end`. */
export const FAILED_CALL_KEYS = { start: CALLS_PREFIX, end: CALLS_END } as const;
const KEY_INDEX_PREFIX = `${SCHEDULE_PREFIX}fk`;
const AGE_INDEX_PREFIX = `${SCHEDULE_PREFIX}fo`;
const OWNER_INDEX_PREFIX = `${SCHEDULE_PREFIX}fp`;
const COUNT_KEY = `${SCHEDULE_PREFIX}fn`;

/** The transaction in which a call ran. The height is the one that the application sees. */
interface CallRun {
  readonly id: string;
  readonly height: number;
  readonly index: number;
  readonly time: number;
}

export interface FailedCall extends CallRun, Omit<WaitingCall, "nonce" | "credit" | "booked"> {
  /** The application's error code, or else that of the receipt. */
  readonly code: string;
  readonly message: string;
}

export function countFailedCalls(state: StateView): number {
  return readCounter(state, COUNT_KEY);
}

/** The newest failed calls, or the newest before a transaction, newest first. */
export function listFailedCalls(
  state: StateView,
  limit: number,
  before?: Pick<CallRun, "height" | "index">,
): FailedCall[] {
  if (countFailedCalls(state) === 0) return [];
  const end = before === undefined ? CALLS_END : CALLS_PREFIX + encodePosition(before);
  return state.range(CALLS_PREFIX, end, limit, true).flatMap(({ value }) => parseFailedCall(value) ?? []);
}

export function findFailedCall(state: StateView, key: string): FailedCall | undefined {
  return readFailedCall(state, parseRecord(state.get(KEY_INDEX_PREFIX + encodeKeyPart(key))));
}

export function recordFailedCall(
  state: StateAccess,
  call: WaitingCall,
  failure: TransactionFailure,
  run: CallRun,
): void {
  const { key, payload, kind, steps, places, party, account, plannedAt, hasRepeated, scheduledAt } = call;
  const end = failure.code === "TRANSACTION_FAILED" ? failure.message.indexOf(": ") : -1;
  const code = end > 0 ? failure.message.slice(0, end) : failure.code;
  const message = end > 0 ? failure.message.slice(end + 2) : failure.message;
  const [place, owner] = [encodePosition(run), encodeOwnerKeyPart(call)];
  removeFailedCall(state, key);
  if (readCounter(state, COUNT_KEY + owner) >= SCHEDULE_LIMITS.partyFailures)
    evictOldest(state, OWNER_INDEX_PREFIX + owner);
  else if (countFailedCalls(state) >= SCHEDULE_LIMITS.failures) evictOldest(state, AGE_INDEX_PREFIX);
  const kept = { key, payload, kind, steps, places, party, account, plannedAt, hasRepeated, scheduledAt };
  writeRecord(state, CALLS_PREFIX + place, { ...kept, code, message, ...run });
  writeRecord(state, KEY_INDEX_PREFIX + encodeKeyPart(key), place);
  writeRecord(state, OWNER_INDEX_PREFIX + owner + place, 0);
  if (party !== CHAIN_PARTY) writeRecord(state, AGE_INDEX_PREFIX + place, 0);
  for (const counter of [COUNT_KEY, COUNT_KEY + owner]) addToCounter(state, counter, 1);
}

/** Removes the failed call with this key, and returns it. */
export function removeFailedCall(state: StateAccess, key: string): FailedCall | undefined {
  const failed = findFailedCall(state, key);
  if (failed === undefined) return undefined;
  const [place, owner] = [encodePosition(failed), encodeOwnerKeyPart(failed)];
  for (const entry of [
    CALLS_PREFIX + place,
    AGE_INDEX_PREFIX + place,
    KEY_INDEX_PREFIX + encodeKeyPart(key),
    OWNER_INDEX_PREFIX + owner + place,
  ])
    state.delete(entry);
  for (const counter of [COUNT_KEY, COUNT_KEY + owner]) addToCounter(state, counter, -1);
  return failed;
}

function evictOldest(state: StateAccess, prefix: string): void {
  const oldest = readFailedCall(state, findFirstKeySuffix(state, prefix));
  if (oldest !== undefined) removeFailedCall(state, oldest.key);
}

function readFailedCall(state: StateView, place: unknown): FailedCall | undefined {
  return typeof place === "string" ? parseFailedCall(state.get(CALLS_PREFIX + place)) : undefined;
}

/**
 * Parses a failed call's record and validates it, because an application with raw key access could have written
 * anything there.
 */
function parseFailedCall(value: Uint8Array | undefined): FailedCall | undefined {
  const call = Object(parseRecord(value)) as FailedCall;
  const { key, payload, party, code, message, id, steps, height, index, time } = call;
  const hasTexts = [key, payload, party, code, message, id].every((text) => typeof text === "string");
  return hasTexts && [steps, height, index, time].every(Number.isFinite) ? call : undefined;
}

function encodePosition({ height, index }: Pick<CallRun, "height" | "index">): string {
  return String(height).padStart(15, "0") + String(index).padStart(5, "0");
}

/** Encodes a failed call's owner as a prefix-free part of a key. */
function encodeOwnerKeyPart({ party, kind }: Pick<WaitingCall, "party" | "kind">): string {
  return encodeKeyPart(JSON.stringify([party, kind === "background"]));
}
