/**
 * The state of a directory's newest blocks. state.db lags behind chain.db while a node runs, and after a crash. The blocks in
 * between are executed again in memory, as a start does, so that receipts and proofs do not depend on how a node ended.
 */
import { randomInt } from "node:crypto";
import { err, ok, type Result } from "../../base/result.ts";
import type { Block } from "../../chain/block/block.ts";
import type { Application } from "../../chain/execution/application.ts";
import { DuplicateWindow } from "../../chain/execution/duplicateWindow.ts";
import type { ExecutionSetting } from "../../chain/execution/execution.ts";
import type { Genesis } from "../../chain/genesis.ts";
import type { ProvableState } from "../../chain/ledger.ts";
import { setsAt, type SetsFrom } from "../../chain/producers/producerSets.ts";
import { Leaves } from "../../chain/state/tree/stateLeaves.ts";
import { executeAgain, restore, RestoreError } from "../../consensus/replica/restore.ts";
import { leavesBytes } from "../node/disk/restoreFromDisk.ts";
import { stateReader } from "../storage/derived/stateDatabase.ts";
import { keptTree } from "../node/disk/treeFile.ts";
import type { StateReader } from "../storage/derived/stateDatabase.ts";

/** Maximum number of transactions that are executed in memory. Only during a rebuild does state.db lag further. */
const TRANSACTIONS_MAX = 500_000;
const START_IT = "start the node, which completes state.db";

export interface StoredChain {
  readonly dir: string;
  readonly genesis: Genesis;
  readonly application: Application;
  readonly producerSets: () => readonly SetsFrom[];
  /** An irreversible block. Throws if it is missing. */
  readonly blockAt: (height: number) => Block;
}

export class StateAtEnd {
  readonly #chain: StoredChain;
  readonly #state: StateReader | undefined;
  #setting: ExecutionSetting | undefined;
  /** Height of the last block that was executed; -1 without a state. */
  #height: number;
  #transactions = 0;
  #fault: string | undefined;
  readonly #receipts = new Map<number, Uint8Array>();

  /** Pins a read snapshot of state.db, so that later writes of a running node are not seen. */
  constructor(chain: StoredChain, state: StateReader | undefined) {
    this.#chain = chain;
    this.#state = state;
    this.#height = state?.hold()?.height ?? -1;
  }

  /** Encoded receipts of an irreversible block; undefined if they are neither stored nor can be made. */
  receipts(height: number): Uint8Array | undefined {
    this.#executeUpTo(height);
    return this.#receipts.get(height) ?? this.#state?.receipts(height);
  }

  /**
   * Returns the state after an irreversible block, or why it is unavailable. It is valid until a later block is
   * requested.
   */
  after(height: number): Result<ProvableState, string> {
    if (height < this.#height)
      return err("the certificate of the newest state has not arrived here yet; ask a running node");
    this.#executeUpTo(height);
    const setting = this.#fault === undefined ? this.#restored() : undefined;
    if (setting === undefined) return err(this.#fault ?? START_IT);
    const { state } = setting;
    return ok({
      tree: state.tree,
      get: (key) => state.getBelow(key, []),
      range: (start, end, limit, reverse) => state.rangeBelow(start, end, limit, [], reverse),
    });
  }

  #executeUpTo(height: number): void {
    const { blockAt, producerSets } = this.#chain;
    if (this.#height >= height) return;
    const history = producerSets();
    this.#guarded(() => {
      const setting = this.#restored();
      for (let at = this.#height + 1; setting !== undefined && at <= height; this.#height = at++) {
        const block = blockAt(at);
        this.#transactions += block.transactions.count;
        if (this.#transactions > TRANSACTIONS_MAX) return void (this.#fault = `state.db is far behind; ${START_IT}`);
        const sets = { sets: setsAt(history, at), setsBefore: setsAt(history, at - 1) };
        this.#receipts.set(at, executeAgain(setting, block, blockAt(at - 1), sets).receipts);
      }
    });
  }

  /** Prepares execution at the height of state.db. That reads the whole state, unless its tree is stored. */
  #restored(): ExecutionSetting | undefined {
    if (this.#setting !== undefined) return this.#setting;
    if (this.#state === undefined || this.#height < 0) return void (this.#fault = `there is no state; ${START_IT}`);
    const { dir, producerSets, ...chain } = this.#chain;
    const steps = restore({
      ...chain,
      producerSets: producerSets(),
      reader: stateReader(this.#state),
      appliedHeight: this.#height,
      irreversibleHeight: this.#height,
      duplicates: new DuplicateWindow(randomInt(2 ** 47)),
      isOnlyReplay: true,
      leaves: new Leaves(leavesBytes()),
      tree: keptTree(dir),
    });
    this.#guarded(() => {
      let step = steps.next();
      while (step.done !== true) step = steps.next();
      this.#setting = step.value;
    });
    return this.#setting;
  }

  #guarded(work: () => void): void {
    try {
      if (this.#fault === undefined) work();
    } catch (error) {
      if (!(error instanceof RestoreError)) throw error;
      this.#fault = error.message;
    }
  }
}
