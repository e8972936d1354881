/**
 * Computes the state hash in a block's header. Under rules 1 and 2 it is a chain of digests over the changes. From
 * version 3 on it is the root of a tree over the whole state, by which a node proves values [U3].
 */
import { type BlockUndo, computeNextStateHash, type State } from "./state.ts";

/** First version of the rules with a Merkle tree over the state. */
export const TREE_RULES = 3;

/** Builds the state tree for about a millisecond. @returns whether the tree is complete */
export function buildTreeForTimeSlice(state: State): boolean {
  if (!state.tree.isComplete) state.buildTreeStep();
  return state.tree.isComplete;
}

/** The state hash of a block that is being executed. */
export class StateRootBuilder {
  readonly #state: State;
  readonly #hasTree: boolean;

  /** @param rules version of the rules that is in force for the block */
  constructor(state: State, rules: number) {
    this.#state = state;
    this.#hasTree = rules >= TREE_RULES;
  }

  /**
   * Advances the building of the state tree before a block's first transaction.
   * @returns whether the block can start
   */
  advanceTreeBuild(): boolean {
    return !this.#hasTree || buildTreeForTimeSlice(this.#state);
  }

  /** Ends the open block, and computes its state hash. */
  end(parentStateHash: string): { readonly undo: BlockUndo; readonly stateHash: string } {
    const state = this.#state;
    const earlier = this.#hasTree ? undefined : computeNextStateHash(parentStateHash, state.blockDigest);
    const undo = state.endBlock();
    return { undo, stateHash: earlier ?? state.tree.stateHash };
  }
}
