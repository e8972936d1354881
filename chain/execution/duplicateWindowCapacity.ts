/**
 * Computes how many transactions the duplicate window allows in one block. An eighth of the window is available for
 * bursts, and the rest accrues at a steady rate. So the window never fills, and each leader has capacity to divide
 * among the members.
 */

const BURST_SHARE = 1 / 8;
/**
 * Number of intervals in the window's duration. A block after an idle time gets the capacity of at most one interval.
 */
const WINDOW_INTERVALS = 60;

/**
 * Returns how much accrues between two times (ms) at `amount` per `periodMs`. Rounding errors do not add up, however
 * short the intervals are.
 */
export function computeAccruedCapacity(amount: number, periodMs: number, from: number, to: number): number {
  const countUntil = (time: number): bigint => (BigInt(amount) * BigInt(Math.floor(time))) / BigInt(periodMs);
  return Number(countUntil(to) - countUntil(from));
}

/**
 * Returns the maximum number of transactions in a block, given a window for `size` ids of which earlier blocks use
 * `taken`.
 */
export function computeWindowCapacity(
  { size, taken, lengthMs }: Readonly<Record<"size" | "taken" | "lengthMs", number>>,
  { time, parentTime }: Readonly<Record<"time" | "parentTime", number>>,
): number {
  const burst = Math.ceil(size * BURST_SHARE);
  const partMs = Math.ceil(lengthMs / WINDOW_INTERVALS);
  const from = parentTime > time - partMs ? parentTime : time - partMs;
  // Spread the rate over one extra interval, because the window's oldest block may have used capacity from before the
  // window.
  return Math.max(burst - taken, computeAccruedCapacity(size - burst, lengthMs + partMs, from, time));
}
