/** Limits and timeouts of the replica. */
import { OFFER_WAIT_MS } from "../sync/constants.ts";

/**
 * Maximum number of transactions and execution time (ms) per replica step, so that consensus messages are handled in
 * between, however slow the application is.
 */
export const EXECUTION_SLICE_TRANSACTIONS = 1_000;
export const STEP_BUDGET_MS = 5;
/** Time after which a node that is still executing committed blocks moves its head to the block that it has reached, ms. */
export const HEAD_OVERDUE_MS = 1_000;
/**
 * Time after which a leader ends a block, ms, so that voters execute it while the leader builds the next. BLOCK_MAX_MS
 * applies instead while voters are still busy with earlier blocks, when smaller blocks would only add work.
 */
export const BLOCK_BUDGET_MS = 100;
export const BLOCK_MAX_MS = 500;
/**
 * A block with fewer execution steps than this may stay open longer, so that nodes short of CPU do not spend it on
 * votes for tiny blocks.
 */
export const BLOCK_STEPS_MIN = 2_000_000;

/**
 * Limits on the messages that await signature verification, per flow (one kind of traffic from one peer). A block
 * stream has at most 8 MiB in flight, so honest peers stay below them.
 */
export const SIGNATURE_QUEUE_LIMITS = { maxWaiting: 65_536, maxBytes: 32 * 1024 * 1024 };

/**
 * Number of signatures verified in one batch. SIGNATURE_CHECKS_MAX limits the checks in flight per flow (one kind of
 * traffic from one peer).
 */
export const SIGNATURE_BATCH_SIZE = 128;
export const SIGNATURE_CHECKS_MAX = 1_024;

/**
 * Memory limit for the queued frames of one flow (one kind of traffic from one peer). After reading is paused, up to 16
 * MiB of the flow-control window can still arrive.
 */
export const BACKLOG_BYTES = { own: 20 * 1024 * 1024, relayed: 7 * 1024 * 1024 } as const;
/**
 * Memory limit for all queued frames of one connection. A faulty member can fill eight of an honest relay's queues, and
 * capacity still remains for other traffic.
 */
export const LINK_BACKLOG_BYTES = 64 * 1024 * 1024;
/**
 * Pause between two steps that process the queued frames of rate-limited peers, ms, so that all floods together take at
 * most half of the time.
 */
export const BACKLOG_INTERVAL_MS = STEP_BUDGET_MS;

/** Maximum number of pending linearizable reads on this node. Further reads are refused at once. */
export const READS_MAX = 10_000;
/** Maximum number of nodes whose read index request may wait at this leader. Others have to retry. */
export const READ_REQUESTERS_MAX = 1_000;
/**
 * Time that a linearizable read waits for a leader and for the local state to catch up, ms. Most elections take less.
 */
export const READ_TIMEOUT_MS = 3_000;
/** Time after which an unanswered read index request is repeated, ms. */
export const READ_RETRY_MS = 250;
/**
 * Minimum interval between read requests to all BFT producers, ms. QUORUM_READ_OVERLAP_MS applies while an earlier
 * request is unanswered.
 */
export const QUORUM_READ_INTERVAL_MS = 5;
export const QUORUM_READ_OVERLAP_MS = 50;

/**
 * Maximum wait of a stopping node, in election timeouts: two to transfer leadership, and two for its pending
 * transactions.
 */
export const SHUTDOWN_TIMEOUTS = 4;

/** Tolerance for wrong clocks in the check that a submitted transaction does not expire too late, ms. */
export const EXPIRY_SLACK_MS = 1_000;

/** Number of blocks by which a node may lag and still count as live, because they are in transit. */
export const LIVE_LAG_BLOCKS = 3;

/**
 * Time for which the write of the irreversible height waits to be batched with another write, ms. A node that is killed
 * meanwhile learns the height again from its peers.
 */
export const IRREVERSIBLE_DELAY_MS = 100;
/** Batching delay for the write of the irreversible height while the engine waits for it, ms. */
export const AWAITED_RECORD_DELAY_MS = 5;

/** Minimum interval between certificate broadcasts that are not urgent, ms. */
export const CERTIFICATE_INTERVAL_MS = 20;

/** Time for which irreversible blocks are batched before they are written to the state database, ms. */
export const FLUSH_DELAY_MS = 100;
/** Number of unflushed transactions at which irreversible blocks are written to the state database without delay. */
export const FLUSH_TRANSACTIONS = 5_000;

/**
 * Maximum number of outstanding disk writes during range sync. Several are allowed, so that execution and writes
 * overlap.
 */
export const PULL_PERSISTS_MAX = 8;

/** Minimum gap in the block stream that is fetched in ranges. Fewer blocks are requested one by one. */
export const GAP_MIN_BLOCKS = 16;

/**
 * Maximum number and size of outstanding writes: some seconds of the busiest chain. Beyond that the disk is full or
 * broken, and blocks must not pile up in memory.
 */
export const OUTSTANDING_PERSISTS_MAX = 2_048;
export const OUTSTANDING_BYTES_MAX = 256 * 1024 * 1024;
/** Time after which a write that has not ended counts as stuck, ms. */
export const DISK_STUCK_MS = 30_000;

/** Fault scores at which a non-producer peer is disconnected, and at which any peer is throttled. */
export const SCORE_DISCONNECT = 100;
export const SCORE_THROTTLE = 50;
/** Interval within which all flooding faults of the same class count as one in a peer's score, ms. */
export const FLOOD_FAULT_INTERVAL_MS = 10;
/** Half-life of a peer's fault score, ms. Ten minor faults in a minute are tolerated, a hundred are not. */
export const SCORE_HALF_LIFE_MS = 30_000;
/** Maximum number of peers whose score is remembered. It is far above the number of links. */
export const SCORED_PEERS_MAX = 4_096;

