/**
 * Tracks the capacity pools of scheduled calls, and divides them among the parties [Q5]. A party may hold at most as
 * much of a pool as remains free. So one party gets at most half, and no list of the parties is needed. State keys:
 * - `PREFIX r SECOND`: steps of the deadlines in the period that ends with this second
 * - `PREFIX r SECOND f`: steps of the flexible calls with priority in that period
 * - `PREFIX p`, `PREFIX c`: storage slots used by the waiting calls of the parties, and of the chain itself
 * - `PREFIX w`: number of calls without priority under rules version 6
 * - `POOL / PARTY`: one party's usage of a pool
 */
import { readDueTimeFromNonce } from "../../block/scheduledCall.ts";
import type { ChainLimits } from "../../genesis.ts";
import type { StateAccess, StateView } from "../application.ts";
import { CHAIN_PARTY, PERIOD_SECONDS, getCallQueue, SCHEDULE_PREFIX, type WaitingCall } from "../schedule.ts";
import { SCHEDULE_LIMITS } from "./limits.ts";
import { addToCounter, encodeKeyPart, readCounter } from "./scheduleRecords.ts";

const PERIOD_KEY_PREFIX = `${SCHEDULE_PREFIX}r`;
/** Number of expired capacity counters that each running call deletes. A call adds at most two. */
const COUNTERS_PRUNED_PER_CALL = 4;

/**
 * Computes the steps that a priority call reserves in the period in which it is due. With small chain limits this
 * exceeds the call's step limit, so that the calls of a period fit into two blocks, and into half of the duplicate
 * window's rate. Otherwise calls could become due faster than the chain runs them.
 * @param bytes size of the call in a block
 */
export function computeReservedSteps(steps: number, bytes: number, limits: ChainLimits): number {
  const { blockTransactions, blockBytes, duplicateWindowCount, expiryAheadMs } = limits;
  const perBlock = Math.min(blockTransactions, Math.floor(blockBytes / bytes));
  const perSecond = Math.min(2 * perBlock, Math.floor((500 * duplicateWindowCount) / expiryAheadMs));
  // Round up to at most a quarter of the period's capacity. A larger reservation would let one party lock out all
  // others.
  return Math.max(steps, Math.floor(SCHEDULE_LIMITS.deadlineSteps / Math.max(4, perSecond)));
}

/**
 * Returns the state key of the capacity counter for the period that contains `time`. The key includes the period's last
 * second.
 */
function toPeriodKey(time: number, period = 1): string {
  return PERIOD_KEY_PREFIX + String((Math.floor(time / (1_000 * period)) + 1) * period - 1).padStart(12, "0");
}

/** Lists the capacity pools that a call uses, each with its counters, its size and the call's amount. */
function listRequiredCapacity(call: WaitingCall) {
  const { kind, booked, places = 0, party } = call;
  const { deadlineSteps, flexibleSteps, creditlessCalls } = SCHEDULE_LIMITS;
  const claim = (all: string, amount: number, size: number) => ({
    all,
    own: `${all}/${encodeKeyPart(party)}`,
    amount,
    size,
  });
  if (getCallQueue(call) === 1) return [claim(`${SCHEDULE_PREFIX}w`, Math.min(1, booked), creditlessCalls)];
  const period = toPeriodKey(readDueTimeFromNonce(call.nonce), kind === undefined ? 1 : PERIOD_SECONDS);
  return [
    kind === "flexible" ? claim(`${period}f`, booked, flexibleSteps) : claim(period, booked, deadlineSteps),
    claim(SCHEDULE_PREFIX + (party === CHAIN_PARTY ? "c" : "p"), places, SCHEDULE_LIMITS.places),
  ].filter(({ amount }) => amount > 0);
}

export function hasCapacity(state: StateView, call: WaitingCall): boolean {
  return listRequiredCapacity(call).every(
    ({ all, own, amount, size }) => readCounter(state, own) + amount <= size - readCounter(state, all) - amount,
  );
}

export function reserveCapacity(state: StateAccess, call: WaitingCall): void {
  for (const { all, own, amount } of listRequiredCapacity(call))
    for (const key of [all, own]) addToCounter(state, key, amount);
}

/** Frees the capacity reserved by a call that will not run. */
export function releaseCapacity(state: StateAccess, call: WaitingCall): void {
  for (const { all, own, amount } of listRequiredCapacity(call))
    for (const key of [all, own]) addToCounter(state, key, -amount);
}

/**
 * Releases a call's storage slots when it runs. Its steps stay reserved until the period ends, so that the calls that
 * it schedules cannot reuse them.
 */
export function consumeCapacity(state: StateAccess, call: WaitingCall, time: number): void {
  releaseCapacity(state, getCallQueue(call) === 1 ? call : { ...call, booked: 0 });
  for (const { key } of state.range(PERIOD_KEY_PREFIX, toPeriodKey(time), COUNTERS_PRUNED_PER_CALL)) state.delete(key);
}
