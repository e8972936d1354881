/** Bounds and times of the replica. */
import { OFFERS_AWAITED_MS } from "../sync/constants.ts";

/**
 * Transactions executed in one step, and the time after which a step executes no more, ms. So consensus messages are
 * handled in between, however much an application does in a transaction.
 */
export const EXECUTION_SLICE_TRANSACTIONS = 1_000;
export const STEP_MS = 5;
/** Time after which a node that is still executing committed blocks moves its head to the block that it has reached, ms. */
export const HEAD_OVERDUE_MS = 1_000;
/**
 * Time after which a leader ends a block and begins the next, ms. The others execute it before they acknowledge it, and
 * meanwhile the leader executes the next. While they are still busy with earlier blocks, a block may take longer: smaller
 * ones would only make more work.
 */
export const BLOCK_MS = 100;
export const BLOCK_MAX_MS = 500;

/**
 * Messages of one flow that may wait for a check of their signatures. A stream's budget is 8 MiB, so honest
 * peers stay below.
 */
export const GATE_BOUNDS = { maxWaiting: 65_536, maxBytes: 32 * 1024 * 1024 };

/** Signatures that are paid for and checked together, and those of one flow in check at which its next batch waits. */
export const CHECKS_A_BATCH = 128;
export const CHECKS_MAX = 1_024;

/** Memory for the unread frames of one flow. A paused lane can still deliver its window of up to 16 MiB. */
export const BACKLOG_BYTES = { own: 20 * 1024 * 1024, relayed: 7 * 1024 * 1024 } as const;
/** The same for all flows of a link. A faulty member can fill eight of an honest relay, and room is left for the others. */
export const LINK_BACKLOG_BYTES = 64 * 1024 * 1024;
/** Pause between two steps for waiting flows, ms. So all floods together leave half of the time, even on an idle chain. */
export const BACKLOG_EVERY_MS = STEP_MS;

/** Linearizable reads of this node that may wait. Further ones are refused at once. */
export const READS_MAX = 10_000;
/** Nodes whose question may wait at this leader, neighbours or not. Others have to ask again. */
export const READ_ASKERS_MAX = 1_000;
/** Time that a read waits for a leader and for this node's state, ms. Most elections take less. */
export const READ_PATIENCE_MS = 3_000;
/** Time after which an unanswered question is repeated, ms. */
export const READ_ASK_AGAIN_MS = 250;
/** Minimum time between two questions to all BFT producers, and the same while an earlier one is open, ms. */
export const READ_QUESTION_EVERY_MS = 5;
export const READ_QUESTION_OVERLAP_MS = 50;

/**
 * Election timeouts that a stopping node waits at most: two to hand over its lead, two for the transactions that it
 * has.
 */
export const HAND_OVER_TIMEOUTS = 4;

/** Tolerance for wrong clocks in the check that a submitted transaction does not expire too late, ms. */
export const EXPIRY_SLACK_MS = 1_000;

/** Blocks that a live node may be behind what it knows of others: those are on their way. */
export const LIVE_LAG_BLOCKS = 3;

/**
 * Time that the record of the irreversible block waits for another write to go with, ms. A node that is killed meanwhile
 * learns it again from the others.
 */
export const IRREVERSIBLE_DELAY_MS = 100;
/** The same while the engine waits for the record, ms. */
export const AWAITED_RECORD_DELAY_MS = 5;

/** Time between two certificates for which nobody waits, ms. */
export const CERTIFICATES_EVERY_MS = 20;

/** Time that irreversible blocks wait for more before they go to the state database together, ms. */
export const FLUSH_DELAY_MS = 100;
/** Waiting transactions at which irreversible blocks go to the state database at once. */
export const FLUSH_TRANSACTIONS = 5_000;

/**
 * Writes of a pull that may wait for the disk, each of some ranges. With several, the next blocks to execute are on
 * their way already.
 */
export const PULL_PERSISTS_MAX = 8;

/** Blocks that a node must lack because it dropped them before it asks for ranges. Fewer are asked for one by one. */
export const GAP_BLOCKS = 16;

/**
 * Writes that may be outstanding, and their bytes: some seconds of the busiest chain. With more than that the disk is
 * full or broken, and blocks must not pile up in memory.
 */
export const OUTSTANDING_PERSISTS_MAX = 2_048;
export const OUTSTANDING_BYTES_MAX = 256 * 1024 * 1024;
/** Time after which a write that has not ended counts as stuck, ms. */
export const DISK_STUCK_MS = 30_000;

/** Score of faults at which a peer that is not a producer loses its link, and at which any peer is slowed. */
export const SCORE_BOUND = 100;
export const SCORE_SLOW = 50;
/** Interval in which a flood of one class counts as one fault, ms. */
export const FLOOD_FAULT_EVERY_MS = 10;
/** Time in which a score halves, ms. Ten honest slips in a minute are forgiven, a hundred are not. */
export const SCORE_HALF_LIFE_MS = 30_000;
/** Peers whose score is kept: some hundred times as many as have a link. */
export const SCORED_PEERS_MAX = 4_096;

