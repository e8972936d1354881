/** Recognizes times that were given in seconds, as many other systems take them, instead of milliseconds. */

/** In milliseconds, this time is in January 1978. In seconds, it follows the year 9999, which often stands for "never". */
const PLAUSIBLE_TIME_MIN_MS = 253_402_300_800;
const YEAR_MS = 31_557_600_000;

/** Whether a time since the epoch is probably in seconds. Zero is not, because it is the usual way to say "at once". */
export function looksLikeSeconds(time: number | undefined): time is number {
  return time !== undefined && time > 0 && time < PLAUSIBLE_TIME_MIN_MS;
}

/** Whether a time must be in seconds, because the chain's own clock is not as early, as that of a test can be. */
export function isTimeInSeconds(
  time: number | undefined,
  chain: { readonly time: number } | undefined,
): time is number {
  return looksLikeSeconds(time) && chain !== undefined && chain.time >= PLAUSIBLE_TIME_MIN_MS;
}

export function describeTimeInSeconds(subject: string, time: number): string {
  return `${subject}: time ${time} is in ${1970 + Math.floor(time / YEAR_MS)}. Give it in milliseconds since the epoch, not in seconds`;
}
