/**
 * A node's wall clock and monotonic clock. The wall clock can jump by hours when it is adjusted, so timers use the
 * monotonic clock, and fire neither early nor late.
 */
export interface Clock {
  /** Returns monotonic time: the wall clock's time at startup plus the time elapsed since, in whole ms. */
  now(): number;
  /** The time of the wall clock, in whole milliseconds since the epoch. */
  getWallTime(): number;
}

export function makeClock(wall: () => number = Date.now, monotonic: () => number = () => performance.now()): Clock {
  const origin = wall() - monotonic();
  return { now: () => Math.floor(origin + monotonic()), getWallTime: () => Math.floor(wall()) };
}
