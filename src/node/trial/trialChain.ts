/** Executes the blocks of an upgrade trial: the upgrade block, then one block per scheduled call. */
import { utf8 } from "../../../base/bytes.ts";
import { err, ok, type Result } from "../../../base/result.ts";
import { encodeScheduledNonce, readDueTimeFromNonce, SCHEDULED_EXPIRY } from "../../../chain/block/scheduledCall.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { dequeueCall } from "../../../chain/execution/calls/roundRobinQueues.ts";
import { consumeCapacity } from "../../../chain/execution/calls/scheduleCapacity.ts";
import { CHAIN_PARTY } from "../../../chain/execution/calls/scheduleRecords.ts";
import { DuplicateWindow } from "../../../chain/execution/duplicateWindow.ts";
import {
  BlockExecution,
  type BlockExecutionContext,
  type ExecutionEnvironment,
} from "../../../chain/execution/execution.ts";
import { decodeFailure, type TransactionFailure } from "../../../chain/execution/failureReceipt.ts";
import { encodeCallTransaction, findCallByKey, type WaitingCall } from "../../../chain/execution/schedule.ts";
import { type BlockUndo, NO_STATE_HASH, State } from "../../../chain/state/state.ts";
import { PIECE_STEPS } from "../../application/jobs/pieces.ts";
import { MIGRATION_CALL } from "../../application/upgrading/migrationRecord.ts";
import type { TrialState } from "./trialState.ts";

type NextBlockContext = Pick<BlockExecutionContext, "height" | "time" | "sets" | "setsBefore">;
export type BlockPlace = Pick<NextBlockContext, "height" | "time">;
/** The written values by their state keys; null for a deleted one. */
export type StateChanges = ReadonlyMap<string, Uint8Array | null>;

/**
 * Maximum number of consecutive empty blocks before the trial fails. Under small chain limits, scheduled calls run only
 * in every second block.
 */
const IDLE_BLOCKS_MAX = 4;

/** Which calls are due depends on when the trial begins, and their writes would be taken for those of the migration. */
function withoutOtherCalls(application: Application): Application {
  const execute: Application["execute"] = (payload, state, context) =>
    context.runningCall?.key === MIGRATION_CALL.key ? application.execute(payload, state, context) : new Uint8Array(0);
  return new Proxy(application, {
    get(target, name) {
      const member: unknown = name === "execute" ? execute : Reflect.get(target, name);
      return typeof member === "function" ? (member.bind(target) as unknown) : member;
    },
  });
}

export class TrialChain {
  readonly copy: TrialState;
  readonly #setting: Omit<ExecutionEnvironment, "duplicates">;
  #next: NextBlockContext;
  #idleBlocks = 0;
  /** The exception thrown during the last scheduled call, even if a retry with fewer entries then succeeded. */
  thrown: unknown;
  /** The time of the latest block that could run a scheduled call, ms since the epoch. */
  callsRunUntil = Number.NEGATIVE_INFINITY;

  constructor(setting: Omit<ExecutionEnvironment, "duplicates" | "state">, copy: TrialState, first: NextBlockContext) {
    this.copy = copy;
    this.#setting = { ...setting, state: copy.state, isTrial: true, threw: (error) => (this.thrown = error) };
    this.#next = first;
  }

