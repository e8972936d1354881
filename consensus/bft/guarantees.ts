/**
 * Figures of the guarantees that hold while at most f producers are Byzantine and the network is timely (docs/security.md).
 * Times and rates are those of four producers with default settings. The engine, the simulator's oracles and the manual all
 * take them from here.
 */

/** Longest time until a valid transaction that has reached an honest node is irreversible, ms. */
export const INCLUSION_MAX_MS = 5_000;

/** Greatest difference between the time of a block and the honest producers' clocks when it commits, ms. */
export const BLOCK_TIME_SKEW_MAX_MS = 4_000;

/** Least share of its rate that a chain keeps, whatever a Byzantine producer does. */
export const RATE_SHARE_MIN = 0.5;

/**
 * Most blocks of one producer and view that a node holds without a certificate, and the size from which it takes no more of
 * them. An honest leader has at most half as much in flight.
 */
export const UNCERTIFIED_BLOCKS_MAX = 128;
export const UNCERTIFIED_BYTES_MAX = 64 * 1024 * 1024;

/** Most empty blocks that a leader gets votes for in one turn, besides the closing block. */
export const EMPTY_BLOCKS_MAX = 32;
