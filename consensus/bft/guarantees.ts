/**
 * Numeric bounds that BFT guarantees while at most f producers are Byzantine and the network is timely
 * (docs/security.md). Times and rates assume four producers with default settings. The engine, the simulator's oracles
 * and the manual all use these constants.
 */

/** Longest time until a valid transaction that has reached an honest node is irreversible, ms. */
export const INCLUSION_MAX_MS = 10_000;

/** Greatest difference between the time of a block and the honest producers' clocks when it commits, ms. */
export const BLOCK_TIME_SKEW_MAX_MS = 10_000;

/** Minimum fraction of its normal throughput that a chain retains, whatever a Byzantine producer does. */
export const RATE_SHARE_MIN = 0.25;

/**
 * Maximum number and total size of the uncertified blocks that a node accepts per producer and view. An honest leader
 * has at most half as much in flight.
 */
export const UNCERTIFIED_BLOCKS_MAX = 128;
export const UNCERTIFIED_BYTES_MAX = 64 * 1024 * 1024;

/**
 * Maximum number of empty blocks that producers vote for while one leader leads, not counting the view's last block.
 */
export const EMPTY_BLOCKS_MAX = 32;
