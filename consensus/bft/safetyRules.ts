/**
 * The safety rules of BFT, as pure functions of a producer's voting state and a request (docs/design/protocol.md,
 * section 7, with the same tags). The engine and the model checker (`test/model/bft`) run the same functions.
 */
import type { Configuration } from "../../chain/producers/configuration.ts";
import { type ProducerSets, computeQuorumSize, hasQuorumInEachSet } from "../../chain/producers/producerSets.ts";
import { type BlockRef, isRankGreater } from "../../chain/block/header.ts";

/** Whether `ancestor` is an ancestor of `block`, or the block itself. */
export type AncestorPredicate = (ancestor: BlockRef, block: BlockRef) => boolean;

/** The voting state that a producer must persist. An absent block means that no such vote was ever cast. */
export interface VotingState {
  readonly view: number;
  /** Highest view for which a view change was signed. */
  readonly viewChangeSent: number;
  readonly lastPrepared?: BlockRef | undefined;
  readonly lastCommitted?: BlockRef | undefined;
  /**
   * Lowest view in which the producer votes after a lost record, because it may have forgotten votes in lower views
   * [S13].
   */
  readonly votesFrom?: number | undefined;
  /** Highest block with a known prepare certificate (the high QC). Block 0 counts as prepared. */
  readonly highQc: BlockRef;
}

/** Quorum size of a producer set. */
export function getQuorumSize(set: Configuration): number {
  return computeQuorumSize("bft", set);
}

/** Maximum number of faulty producers in a set (f). */
export function getMaxFaults({ producers }: Configuration): number {
  return Math.floor((producers.length - 1) / 3);
}

/**
 * Whether a quorum of each producer set satisfies the predicate [S10]. Producers outside the sets count for nothing
 * [S11].
 */
export function hasQuorum(sets: ProducerSets, hasSpoken: (key: string) => boolean): boolean {
  return hasQuorumInEachSet(sets, getQuorumSize, hasSpoken);
}

/**
 * Returns the leader of a view. Leadership rotates through the producers; during a producer change, only through the
 * old set.
 */
export function getViewLeader({ current: { producers } }: Pick<ProducerSets, "current">, view: number): string {
  return producers[view % producers.length] as string;
}

// Votes

/**
 * Whether a valid block that is on disk may be prepared. All blocks that a producer prepares in one view are on one
 * chain [B4].
 */
export function canPrepare(promises: VotingState, block: BlockRef, precedes: AncestorPredicate): boolean {
  const { view, viewChangeSent, lastPrepared, votesFrom = 0 } = promises;
  if (block.view !== view || view < Math.max(viewChangeSent, votesFrom)) return false;
  return lastPrepared === undefined || lastPrepared.view !== view || precedes(lastPrepared, block);
}

/**
 * Whether this producer may resend a prepare vote for a committed block, even in a later view, for peers that lost the
 * certificate. Safe if its last prepared block is the committed block or a descendant in the same view.
 */
export function canResendPrepare(
  { lastPrepared }: VotingState,
  irreversible: BlockRef,
  precedes: AncestorPredicate,
): boolean {
  return lastPrepared?.view === irreversible.view && precedes(irreversible, lastPrepared);
}

export function applyPrepare(promises: VotingState, block: BlockRef): VotingState {
  return { ...promises, lastPrepared: block };
}

/**
 * Whether this producer may vote to commit a prepared block. Not after it has signed a view change for a later view,
 * because that message did not report the block [B6].
 */
export function canCommit(promises: VotingState, block: BlockRef, precedes: AncestorPredicate): boolean {
  const { viewChangeSent, lastCommitted, votesFrom = 0 } = promises;
  if (block.view < Math.max(viewChangeSent, votesFrom)) return false;
  if (lastCommitted === undefined || block.view > lastCommitted.view) return true;
  return block.view === lastCommitted.view && precedes(lastCommitted, block);
}

