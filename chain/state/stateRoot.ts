/**
 * What the header of a block says of the state after it. By the first versions of the rules, that is a chain of digests over
 * the changes. From version 3 on it is the root of a tree over the whole state, by which a node proves values [U3].
 */
import { type BlockUndo, nextStateHash, type State } from "./state.ts";

/** Version of the rules that brings the tree. */
export const TREE_RULES = 3;

/** Lets the tree cover some more entries of the state, in a millisecond. @returns whether it covers all */
export function growTree(state: State): boolean {
  if (!state.tree.isComplete) state.growTree();
  return state.tree.isComplete;
}

/** The state hash of a block that is being executed. */
export class StateRoot {
  readonly #state: State;
  readonly #hasTree: boolean;

  /** @param rules version of the rules that is in force for the block */
  constructor(state: State, rules: number) {
    this.#state = state;
    this.#hasTree = rules >= TREE_RULES;
  }

  /** Does one step before the first transaction. @returns whether all steps are done */
  prepare(): boolean {
    return !this.#hasTree || growTree(this.#state);
  }

  /** Ends the block. */
  end(parentStateHash: string): { readonly undo: BlockUndo; readonly stateHash: string } {
    const state = this.#state;
    const earlier = this.#hasTree ? undefined : nextStateHash(parentStateHash, state.blockDigest);
    const undo = state.endBlock();
    return { undo, stateHash: earlier ?? state.tree.stateHash };
  }
}
