/** Limits and default settings of consensus. */

/** Default and maximum number of uncommitted blocks that a leader has in flight (`windowBlocks`). */
export const WINDOW_BLOCKS = 64;

/** Settings that an operator can change. All engines use them. */
export interface ConsensusSettings {
  readonly heartbeatMs: number;
  /** Minimum election timeout, ms. Each timeout is drawn at random, up to (1 + electionSpread) times the minimum. */
  readonly electionTimeoutMs: number;
  /** BFT: time of work in a leader's turn, or half of it for metered code, ms. The voters' deadline follows from it. */
  readonly viewTimeoutMs: number;
  /** BFT: a leader ends its view early after producing this many blocks, or after working for this many ms. */
  readonly tenureBlocks: number;
  readonly tenureMs: number;
  /**
   * Random part of the election timeouts, as a share of the minimum. Raft's authors recommend 1. Only the experiments
   * that repeat the figures of their paper use other values.
   */
  readonly electionSpread: number;
  /** Maximum random delay of a pre-vote after the link to the leader broke, ms. */
  readonly brokenLinkJitterMs: number;
  /** Maximum number of uncommitted blocks that a leader has in flight. */
  readonly windowBlocks: number;
  /** Time to wait for more transactions while one block is in flight, ms. 0: a small block never waits. */
  readonly batchDelayMs: number;
  /** Age of the newest block at which a leader makes an empty block, ms; 0: never. */
  readonly idleBlockMs: number;
  /** A block is full when it reaches one of these limits, or a limit set in the genesis. */
  readonly blockBytes: number;
  readonly blockTransactions: number;
  readonly mempoolBytes: number;
  readonly mempoolTransactions: number;
}

export const CONSENSUS_DEFAULTS: ConsensusSettings = {
  heartbeatMs: 100,
  electionTimeoutMs: 300,
  viewTimeoutMs: 1_000,
  tenureBlocks: 10_000,
  tenureMs: 600_000,
  electionSpread: 1,
  brokenLinkJitterMs: 50,
  windowBlocks: WINDOW_BLOCKS,
  batchDelayMs: 5,
  idleBlockMs: 0,
  blockBytes: 1024 * 1024,
  blockTransactions: 10_000,
  mempoolBytes: 64 * 1024 * 1024,
  mempoolTransactions: 100_000,
};

/** Factor by which a timeout grows after each failed attempt. Progress resets it. */
export const TIMEOUT_GROWTH = 1.5;
export const TIMEOUT_GROWTH_MAX = 8;

/** Least number of election timeouts after which a leader steps down if no majority answers. */
export const LEADER_SILENCE_TIMEOUTS = 2;

/**
 * An idle leader sends only every third heartbeat, but at least one per election timeout. It counts as idle
 * `IDLE_AFTER_MS` after its last block or read. Followers assume idleness earlier, so they never expect a skipped
 * heartbeat.
 */
export const IDLE_HEARTBEATS = 3;
export const IDLE_AFTER_MS = 3_000;
export const IDLE_EXPECTED_AFTER_MS = 1_500;

/** Returns the time by which an idle leader lengthens its heartbeat interval, ms. */
export function computeIdleHeartbeatExtraMs({ heartbeatMs, electionTimeoutMs }: ConsensusSettings): number {
  return Math.max(0, Math.min(IDLE_HEARTBEATS * heartbeatMs, electionTimeoutMs) - heartbeatMs);
}

/** Least number of election timeouts after which a leader steps down if none of its blocks is committed. */
export const LEADER_STALL_TIMEOUTS = 20;

/** Minimum time between two heartbeat rounds for linearizable reads, ms. Many reads share one round. */
export const READ_ROUND_INTERVAL_MS = 2;

/**
 * Maximum increase of the timestamp between two blocks while block times are ahead of the clocks, ms. A greater step
 * could expire the transactions that have just arrived. BFT voters enforce it, because a Byzantine leader could use
 * voters that were offline when the last block was prepared.
 */
export const AHEAD_TIME_STEP_MAX_MS = 250;

/** Time after which a waiting transaction is forwarded to the leader again, ms. */
export const FORWARD_RETRY_MS = 2_000;

/** Maximum size of the transactions in one forwarded message. */
export const FORWARD_MAX_BYTES = 256 * 1024;

/**
 * Maximum number of buffered votes per signer whose block has not arrived: a prepare and a commit for eight times
 * `WINDOW_BLOCKS` blocks.
 */
export const EARLY_VOTES_MAX = 1_024;
/**
 * Time for which a vote that arrived before its block is buffered, ms. If the block arrives later, the vote is resent
 * with it.
 */
export const EARLY_VOTE_TTL_MS = 10_000;

/**
 * Returns the highest view or incarnation that a node takes from a single peer. The node raises these numbers, so its
 * peers would refuse what it makes of a fixed maximum. This ceiling rises faster than nodes count, and lies between all
 * timestamps and `VIEW_MAX` until the year 6400.
 * @param now time in ms that no peer can influence
 */
export function computeCounterCeiling(now: number): number {
  return 2 ** 47 + now;
}

/** Difference from the cluster's agreed time at which this machine's clock is reported as wrong, ms. */
export const CLOCK_SKEW_WARN_MS = 1_000;
/**
 * Default number of links that a node dials. An attacker isolates the node only if all of them lead to its machines.
 */
export const OUTBOUND_PEERS = 8;

/** Number of execution steps from which a check or an execution counts as slow. */
export const SLOW_STEPS = 10_000_000;

/**
 * The shared payer account for followers that no producer has admitted, and for relayed messages whose source is not
 * authenticated.
 */
export const ANONYMOUS_PAYER = "unproven";

/**
 * Number of views with uncommitted blocks at which a leader opens a further view only once a quorum has caught up. Set
 * above what ordinary faults cause, because the Hello exchange that confirms the catch-up can take several seconds.
 */
export const UNCOMMITTED_VIEWS_MAX = 8;