/**
 * Returns the voting state after a commit vote: the producer enters the block's view, and its high QC is at least this
 * block.
 */
export function applyCommit(promises: VotingState, block: BlockRef): VotingState {
  const known = applyPrepareCertificate(promises, block);
  return { ...known, view: Math.max(known.view, block.view), lastCommitted: block };
}

/** Returns the voting state after this producer has seen a prepare certificate of `block`. */
export function applyPrepareCertificate(promises: VotingState, block: BlockRef): VotingState {
  return isRankGreater(block, promises.highQc) ? { ...promises, highQc: block } : promises;
}

// View changes

/** Returns the voting state after this producer has seen a valid block of `view`, or a timeout certificate for it. */
export function applyViewEntry<P extends VotingState>(promises: P, view: number): P {
  return view > promises.view ? { ...promises, view } : promises;
}

export function applyViewChange(promises: VotingState, view: number): VotingState {
  return { ...promises, view, viewChangeSent: view };
}

/**
 * Whether a certified block can be on the same chain as `irreversible`. False if it has a higher view but no greater
 * height, because views never decrease along a chain [B9]. Former producers could still certify such a block.
 */
export function canBeOnFinalizedChain(certified: BlockRef, irreversible: BlockRef): boolean {
  return certified.height > irreversible.height || certified.view <= irreversible.view;
}

/**
 * Whether a producer's high QC ranks at least as high as its last commit vote. Otherwise it may not sign a view change
 * [B7].
 */
export function canSignViewChange({ highQc, lastCommitted }: VotingState): boolean {
  return lastCommitted === undefined || !isRankGreater(lastCommitted, highQc);
}

/** Returns the block that a view change must report: the highest prepared block that its signer knows [B7]. */
export function getHighQcForViewChange(promises: VotingState): BlockRef {
  return promises.highQc;
}

export interface ViewChangeReport {
  readonly view: number;
  readonly highQc: BlockRef;
}

/**
 * Whether a view change is valid. It needs a valid certificate of exactly the block that it reports, and that block
 * must be from a view before the requested view.
 * @param certified the block of the attached certificate; block 0 needs no certificate
 */
export function isValidViewChange({ view, highQc }: ViewChangeReport, certified: BlockRef | undefined): boolean {
  if (highQc.view >= view) return false;
  return certified !== undefined && isSameBlock(certified, highQc);
}

/**
 * Returns the highest-ranking block among a quorum's view changes. A timeout certificate must contain this block's
 * certificate [B8].
 */
export function findHighestReportedQc(reports: readonly BlockRef[]): BlockRef | undefined {
  return reports.reduce<BlockRef | undefined>(
    (greatest, each) => (greatest === undefined || isRankGreater(each, greatest) ? each : greatest),
    undefined,
  );
}

/**
 * Whether the certified block in a timeout certificate is the highest reported block [B8]. View, height and id must all
 * match, because a Byzantine signer may report a lower block's id with a higher view or height.
 */
export function isHighestReportedQc(certified: BlockRef, reports: readonly BlockRef[]): boolean {
  const greatest = findHighestReportedQc(reports);
  return greatest !== undefined && isSameBlock(greatest, certified);
}

function isSameBlock(a: BlockRef, b: BlockRef): boolean {
  return a.id === b.id && a.view === b.view && a.height === b.height;
}

/**
 * Finds the highest view that f + 1 other producers, and so at least one honest producer, have requested or passed;
 * undefined unless it is above the current view.
 * @param views the views that the other producers request, one per producer
 */
export function findViewToJoin(views: readonly number[], view: number, faults: number): number | undefined {
  const joined = [...views].sort((a, b) => b - a)[faults];
  return joined !== undefined && joined > view ? joined : undefined;
}

/**
 * Finds the view in which a producer rejoins after a lost record, where a quorum needs every producer [S18]. All others
 * must have requested a view that is free of its forgotten votes, and its high QC must cover their reports.
 * @param requests the newest view change of each other producer
 */
