/**
 * The room that scheduled calls take, and its division among those who schedule them [Q5]. A party may hold at most as much of
 * a room as it leaves free. So one party takes at most half, and no list of the parties is needed.
 *
 *     PREFIX r SECOND         steps of the calls with priority that are due in the period that ends with this second
 *     PREFIX w                number of the calls without priority
 *     ROOM / PARTY            the part that one party has of either
 */
import { fromUtf8, toBinaryString, utf8 } from "../../base/bytes.ts";
import { timeInNonce } from "../block/scheduledCall.ts";
import type { ChainLimits } from "../genesis.ts";
import type { StateAccess, StateView } from "./application.ts";
import { queueOf, SCHEDULE_PREFIX, type WaitingCall } from "./schedule.ts";

/** Steps of the calls with priority that can be due in one period. */
export const PERIOD_STEPS = 100_000_000;
/** Calls without priority that may wait. They can multiply without any submitted transaction. */
export const WAITING_WITHOUT_PRIORITY = 100_000;

const SECONDS = `${SCHEDULE_PREFIX}r`;
/** Records of past seconds that one call deletes. A call adds at most two. */
const FORGOTTEN_AT_ONCE = 4;

/**
 * Steps that a call books. Small limits make it book more than it takes, so that the calls of a period fit into two blocks, and
 * into half of the duplicate window's rate. Otherwise calls could fall due faster than the chain runs them.
 * @param bytes size of the call in a block
 */
export function bookingOf(steps: number, bytes: number, limits: ChainLimits): number {
  const { blockTransactions, blockBytes, duplicateWindowCount, expiryAheadMs } = limits;
  const perBlock = Math.min(blockTransactions, Math.floor(blockBytes / bytes));
  const perSecond = Math.min(2 * perBlock, Math.floor((500 * duplicateWindowCount) / expiryAheadMs));
  // A larger booking would let one party keep all others out.
  return Math.max(steps, Math.floor(PERIOD_STEPS / Math.max(4, perSecond)));
}

/** Key of the last second of the period that has this time. */
function secondOf(time: number, period = 1): string {
  return SECONDS + String((Math.floor(time / (1_000 * period)) + 1) * period - 1).padStart(12, "0");
}

function claimOf(call: WaitingCall) {
  const [all, amount, size] =
    queueOf(call) === 0
      ? [secondOf(timeInNonce(call.nonce), call.period), call.booked, PERIOD_STEPS]
      : [`${SCHEDULE_PREFIX}w`, Math.min(1, call.booked), WAITING_WITHOUT_PRIORITY];
  return { all, own: `${all}/${toBinaryString(utf8(call.party))}`, amount, size };
}

export function hasRoom(state: StateView, call: WaitingCall): boolean {
  const { all, own, amount, size } = claimOf(call);
  return numberAt(state, own) + amount <= size - numberAt(state, all) - amount;
}

export function takeRoom(state: StateAccess, call: WaitingCall): void {
  const { all, own, amount } = claimOf(call);
  for (const key of [all, own]) add(state, key, amount);
}

/** Frees the room of a call that will not run. */
export function freeRoom(state: StateAccess, call: WaitingCall): void {
  const { all, own, amount } = claimOf(call);
  for (const key of [all, own]) add(state, key, -amount);
}

/** Notes that a call runs. Its steps stay taken until their period is over, or its descendants could take them again. */
export function spendRoom(state: StateAccess, call: WaitingCall, time: number): void {
  if (queueOf(call) === 1) freeRoom(state, call);
  for (const { key } of state.range(SECONDS, secondOf(time), FORGOTTEN_AT_ONCE)) state.delete(key);
}

function numberAt(state: StateView, key: string): number {
  const value = state.get(key);
  return value === undefined ? 0 : Number(fromUtf8(value)) || 0;
}

function add(state: StateAccess, key: string, more: number): void {
  const sum = numberAt(state, key) + more;
  if (sum > 0) state.put(key, utf8(String(sum)));
  else state.delete(key);
}
