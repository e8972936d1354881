/**
 * Oracle 7: no queue, buffer or cache exceeds its bound. Protocols declare their own bounds, and this file has those of
 * ledger, transport and inbox. A reported size without a bound is also a violation.
 */
import { BLOCK_MAX_BYTES } from "../../../chain/block/block.ts";
import { HARD_LIMITS, ORPHAN_MAX_BYTES, ORPHANS_MAX, UNFLUSHED_MAX_TRANSACTIONS } from "../../../chain/constants.ts";
import { type ConsensusSettings, WINDOW_BLOCKS } from "../../../consensus/constants.ts";
import { OUTSTANDING_PERSISTS_MAX } from "../../../consensus/protocol/stepEffects.ts";
import { LINK_BACKLOG_BYTES } from "../../../consensus/replica/inbox/frameBacklog.ts";
import { SIGNATURE_QUEUE_LIMITS } from "../../../consensus/replica/inbox/inbox.ts";
import { FLOWS } from "../../../consensus/peers/peerWorkLimiter.ts";
import type { SyncLimits } from "../../../consensus/sync/constants.ts";
import { AWAITED_MAX, CACHE_MAX_BYTES, CACHED_MESSAGES_MAX } from "../../../net/transport/broadcastTree.ts";
import { RETURN_PATHS_MAX } from "../../../net/transport/constants.ts";
import { ARRIVALS_MAX } from "../../../net/transport/plumtreeLinks.ts";
import { FRAME_BYTES, type Lane } from "../../../net/types.ts";
import { RuleBroken } from "../violation.ts";
import { BOUNDS } from "../../../consensus/replica/protocols.ts";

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
  const scale = { settings, limits, peers, producers };
  return {
    ...Object.fromEntries(BOUNDS.map(([name, { max }]) => [name, typeof max === "number" ? max : max(scale)])),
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
    arrivals: ARRIVALS_MAX,
    broadcastsAwaited: AWAITED_MAX,
    broadcastsKept: CACHED_MESSAGES_MAX,
    broadcastBytesKept: CACHE_MAX_BYTES,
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
