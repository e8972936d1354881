/** Recognizes times that were given in seconds, as many other systems take them, instead of milliseconds. */

/** In milliseconds, this time is in April 1970. In seconds, it is in the year 2286. */
const PLAUSIBLE_TIME_MIN_MS = 1e10;

/** Whether a time since the epoch is probably in seconds. Zero is not, because it is the usual way to say "at once". */
export function looksLikeSeconds(time: number | undefined): time is number {
  return time !== undefined && time > 0 && time < PLAUSIBLE_TIME_MIN_MS;
}

/** Whether a time must be in seconds, because the chain's own clock is not in 1970, as that of a test can be. */
export function isTimeInSeconds(
  time: number | undefined,
  chain: { readonly time: number } | undefined,
): time is number {
  return looksLikeSeconds(time) && chain !== undefined && chain.time >= PLAUSIBLE_TIME_MIN_MS;
}

export function describeTimeInSeconds(subject: string, time: number): string {
  return `${subject}: time ${time} is in 1970. Give it in milliseconds since the epoch, not in seconds`;
}
