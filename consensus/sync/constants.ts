/** Limits and timeouts of block sync. */

/** Maximum bytes of blocks queued for one peer and not yet sent by its link. */
export const SEND_BUDGET_BYTES = 8 * 1024 * 1024;

/**
 * Time without progress after which a Hello is resent while searching for the common ancestor or waiting for the peer,
 * ms.
 */
export const SEARCH_STALL_MS = 2_000;

/** Time without progress after which a Hello is resent while the connection is idle or streaming, ms. */
export const IDLE_HELLO_MS = 10_000;

/**
 * Delay before an announced block that has not arrived is requested by a Plumtree graft, ms. It allows for the block
 * travelling more hops than its announcement, and doubles with each attempt up to the maximum.
 */
export const GRAFT_AFTER_MS = 250;
export const GRAFT_AFTER_MAX_MS = 4_000;

/**
 * Minimum time between two block announcements to one peer, ms. Two peers that both receive blocks from the leader need
 * no announcements.
 */
export const ANNOUNCE_INTERVAL_MS = 50;
/**
 * Time after a change of the broadcast tree during which announcements and certificates are not throttled, ms, because
 * they rebuild the tree.
 */
export const LINKS_SETTLE_MS = 1_000;

/** Time after which a missing block is requested again, ms. */
export const REQUEST_RETRY_MS = 2_000;
/**
 * Time after which a stalled connection requests the same block again, ms. A slow link needs this long for the largest
 * block, so earlier retries would congest it permanently.
 */
export const STALL_RETRY_MS = 16_000;

/**
 * Maximum number of open single-block requests triggered by one peer. Missing ancestors are requested one at a time, so
 * an honest peer rarely triggers two. Disconnected peers share one quota.
 */
export const REQUESTS_PER_PEER = 16;
/**
 * Maximum number of block announcements, and of queued block requests, retained per peer. Enough for one view's branch.
 */
export const ANNOUNCED_BLOCKS_MAX = 128;
/**
 * Maximum number of open block requests of the consensus engine. The engine repeats any dropped request that it still
 * needs.
 */
export const ENGINE_REQUESTS_MAX = 256;
/** Maximum number of past requests retained per peer, so that a late response is not penalized as unrequested. */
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
  /**
   * Maximum number of blocks in a range. A range also ends when it reaches `rangeBytes`, but has at least one block.
   */
  readonly rangeBlocks: number;
  readonly rangeBytes: number;
  /**
   * Maximum number of ranges that were requested and are not in the ledger yet. Each takes at most `rangeBytes` and one
   * block.
   */
  readonly pullRanges: number;
  /** Maximum number of certificates in one page of a catch-up proof. Default: as many as a page can hold. */
  readonly proofSteps?: number;
}

export const SYNC_LIMITS: SyncLimits = {
  // Four times the blocks that a leader may have in flight, so that a live node does not start a range sync. Verifying
  // that many signatures takes 20 ms, less than starting and ending a range sync.
  farBehindBlocks: 256,
  rangeBlocks: 256,
  // A range of this size takes 3 ms to read and 10 ms to hash. Consensus messages are handled between ranges.
  rangeBytes: 512 * 1024,
  // These ranges total 32 MiB, or two seconds of execution, which keeps the ledger busy while a range is retried.
  pullRanges: 64,
};

/** Maximum number of ranges requested from one peer at once. Several allow transfer and processing to overlap. */
export const RANGES_PER_PEER = 3;

/**
 * Time after which a missing range is requested from another peer, ms. It is longer for a peer that was late before. The
 * same peer is asked again after the maximum at the latest.
 */
export const RANGE_TIMEOUT_MS = 2_000;
export const RANGE_TIMEOUT_MAX_MS = 16_000;

/**
 * Time without progress after which range sync abandons its target block, ms. Exceeds the longest range timeout. Each
 * response extends it in proportion to the data delivered, so a peer that trickles data cannot stall the node.
 */
export const ANCHOR_TIMEOUT_MS = 20_000;

