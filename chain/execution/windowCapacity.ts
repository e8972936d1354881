/**
 * The number of transactions that the duplicate window allows in one block. An eighth of the window is free for bursts,
 * and the rest comes at a steady rate. So the window never fills, and each leader has room to divide among the members.
 */

const BURST_SHARE = 1 / 8;
/** The window's duration has this many parts. A block after a pause gets the capacity of at most one part. */
const WINDOW_INTERVALS = 60;

/** The amount that a steady rate yields between two times, ms. Rounding loses nothing, however short the intervals are. */
export function countAccrued(amount: number, periodMs: number, from: number, to: number): number {
  const countUntil = (time: number): bigint => (BigInt(amount) * BigInt(Math.floor(time))) / BigInt(periodMs);
  return Number(countUntil(to) - countUntil(from));
}

/** Most transactions that a block may have, in a window of `size` places of which earlier blocks have `taken` some. */
export function computeWindowCapacity(
  { size, taken, lengthMs }: Readonly<Record<"size" | "taken" | "lengthMs", number>>,
  { time, parentTime }: Readonly<Record<"time" | "parentTime", number>>,
): number {
  const burst = Math.ceil(size * BURST_SHARE);
  const partMs = Math.ceil(lengthMs / WINDOW_INTERVALS);
  const from = parentTime > time - partMs ? parentTime : time - partMs;
  // The rate is spread over one extra part, because the window's oldest block may have used capacity from before the
  // window.
  return Math.max(burst - taken, countAccrued(size - burst, lengthMs + partMs, from, time));
}
