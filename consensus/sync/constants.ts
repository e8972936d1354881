/** Limits and timeouts of block sync. */

/** Maximum size of the blocks on their way to one peer that its link has not sent yet. */
export const SEND_BUDGET_BYTES = 8 * 1024 * 1024;

/** Time without progress after which a new hello is sent, ms. Applies while searching or waiting for the peer. */
export const SEARCH_STALL_MS = 2_000;

/** Time without progress after which a new hello is sent, ms. Applies while both have the same chain. */
export const IDLE_HELLO_MS = 10_000;

/**
 * Time after which an announced block is requested by a graft, if no other link has delivered it, ms. A block over
 * several links takes longer than an announcement over one. The time doubles with each attempt, up to the maximum.
 */
export const GRAFT_AFTER_MS = 250;
export const GRAFT_AFTER_MAX_MS = 4_000;

/** Minimum time between two announcements to one peer, ms. Neighbours that both hear the leader need none. */
export const ANNOUNCE_INTERVAL_MS = 50;
/**
 * Time after a change of the broadcast tree during which announcements and certificates are not throttled, ms. They
 * rebuild the tree.
 */
export const LINKS_SETTLE_MS = 1_000;

/** Time after which a missing block is requested again, ms. */
export const REQUEST_RETRY_MS = 2_000;
/**
 * Time after which a stalled connection causes another request for the same block, ms. A slow link needs that long for the
 * largest block, and copies that are requested sooner would fill it for good.
 */
export const STALL_RETRY_MS = 16_000;

/**
 * Maximum number of open requests for single blocks per peer that caused them. Its chain is requested from its head or
 * from a gap downwards, one block after the other, so an honest peer rarely causes two. Peers that have disconnected
 * share one allowance.
 */
export const REQUESTS_PER_PEER = 16;
/**
 * Maximum number of blocks that are remembered of one peer's announcements, and of its requests that wait for the budget. A
 * branch of one view fits.
 */
export const ANNOUNCED_BLOCKS_MAX = 128;
/**
 * Maximum number of open requests of the consensus engine. It needs fewer blocks than it remembers certificates of
 * missing ones, and repeats the requests that it still needs.
 */
export const ENGINE_REQUESTS_MAX = 256;
/** Maximum number of requests to one peer that are remembered, so that a late answer is not a fault of its sender. */
export const REQUEST_HISTORY_MAX = 256;

/** Maximum number of blocks sent to one peer in one step. */
export const PUSH_BLOCKS_MAX = 64;

/** Limits that all nodes of a chain share, because sender and receiver must agree on who is far behind. */
export interface SyncLimits {
  /**
   * Distance below the newest certified block beyond which a peer is far behind: it pulls ranges, and nothing is
   * streamed to it.
   */
  readonly farBehindBlocks: number;
  /** Maximum number of blocks in a range, and size at which it ends. It has at least one block. */
  readonly rangeBlocks: number;
  readonly rangeBytes: number;
  /**
   * Maximum number of ranges that were requested and are not in the ledger yet. Each takes at most `rangeBytes` and one
   * block.
   */
  readonly pullRanges: number;
  /** Number of certificates at which a page of a proof of changes ends; default: as many as it can hold. */
  readonly proofSteps?: number;
}

export const SYNC_LIMITS: SyncLimits = {
  // Four times the blocks that a leader may have in flight, so that a live node does not start to pull. Checking so
  // many signatures takes 20 ms, which is less than starting and ending a pull.
  farBehindBlocks: 256,
  rangeBlocks: 256,
  // A range of this size takes 3 ms to read and 10 ms to hash. Consensus messages are handled between ranges.
  rangeBytes: 512 * 1024,
  // 32 MiB, or two seconds of work. So the ledger is not idle while a range is requested a second time.
  pullRanges: 64,
};

/** Maximum number of ranges requested from one peer at once. The next one is on its way while one is read. */
export const RANGES_PER_PEER = 3;

/**
 * Time after which a missing range is requested from another peer, ms. It is longer for a peer that was late before. The
 * same peer is asked again after the maximum at the latest.
 */
export const RANGE_TIMEOUT_MS = 2_000;
export const RANGE_TIMEOUT_MAX_MS = 16_000;

