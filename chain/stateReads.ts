/** Reads the states after the ledger's blocks. A state below the tip is read through the undo records above it. */
import { type BlockNode, getBlockUndo, listBranch } from "./blockNode.ts";
import type { StateView } from "./execution/application.ts";
import { findFirstCallTime, listNextCalls, type NextCall } from "./execution/calls/nextCalls.ts";
import type { ExecutionEnvironment } from "./execution/execution.ts";
import { supportsScheduledCalls } from "./execution/schedule.ts";
import { FIRST_APPLICATION_KEY, getVersionsInForce, PRODUCER_SET_KEY } from "./producers/producerChange.ts";
import { getProducerSetVersions } from "./producers/producerSets.ts";
import type { BlockUndo } from "./state/state.ts";
import type { StateTree } from "./state/tree/stateTree.ts";
import type { UnflushedBlocks } from "./unflushedBlocks.ts";
import type { Versions } from "./versions.ts";

/** State after a block, with the tree whose root is in the block's header. */
export interface ProvableState extends StateView {
  readonly tree: StateTree;
  /** Unloads the tree's branches if there are too many. Call it between proofs, if the state is kept for many. */
  trimTree?(): void;
}

/** The opening comment of `ledger.ts` explains these blocks. */
interface LedgerBlocks {
  readonly oldest: BlockNode;
  readonly irreversible: BlockNode;
  readonly tip: BlockNode;
  readonly unflushed: UnflushedBlocks;
  getOnHeadBranch(height: number): BlockNode | undefined;
}

export class StateReads {
  readonly #environment: ExecutionEnvironment;
  readonly #ledger: LedgerBlocks;
  /** The next scheduled calls are cached, because their time is read for every input that the node handles. */
  #nextCalls: { readonly tip: BlockNode; readonly calls: readonly NextCall[] } | undefined;

  constructor(environment: ExecutionEnvironment, ledger: LedgerBlocks) {
    this.#environment = environment;
    this.#ledger = ledger;
  }

  /** Reads a value from the state after the irreversible block, or after the newest executed block. */
  read(key: string, at: "irreversible" | "head"): Uint8Array | undefined {
    return this.#environment.state.getPastValue(
      key,
      at === "head" ? [] : this.#listUndoRecordsAbove(this.#ledger.irreversible),
    );
  }

  /**
   * Returns the state after an irreversible block, with its Merkle tree. Undefined if the block is not in memory, or
   * its header has no state tree root [U3].
   */
  getProvableState(height: number): ProvableState | undefined {
    const node =
      height < this.#ledger.oldest.height || height > this.#ledger.irreversible.height
        ? undefined
        : this.#ledger.getOnHeadBranch(height);
    if (node === undefined) return undefined;
    const { state } = this.#environment;
    const undos = this.#listUndoRecordsAbove(node);
    // Proofs load branches, and an idle chain has no block whose end would unload them.
    state.trimTree();
    const tree = state.getPastTree(undos);
    if (!tree.isComplete || tree.stateHash !== node.block.header.stateHash) return undefined;
    return {
      tree,
      get: (key) => state.getPastValue(key, undos),
      range: (start, end, limit, reverse) => state.readPastRange(start, end, limit, undos, reverse),
    };
  }

  /** Reads entries with `start <= key < end`, from the same state as {@link read}. */
  readRange(
    start: string,
    end: string | undefined,
    limit: number,
    at: "irreversible" | "head",
    reverse = false,
  ): { key: string; value: Uint8Array }[] {
    const undos = at === "head" ? [] : this.#listUndoRecordsAbove(this.#ledger.irreversible);
    return this.#environment.state.readPastRange(skipReservedKey(start), end, limit, undos, reverse);
  }

  /**
   * Returns the state after an ancestor of the newest executed block, valid until the node handles its next input. No
   * later block may have been flushed to the database.
   */
  getStateAfter(height: number): StateView {
    const { state } = this.#environment;
    const undos = this.#listUnflushed(height).map(getBlockUndo);
    return {
      get: (key) => state.getPastValue(key, undos),
      range: (start, end, limit, reverse) => state.readPastRange(skipReservedKey(start), end, limit, undos, reverse),
    };
  }

  /** Keys that the ancestors of the tip have written up to a height, and that the database may lack. Keys may repeat. */
  *listUnflushedKeys(height: number): Generator<string, void, undefined> {
    for (const node of this.#listUnflushed(0)) if (node.height <= height) yield* getBlockUndo(node).keys();
  }

  /**
   * Returns the versions that executed the irreversible block or the head, which determine the format of the state
   * after it.
   */
  getVersionsAt(at: "irreversible" | "head"): Versions {
    const { sets } = at === "head" ? this.#ledger.tip : this.#ledger.irreversible;
    return getVersionsInForce(sets, this.#environment.versions, { get: (key) => this.read(key, at) });
  }

  /**
   * Finds the time of the earliest scheduled call that waits after the executed blocks, ms; Infinity if there is none.
   * @param chainRestMs a pause to add after each call that the chain itself scheduled
   */
  findNextCallTime(chainRestMs = 0): number {
    const { tip } = this.#ledger;
    if (this.#nextCalls?.tip !== tip) {
      const state: StateView = {
        get: (key) => this.read(key, "head"),
        range: (start, end, limit) => this.readRange(start, end, limit, "head"),
      };
      const { application, versions } = this.#environment;
      const { rules } = getProducerSetVersions(tip.setsAfter, versions);
      this.#nextCalls = { tip, calls: supportsScheduledCalls(application, rules) ? listNextCalls(state) : [] };
    }
    return findFirstCallTime(this.#nextCalls.calls, tip.execution?.pace, chainRestMs);
  }

  /** Executed blocks above a height whose flush has not ended, oldest first. */
  #listUnflushed(above: number): BlockNode[] {
    const stored = above < this.#ledger.oldest.height ? this.#ledger.unflushed.all : [];
    return [...stored, ...listBranch(this.#ledger.oldest, this.#ledger.tip)].filter(({ height }) => height > above);
  }

  #listUndoRecordsAbove(node: BlockNode): BlockUndo[] {
    return listBranch(node, this.#ledger.tip).map(getBlockUndo);
  }
}

/** Moves the start of a range past the reserved key of the producer set record, so that range reads omit it. */
export function skipReservedKey(start: string): string {
  return start === PRODUCER_SET_KEY ? FIRST_APPLICATION_KEY : start;
}
