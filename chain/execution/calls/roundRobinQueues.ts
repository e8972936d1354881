/**
 * Orders flexible and background calls [Q7]. A *lane* is the queue of the calls with the same party, kind and cap,
 * which run strictly in nonce order. Lanes take turns (weighted round robin), so that one party's backlog does not
 * delay the calls of other parties. State keys:
 * - `PREFIX l LANE NONCE`: a call in the lane
 * - `PREFIX t TIER NONCE LANE`: the lane's next turn, whose nonce holds its start time
 * - `PREFIX u LANE`: the same turn, and the steps used in it
 * - `PREFIX z LANE`: the time until which the lane is suspended after a call that used too many steps
 */
import { fromBinaryString, toBinaryString } from "../../../base/bytes.ts";
import { encodeScheduledNonce, readDueTimeFromNonce } from "../../block/scheduledCall.ts";
import { NONCE_BYTES } from "../../constants.ts";
import type { StateAccess, StateView } from "../application.ts";
import {
  addCall,
  CHAIN_PARTY,
  countCalls,
  getCallQueue,
  readCall,
  removeCall,
  SCHEDULE_PREFIX,
  type WaitingCall,
} from "../schedule.ts";
import { SCHEDULE_LIMITS } from "./limits.ts";
import { encodeKeyPart, findFirstKeySuffix, parseRecord, readCounter, writeRecord } from "./scheduleRecords.ts";

/**
 * The tiers of scheduled calls: priority calls, the chain's own rate-limited calls, and the parties' rate-limited
 * calls.
 */
export const TIERS = ["priority", "chain", "parties"] as const;
export type Tier = (typeof TIERS)[number];

/** Number of lanes after which {@link resumeCappedLanes} yields to the node's other work. */
const RESUME_PAGE_LANES = 16;

/** Time and position of the transaction that changes the schedule. */
export interface ScheduleChangeContext {
  readonly time: number;
  readonly height: number;
  readonly index: number;
  /** For each quota account, the time from the block's start until its usage is below the quota again, ms. */
  readonly capWaitsMs?: ReadonlyMap<number, number> | undefined;
}

interface LaneTurn {
  readonly tier: Tier;
  /**
   * Start time of the round-robin turn of a lane (one party's call queue), encoded as a call nonce in a binary string.
   */
  readonly start: string;
  /**
   * Steps used in this round-robin turn. Sums the calls' declared limits, because measured steps would differ in a
   * replay with other code.
   */
  readonly steps: number;
}

export function enqueueCall(state: StateAccess, call: WaitingCall, moment: ScheduleChangeContext): void {
  addCall(state, call);
  if (getCallQueue(call) !== 2) return;
  const lane = toPartyQueueKey(call);
  writeRecord(state, `${SCHEDULE_PREFIX}l${lane}${toBinaryString(call.nonce)}`, 0);
  updateRoundRobinSlot(state, lane, moment, 0);
}

/**
 * Removes a call from the schedule and from its party's queue (lane).
 * @param steps steps charged to that queue's round-robin turn; 0 if the call does not run
 */
export function dequeueCall(state: StateAccess, call: WaitingCall, moment: ScheduleChangeContext, steps = 0): void {
  removeCall(state, call);
  if (getCallQueue(call) !== 2) return;
  const lane = toPartyQueueKey(call);
  state.delete(`${SCHEDULE_PREFIX}l${lane}${toBinaryString(call.nonce)}`);
  updateRoundRobinSlot(state, lane, moment, steps);
}

/**
 * Suspends a party's call queue (lane) after a background call that far exceeded its declared steps, as one expensive
 * entry can cause. The steps are rounded coarsely, so that a replay with other code rarely gets a different result.
 */
export function suspendPartyQueue(
  state: StateAccess,
  call: WaitingCall,
  moment: ScheduleChangeContext,
  steps: number,
): void {
  const units = Math.floor(steps / SCHEDULE_LIMITS.blockSteps);
  if (units === 0 || call.kind !== "background" || call.party === CHAIN_PARTY) return;
  const lane = toPartyQueueKey(call);
  writeRecord(state, `${SCHEDULE_PREFIX}z${lane}`, moment.time + units * SCHEDULE_LIMITS.restMs);
  updateRoundRobinSlot(state, lane, moment, 0);
}

/** Resumes the lanes that wait for a cap which has room again, or no longer exists [M3]. Yields after each page. */
export function* resumeCappedLanes(
  state: StateAccess,
  moment: ScheduleChangeContext,
): Generator<undefined, void, void> {
  if (countCalls(state)[2] === 0) return;
  const prefix = `${SCHEDULE_PREFIX}tparties`;
  const locateAfter = (time: number): string =>
    prefix + toBinaryString(encodeScheduledNonce(time + 1, { height: 0, index: 0, ordinal: 0 }));
  const end = locateAfter(moment.time + SCHEDULE_LIMITS.capPauseMaxMs);
  const readPage = (start: string) => state.range(start, end, RESUME_PAGE_LANES);
  for (let rows = readPage(locateAfter(moment.time)); rows.length > 0; rows = readPage(`${rows.at(-1)?.key}\0`)) {
    for (const { key } of rows) {
      const lane = key.slice(prefix.length + NONCE_BYTES);
      const head = findPartyQueueHead(state, lane);
      const isCapped = head !== undefined && findLaneHold(state, head, moment.time)?.cause === "cap";
      if (isCapped && computeCapRecoveryTime(moment, head.account) === 0) updateRoundRobinSlot(state, lane, moment, 0);
    }
    yield;
  }
}