export function findViewToRejoin(
  { view, votesFrom = 0, highQc }: VotingState,
  requests: readonly (ViewChangeReport | undefined)[],
): number | undefined {
  let highest = view;
  for (const request of requests) {
    if (request === undefined || request.view < votesFrom || isRankGreater(request.highQc, highQc)) return undefined;
    highest = Math.max(highest, request.view);
  }
  return highest;
}

/**
 * Returns the lowest view in which a producer votes after a lost record: f + 2 above the highest view that the others
 * report [S13]. The lost record may have been that far ahead: one view for a leader handoff that only this producer
 * received, one for each Byzantine leader, and one for its own view as leader.
 */
export function computeVotesFrom(highestReported: number, faults: number): number {
  return highestReported + faults + 2;
}

// Headers

/** Proof that a block may open a view. */
export type ViewOpening =
  /** A timeout certificate for `view`, and the highest block that its view changes report. */
  | { readonly kind: "timeout"; readonly view: number; readonly highest: BlockRef }
  /** A prepare certificate for the block `certified`. Block 0 needs no certificate. */
  | { readonly kind: "handoff"; readonly certified: BlockRef };

export type OpeningFault =
  | "FOLLOWS_CLOSING"
  | "ENTRY_WITHIN_VIEW"
  | "ENTRY_MISSING"
  | "ENTRY_OF_ANOTHER_VIEW"
  | "NOT_FROM_HIGHEST"
  | "PARENT_NOT_CLOSING"
  | "PARENT_NOT_CERTIFIED";

/**
 * Checks that a block of `view` may follow `parent`. Returns the violated rule, or undefined if the block is allowed.
 */
export function findViewJustificationError(
  view: number,
  parent: BlockRef & { readonly closing: boolean },
  opening: ViewOpening | undefined,
  precedes: AncestorPredicate,
): OpeningFault | undefined {
  if (view === parent.view) {
    if (parent.closing) return "FOLLOWS_CLOSING"; // [B1]
    return opening === undefined ? undefined : "ENTRY_WITHIN_VIEW";
  }
  if (opening === undefined) return "ENTRY_MISSING";
  if (opening.kind === "timeout") {
    if (opening.view !== view) return "ENTRY_OF_ANOTHER_VIEW";
    return precedes(opening.highest, parent) ? undefined : "NOT_FROM_HIGHEST"; // [B2]
  }
  if (view !== parent.view + 1) return "ENTRY_OF_ANOTHER_VIEW";
  if (!parent.closing) return "PARENT_NOT_CLOSING"; // [B3]
  return opening.certified.id === parent.id ? undefined : "PARENT_NOT_CERTIFIED";
}

export type ProofFault = "PROOF_MISSING" | "PROOF_WITHOUT_NEED" | "PROOF_OF_ANOTHER_BLOCK";

/**
 * Checks that a commit certificate justifies a header's `irreversibleHeight` [S9]. Returns the fault, if any.
 * @param proof the block of the commit certificate in the new block
 * @param ancestorAt id of the new block's ancestor at a height; undefined below the blocks in memory, where only one
 * block can have a commit certificate
 */
export function findFinalityProofError(
  irreversibleHeight: number,
  parentIrreversibleHeight: number,
  proof: BlockRef | undefined,
  ancestorAt: (height: number) => string | undefined,
): ProofFault | undefined {
  if (irreversibleHeight === parentIrreversibleHeight) return proof === undefined ? undefined : "PROOF_WITHOUT_NEED";
  if (proof === undefined) return "PROOF_MISSING";
  if (proof.height !== irreversibleHeight) return "PROOF_OF_ANOTHER_BLOCK";
  const ancestor = ancestorAt(irreversibleHeight);
  return ancestor === undefined || ancestor === proof.id ? undefined : "PROOF_OF_ANOTHER_BLOCK";
}