/** Time for neighbours to offer their snapshots, ms. */
export const OFFER_WAIT_MS = 2_000;
/** Number of missing blocks from which a node asks for a snapshot before it has measured its replay. */
export const SNAPSHOT_SYNC_LAG_BLOCKS = 4_096;
/**
 * A node that lacks {@link SNAPSHOT_SYNC_LAG_BLOCKS} blocks syncs by snapshot, unless replay is estimated to be faster
 * by this much, ms.
 */
export const SNAPSHOT_SYNC_MARGIN_MS = 1_000;
/**
 * Minimum estimated time saving for snapshot sync when fewer than {@link SNAPSHOT_SYNC_LAG_BLOCKS} blocks are missing,
 * ms. It is high because peers may be unable to supply the skipped history later.
 */
export const SNAPSHOT_SYNC_MIN_GAIN_MS = 30_000;
/**
 * Minimum span of chain time that a snapshot must skip, per chunk, to be worth fetching, ms. Fetching and installing a
 * chunk takes a quarter of this time, and replaying the skipped blocks usually takes less.
 */
export const SKIP_PER_PART_MIN_MS = 200;
/**
 * Time for which all neighbours must have refused the next blocks before a node replaces its own chain by any snapshot,
 * ms. A neighbour that connects later may have them.
 */
export const BLOCKS_UNAVAILABLE_MS = 30_000;
/** Time after which a node that found no snapshot searches again, ms. */
export const SNAPSHOT_SYNC_RETRY_MS = 30_000;
/** Time without data for the chosen snapshot after which another snapshot is chosen, ms. */
export const SNAPSHOT_SYNC_STALL_MS = 60_000;
/** Maximum number of snapshot parts (1 MiB each) being requested or written at once: in total, and per neighbour. */
export const PARTS_IN_FLIGHT_MAX = 16;
export const PARTS_PER_PEER = 4;
/**
 * Time after which a missing snapshot part is requested from another neighbour, ms. It grows with each timeout of a
 * peer.
 */
export const PIECE_TIMEOUT_MS = 8_000;
export const PIECE_TIMEOUT_MAX_MS = 60_000;
/** Longest time until a missing part is requested from the same neighbour again, ms. It is well below `SNAPSHOT_SYNC_STALL_MS`. */
export const PIECE_LOST_MS = 32_000;

/** A range or snapshot part request counts as lost after this multiple of the peer's slowest response time. */
export const LOST_REQUEST_FACTOR = 4;

/**
 * Maximum number of unanswered requests per peer that are remembered. An answer to an older one counts as unrequested.
 */
export const UNANSWERED_MAX = 64;

/**
 * Time for which a peer that timed out is asked only if no other peer is available, ms. INVALID_DATA_PENALTY_MS applies
 * after invalid data.
 */
export const LATE_PENALTY_MS = 10_000;
export const INVALID_DATA_PENALTY_MS = 60_000;
/** Time for which a peer that did not have a range is not asked, ms. */
export const UNAVAILABLE_BACKOFF_MS = 5_000;

/**
 * Maximum number of waiting requests per peer. The oldest are dropped, because the peer has asked somebody else by
 * then.
 */
export const BULK_REQUESTS_MAX = 16;

/** Maximum bytes of ranges and snapshot parts queued for one peer and not yet sent by its link. */
export const BULK_BUDGET_BYTES = 4 * 1024 * 1024;

/** Maximum number of chunks of the Merkle tree of block ids that one replica step reads: 4,096 ids in total. */
export const HISTORY_CHUNKS_PER_STEP = 16;

/**
 * Rate limit for a peer's hello messages: the burst, and then one per HELLO_INTERVAL_MS. Limited because the answer is
 * larger than the hello.
 */
export const HELLO_BURST = 8;
export const HELLO_INTERVAL_MS = 250;

/** Number of blocks by which a node may lag and still count as live, because they are in transit. */
export const LIVE_LAG_BLOCKS = 3;
/** Age up to which a block of a live node may still wait for its certificate or for the disk, ms. */
export const LIVE_LAG_MS = 2_000;
/**
 * Maximum number of views by which a node advances beyond its newest certified view once Raft or VSR has ended [E3]. BFT
 * passes that many views in seconds.
 */
export const UNCERTIFIED_VIEWS_MAX = 4;
