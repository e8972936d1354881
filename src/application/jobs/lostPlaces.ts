/**
 * A job keeps its place by the keys of its entries. After a migration has moved entries to other keys, it would process
 * some twice or never. A move cannot be told from a deletion, so any deletion ends the job.
 */
import type { StateAccess, StateView } from "../../../chain/execution/application.ts";
import { decodeJson } from "../json.ts";
import { JOB_RECORD_PREFIX, isJobName, type JobRecord } from "./jobRecords.ts";
import { writeJobRecord } from "./storedJob.ts";

const PAGE_JOBS = 32;

/** Yields the running and failed jobs. Invalid records are skipped, because applications can write them directly. */
export function* listJobRecords(state: StateView): Generator<JobRecord, void, undefined> {
  const readPage = (start: string) => state.range(start, `${JOB_RECORD_PREFIX}\xff`, PAGE_JOBS);
  for (let rows = readPage(JOB_RECORD_PREFIX); rows.length > 0; rows = readPage(`${rows.at(-1)?.key}\0`))
    yield* rows.map(({ value }) => Object(decodeJson(value)) as JobRecord).filter(isJobName);
}

/** Returns the collection in which a job has its place; undefined if the job has not begun, or has lost its place. */
export function findJobCollection({ source = "", hasLostPlace }: JobRecord): string | undefined {
  return hasLostPlace ? undefined : /^\["(\w+)/.exec(source)?.[1];
}

/**
 * Watches a migration for deletions from the collections in which jobs have their places.
 * @returns the state that the migration must use, and a function that marks the affected jobs afterwards
 */
export function watchJobPlaces(state: StateAccess): { access: StateAccess; markJobs: () => void } | undefined {
  const deleted = new Map<string | undefined, Set<string>>();
  for (const record of listJobRecords(state)) deleted.set(findJobCollection(record), new Set());
  deleted.delete(undefined);
  if (deleted.size === 0) return undefined;
  const findDeleted = (key: string) => deleted.get(key.slice(0, key.indexOf("\0")));
  const access: StateAccess = {
    get: (key) => state.get(key),
    range: (...bounds) => state.range(...bounds),
    put(key, value) {
      findDeleted(key)?.delete(key);
      state.put(key, value);
    },
    delete(key) {
      const keys = findDeleted(key);
      if (keys && state.get(key) !== undefined) keys.add(key);
      state.delete(key);
    },
  };
  const markJobs = (): void => {
    for (const record of listJobRecords(state))
      if (deleted.get(findJobCollection(record))?.size) writeJobRecord(state, { ...record, hasLostPlace: true });
  };
  return { access, markJobs };
}
