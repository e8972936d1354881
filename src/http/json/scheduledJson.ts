/** Waiting calls, failed calls and jobs, as `/v1/scheduled` lists them. */
import { toBinaryString, utf8 } from "../../../base/bytes.ts";
import { timeInNonce } from "../../../chain/block/scheduledCall.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { listFailedCalls } from "../../../chain/execution/failedCalls.ts";
import { callAt, hasPriority } from "../../../chain/execution/schedule.ts";
import { isJobName, listJobs } from "../../application/jobs/progress.ts";
import { showValue } from "../../application/shownJson.ts";
import { summarizeJob } from "../../node/health/callWatch.ts";
import { httpError } from "../errors.ts";

export function showWaitingCall(entry: { readonly key: Uint8Array; readonly value: Uint8Array }) {
  const call = callAt(toBinaryString(entry.key), entry.value);
  if (call === undefined) return [];
  const { key, nonce, payload, steps, party: scheduler } = call;
  const operation = showValue(utf8(payload));
  return [{ key, scheduledFor: timeInNonce(nonce), operation, hasPriority: hasPriority(call), steps, scheduler }];
}

export function showFailedCalls(state: StateView, limit: number, cursor: string | undefined) {
  const [height, index = 0] = cursor?.split(".").map(Number) ?? [];
  const calls = listFailedCalls(state, limit + 1, height === undefined ? undefined : { height, index });
  const last = calls.length > limit ? calls[limit - 1] : undefined;
  const failed = calls.slice(0, limit).map(({ key, payload, code, message, id, time, party }) => ({
    key,
    operation: showValue(utf8(payload)),
    code,
    message,
    transaction: id,
    time,
    scheduler: party,
  }));
  return { failed, nextFailed: last === undefined ? null : `${last.height}.${last.index}` };
}

/** Reads a page of the unfinished jobs. Throws HttpError for an invalid cursor. */
export function showJobs(state: StateView, limit: number, cursor: string | undefined) {
  const [name, ...id] = cursor?.split("/") ?? [];
  const after = name === undefined ? undefined : { name, id: id.join("/") };
  if (after !== undefined && (id.length === 0 || !isJobName(after)))
    throw httpError("INVALID_REQUEST", "jobCursor: must be the nextJob of an earlier response");
  const jobs = listJobs(state, limit + 1, after);
  const last = jobs.length > limit ? jobs[limit - 1] : undefined;
  const nextJob = last === undefined ? null : `${last.name}/${last.id}`;
  return { jobs: jobs.slice(0, limit).map(summarizeJob), nextJob };
}
