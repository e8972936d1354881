/**
 * The oracle for "ready": a follower that is ready or "synced" has the irreversible blocks that the chain had before it
 * started. Whatever its peers lack, it holds only a bounded number of those blocks as uncommitted.
 */
import { getMaxFaults } from "../../../consensus/bft/safetyRules.ts";
import { WINDOW_BLOCKS } from "../../../consensus/constants.ts";
import { computeHealth, type Health } from "../../../src/node/health/health.ts";
import { estimateChainHeight } from "../../../src/node/health/heightEstimate.ts";
import { RuleBroken } from "../violation.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";

/** The default of the setting `http.readyWithinBlocks`. */
const READY_WITHIN_BLOCKS = 10;

/** Returns what `/health/ready` would answer. */
export function isReady(node: SimulatedNode): boolean {
  return computeNodeHealth(node).notReadyBecause === undefined;
}

/** No neighbour counts as new, so the node gets no time to spare. */
function computeNodeHealth({ key, replica, timeMs }: SimulatedNode): Health {
  const status = replica.getStatus();
  const sets = replica.ledger.head.setsAfter;
  const byzantineCount = replica.engine === "bft" ? getMaxFaults(sets.current) : 0;
  const neighbours = status.peers.map(({ peer }) => ({ key: peer, isNew: false }));
  return computeHealth({
    self: key,
    engine: replica.engine,
    replica: status,
    sets,
    news: estimateChainHeight(replica.reports.all, sets.members, byzantineCount, neighbours),
    reached: new Set(replica.listRoutes().flatMap(({ producer, via }) => (via === undefined ? [] : producer))),
    notVoting: replica.reports.notVoting,
    getProducerName: () => "",
    awaited: [],
    refused: [],
    now: timeMs,
    lackingMs: 0,
    quietMs: 0,
    uncommittedMs: 0,
    diskMs: 0,
    readyWithinBlocks: READY_WITHIN_BLOCKS,
  });
}

/** @param height the chain's irreversible height when the node started */
export function assertReadyMeansCurrent(node: SimulatedNode, height: number): void {
  const { head, irreversible } = node.replica.ledger;
  if (irreversible.height + READY_WITHIN_BLOCKS >= height) return;
  const { notReadyBecause, sync } = computeNodeHealth(node);
  if (notReadyBecause !== undefined && sync.state !== "synced") return;
  const detail = `ready or synced at the irreversible height ${irreversible.height} of ${height}, with the head ${head.height}`;
  throw new RuleBroken("conduct", "a follower is ready only if its irreversible state is current", detail, [
    node.index,
  ]);
}

export function assertUncommittedBounded({ index, replica }: SimulatedNode, farBehindBlocks: number): void {
  const count = replica.ledger.best.height - replica.ledger.committed.height;
  // A known certificate can be that far above the committed block, and the blocks as far above it.
  const bound = 2 * (farBehindBlocks + WINDOW_BLOCKS) + 1;
  if (count > bound) throw new RuleBroken("bounds", "uncommitted blocks have a bound", `${count} > ${bound}`, [index]);
}
