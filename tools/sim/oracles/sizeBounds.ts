/**
 * Oracle 7: no queue, buffer or cache exceeds its bound. A reported size without a bound in this file is also a
 * violation.
 */
import { PAGE_MAX_BYTES } from "../../../chain/history/historyPage.ts";
import { WAITING_CERTIFICATES_MAX } from "../../../consensus/finalityTracker.ts";
import { BLOCK_MAX_BYTES } from "../../../chain/block/block.ts";
import { HARD_LIMITS, ORPHAN_MAX_BYTES, ORPHANS_MAX, UNFLUSHED_MAX_TRANSACTIONS } from "../../../chain/constants.ts";
import {
  type ConsensusSettings,
  EARLY_VOTES_MAX,
  WINDOW_BLOCKS,
  OUTBOUND_PEERS,
} from "../../../consensus/constants.ts";
import { SUSPECTS_MAX } from "../../../consensus/mempool/disputedTransactions.ts";
import { SCORED_PEERS_MAX } from "../../../consensus/peers/peerScore.ts";
import { OUTSTANDING_PERSISTS_MAX } from "../../../consensus/protocol/stepEffects.ts";
import { READ_REQUESTERS_MAX, READ_TIMEOUT_MS, READS_MAX } from "../../../consensus/reads/linearizableReads.ts";
import { QUORUM_READ_OVERLAP_MS } from "../../../consensus/reads/quorumReads.ts";
import { LINK_BACKLOG_BYTES } from "../../../consensus/replica/inbox/frameBacklog.ts";
import { SIGNATURE_QUEUE_LIMITS } from "../../../consensus/replica/inbox/inbox.ts";
import { BAD_RANGES_MAX } from "../../../consensus/sync/catchUp/signatureRepair.ts";
import { TRANSACTION_CACHE_SIZE } from "../../../consensus/mempool/verifiedTransactions.ts";
import { FLOWS } from "../../../consensus/peers/peerWorkLimiter.ts";
import { EVIDENCE_PER_PRODUCER } from "../../../consensus/peers/evidenceStore.ts";
import {
  BULK_REQUESTS_MAX,
  PARTS_IN_FLIGHT_MAX,
  REQUESTS_PER_PEER,
  type SyncLimits,
  ENGINE_REQUESTS_MAX,
} from "../../../consensus/sync/constants.ts";
import { AWAITED_MAX, CACHE_MAX_BYTES, CACHED_MESSAGES_MAX } from "../../../net/transport/broadcastTree.ts";
import { ADDRESS_BOOK_MAX, RETURN_PATHS_MAX, EVICTED_FOLLOWERS_MAX } from "../../../net/transport/constants.ts";
import { ARRIVALS_MAX } from "../../../net/transport/plumtreeLinks.ts";
import { FRAME_BYTES, type Lane } from "../../../net/types.ts";
import { RuleBroken } from "../violation.ts";
import { CODE_FILES_MAX } from "../../../consensus/gossip/codeExchange.ts";
import { PAST_PROPOSALS_MAX, PROPOSALS_PER_PRODUCER } from "../../../consensus/gossip/storedProposals.ts";
import { FOLLOWER_REPORTS_MAX } from "../../../consensus/gossip/healthReports.ts";
import { NODES_MAX, RECIPIENTS_MAX } from "../../../chain/documents/records.ts";
import { SEARCHES_MAX } from "../../../consensus/documents/documentCopyFinder.ts";
import { OPEN_REQUEST_LIMITS } from "../../../consensus/documents/exchange.ts";
import { TRANSFER_LIMITS } from "../../../consensus/documents/fetcher.ts";
import { READ_TASKS_MAX } from "../../../consensus/documents/documentStorageManager.ts";

/** Maximum number of simultaneous forks in a run. Each view may leave one fork of at most WINDOW_BLOCKS blocks. */
const BRANCHES_MAX = 32;
/**
 * Number of outstanding disk writes allowed above OUTSTANDING_PERSISTS_MAX, for blocks accepted before that limit was
 * reached and for the resulting vote records.
 */
const EXTRA_PERSISTS_MAX = 512;

/**
 * Leaf cache size of a simulated node's state tree, bytes. It fits only two or three leaves, so leaves are often
 * reloaded.
 */
export const SIMULATED_TREE_BYTES = 4_000;

export type Sizes = Readonly<Record<string, number>>;