/** The reason why a lane's next turn is put off, and the time of that turn, ms. */
export interface LaneHold {
  readonly cause: "cap" | "rest";
  readonly until: number;
}

/** Finds what holds back the first call of a lane beyond both its own time and `time`. */
export function findLaneHold(state: StateView, first: WaitingCall, time: number): LaneHold | undefined {
  const lane = toPartyQueueKey(first);
  const { start } = Object(parseRecord(state.get(`${SCHEDULE_PREFIX}u${lane}`))) as Partial<LaneTurn>;
  const until = typeof start === "string" ? readDueTimeFromNonce(fromBinaryString(start)) : 0;
  if (until <= Math.max(time, readDueTimeFromNonce(first.nonce))) return undefined;
  return { cause: until > readCounter(state, `${SCHEDULE_PREFIX}z${lane}`) ? "cap" : "rest", until };
}

/**
 * Finds the call queue (lane) that is next in a tier's round robin. Returns the start of its turn and its first call.
 */
export function findNextRoundRobinCall(state: StateView, tier: Tier): { start: string; call: WaitingCall } | undefined {
  const turn = findFirstKeySuffix(state, `${SCHEDULE_PREFIX}t${tier}`);
  if (turn === undefined) return undefined;
  const call = findPartyQueueHead(state, turn.slice(NONCE_BYTES));
  return call && { start: turn.slice(0, NONCE_BYTES), call };
}

/**
 * Returns the time until which an account's calls are delayed because its quota is used up, ms; 0 if quota is left
 * [M3].
 */
export function computeCapRecoveryTime(
  { time, capWaitsMs }: ScheduleChangeContext,
  account: number | undefined,
): number {
  const waitMs = account === undefined ? 0 : (capWaitsMs?.get(account) ?? 0);
  // The extra pause lets a member that has used up its quota submit a transaction first, for example to cancel its
  // calls.
  return waitMs === 0 ? 0 : time + Math.min(waitMs + SCHEDULE_LIMITS.pauseMs, SCHEDULE_LIMITS.capPauseMaxMs);
}

function toPartyQueueKey({ party, kind, account }: WaitingCall): string {
  return encodeKeyPart(JSON.stringify([party, kind, account]));
}

function findPartyQueueHead(state: StateView, lane: string): WaitingCall | undefined {
  const nonce = findFirstKeySuffix(state, `${SCHEDULE_PREFIX}l${lane}`);
  return nonce === undefined ? undefined : readCall(state, `2${nonce}`);
}

function updateRoundRobinSlot(state: StateAccess, lane: string, moment: ScheduleChangeContext, steps: number): void {
  const key = `${SCHEDULE_PREFIX}u${lane}`;
  const locate = ({ tier, start }: LaneTurn): string => `${SCHEDULE_PREFIX}t${tier}${start}${lane}`;
  const before = (parseRecord(state.get(key)) ?? undefined) as LaneTurn | undefined;
  const first = findPartyQueueHead(state, lane);
  const restsUntil = readCounter(state, `${SCHEDULE_PREFIX}z${lane}`);
  if (restsUntil > 0 && restsUntil <= moment.time) state.delete(`${SCHEDULE_PREFIX}z${lane}`);
  const turn =
    first && chooseRoundRobinSlot(first, before && { ...before, steps: before.steps + steps }, moment, restsUntil);
  if (JSON.stringify(turn) === JSON.stringify(before)) return;
  if (before !== undefined) state.delete(locate(before));
  if (turn === undefined) return state.delete(key);
  writeRecord(state, locate(turn), 0);
  writeRecord(state, key, turn);
}

function chooseRoundRobinSlot(
  first: WaitingCall,
  current: LaneTurn | undefined,
  moment: ScheduleChangeContext,
  restsUntil: number,
): LaneTurn {
  const tier = first.party === CHAIN_PARTY ? "chain" : "parties";
  const queueAt = (time: number): LaneTurn => {
    return { tier, start: toBinaryString(encodeScheduledNonce(time, { ...moment, ordinal: 0 })), steps: 0 };
  };
  const dueAt = readDueTimeFromNonce(first.nonce);
  const heldUntil = Math.max(restsUntil, computeCapRecoveryTime(moment, first.account));
  if (heldUntil > Math.max(dueAt, moment.time)) return queueAt(heldUntil);
  const isDue = dueAt <= moment.time;
  const start = toBinaryString(first.nonce);
  // A call that became due while queued behind other calls loses its priority. Otherwise a large backlog of overdue
  // calls would all have priority at once.
  if (first.booked > 0 && (!isDue || current?.tier === "priority")) return { tier: "priority", start, steps: 0 };
  if (!isDue) return { tier, start, steps: 0 };
  const hasBegun = current?.tier === tier && readDueTimeFromNonce(fromBinaryString(current.start)) <= moment.time;
  return hasBegun && current.steps + first.steps <= SCHEDULE_LIMITS.stepsMax ? current : queueAt(moment.time);
}
