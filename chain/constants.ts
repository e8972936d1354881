/** Limits and defaults of the chain. */

/**
 * Version of all encodings. It is part of everything that is signed, so a later format cannot be mistaken for this one.
 */
export const FORMAT_VERSION = 1;

export const HEADER_MAX_BYTES = 1024;

/** Highest view number that decoders accept. The margin ensures that later views are still safe integers. */
export const VIEW_MAX = 2 ** 48;
/** Maximum timestamp, ms: the end of the year 9999. Adding any configured duration still gives a safe integer. */
export const TIME_MAX_MS = 253_402_300_799_999;
export const SIGNATURE_BYTES = 64;
export const KEY_BYTES = 32;
export const NONCE_BYTES = 16;

/** Upper bounds for the limits in a genesis. Decoders apply them before a genesis is known. */
export const HARD_LIMITS = {
  blockBytes: 4 * 1024 * 1024,
  blockTransactions: 20_000,
  transactionBytes: 1024 * 1024,
} as const;

/** Highest value of the limit `expiryAheadMs`. */
export const EXPIRY_AHEAD_MAX_MS = 24 * 60 * 60 * 1000;

/** Allowed minimum and maximum of each numeric chain limit. */
export const LIMIT_RANGES = {
  blockBytes: [1, HARD_LIMITS.blockBytes],
  blockTransactions: [1, HARD_LIMITS.blockTransactions],
  transactionBytes: [1, HARD_LIMITS.transactionBytes],
  expiryAheadMs: [1, EXPIRY_AHEAD_MAX_MS],
  duplicateWindowCount: [1, 64_000_000],
  clockToleranceMs: [0, 60_000],
  executionOperations: [1, 10_000_000],
  executionBytes: [1, 1024 * 1024 * 1024],
} as const;

/**
 * Maximum total size of the fields that follow a block's transactions. Certificates with 200 signatures need a quarter
 * of this size.
 */
export const ATTACHMENTS_MAX_BYTES = 128 * 1024;

/** Maximum size of an encoded block beyond its transactions: header, signature, field tags and attachments. */
export const BLOCK_OVERHEAD_BYTES = 64 * 1024 + ATTACHMENTS_MAX_BYTES;

/**
 * Maximum size of a producer set. A certificate signed by all producers must fit into one high-priority network frame.
 */
export const PRODUCERS_MAX = 200;
/** Longest encoded proposal in base64url. A proposal of 200 producers with the longest names and addresses fits. */
export const PROPOSAL_MAX_CHARACTERS = 100_000;

/** The longest lifetime of a transaction if the genesis names none, ms. */
export const DEFAULT_EXPIRY_AHEAD_MS = 60_000;

/** Values for limits that a genesis file leaves out. */
export const GENESIS_DEFAULTS = {
  expiryAheadMs: DEFAULT_EXPIRY_AHEAD_MS,
  duplicateWindowCount: 8_000_000,
  clockToleranceMs: 1_000,
  /** Default limit of state accesses per transaction. The built-in key-value application needs at most 2,000. */
  executionOperations: 100_000,
  executionBytes: 64 * 1024 * 1024,
  producerApproval: "quorum",
} as const;

/** The `expiryAheadMs` of a new chain with isolated code, so that calls outlast an outage of some minutes. */
export const ISOLATED_EXPIRY_AHEAD_MS = 600_000;

/** Maximum size of all blocks whose parent is unknown. Beyond it the oldest are dropped. */
export const ORPHAN_MAX_BYTES = 64 * 1024 * 1024;
/**
 * Maximum number of blocks whose parent is unknown. The byte limit alone is not enough: small blocks have a memory
 * overhead, and each new block may scan all orphans.
 */
export const ORPHANS_MAX = 1_024;

/** Maximum number of blocks that an operator can reject. */
export const REJECTED_BLOCKS_MAX = 1_000;

/**
 * Maximum number of irreversible transactions not yet written to the state database. Execution pauses beyond it. Each
 * uses about 600 bytes of heap for its changes and undo data.
 */
export const UNFLUSHED_MAX_TRANSACTIONS = 200_000;

/** Maximum size of a packed application, which is sent between nodes in a single frame. */
export const PACKED_CODE_MAX_BYTES = 4 * 1024 * 1024;

/** Latest time that the nonce of a scheduled call can hold, ms. It is in the year 10889. */
export const SCHEDULED_TIME_MAX = 2 ** 48 - 1;