/**
 * Time without blocks after which an anchor is abandoned, ms. It is longer than the slowest peer may take for a range.
 * A whole range adds the same time again, and a part of one only its share, so a peer that sends little cannot delay
 * the node.
 */
export const ANCHOR_TIMEOUT_MS = 20_000;

/** Time for neighbours to offer their snapshots, ms. */
export const OFFER_WAIT_MS = 2_000;
/** Number of missing blocks from which a node asks for a snapshot before it has measured its replay. */
export const SNAPSHOT_SYNC_LAG_BLOCKS = 4_096;
/**
 * A node that lacks {@link SNAPSHOT_SYNC_LAG_BLOCKS} blocks syncs by snapshot, unless replay is estimated to be faster by this much,
 * ms.
 */
export const SNAPSHOT_SYNC_MARGIN_MS = 1_000;
/**
 * Time that a snapshot must save a node that lacks fewer blocks, ms. Its peers may be unable to send the skipped
 * history.
 */
export const SNAPSHOT_SYNC_MIN_GAIN_MS = 30_000;
/**
 * Chain time that a snapshot must skip for each of its parts, ms. Fetching and installing a part takes a quarter of
 * that, and replaying the blocks of that time mostly takes less.
 */
export const SKIP_PER_PART_MIN_MS = 200;
/**
 * Time for which all neighbours must have refused the next blocks before a node replaces its own chain by any snapshot,
 * ms. A neighbour that connects later may have them.
 */
export const BLOCKS_UNAVAILABLE_MS = 30_000;
/** Time after which a node that found no snapshot searches again, ms. */
export const SNAPSHOT_SYNC_RETRY_MS = 30_000;
/** Time after which another snapshot is chosen if neighbours have sent nothing of this one, ms. */
export const SNAPSHOT_SYNC_STALL_MS = 60_000;
/**
 * Maximum number of snapshot parts (1 MiB each) that are requested or written at once: of all neighbours, and of one.
 */
export const PARTS_IN_FLIGHT_MAX = 16;
export const PARTS_PER_PEER = 4;
/**
 * Time after which a missing part is requested from another neighbour, ms. It is longer for one that was late before.
 */
export const PIECE_TIMEOUT_MS = 8_000;
export const PIECE_TIMEOUT_MAX_MS = 60_000;
/** Longest time until a missing part is requested from the same neighbour again, ms. It is well below `SNAPSHOT_SYNC_STALL_MS`. */
export const PIECE_LOST_MS = 32_000;

/** A request for a range or a part counts as lost after this many times the longest that its peer needs for an answer. */
export const LOST_REQUEST_FACTOR = 4;

/**
 * Maximum number of unanswered requests per peer that are remembered. An answer to an older one counts as unrequested.
 */
export const UNANSWERED_MAX = 64;

/** Time for which a peer that was late or sent false data is asked only if there is no other, ms. */
export const LATE_PENALTY_MS = 10_000;
export const INVALID_DATA_PENALTY_MS = 60_000;
/** Time for which a peer that did not have a range is not asked, ms. */
export const UNAVAILABLE_BACKOFF_MS = 5_000;

/**
 * Maximum number of waiting requests per peer. The oldest are dropped, because the peer has asked somebody else by
 * then.
 */
export const BULK_REQUESTS_MAX = 16;

/** Maximum size of ranges and snapshot parts on their way to one peer that its link has not sent yet. */
export const BULK_BUDGET_BYTES = 4 * 1024 * 1024;

/** Maximum number of chunks of the history tree that one step reads: 4,096 ids. */
export const HISTORY_CHUNKS_PER_STEP = 16;

/**
 * Rate limit for a peer's hellos: the burst, and the interval of further ones, ms. The answer to a hello is larger than
 * the hello.
 */
export const HELLO_BURST = 8;
export const HELLO_INTERVAL_MS = 250;

/**
 * Number of views with uncommitted blocks from which a leader opens another one only if a quorum has got so far.
 * Ordinary faults stay below it, because it may take a hello, and so some seconds, to learn that.
 */
export const UNCOMMITTED_VIEWS_MAX = 8;
