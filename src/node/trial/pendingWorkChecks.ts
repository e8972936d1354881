/** Checks the pending scheduled calls and approval requests in a state against the code of an upgrade. */
import type { Application, QueryContext, StateView } from "../../../chain/execution/application.ts";
import { countFailedCalls, findFailedCall, listFailedCalls } from "../../../chain/execution/failedCalls.ts";
import {
  parseQueueEntry,
  findCallByKey,
  countCalls,
  toRunningCall,
  QUEUE_KEYS,
  type WaitingCall,
} from "../../../chain/execution/schedule.ts";
import { countRequestsByUpgradeOutcome } from "../../accounts/v2/upgradeForecast.ts";
import type { CheckedCalls, TrialStep, UpgradeTrial } from "../../api/upgrade.ts";
import { checkScheduledCallRunnable } from "../../application/jobs/jobRecords.ts";
import { MIGRATION_CALL } from "../../application/upgrading/migrationRecord.ts";

const EXAMPLES_MAX = 5;
const MESSAGE_CHARACTERS = 300;
const PAGE_CALLS = 200;
const FAILED_CALLS_MAX = 2_000;

type Call = Pick<WaitingCall, "key" | "payload">;

/**
 * Checks that the new code accepts the waiting and failed scheduled calls, including repeating calls and job batches.
 * Skips the migration's own call.
 */
export function checkScheduledCalls(
  application: Application,
  state: StateView,
  version: number,
  onProgress: (step: TrialStep) => void,
): Pick<UpgradeTrial, "waitingCalls" | "failedCalls"> {
  let done = 0;
  const judge = (call: Call | WaitingCall): string | undefined => {
    onProgress({ phase: "calls", done: done++, total: waiting + failed });
    const time = Math.max(Date.now(), "nonce" in call ? toRunningCall(call).plannedAt : 0);
    const refusal = checkScheduledCallRunnable(application, state, call.payload, version, time);
    // Ignore UNKNOWN_FIELD: a strict application refuses unknown fields only in submitted transactions.
    return refusal?.code === "UNKNOWN_FIELD" ? undefined : refusal?.message;
  };
  const waiting =
    countCalls(state).reduce((sum, each) => sum + each) - (findCallByKey(state, MIGRATION_CALL.key) ? 1 : 0);
  const failed = countFailedCalls(state) - (findFailedCall(state, MIGRATION_CALL.key) ? 1 : 0);
  return {
    ...(waiting > 0 && { waitingCalls: validateCalls(listWaitingCalls(state), waiting, judge) }),
    ...(failed > 0 && { failedCalls: validateCalls(listFailedCalls(state, FAILED_CALLS_MAX), failed, judge) }),
  };
}

function validateCalls(calls: Iterable<Call>, count: number, judge: (call: Call) => string | undefined): CheckedCalls {
  const examples = new Map<string, { key: string; message: string }>();
  let [checked, refused] = [0, 0];
  for (const call of calls) {
    if (call.key === MIGRATION_CALL.key) continue;
    checked++;
    const message = judge(call)?.slice(0, MESSAGE_CHARACTERS);
    if (message === undefined) continue;
    refused++;
    if (examples.size < EXAMPLES_MAX && !examples.has(message)) examples.set(message, { key: call.key, message });
  }
  return { count, checked, refused, examples: [...examples.values()] };
}

/** Yields the waiting calls in the order of their queues. */
export function* listWaitingCalls(state: StateView): Generator<WaitingCall, void, undefined> {
  const readPage = (start: string) => state.range(start, QUEUE_KEYS.end, PAGE_CALLS);
  for (let rows = readPage(QUEUE_KEYS.start); rows.length > 0; rows = readPage(`${rows.at(-1)?.key}\0`))
    yield* rows.flatMap(({ key, value }) => parseQueueEntry(key, value) ?? []);
}

/**
 * Counts the open approval requests that an upgrade would end, and those that would stay open.
 * @param state the state after the upgrade's block
 * @param from the previous version
 */
export function checkApprovalRequests(
  application: Application,
  state: StateView,
  context: QueryContext,
  from: number,
  onProgress: (step: TrialStep) => void,
): UpgradeTrial["requests"] {
  const ask = (name: string, input: unknown) => {
    onProgress({ phase: "calls", done: 0, total: 0 });
    return application.ask?.(name, input, state, context);
  };
  try {
    const counts = countRequestsByUpgradeOutcome(ask, from);
    if (counts === undefined) return undefined;
    return {
      ending: counts.ending,
      outlasting: counts.outlasting,
      partiesChecked: counts.arePartiesChecked,
      counted: true,
    };
  } catch {
    // Omits the counts on an error, because code that does not use the application library may throw on an unknown
    // query or return anything.
    return undefined;
  }
}
