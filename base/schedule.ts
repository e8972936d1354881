/**
 * Returns the first time after `now` that is a whole number of intervals away from `origin`, ms. Periodic tasks with
 * the same origin thus share their wake-ups, however late a timer fires.
 */
export function findNextPeriod(origin: number, intervalMs: number, now: number): number {
  return origin + intervalMs * (Math.floor((now - origin) / intervalMs) + 1);
}
