/** A block in the tree of the fork database, and the walks through that tree. */
import { invariant } from "../base/invariant.ts";
import type { Block } from "./block/block.ts";
import type { ByteList } from "./block/byteList.ts";
import type { CallPace } from "./execution/calls/callRateLimit.ts";
import type { Frontier } from "./history/merkle.ts";
import type { ProducerSets } from "./producers/producerSets.ts";
import type { BlockUndo } from "./state/state.ts";

/** Result of executing a block. It is kept while the block is on the executed branch or waits to be flushed. */
export interface Execution {
  readonly undo: BlockUndo;
  readonly receipts: ByteList;
  /** Steps that sandboxed code used in the block; set only if the block was executed since the node started. */
  readonly steps?: number;
  /** Steps that sandboxed code used for each transaction, including scheduled calls. */
  readonly transactionSteps?: readonly number[];
  readonly pace?: CallPace;
}

export interface BlockNode {
  readonly block: Block;
  /** Id of the block, so that a node is also a `BlockRef`. */
  readonly id: string;
  readonly height: number;
  readonly view: number;
  /** Parent block; undefined for the oldest block in memory. */
  parent: BlockNode | undefined;
  readonly children: Set<BlockNode>;
  /** Merkle frontier over the ids of all blocks up to and including this one. */
  readonly frontier: Frontier;
  /**
   * Producer sets that vote on this block and on its children. Blocks share one object while the set stays the
   * same.
   */
  readonly sets: ProducerSets;
  /** Producer sets that vote on the block's children. Replaced when a new consensus engine starts after this block. */
  setsAfter: ProducerSets;
  invalid: InvalidReason | undefined;
  execution: Execution | undefined;
}

/** The reason why a block is invalid, by its own content or that of an ancestor. */
export interface InvalidReason {
  readonly code: string;
  readonly detail: string;
}

/** Code of an {@link InvalidReason}: the operator of this node has rejected the block. */
export const OPERATOR_REJECTED = "OPERATOR_REJECTED";

/** Returns the original reason why a block is invalid: its own, or that of the invalid ancestor it descends from. */
export function findOriginalInvalidReason(node: BlockNode): InvalidReason {
  let first = node;
  while (first.invalid?.code === "ANCESTOR_INVALID" && first.parent?.invalid !== undefined) first = first.parent;
  return first.invalid as InvalidReason;
}

export function* walkSubtree(node: BlockNode): Generator<BlockNode> {
  const pending = [node];
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    yield next;
    pending.push(...next.children);
  }
}

/** The ancestor of `node` at a height, or `node` itself; undefined if it is not in memory. */
export function findAncestorAt(node: BlockNode, height: number): BlockNode | undefined {
  let at: BlockNode | undefined = node;
  while (at !== undefined && at.height > height) at = at.parent;
  return at?.height === height ? at : undefined;
}

/**
 * Returns the block that a commit of `node` makes irreversible: `node` itself or, if `node` is an empty block that only
 * completes an engine switch, the old engine's last block [E1].
 */
export function findCommitTarget(node: BlockNode): BlockNode {
  let at = node;
  while (at.sets.successor !== undefined && at.parent !== undefined) at = at.parent;
  return at;
}

/**
 * Lists the views of the uncommitted valid ancestors and descendants of `head`, ascending. Includes abandoned empty
 * blocks of an engine switch.
 */
export function listUncommittedViews(head: BlockNode, committed: BlockNode): number[] {
  const views = new Set<number>();
  const base = findCommitTarget(head);
  for (const { view, invalid } of walkSubtree(base)) if (invalid === undefined && view > base.view) views.add(view);
  for (let at: BlockNode | undefined = base; at !== undefined && at.height > committed.height; at = at.parent)
    views.add(at.view);
  return [...views].sort((a, b) => a - b);
}

export function isAncestorOrEqual(ancestor: BlockNode, node: BlockNode): boolean {
  return findAncestorAt(node, ancestor.height) === ancestor;
}

/** Newest common ancestor of two blocks in the same database. */
export function findCommonAncestor(a: BlockNode, b: BlockNode): BlockNode {
  let left = a;
  let right = b;
  while (left !== right) {
    const lower = left.height >= right.height ? left : right;
    invariant(lower.parent !== undefined, "two blocks of a fork database have a common ancestor");
    if (lower === left) left = lower.parent;
    else right = lower.parent;
  }
  return left;
}

/** Blocks from the child of `ancestor` up to `node`, oldest first. */
export function listBranch(ancestor: BlockNode, node: BlockNode): BlockNode[] {
  const path: BlockNode[] = [];
  for (let at: BlockNode | undefined = node; at !== ancestor; at = at.parent) {
    invariant(at !== undefined, "a branch begins at an ancestor of its end");
    path.push(at);
  }
  return path.reverse();
}

export function getBlockUndo(node: BlockNode): BlockUndo {
  invariant(node.execution !== undefined, "a block keeps its changes until they are flushed", { height: node.height });
  return node.execution.undo;
}
