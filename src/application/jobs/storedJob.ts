/** Starts, cancels, retries and reads the jobs of one name. */
import type { Scheduler, StateAccess, StateView } from "../../../chain/execution/application.ts";
import { PIECE_RULES } from "../../../chain/versions.ts";
import type { Principal } from "../guard.ts";
import { writeSlabs } from "../indexes.ts";
import { findNonJsonValue } from "../json.ts";
import { failTransaction } from "../running/operations.ts";
import { toStoredInput } from "../scheduling.ts";
import { convertTotal, type DefinedJob } from "./definition.ts";
import { stopTrackingMovedEntries } from "./movedEntries.ts";
import { type PieceCall, schedulePiece } from "./pieces.ts";
import {
  toJobScheduledCall,
  ID_MAX_BYTES,
  isJobName,
  type JobRecord,
  type VisitedSetId,
  readJobRecord,
  readJobStatus,
  toJobRecordKey,
  SWEEP_OPERATION,
} from "./jobRecords.ts";
import type { Job, JobProgress } from "./types.ts";

/** The transaction or the upgrade in which a job is used. */
export interface JobScope {
  readonly context: {
    readonly height: number;
    readonly time: number;
    readonly version: number;
    readonly rules: number;
    readonly scheduler?: Scheduler | undefined;
  };
  readonly principal?: Principal | undefined;
  /** The job that this transaction is running; undefined once the job is cancelled or done. */
  job?: JobRecord | undefined;
}

export class StoredJob implements Job<unknown, unknown> {
  readonly #name: string;
  readonly #job: DefinedJob;
  readonly #state: StateAccess;
  readonly #findScope: (() => JobScope | undefined) | undefined;

  /**
   * @param findScope returns the running transaction or upgrade; absent where nothing can be scheduled, as in a query
   */
  constructor(name: string, job: DefinedJob, state: StateView, findScope?: () => JobScope | undefined) {
    this.#name = name;
    this.#job = job;
    this.#state = state as StateAccess;
    this.#findScope = findScope;
  }

  get(id: string): JobProgress | undefined {
    const record = this.#readRecord(id);
    if (record === undefined) return undefined;
    const { input, entries, startedAt } = record;
    return { ...readJobStatus(this.#state, record), input, total: convertTotal(this.#job, record), entries, startedAt };
  }

  start(id: string, given: unknown): void {
    const [name, { context, principal }] = [this.#name, this.#requireTransactionScope()];
    if (!isJobName({ name, id }))
      failTransaction(
        "INVALID_SCHEDULE",
        `job ${name}: start takes an id as text of at most ${ID_MAX_BYTES} bytes, and an input`,
      );
    const { json, ...fingerprint } = toStoredInput(name, this.#job.schema, given, context);
    const input: unknown = JSON.parse(json);
    if (this.#readRecord(id) !== undefined)
      failTransaction(
        "JOB_EXISTS",
        `job ${name} ${JSON.stringify(id)} has not ended; wait for it, retry it or cancel it`,
      );
    const { time: startedAt, height, version } = context;
    schedulePiece(context.scheduler as Scheduler, { ...toJobScheduledCall({ name, id }), party: principal?.party });
    const record = { name, id, input, startedAt, height, version, total: this.#job.total, entries: 0 };
    writeJobRecord(this.#state, { ...record, ...fingerprint });
  }

  cancel(id: string): boolean {
    const record = this.#readRecord(id);
    if (record !== undefined) endJob(this.#state, this.#requireTransactionScope(), record);
    return record !== undefined;
  }

  retry(id: string): boolean {
    const record = this.#readRecord(id);
    if (record === undefined || readJobStatus(this.#state, record).status === "running") return false;
    const { context, principal } = this.#requireTransactionScope();
    schedulePiece(context.scheduler as Scheduler, { ...toJobScheduledCall(record), party: principal?.party });
    return true;
  }

  #readRecord(id: string): JobRecord | undefined {
    const running = this.#findScope?.()?.job;
    if (running?.name === this.#name && running.id === id) return running;
    return readJobRecord(this.#state, { name: this.#name, id });
  }

  #requireTransactionScope(): JobScope {
    const scope = this.#findScope?.();
    if (scope !== undefined && scope.context.rules < PIECE_RULES)
      failTransaction(
        "INVALID_SCHEDULE",
        "jobs need version 7 of the rules; cairn producers propose --upgrade brings it",
      );
    if (scope?.context.scheduler !== undefined) return scope;
    return failTransaction(
      "INVALID_SCHEDULE",
      `job ${this.#name}: nothing can be scheduled here; do it in an operation`,
    );
  }
}

export function writeJobRecord(state: StateAccess, record: JobRecord): void {
  const lost = findNonJsonValue(record.total);
  if (lost !== undefined) failTransaction("NOT_JSON", `the total of ${record.name}${lost}`);
  state.put(toJobRecordKey(record), writeSlabs.encodeUtf8(JSON.stringify(record)));
}

/** Deletes a job, and schedules the deletion of its visited set. */
export function endJob(state: StateAccess, scope: JobScope, record: JobRecord): void {
  const scheduler = scope.context.scheduler as Scheduler;
  if (scope.job === record) scope.job = undefined;
  state.delete(toJobRecordKey(record));
  scheduler.cancel(toJobScheduledCall(record).key);
  if (record.noted !== undefined) scheduleVisitedSetCleanup(scope, record);
  unwatchIndex(state, scope, record);
}

/**
 * Stops tracking moved entries for a job's index, and schedules the deletion of their list if no other job needs it.
 */
export function unwatchIndex(state: StateAccess, scope: JobScope, { watched }: JobRecord): void {
  const list = watched && stopTrackingMovedEntries(state, watched);
  if (list) scheduleVisitedSetCleanup(scope, list);
}

function scheduleVisitedSetCleanup({ context, principal }: JobScope, notes: VisitedSetId): void {
  schedulePiece(context.scheduler as Scheduler, { ...toCleanupCall(notes), party: principal?.party });
}

export function toCleanupCall({ name, id, height }: VisitedSetId): PieceCall {
  return { key: `cairn/sweep/${name}/${id}/${height}`, name: SWEEP_OPERATION, input: { name, id, height } };
}
