/**
 * Finds waiting calls that run out of their steps under proposed code, but not under the code in force. Other code pays for
 * the check of a call's fingerprint, whose steps grow with the input.
 */
import type { Application } from "../../../chain/execution/application.ts";
import { SCHEDULE_LIMITS } from "../../../chain/execution/calls/limits.ts";
import type { WaitingCall } from "../../../chain/execution/schedule.ts";
import type { TrialStep } from "../../api/upgrade.ts";
import { redirectConsole } from "../../runtime/isolation/consolePrinter.ts";
import { createStepLimitError } from "../../runtime/isolation/runtimeErrors.ts";
import { EXAMPLES_MAX } from "./misfits.ts";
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

/** Describes such calls by their keys. Trusted code counts no steps, so it is not run. */
export function findCallsOutOfSteps(
  calls: Iterable<WaitingCall>,
  { application, chain, loadInForce, continueWith, onProgress }: StepComparison,
): Map<string, string> {
  const found = new Map<string, string>();
  const sample = application.usedSteps === undefined ? [] : listTightestCalls(calls);
  let earlier: TrialChain | undefined;
  for (const [done, call] of sample.entries()) {
    const reportProgress = (): void => onProgress({ phase: "calls", done, total: sample.length });
    reportProgress();
    if (!runsOutOfSteps(chain, call)) continue;
    const inForce = loadInForce();
    if (inForce === undefined) continue;
    if (inForce.usedSteps !== undefined && earlier === undefined) {
      // The blocks of a migration have run overdue calls, whose effects must not count against the proposed code.
      const opened = (earlier = continueWith(inForce));
      runQuietly(() => opened.catchUpWith(chain, reportProgress));
    }
    if (earlier === undefined || !runsOutOfSteps(earlier, call)) found.set(call.key, describeLackOfSteps(call));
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
  return runQuietly(() => chain.dryRunCall(call))?.message === `${code}: ${message}`;
}

/** Drops the lines that handlers print, which would read as if the calls had happened. */
const runQuietly = <T>(run: () => T): T => redirectConsole(() => undefined, run);

function describeLackOfSteps({ steps }: WaitingCall): string {
  const remedy = steps < SCHEDULE_LIMITS.stepsMax ? "higher steps" : "less to do";
  return (
    `it runs out of its ${steps} steps in a dry run, and similar calls may, too. ` +
    `Schedule it again with ${remedy}, or upgrade after its last run`
  );
}
