/**
 * The room that scheduled calls take, and its division among those who schedule them [Q5]. A party may hold at most as much of
 * a room as it leaves free. So one party takes at most half, and no list of the parties is needed.
 *
 *     PREFIX r SECOND         steps of the deadlines in the period that ends with this second
 *     PREFIX r SECOND f       steps of the flexible calls that have priority in it
 *     PREFIX p, PREFIX c      places of the waiting calls: those of the parties, and those of the chain itself
 *     PREFIX w                number of the calls of rules 6 without priority
 *     ROOM / PARTY            the part that one party has of a room
 */
import { readNonceTime } from "../../block/scheduledCall.ts";
import type { ChainLimits } from "../../genesis.ts";
import type { StateAccess, StateView } from "../application.ts";
import { CHAIN_PARTY, PERIOD_SECONDS, getCallQueue, SCHEDULE_PREFIX, type WaitingCall } from "../schedule.ts";
import { SCHEDULE_LIMITS } from "./limits.ts";
import { addToCounter, encodeKeyPart, readCounter } from "./records.ts";

const PERIOD_KEY_PREFIX = `${SCHEDULE_PREFIX}r`;
/** Number of expired capacity counters that each running call deletes. A call adds at most two. */
const COUNTERS_PRUNED_PER_CALL = 4;

/**
 * Steps that a call books. Small limits make it book more than it takes, so that the calls of a period fit into two blocks, and
 * into half of the duplicate window's rate. Otherwise calls could fall due faster than the chain runs them.
 * @param bytes size of the call in a block
 */
export function computeReservedSteps(steps: number, bytes: number, limits: ChainLimits): number {
  const { blockTransactions, blockBytes, duplicateWindowCount, expiryAheadMs } = limits;
  const perBlock = Math.min(blockTransactions, Math.floor(blockBytes / bytes));
  const perSecond = Math.min(2 * perBlock, Math.floor((500 * duplicateWindowCount) / expiryAheadMs));
  // A larger booking would let one party keep all others out.
  return Math.max(steps, Math.floor(SCHEDULE_LIMITS.deadlineSteps / Math.max(4, perSecond)));
}

/** Key of the last second of the period that has this time. */
function toPeriodKey(time: number, period = 1): string {
  return PERIOD_KEY_PREFIX + String((Math.floor(time / (1_000 * period)) + 1) * period - 1).padStart(12, "0");
}

/** Lists the capacity pools that a call uses, each with its counters, its size and the call's amount. */
function listCapacityClaims(call: WaitingCall) {
  const { kind, booked, places = 0, party } = call;
  const { deadlineSteps, flexibleSteps, creditlessCalls } = SCHEDULE_LIMITS;
  const claim = (all: string, amount: number, size: number) => ({
    all,
    own: `${all}/${encodeKeyPart(party)}`,
    amount,
    size,
  });
  if (getCallQueue(call) === 1) return [claim(`${SCHEDULE_PREFIX}w`, Math.min(1, booked), creditlessCalls)];
  const period = toPeriodKey(readNonceTime(call.nonce), kind === undefined ? 1 : PERIOD_SECONDS);
  return [
    kind === "flexible" ? claim(`${period}f`, booked, flexibleSteps) : claim(period, booked, deadlineSteps),
    claim(SCHEDULE_PREFIX + (party === CHAIN_PARTY ? "c" : "p"), places, SCHEDULE_LIMITS.places),
  ].filter(({ amount }) => amount > 0);
}

export function hasCapacity(state: StateView, call: WaitingCall): boolean {
  return listCapacityClaims(call).every(
    ({ all, own, amount, size }) => readCounter(state, own) + amount <= size - readCounter(state, all) - amount,
  );
}

export function reserveCapacity(state: StateAccess, call: WaitingCall): void {
  for (const { all, own, amount } of listCapacityClaims(call))
    for (const key of [all, own]) addToCounter(state, key, amount);
}

/** Frees the room of a call that will not run. */
export function releaseCapacity(state: StateAccess, call: WaitingCall): void {
  for (const { all, own, amount } of listCapacityClaims(call))
    for (const key of [all, own]) addToCounter(state, key, -amount);
}

/**
 * Releases a call's storage slots when it runs. Its steps stay reserved until their period ends, so that its
 * descendants cannot reuse them.
 */
export function consumeCapacity(state: StateAccess, call: WaitingCall, time: number): void {
  releaseCapacity(state, getCallQueue(call) === 1 ? call : { ...call, booked: 0 });
  for (const { key } of state.range(PERIOD_KEY_PREFIX, toPeriodKey(time), COUNTERS_PRUNED_PER_CALL)) state.delete(key);
}