  /**
   * Executes the upgrade's block.
   * @param onStep is called after each step of a migration
   * @returns the written keys and the timings; `endMs` is the time after the last migration step
   */
  runUpgrade(onStep?: () => void): { written: BlockUndo; durationMs: number; longestStepMs: number; endMs: number } {
    const began = performance.now();
    const block = this.#beginBlock();
    let longestStepMs = 0;
    for (let isDone = false; !isDone;) {
      const stepBegan = performance.now();
      isDone = block.runMigrationStep();
      longestStepMs = Math.max(longestStepMs, performance.now() - stepBegan);
      onStep?.();
    }
    const preparedAt = performance.now();
    const written = block.finish(NO_STATE_HASH).undo;
    const endedAt = performance.now();
    this.copy.onBlock(this.#next.height - 1, written);
    return { written, durationMs: endedAt - began, longestStepMs, endMs: endedAt - preparedAt };
  }

  /** Executes one block with the next scheduled call, if one is due. Any other call than the migration's has no effect. */
  runNextScheduledCall(): void {
    this.callsRunUntil = this.#next.time;
    const block = this.#beginBlock(withoutOtherCalls(this.#setting.application));
    this.thrown = undefined;
    const call = block.findNextCall();
    if (call !== undefined) block.apply(call.bytes, computeTransactionId(call.bytes), 0);
    this.copy.onBlock(this.#next.height - 1, block.finish(NO_STATE_HASH).undo);
    this.#idleBlocks = block.count === 0 ? this.#idleBlocks + 1 : 0;
    if (this.#idleBlocks > IDLE_BLOCKS_MAX) throw new Error("no block runs the next piece of the migration");
  }

  /** Executes a waiting call at its time, as if no other came before it, and discards its changes. @returns its failure */
  dryRunCall({ key, payload }: WaitingCall): TransactionFailure | undefined {
    // A migration may have cancelled or replaced the call.
    const call = findCallByKey(this.copy.state, key);
    if (call?.payload !== payload) return undefined;
    const id = computeTransactionId(encodeCallTransaction(call));
    const { height } = this.#next;
    const time = Math.max(this.#next.time, readDueTimeFromNonce(call.nonce));
    const { state, block } = this.#beginDryRun(this.copy.state, { height, time });
    dequeueCall(state, call, { height, time, index: 0 });
    consumeCapacity(state, call, time);
    state.commitTransaction();
    const transaction = { payload: utf8(call.payload), nonce: call.nonce, expiresAt: SCHEDULED_EXPIRY };
    return decodeFailure(block.executeDryRun(transaction, id, { ...call, tier: "priority", readyAt: time }));
  }

  get nextBlock(): BlockPlace {
    return this.#next;
  }

  /**
   * Executes a transaction that nobody has submitted or scheduled, and leaves the state as it is.
   * @param author signs the transaction. Without one, it runs as a background call
   */
  dryRun(base: StateView, place: BlockPlace, json: object, author?: string): Result<StateChanges, TransactionFailure> {
    const { state, block } = this.#beginDryRun(base, place);
    const [payload, nonce] = [
      JSON.stringify(json),
      encodeScheduledNonce(place.time, { ...place, index: 0, ordinal: 0 }),
    ];
    const terms = {
      key: "cairn/trial",
      kind: "background",
      steps: PIECE_STEPS,
      booked: 0,
      party: CHAIN_PARTY,
    } as const;
    const call = { ...terms, payload, nonce, tier: "priority", readyAt: place.time } as const;
    const transaction = { payload: utf8(payload), nonce, expiresAt: SCHEDULED_EXPIRY };
    const id = computeTransactionId(encodeCallTransaction(call));
    const failure = decodeFailure(
      author ? block.executeDryRun({ ...transaction, author }, id) : block.executeDryRun(transaction, id, call),
    );
    return failure ? err(failure) : ok(state.getBlockChanges());
  }

  #beginDryRun(base: StateView, { height, time }: BlockPlace): { state: State; block: BlockExecution } {
    const { sets } = this.#next;
    const state = new State(base, height - 1);
    const block = new BlockExecution(
      { ...this.#setting, state, duplicates: new DuplicateWindow(0) },
      { height, time, parentTime: time - 1, view: 0, sets, setsBefore: sets },
    );
    return { state, block };
  }

  #beginBlock(application = this.#setting.application): BlockExecution {
    const place = this.#next;
    const { height, time, sets } = place;
    this.#next = { height: height + 1, time: time + 1, sets, setsBefore: sets };
    const setting = { ...this.#setting, application, duplicates: new DuplicateWindow(0) };
    return new BlockExecution(setting, { ...place, parentTime: time - 1, view: 0 });
  }
}
