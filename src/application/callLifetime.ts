/** The times by which clients and nodes choose the expiry of a call whose caller names none. */

/** Lifetime for a caller who waits less, or if the chain's limit is unknown, ms. */
export const SHORT_LIFETIME_MS = 30_000;
/** Time between the expiry and the caller's own deadline, in which a healthy chain proves the expiry, ms. */
export const PROOF_BEFORE_DEADLINE_MS = 5_000;
