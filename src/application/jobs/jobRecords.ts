/**
 * Stores unfinished jobs as plain JSON in the state, so that a node can read them without the application's code. State
 * keys:
 *
 * \0job/r NAME ID: the record of a job
 * \0job/s NAME ID HEIGHT KEY: an index entry visited by the job that began at this height
 * \0job/w INDEX: the number of jobs iterating a whole index, and where its moved entries are listed
 */
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import type { Application, ApplicationRefusal, StateView } from "../../../chain/execution/application.ts";
import { findFailedCall } from "../../../chain/execution/failedCalls.ts";
import { toCallIndexKey } from "../../../chain/execution/calls/scheduleRecords.ts";
import { decodeJson, encodePayload, readSingleKeyObject } from "../json.ts";
import { encodeKeyParts, type Key } from "../key.ts";
import type { PieceCall } from "./pieces.ts";
import type { JobProgress } from "./types.ts";

export const JOB_RECORD_PREFIX = "\0job/r";
/** Names of the internal operations that process a job's entries, and that delete its set of visited entries. */
export const JOB_OPERATION = "cairn.job";
export const SWEEP_OPERATION = "cairn.sweep";
/** The rejection code by which `check` reports that a job's call is valid, but can only be scheduled, not submitted. */
export const ONLY_SCHEDULED = "NOT_SCHEDULED";

export interface JobName {
  readonly name: string;
  readonly id: string;
}

export interface JobRecord extends JobName {
  readonly input: unknown;
  /** Says how the schema has read the input (`../storedInputs.ts`). */
  readonly fingerprint?: string;
  readonly startedAt: number;
  readonly height: number;
  /** Version of the application that has written the record. */
  version: number;
  total: unknown;
  entries: number;
  /** Key of the last entry that was read. */
  cursor?: Key | undefined;
  /** Identifies the range and order that `cursor` refers to. Absent until the job's first batch has run. */
  source?: string;
  /** Name of the collection, if the job iterates a whole index of it and so records the entries that it has visited. */
  noted?: string | undefined;
  /** Key prefix of the index that the job iterates. */
  watched?: string;
  /**
   * Cursor in the list of entries that moved within the index during the job. Absent until the main scan has finished.
   */
  movedCursor?: string | undefined;
  /** Whether a migration has deleted or moved entries of its collection since it began (`lostPlaces.ts`). */
  readonly hasLostPlace?: true;
}

/** Identifies the stored set of entries that a job has visited. */
export interface VisitedSetId extends JobName {
  readonly height: number;
}

export function toJobRecordKey({ name, id }: JobName): string {
  return JOB_RECORD_PREFIX + encodeKeyParts([name, id]);
}

export function toVisitedPrefix({ name, id, height }: VisitedSetId): string {
  return `\0job/s${encodeKeyParts([name, id, height])}`;
}

export function toJobScheduledCall({ name, id }: JobName): PieceCall {
  return { key: `cairn/job/${name}/${id}`, name: JOB_OPERATION, input: { name, id } };
}

export function readJobRecord(state: StateView, job: JobName): JobRecord | undefined {
  const stored = isJobName(job) ? state.get(toJobRecordKey(job)) : undefined;
  return stored === undefined ? undefined : (JSON.parse(fromUtf8(stored) as string) as JobRecord);
}

/** Reads an unfinished job's status: running if its next batch is scheduled, and otherwise failed. */
export function readJobStatus(state: StateView, job: JobName): Pick<JobProgress, "status" | "failure"> {
  const { key } = toJobScheduledCall(job);
  if (state.get(toCallIndexKey(key)) !== undefined) return { status: "running" };
  const failed = findFailedCall(state, key);
  return { status: "failed", ...(failed && { failure: { code: failed.code, message: failed.message } }) };
}

/** Maximum bytes of a job id, so that it fits into the keys of the job's scheduled calls. */
export const ID_MAX_BYTES = 128;

export function isJobName({ name, id }: Partial<JobName>): boolean {
  const isShortText = (text: unknown): boolean =>
    typeof text === "string" && text.isWellFormed() && encodeKeyParts([text]).length - 2 <= ID_MAX_BYTES;
  return isShortText(name) && isShortText(id);
}

/** A job in a node's job listing, with the key of the scheduled call that runs it. */
export type ListedJob = JobName & Omit<JobProgress, "input" | "total"> & { readonly key: string };

/** Lists jobs by name and id. Invalid records are skipped, because applications can write them directly. */
export function listJobs(state: StateView, limit: number, after?: JobName): ListedJob[] {
  const start = after === undefined ? JOB_RECORD_PREFIX : `${toJobRecordKey(after)}\0`;
  return state.range(start, `${JOB_RECORD_PREFIX}\xff`, limit).flatMap(({ value }) => {
    const record = Object(decodeJson(value)) as JobRecord;
    const { name, id, entries, startedAt } = record;
    if (!isJobName(record) || !Number.isSafeInteger(entries) || !Number.isSafeInteger(startedAt)) return [];
    return { name, id, key: toJobScheduledCall(record).key, entries, startedAt, ...readJobStatus(state, record) };
  });
}

/** An empty state for validating an operation, which is enough because `check` examines only the operation's shape. */
export const NO_STATE: StateView = { get: () => undefined, range: () => [] };

/** Returns why an application version cannot run a waiting or failed scheduled call; undefined if it can. */
export function checkScheduledCallRunnable(
  application: Application,
  state: StateView,
  payload: string,
  version: number,
  time: number,
): ApplicationRefusal | undefined {
  const call = readSingleKeyObject(decodeJson(utf8(payload)));
  const record = call?.name === JOB_OPERATION ? readJobRecord(state, Object(call.value) as JobName) : undefined;
  if (record === undefined && call?.name.startsWith("cairn.") === true) return undefined;
  const bytes = record ? encodePayload({ [JOB_OPERATION]: { ...record, total: undefined } }) : utf8(payload);
  const checked = application.check(bytes, NO_STATE, version, undefined, time);
  return checked.ok || checked.error.code === ONLY_SCHEDULED ? undefined : checked.error;
}