/**
 * Interval at which all evidence is sent to the neighbours again, ms. A neighbour may have missed it because it did not know
 * the accused, or had too much to check.
 */
export const EVIDENCE_EVERY_MS = 10_000;

/** Interval at which all signed roots of snapshots are sent to the neighbours again, ms, in case one was lost. */
export const ROOTS_REPEATED_EVERY_MS = 20_000;
/**
 * Time that neighbours have to show their chains before a node that is far behind believes one, ms: as much as for offers of
 * snapshots.
 */
export const CHAINS_HEARD_MS = OFFERS_AWAITED_MS;
/**
 * Views above the newest certified one that a node follows while it may have missed the end of Raft or VSR [E3]. Short
 * faults stay below it, and BFT passes as many views within some seconds.
 */
export const DOUBTED_ABOVE_VIEWS = 4;
/** Time that each proven change of the producers earns a neighbour for the rest of its proof, ms. */
export const CHANGE_AWAITED_MS = 100;
/** Number of changes beyond those of the best whole proof that still earn time. */
export const CHANGES_AWAITED_BEYOND = 256;
/** Time after which a neighbour that has not proven its chain is asked again, ms; it doubles with each attempt. */
export const PROOF_AGAIN_MS = 3_000;
export const PROOF_AGAIN_MAX_MS = 30_000;
/**
 * Time for which a neighbour is believed last after nobody gave the blocks of its chain, ms. It doubles each time, up to the
 * second value. At most so many neighbours are remembered.
 */
export const UNFETCHABLE_SHUN_MS = 60_000;
export const UNFETCHABLE_SHUN_MAX_MS = 3_600_000;
export const UNFETCHABLE_MAX = 256;
/**
 * Most past blocks that neighbours are asked to prove at the same time, and the interval at which a question is
 * repeated, ms.
 */
export const PAST_BLOCKS_MAX = 64;
export const PAST_BLOCK_ASKED_EVERY_MS = 5_000;
/** Time for which a node with a wrong state looks for the part that differs before it halts, ms. */
export const DIFFERENCE_AWAITED_MS = 2_000;
/** Least time between two roots of one producer that are checked, ms. Honest producers need minutes for a snapshot. */
export const ROOT_NEWS_EVERY_MS = 500;

/**
 * Known messages that a peer may send beyond those that news explains. Some come twice when a link is new or the
 * trees change.
 */
export const DUPLICATES_BEYOND_REASON = 512;

/** Time between two log lines about faults of the same producer, ms. */
export const FAULT_REPORT_EVERY_MS = 10_000;

/** Interval at which a producer announces its presence, ms. This costs some hundred bytes per producer and link. */
export const PRESENCE_EVERY_MS = 3_000;
/** A producer of which no signed message came for this time is faulty, ms: three of its notices are lost or late. */
export const SILENT_AFTER_MS = 10_000;
/** Interval at which silent producers are looked for, ms. */
export const WATCH_EVERY_MS = 1_000;
/** Most difference between a notice's time and the time here, ms. Beyond it the notice may be a replay. */
export const NOTICE_NEAR_MS = 60_000;

/** Time for which a producer's clock is known after it was heard, ms: that of four notices. */
export const CLOCK_KNOWN_MS = 12_000;
/** Period whose least late message tells a producer's clock, ms. */
export const CLOCK_BEST_OF_MS = 4_000;
/** Period for which the slowest write counts, ms. It counts in the next period, too. */
export const DISK_KNOWN_MS = 30_000;

/** Difference from the common time at which this machine's clock is reported as wrong, ms. */
export const CLOCK_OFF_MS = 1_000;
/** Time for which a clock must be wrong, or right again, before that is reported, ms. */
export const CLOCK_OFF_LASTS_MS = 5_000;

/** Time after its start in which a producer announces that start on every new link, ms. */
export const STARTING_ANNOUNCED_MS = 10_000;

/**
 * Default number of links that a node dials. An attacker isolates the node only if all of them lead to its machines.
 */
export const OUTBOUND_PEERS = 8;
/** Address records of one neighbour that are checked: at once, enough for a full message, and per second. */
export const RECORDS_AT_ONCE = 128;
export const RECORDS_A_SECOND = 1;
/** Interval at which one neighbour is sent some known addresses, ms, and their number. */
export const ADDRESSES_TOLD_EVERY_MS = 30_000;
export const RECORDS_NOW_AND_THEN = 16;
/** Number of neighbours that get the address of a new neighbour at once. */
export const TOLD_OF_NEWCOMER = 4;
/** Known addresses are written to disk this long after a change, and at most this often, ms. */
export const ADDRESSES_KEPT_EVERY_MS = 5_000;

/** Blocks that could not enter the ledger at once and whose senders are remembered. */
export const SENDERS_OF_BLOCKS_MAX = 1024;

/**
 * Delay of a timer from which the process counts as suspended, and not as busy, ms. That says nothing about the load of the
 * other producers, so they get no more time for it.
 */
export const SUSPENDED_MS = 30_000;