export function computeSizeBounds(
  settings: ConsensusSettings,
  limits: SyncLimits,
  peers: number,
  producers: number,
  duplicateWindowCount: number,
): Sizes {
  // Bound on the total number of blocks in memory, under any engine and any faults, including synced irreversible
  // blocks that are not in chain.db yet. `guarantees/resources.ts` checks a much lower bound for the blocks that a
  // Byzantine node can add under BFT.
  const blocks = BRANCHES_MAX * WINDOW_BLOCKS + OUTSTANDING_PERSISTS_MAX;
  return {
    blocks,
    blockBytes: blocks * BLOCK_MAX_BYTES,
    orphans: ORPHANS_MAX,
    orphanBytes: ORPHAN_MAX_BYTES,
    unflushedTransactions: UNFLUSHED_MAX_TRANSACTIONS + WINDOW_BLOCKS * HARD_LIMITS.blockTransactions,
    overlayKeys: UNFLUSHED_MAX_TRANSACTIONS,
    // Add an allowance per transaction, because an executing block pins the state tree leaves that it changes. The
    // allowance assumes the workload's short keys.
    treeBytes: 2 * SIMULATED_TREE_BYTES + HARD_LIMITS.blockTransactions * 2_048,
    // Twice the limit, because the limit counts from the head block, but ids leave the duplicate window only when a
    // block is irreversible.
    windowCount: 2 * duplicateWindowCount,
    held: 0,
    gateWaiting: Object.keys(FLOWS).length * peers * SIGNATURE_QUEUE_LIMITS.maxWaiting,
    backlogBytes: peers * LINK_BACKLOG_BYTES,
    verifiedTransactions: 2 * TRANSACTION_CACHE_SIZE,
    workAccounts: producers + 1,
    earlyCertificates: peers + WAITING_CERTIFICATES_MAX,
    // Add one extra per-peer limit, which the block requests to all disconnected peers share.
    blockRequests: (peers + 1) * REQUESTS_PER_PEER + ENGINE_REQUESTS_MAX,
    // Add one, because a syncing node requests the first block range even when the limit is reached.
    pullRanges: limits.pullRanges + 1,
    rangeRequests: peers * BULK_REQUESTS_MAX,
    mempoolCount: settings.mempoolTransactions,
    mempoolBytes: settings.mempoolBytes,
    suspectedTransactions: SUSPECTS_MAX,
    reads: READS_MAX,
    earlyVotes: producers * EARLY_VOTES_MAX,
    arrivals: ARRIVALS_MAX,
    broadcastsAwaited: AWAITED_MAX,
    broadcastsKept: CACHED_MESSAGES_MAX,
    broadcastBytesKept: CACHE_MAX_BYTES,
    evidence: producers * EVIDENCE_PER_PRODUCER,
    snapshotRoots: producers,
    historyPageBytes: PAGE_MAX_BYTES,
    snapshotParts: PARTS_IN_FLIGHT_MAX,
    spoiledRuns: BAD_RANGES_MAX,
    scoredPeers: SCORED_PEERS_MAX,
    reports: producers + FOLLOWER_REPORTS_MAX,
    // Twice the per-producer limit, because a node whose chain a crash has rolled back also retains the proposals for
    // the producer set that it had reached.
    proposals: 2 * producers * PROPOSALS_PER_PRODUCER + PAST_PROPOSALS_MAX,
    codeRequests: peers * CODE_FILES_MAX,
    // Covers the chunk requests of all transfers, plus two probes per storing node in each search for a document's
    // copies.
    documentQuestions: TRANSFER_LIMITS.all * TRANSFER_LIMITS.pieces + 2 * SEARCHES_MAX * RECIPIENTS_MAX * NODES_MAX,
    documentRequests: peers * peers * OPEN_REQUEST_LIMITS.perLink,
    documentTasks: READ_TASKS_MAX + TRANSFER_LIMITS.all * (TRANSFER_LIMITS.pieces + 1) + 1,
    documentTransfers: TRANSFER_LIMITS.all,
    addressBook: ADDRESS_BOOK_MAX,
    // Bounds the nodes that are being dialed plus those with an established outbound link.
    addressesDialed: OUTBOUND_PEERS,
    producersSpared: producers,
    followersSentAway: EVICTED_FOLLOWERS_MAX,
    readQuestions: READ_TIMEOUT_MS / QUORUM_READ_OVERLAP_MS + 1,
    readAskers: READ_REQUESTERS_MAX,
    routes: producers * peers,
    seqnoRequests: producers,
    returnPaths: RETURN_PATHS_MAX,
    persistOutstanding: OUTSTANDING_PERSISTS_MAX + EXTRA_PERSISTS_MAX,
  };
}

/** Returns `bounds` with `windowCount` raised, if needed, to cover another value of the duplicate window's limit. */
export function raiseDuplicateWindowBound(bounds: Sizes, duplicateWindowCount: number): Sizes {
  return { ...bounds, windowCount: Math.max(bounds["windowCount"] ?? 0, 2 * duplicateWindowCount) };
}

export function assertSizesWithinBounds(node: number, sizes: Sizes, bounds: Sizes): void {
  for (const [name, size] of Object.entries(sizes)) {
    const bound = bounds[name];
    if (bound === undefined) throw new RuleBroken("bounds", "every size has a bound", name, [node]);
    if (size > bound)
      throw new RuleBroken("bounds", "no queue, buffer or cache exceeds its bound", `${name}: ${size} > ${bound}`, [
        node,
      ]);
  }
}

/**
 * Checks that an outgoing frame is within the size limit of its channel (lane). A real link throws for a larger frame.
 */
export function assertFrameFits(node: number, lane: Lane, parts: readonly Uint8Array[]): void {
  const bytes = parts.reduce((sum, { length }) => sum + length, 0);
  if (bytes > FRAME_BYTES[lane]) throw new RuleBroken("bounds", "a frame fits its lane", `${lane}: ${bytes}`, [node]);
}
