/** Executes the blocks of an upgrade trial: the upgrade block, then one block per scheduled call. */
import { equalBytes, toHex, utf8 } from "../../../base/bytes.ts";
import { listElements } from "../../../chain/block/byteList.ts";
import { readDueTimeFromNonce, SCHEDULED_EXPIRY } from "../../../chain/block/scheduledCall.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import { dequeueCall } from "../../../chain/execution/calls/roundRobinQueues.ts";
import { consumeCapacity } from "../../../chain/execution/calls/scheduleCapacity.ts";
import { DuplicateWindow } from "../../../chain/execution/duplicateWindow.ts";
import {
  BlockExecution,
  type BlockExecutionContext,
  type ExecutionEnvironment,
} from "../../../chain/execution/execution.ts";
import { decodeFailure, type TransactionFailure } from "../../../chain/execution/failureReceipt.ts";
import { encodeCallTransaction, findCallByKey, type WaitingCall } from "../../../chain/execution/schedule.ts";
import { type BlockUndo, NO_STATE_HASH, State } from "../../../chain/state/state.ts";
import { MIGRATION_CALL } from "../../application/upgrading/migrationRecord.ts";
import type { TrialState } from "./trialState.ts";

type NextBlockContext = Pick<BlockExecutionContext, "height" | "time" | "sets" | "setsBefore">;

/**
 * Maximum number of consecutive empty blocks before the trial fails. Under small chain limits, scheduled calls run only
 * in every second block.
 */
const IDLE_BLOCKS_MAX = 4;

export class TrialChain {
  readonly copy: TrialState;
  readonly #setting: Omit<ExecutionEnvironment, "duplicates">;
  #next: NextBlockContext;
  #idleBlocks = 0;
  /** For each block so far, whether it has run a call of the application. */
  readonly #hasRunCall: boolean[] = [];
  /** The failures of the scheduled calls that the blocks have run, by the ids of their transactions. */
  readonly #failures = new Map<string, TransactionFailure>();
  /** The exception thrown during the last scheduled call, even if a retry with fewer entries then succeeded. */
  thrown: unknown;

  constructor(setting: Omit<ExecutionEnvironment, "duplicates" | "state">, copy: TrialState, first: NextBlockContext) {
    this.copy = copy;
    this.#setting = { ...setting, state: copy.state, isTrial: true, threw: (error) => (this.thrown = error) };
    this.#next = first;
  }

  /**
   * Executes the upgrade's block.
   * @returns the written keys and the timings; `endMs` is the time after the last migration step
   */
  runUpgrade(): { written: BlockUndo; durationMs: number; longestStepMs: number; endMs: number } {
    const began = performance.now();
    const block = this.#beginBlock();
    let longestStepMs = 0;
    for (let isDone = false; !isDone;) {
      const stepBegan = performance.now();
      isDone = block.runMigrationStep();
      longestStepMs = Math.max(longestStepMs, performance.now() - stepBegan);
    }
    const preparedAt = performance.now();
    const written = block.finish(NO_STATE_HASH).undo;
    const endedAt = performance.now();
    this.copy.onBlock(this.#next.height - 1, written);
    this.#hasRunCall.push(false);
    return { written, durationMs: endedAt - began, longestStepMs, endMs: endedAt - preparedAt };
  }

  /** Executes one block with the next scheduled call, if one is due. */
  runNextScheduledCall(): void {
    this.#idleBlocks = this.#runBlock(true) ? 0 : this.#idleBlocks + 1;
    if (this.#idleBlocks > IDLE_BLOCKS_MAX) throw new Error("no block runs the next piece of the migration");
  }

  /** Executes as many blocks as another chain has, and runs the application's overdue calls in the same ones. */
  catchUpWith(other: TrialChain, onBlock: () => void): void {
    for (const hasRunCall of other.#hasRunCall) {
      onBlock();
      this.#runBlock(hasRunCall);
    }
  }

  /** Executes a waiting call at its time, as if no other came before it, and discards its changes. @returns its failure */
  dryRunCall(stored: WaitingCall): TransactionFailure | undefined {
    // The blocks of a migration run the overdue calls. Then the next run with the same input counts, whatever its
    // fingerprint, or else the one that has been.
    const next = findCallByKey(this.copy.state, stored.key);
    const call = next?.payload.trimEnd() === stored.payload.trimEnd() ? next : undefined;
    const id = computeTransactionId(encodeCallTransaction(call ?? stored));
    if (call === undefined) return this.#failures.get(toHex(id));
    const { height, sets } = this.#next;
    const time = Math.max(this.#next.time, readDueTimeFromNonce(call.nonce));
    const state = new State(this.copy.state, height - 1);
    const block = new BlockExecution(
      { ...this.#setting, state, duplicates: new DuplicateWindow(0) },
      { height, time, parentTime: time - 1, view: 0, sets, setsBefore: sets },
    );
    dequeueCall(state, call, { height, time, index: 0 });
    consumeCapacity(state, call, time);
    state.commitTransaction();
    const transaction = { payload: utf8(call.payload), nonce: call.nonce, expiresAt: SCHEDULED_EXPIRY };
    return decodeFailure(block.executeDryRun(transaction, id, { ...call, tier: "priority", readyAt: time }));
  }

  /**
   * @param runsAnyCall if false, the block runs only a piece of a migration
   * @returns whether the block contains a call
   */
  #runBlock(runsAnyCall: boolean): boolean {
    const block = this.#beginBlock();
    this.thrown = undefined;
    const call = block.findNextCall();
    const piece = findCallByKey(this.copy.state, MIGRATION_CALL.key);
    const isPiece = call !== undefined && piece !== undefined && equalBytes(call.bytes, encodeCallTransaction(piece));
    const id = call && (isPiece || runsAnyCall) ? computeTransactionId(call.bytes) : undefined;
    if (call && id) block.apply(call.bytes, id, 0);
    const { undo, receipts } = block.finish(NO_STATE_HASH);
    this.copy.onBlock(this.#next.height - 1, undo);
    this.#hasRunCall.push(block.count > 0 && !isPiece);
    const [receipt] = listElements(receipts);
    const failure = receipt && decodeFailure(receipt);
    if (id && failure) this.#failures.set(toHex(id), failure);
    return block.count > 0;
  }

  #beginBlock(): BlockExecution {
    const place = this.#next;
    const { height, time, sets } = place;
    this.#next = { height: height + 1, time: time + 1, sets, setsBefore: sets };
    const setting = { ...this.#setting, duplicates: new DuplicateWindow(0) };
    return new BlockExecution(setting, { ...place, parentTime: time - 1, view: 0 });
  }
}
