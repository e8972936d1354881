/**
 * Finds waiting calls that fail under proposed code, but not under the code in force. A migration may have moved their
 * entries, and other code pays for the check of a call's fingerprint, whose steps grow with the input.
 */
import { readDueTimeFromNonce } from "../../../chain/block/scheduledCall.ts";
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { SCHEDULE_LIMITS } from "../../../chain/execution/calls/limits.ts";
import type { TransactionFailure } from "../../../chain/execution/failureReceipt.ts";
import type { WaitingCall } from "../../../chain/execution/schedule.ts";
import type { TrialStep } from "../../api/upgrade.ts";
import { redirectConsole } from "../../runtime/isolation/consolePrinter.ts";
import { createStepLimitError } from "../../runtime/isolation/runtimeErrors.ts";
import { EXAMPLES_MAX } from "../../storage/entries/misfits.ts";
import { listWaitingCalls, MESSAGE_CHARACTERS } from "./pendingWorkChecks.ts";
import type { TrialChain } from "./trialChain.ts";

/** The steps for all runs together. Trusted code counts none, so there a run costs the limit of its call. */
const BUDGET_STEPS = 1_000_000_000;

interface RunComparison {
  readonly application: Application;
  /** The chain of the proposed code, after its migration. */
  readonly chain: TrialChain;
  readonly loadInForce: () => Application | undefined;
  /** Opens a chain on the state before the migration. */
  readonly continueWith: (code: Application) => TrialChain;
  readonly onProgress: (step: TrialStep) => void;
}

interface CallRuns {
  /** Describes by their keys the first calls of each operation that newly fail. */
  readonly failures: ReadonlyMap<string, string>;
  /** The number of calls that the budget has left out. */
  readonly untried: number;
}

/** @returns undefined if the two codes cannot be compared */
export function runWaitingCalls(
  stored: StateView,
  { application, chain, loadInForce, continueWith, onProgress }: RunComparison,
): CallRuns | undefined {
  // A batch of a job has no outcome to compare, because the chain sizes it, and repeats one that fails with fewer entries.
  const listCalls = () => listWaitingCalls(stored).filter(({ kind }) => kind !== "background");
  const tightest = listTightestCalls(listCalls());
  const failures = new Map<string, string>();
  if (tightest.length === 0) return { failures, untried: 0 };
  // If the trial's blocks have taken waiting calls from the queue, or run the rest of a running migration, the states of the two codes differ by
  // more than the upgrade.
  const hasRunCalls = listWaitingCalls(stored).some(({ nonce }) => readDueTimeFromNonce(nonce) <= chain.callsRunUntil);
  const inForce = loadInForce();
  if (hasRunCalls || inForce === undefined) return undefined;

  let [stepsLeft, done, untried] = [BUDGET_STEPS, 0, 0];
  const run = (code: Application, on: TrialChain, call: WaitingCall): TransactionFailure | undefined => {
    const before = code.usedSteps?.() ?? 0;
    // The lines of a handler would read as if the call had happened.
    const failure = redirectConsole(
      () => undefined,
      () => on.dryRunCall(call),
    );
    stepsLeft -= Math.max(SCHEDULE_LIMITS.stepsMin, code.usedSteps ? code.usedSteps() - before : call.steps);
    return failure;
  };
  const tightKeys = new Set(tightest.map(({ key }) => key));
  const failureCounts = new Map<string, number>();
  let earlier: TrialChain | undefined;
  for (const calls of [tightest, listCalls().filter(({ key }) => !tightKeys.has(key))])
    for (const call of calls) {
      onProgress({ phase: "calls", done: done++, total: 0 });
      const count = failureCounts.get(readOperation(call)) ?? 0;
      if (count === EXAMPLES_MAX) continue;
      if (stepsLeft <= 0) {
        untried++;
        continue;
      }
      const failure = run(application, chain, call);
      if (failure === undefined || run(inForce, (earlier ??= continueWith(inForce)), call) !== undefined) continue;
      failures.set(call.key, describeFailure(call, failure));
      failureCounts.set(readOperation(call), count + 1);
    }
  return { failures, untried };
}

function readOperation({ payload }: WaitingCall): string {
  return payload.split(":", 1).join();
}

/** Lists a few calls of each operation: those with the least steps for the length of their payload. */
function listTightestCalls(calls: Iterable<WaitingCall>): WaitingCall[] {
  const byOperation = new Map<string, WaitingCall[]>();
  for (const call of calls) {
    const tightest = [...(byOperation.get(readOperation(call)) ?? []), call];
    tightest.sort((a, b) => a.steps / a.payload.length - b.steps / b.payload.length);
    byOperation.set(readOperation(call), tightest.slice(0, EXAMPLES_MAX));
  }
  return [...byOperation.values()].flat();
}

function describeFailure({ steps }: WaitingCall, failure: TransactionFailure): string {
  const { code, message } = createStepLimitError(steps);
  if (failure.message !== `${code}: ${message}`)
    return `it succeeds in a dry run before the upgrade, and fails after it with ${failure.message.slice(0, MESSAGE_CHARACTERS)}`;
  const remedy = steps < SCHEDULE_LIMITS.stepsMax ? "higher steps" : "less to do";
  return (
    `it runs out of its ${steps} steps in a dry run, and similar calls may, too. ` +
    `Schedule it again with ${remedy}, or upgrade after its last run`
  );
}
