/**
 * Returns the first time after `now` that is a whole number of intervals away from `origin`, ms. Periodic tasks with
 * the same origin thus share their wake-ups, however late a timer fires.
 */
export function findNextPeriod(origin: number, intervalMs: number, now: number): number {
  // With a fractional origin, a rounding error could return `now` itself.
  const start = Math.floor(origin);
  return start + intervalMs * (Math.floor((now - start) / intervalMs) + 1);
}
