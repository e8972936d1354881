/** Converts waiting scheduled calls, failed calls and background jobs to the JSON of `/v1/scheduled`. */
import { toBinaryString, utf8 } from "../../../base/bytes.ts";
import { readDueTimeFromNonce } from "../../../chain/block/scheduledCall.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { listFailedCalls } from "../../../chain/execution/failedCalls.ts";
import { parseQueueEntry, hasPriority } from "../../../chain/execution/schedule.ts";
import { isJobName, listJobs } from "../../application/jobs/jobRecords.ts";
import { toDisplayValue } from "../../application/displayJson.ts";
import { summarizeJob } from "../../node/health/scheduledCallMonitor.ts";
import { createHttpError } from "../errors.ts";

export function toWaitingCallJson(entry: { readonly key: Uint8Array; readonly value: Uint8Array }) {
  const call = parseQueueEntry(toBinaryString(entry.key), entry.value);
  if (call === undefined) return [];
  const { key, nonce, payload, steps, party: scheduler } = call;
  const operation = toDisplayValue(utf8(payload));
  return [
    { key, scheduledFor: readDueTimeFromNonce(nonce), operation, hasPriority: hasPriority(call), steps, scheduler },
  ];
}

export function readFailedCallsPage(state: StateView, limit: number, cursor: string | undefined) {
  const [height, index = 0] = cursor?.split(".").map(Number) ?? [];
  const calls = listFailedCalls(state, limit + 1, height === undefined ? undefined : { height, index });
  const last = calls.length > limit ? calls[limit - 1] : undefined;
  const failed = calls.slice(0, limit).map(({ key, payload, code, message, id, time, party }) => ({
    key,
    operation: toDisplayValue(utf8(payload)),
    code,
    message,
    transaction: id,
    time,
    scheduler: party,
  }));
  return { failed, nextFailed: last === undefined ? null : `${last.height}.${last.index}` };
}

/** Reads a page of the unfinished jobs. Throws HttpError for an invalid cursor. */
export function readJobsPage(state: StateView, limit: number, cursor: string | undefined) {
  const [name, ...id] = cursor?.split("/") ?? [];
  const after = name === undefined ? undefined : { name, id: id.join("/") };
  if (after !== undefined && (id.length === 0 || !isJobName(after)))
    throw createHttpError("INVALID_REQUEST", "jobCursor: must be the nextJob of an earlier response");
  const jobs = listJobs(state, limit + 1, after);
  const last = jobs.length > limit ? jobs[limit - 1] : undefined;
  const nextJob = last === undefined ? null : `${last.name}/${last.id}`;
  return { jobs: jobs.slice(0, limit).map(summarizeJob), nextJob };
}
