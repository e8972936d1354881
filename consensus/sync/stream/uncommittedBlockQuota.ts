/**
 * Limits the uncommitted blocks that a node stores: those that a peer streams without their certificate, and those of a
 * Byzantine leader (docs/design/protocol.md, section 7, "Blocks that a node keeps").
 * Requested blocks count too, because a sender can provoke a request. Only a quorum's signatures exempt a block [B14].
 */
import { type Block, estimateBlockBytes } from "../../../chain/block/block.ts";
import { TIME_MAX_MS } from "../../../chain/constants.ts";
import { findAncestorAt, type BlockNode } from "../../../chain/blockNode.ts";
import { UNCERTIFIED_BLOCKS_MAX, UNCERTIFIED_BYTES_MAX } from "../../bft/guarantees.ts";
import { WINDOW_BLOCKS } from "../../constants.ts";
import type { BftEngine } from "../../engine.ts";
import type { SyncContext } from "../context.ts";

/**
 * Maximum time by which an uncertified block may be dated after both its parent and the clocks, ms. Far more than
 * voters tolerate, which is a minute at most.
 */
const AHEAD_MAX_MS = 24 * 3_600_000;

/**
 * Whether a block is dated so far ahead that it gets no honest vote.
 * @param time the common time, ms, if it is known
 */
export function isTimestampFarAhead({ header }: Block, parent: BlockNode, time = TIME_MAX_MS): boolean {
  return header.time > Math.max(parent.block.header.time, time) + AHEAD_MAX_MS;
}

/**
 * Whether a block of Raft or VSR is kept out of the ledger, because its header shows that this node lacks the certificate
 * of too many blocks. They are pulled as ranges once a peer has it. Blocks that no node has committed are never kept
 * out, and their leaders limit them.
 */
export function lacksCertificateBelow({ ledger, finality, syncLimits }: SyncContext, { header }: Block): boolean {
  const certified = Math.max(ledger.committed.height, finality.newest?.height ?? 0);
  // A leader's certificates are throttled, so its blocks can be a window ahead of them.
  if (header.irreversibleHeight > certified + syncLimits.farBehindBlocks + WINDOW_BLOCKS) return true;
  if (header.irreversibleHeight <= certified || ledger.blockBytes < UNCERTIFIED_BYTES_MAX) return false;
  let bytes = 0;
  for (let at: BlockNode | undefined = ledger.best; at !== undefined && at.height > certified; at = at.parent)
    bytes += estimateBlockBytes(at.block);
  return bytes >= UNCERTIFIED_BYTES_MAX;
}

/**
 * Whether an uncertified block is kept out of the ledger: it cannot commit, is dated far ahead, or exceeds its leader's
 * storage limit. It can enter later, once it or a descendant is certified.
 */
export function isOverQuota(core: SyncContext, bft: BftEngine, block: Block, parent: BlockNode): boolean {
  // A block of an earlier view than the committed block can never be committed.
  const mayCommit = block.header.view >= core.ledger.committed.view && bft.hasValidViewJustification(block);
  const isTimely = !isTimestampFarAhead(block, parent, core.commonTime.agreed);
  if (isTimely && mayCommit && !isQuotaExhausted(core, bft, block, parent)) return false;
  return !listCertifiedIds(core, bft).some((id) => core.ledger.findMissingAncestor(id) === block.id);
}

function isQuotaExhausted(core: SyncContext, bft: BftEngine, { header }: Block, parent: BlockNode): boolean {
  const { ledger } = core;
  const uncommitted = ledger.blockCount - (ledger.committed.height - ledger.oldest.height + 1);
  if (uncommitted < UNCERTIFIED_BLOCKS_MAX && ledger.blockBytes < UNCERTIFIED_BYTES_MAX) return false;
  // Count the ancestor that the parent declares irreversible as certified: buffered orphans are added in one batch,
  // before their certificates are applied.
  const proven = findAncestorAt(parent, parent.block.header.irreversibleHeight);
  const certified = new Set<BlockNode>();
  for (const top of [ledger.committed, proven, ...listCertifiedIds(core, bft).map((id) => ledger.get(id))])
    for (let at = top; at !== undefined && !certified.has(at); at = at.parent) certified.add(at);
  let [count, bytes] = [0, 0];
  for (const node of ledger.listNodes()) {
    if (node.view !== header.view || node.block.header.producer !== header.producer || certified.has(node)) continue;
    count++;
    bytes += estimateBlockBytes(node.block);
  }
  return count >= UNCERTIFIED_BLOCKS_MAX || bytes >= UNCERTIFIED_BYTES_MAX;
}

/** Lists the ids of blocks that a quorum has prepared or committed, including blocks not stored locally. */
function listCertifiedIds({ finality }: SyncContext, bft: BftEngine): string[] {
  const committed = finality.newest === undefined ? finality.waiting : [...finality.waiting, finality.newest];
  return [...bft.listPreparedIds(), ...committed.map(({ id }) => id)];
}
