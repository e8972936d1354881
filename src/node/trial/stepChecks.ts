/**
 * Finds waiting calls that run out of their steps under proposed code, but not under the code in force. Other code pays for
 * the check of a call's fingerprint, whose steps grow with the input.
 */
import { readDueTimeFromNonce } from "../../../chain/block/scheduledCall.ts";
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { SCHEDULE_LIMITS } from "../../../chain/execution/calls/limits.ts";
import { listFirstWaitingCalls, type WaitingCall } from "../../../chain/execution/schedule.ts";
import type { TrialStep } from "../../api/upgrade.ts";
import { redirectConsole } from "../../runtime/isolation/consolePrinter.ts";
import { createStepLimitError } from "../../runtime/isolation/runtimeErrors.ts";
import { EXAMPLES_MAX } from "../../storage/entries/misfits.ts";
import { listWaitingCalls } from "./pendingWorkChecks.ts";
import type { TrialChain } from "./trialChain.ts";

interface StepComparison {
  readonly application: Application;
  /** The chain of the proposed code, after its migration. */
  readonly chain: TrialChain;
  readonly loadInForce: () => Application | undefined;
  /** Opens a chain on the state before the migration. */
  readonly continueWith: (code: Application) => TrialChain;
  readonly onProgress: (step: TrialStep) => void;
}

/**
 * Describes such calls by their keys. Trusted code counts no steps, so it is not run.
 * @returns undefined if the two codes cannot be compared
 */
export function findCallsOutOfSteps(
  stored: StateView,
  { application, chain, loadInForce, continueWith, onProgress }: StepComparison,
): Map<string, string> | undefined {
  const sample = application.usedSteps === undefined ? [] : listTightestCalls(listWaitingCalls(stored));
  // If the trial's blocks have taken waiting calls from the queue, or run the rest of a running migration, the states of the two codes differ by
  // more than the upgrade.
  const hasRunCalls = listFirstWaitingCalls(stored, 1).some(
    ({ nonce }) => readDueTimeFromNonce(nonce) <= chain.callsRunUntil,
  );
  if (hasRunCalls && sample.length > 0) return undefined;
  const found = new Map<string, string>();
  let earlier: TrialChain | undefined;
  for (const [done, call] of sample.entries()) {
    onProgress({ phase: "calls", done, total: sample.length });
    if (!runsOutOfSteps(chain, call)) continue;
    const inForce = loadInForce();
    if (inForce && (inForce.usedSteps === undefined || !runsOutOfSteps((earlier ??= continueWith(inForce)), call)))
      found.set(call.key, describeLackOfSteps(call));
  }
  return found;
}

/** Lists a few calls of each operation: those with the least steps for the length of their payload. */
function listTightestCalls(calls: Iterable<WaitingCall>): WaitingCall[] {
  const byOperation = new Map<string, WaitingCall[]>();
  for (const call of calls) {
    // The chain sizes the batches of a job, and repeats one that fails with fewer entries.
    if (call.kind === "background") continue;
    const operation = call.payload.split(":", 1).join();
    const tightest = [...(byOperation.get(operation) ?? []), call];
    tightest.sort((a, b) => a.steps / a.payload.length - b.steps / b.payload.length);
    byOperation.set(operation, tightest.slice(0, EXAMPLES_MAX));
  }
  return [...byOperation.values()].flat();
}

function runsOutOfSteps(chain: TrialChain, call: WaitingCall): boolean {
  const { code, message } = createStepLimitError(call.steps);
  // The lines of a handler would read as if the call had happened.
  const failure = redirectConsole(
    () => undefined,
    () => chain.dryRunCall(call),
  );
  return failure?.message === `${code}: ${message}`;
}

function describeLackOfSteps({ steps }: WaitingCall): string {
  const remedy = steps < SCHEDULE_LIMITS.stepsMax ? "higher steps" : "less to do";
  return (
    `it runs out of its ${steps} steps in a dry run, and similar calls may, too. ` +
    `Schedule it again with ${remedy}, or upgrade after its last run`
  );
}