/**
 * Interval at which all evidence of misbehaviour is resent to neighbours, ms. A neighbour may have dropped it because
 * it did not know the accused producer, or was overloaded.
 */
export const EVIDENCE_RESEND_MS = 10_000;

/** Interval at which all signed roots of snapshots are sent to the neighbours again, ms, in case one was lost. */
export const ROOT_RESEND_MS = 20_000;
/** Time that neighbours get to prove their chains before a node that is far behind chooses one, ms. */
export const CHAIN_PROOF_WAIT_MS = OFFER_WAIT_MS;
/**
 * Maximum number of views by which a node advances beyond its newest certified view while it may have missed an engine
 * switch from Raft or VSR [E3]. Short outages stay below this limit, and BFT passes that many views in seconds.
 */
export const UNCERTIFIED_VIEWS_MAX = 4;
/**
 * Extra time that a neighbour gets to finish its chain proof, for each producer change in the pages received so far,
 * ms.
 */
export const PROOF_WAIT_PER_CHANGE_MS = 100;
/**
 * Maximum number of producer changes, beyond those in the best complete chain proof, that extend an unfinished proof's
 * deadline.
 */
export const PROOF_EXTRA_CHANGES_MAX = 256;
/** Time after which a neighbour that has not proven its chain is asked again, ms; it doubles with each attempt. */
export const PROOF_RETRY_MS = 3_000;
export const PROOF_RETRY_MAX_MS = 30_000;
/**
 * Initial and maximum time for which a neighbour ranks last after its chain was unavailable, ms, and the maximum number
 * of such neighbours that are remembered.
 */
export const UNFETCHABLE_PENALTY_MS = 60_000;
export const UNFETCHABLE_PENALTY_MAX_MS = 3_600_000;
export const UNFETCHABLE_MAX = 256;
/** Maximum number of concurrent ancestor lookups, and the interval at which a request is repeated, ms. */
export const ANCESTOR_LOOKUPS_MAX = 64;
export const ANCESTOR_RETRY_MS = 5_000;
/** Time for which a node whose state has diverged searches for the differing snapshot chunk before it halts, ms. */
export const STATE_DIFF_TIMEOUT_MS = 2_000;
/**
 * Minimum interval between verified snapshot roots of one producer, ms. Honest producers need minutes for a snapshot.
 */
export const ROOT_CHECK_INTERVAL_MS = 500;

/**
 * Number of duplicate messages that a peer may send beyond an allowance that grows with each new message. Some
 * duplicates are normal when a connection is new or the broadcast tree changes.
 */
export const EXCESS_DUPLICATES_MAX = 512;

/** Time between two log lines about faults of the same producer, ms. */
export const FAULT_LOG_INTERVAL_MS = 10_000;

/** Interval at which a producer announces its presence, ms. This costs some hundred bytes per producer and link. */
export const PRESENCE_INTERVAL_MS = 3_000;
/** Time without a signed message after which a producer counts as faulty, ms: three missed presence announcements. */
export const SILENT_AFTER_MS = 10_000;
/** Interval at which silent producers are looked for, ms. */
export const SILENCE_CHECK_INTERVAL_MS = 1_000;
/**
 * Maximum difference between the local time and the timestamp of a producer's liveness announcement, ms. Beyond it the
 * message may be a replay.
 */
export const NOTICE_SKEW_MAX_MS = 60_000;

/** Time for which a producer's clock reading stays valid, ms: four presence intervals. */
export const CLOCK_READING_TTL_MS = 12_000;
/** Window in which the least delayed message is chosen to estimate a producer's clock, ms. */
export const CLOCK_SAMPLE_WINDOW_MS = 4_000;
/** Window over which the slowest disk write is tracked, ms. The previous window counts, too. */
export const DISK_LATENCY_WINDOW_MS = 30_000;

/** Difference from the cluster's agreed time at which this machine's clock is reported as wrong, ms. */
export const CLOCK_SKEW_WARN_MS = 1_000;
/** Time for which a clock must be wrong, or right again, before that is reported, ms. */
export const CLOCK_SKEW_DEBOUNCE_MS = 5_000;

/** Time after startup during which a producer announces its start on every new connection, ms. */
export const START_NOTICE_WINDOW_MS = 10_000;

/**
 * Default number of links that a node dials. An attacker isolates the node only if all of them lead to its machines.
 */
export const OUTBOUND_PEERS = 8;
/**
 * Rate limit for checks of one neighbour's address records: the burst, enough for a full message, and the rate per
 * second.
 */
export const ADDRESS_RECORD_BURST = 128;
export const ADDRESS_RECORDS_PER_SECOND = 1;
/** Interval at which one neighbour is sent known peer addresses, ms. ADDRESS_GOSSIP_RECORDS is the number sent. */
export const ADDRESS_GOSSIP_INTERVAL_MS = 30_000;
export const ADDRESS_GOSSIP_RECORDS = 16;
/** Number of neighbours that get the address of a new neighbour at once. */
export const NEW_ADDRESS_FANOUT = 4;
/** Known addresses are written to disk this long after a change, and at most this often, ms. */
export const ADDRESS_SAVE_INTERVAL_MS = 5_000;

/** Maximum number of deferred blocks whose senders are remembered. */
export const DEFERRED_BLOCKS_MAX = 1024;

/**
 * Timer delay above which the process counts as suspended rather than busy, ms. A suspension implies no load on other
 * producers, so it does not extend their timeouts.
 */
export const SUSPENDED_MS = 30_000;
