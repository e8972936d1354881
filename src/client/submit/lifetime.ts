/**
 * How long a call lives. A transaction is signed once, so its expiry is chosen to last almost until its caller's deadline.
 * The chain's limit `expiryAheadMs` is undefined until a node has reported it.
 */

/** Lifetime for a caller who waits less, or if the chain's limit is unknown, ms. */
export const SHORT_LIFETIME_MS = 30_000;
/** Longest default lifetime, ms. A chain can allow a day, which no caller would wait for unasked. */
const DEFAULT_LIFETIME_MAX_MS = 300_000;
/** Distance that an expiry keeps from the chain's limit, so that a small error of a clock causes no refusal. */
const CLOCK_MARGIN = { ms: 5_000, share: 1 / 10 };
/** Time that a caller waits by default, after the expiry, for the block that proves it, ms. */
const EXPIRY_PROOF_MS = 30_000;
/** Time between the expiry and the caller's own deadline, in which a healthy chain proves the expiry, ms. */
const PROOF_BEFORE_DEADLINE_MS = 5_000;

/** Computes the lifetime of a transaction whose caller waits for `waitMs`, so that the caller learns of an expiry. */
export function computeLifetimeMs(waitMs: number, limitMs: number | undefined): number {
  return fitLifetimeMs(waitMs - PROOF_BEFORE_DEADLINE_MS, limitMs);
}

function fitLifetimeMs(wantedMs: number, limitMs: number | undefined): number {
  if (limitMs === undefined) return SHORT_LIFETIME_MS;
  const longestMs = limitMs - Math.min(CLOCK_MARGIN.ms, CLOCK_MARGIN.share * limitMs);
  return Math.ceil(Math.min(Math.max(wantedMs, SHORT_LIFETIME_MS), longestMs));
}

/** Computes the lifetime of a transaction whose caller names no time limit. It is half of the chain's, as over HTTP. */
export function computeDefaultLifetimeMs(limitMs: number | undefined): number {
  return fitLifetimeMs(Math.min((limitMs ?? 0) / 2, DEFAULT_LIFETIME_MAX_MS), limitMs);
}

/** Computes how long a caller waits by default: until even an expiry is certain. */
export function computeDefaultTimeoutMs(limitMs: number | undefined): number {
  return Math.max(SHORT_LIFETIME_MS, computeDefaultLifetimeMs(limitMs)) + EXPIRY_PROOF_MS;
}
