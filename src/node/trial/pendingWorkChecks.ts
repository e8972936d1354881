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
import type { CheckedCalls, UpgradeTrial } from "../../api/upgrade.ts";
import { checkScheduledCallRunnable } from "../../application/jobs/jobRecords.ts";
import { MIGRATION_CALL } from "../../application/upgrading/migrationRecord.ts";

/** Time limit for checking each kind of pending work, ms. */
const CHECK_TIMEOUT_MS = 4_000;
/**
 * In the second half of the time limit, further scheduled calls of an operation are skipped once this many are checked.
 */
const CALLS_PER_OPERATION_MAX = 200;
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
): Pick<UpgradeTrial, "waitingCalls" | "failedCalls"> {
  const judge = (call: Call | WaitingCall): string | undefined => {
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
  const began = performance.now();
  const byOperation = new Map<string, number>();
  const examples = new Map<string, { key: string; message: string }>();
  let [checked, refused] = [0, 0];
  for (const call of calls) {
    if (call.key === MIGRATION_CALL.key) continue;
    const usedMs = performance.now() - began;
    if (usedMs > CHECK_TIMEOUT_MS) break;
    const operation = call.payload.slice(0, call.payload.indexOf(":"));
    const before = byOperation.get(operation) ?? 0;
    if (usedMs > CHECK_TIMEOUT_MS / 2 && before >= CALLS_PER_OPERATION_MAX) continue;
    byOperation.set(operation, before + 1);
    checked++;
    const message = judge(call)?.slice(0, MESSAGE_CHARACTERS);
    if (message === undefined) continue;
    refused++;
    if (examples.size < EXAMPLES_MAX && !examples.has(message)) examples.set(message, { key: call.key, message });
  }
  return { count, checked, refused, examples: [...examples.values()] };
}

/** Yields the waiting calls in the order of their queues, until the time limit of a check. */
export function* listWaitingCalls(state: StateView): Generator<WaitingCall, void, undefined> {
  const until = performance.now() + CHECK_TIMEOUT_MS;
  const readPage = (start: string) => (performance.now() < until ? state.range(start, QUEUE_KEYS.end, PAGE_CALLS) : []);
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
): UpgradeTrial["requests"] {
  const until = performance.now() + CHECK_TIMEOUT_MS;
  let counted = true;
  const ask = (name: string, input: unknown) => {
    const answer = application.ask?.(name, input, state, context);
    if (answer?.ok !== true || performance.now() < until) return answer;
    const { next, ...page } = answer.value as { readonly next: unknown };
    counted = next === undefined;
    return { ...answer, value: page };
  };
  try {
    const counts = countRequestsByUpgradeOutcome(ask, from);
    if (counts === undefined) return undefined;
    return { ending: counts.ending, outlasting: counts.outlasting, partiesChecked: counts.arePartiesChecked, counted };
  } catch {
    // Omits the counts on an error, because code that does not use the application library may throw on an unknown
    // query or return anything.
    return undefined;
  }
}
