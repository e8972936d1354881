/**
 * Tracks entries that move in an index while jobs iterate it, since an entry could move behind a job's cursor and be
 * missed. Writes add moved entries to a list in a stable order, which each job processes last. All jobs of an index
 * share the list, so more jobs do not make writes costlier.
 */
import type { StateAccess, StateView } from "../../../chain/execution/application.ts";
import { type IndexWatch, toIndexWatchKey, writeSlabs } from "../indexes.ts";
import { parseValue } from "../shortcuts.ts";
import { type JobRecord, type VisitedSetId, toVisitedPrefix } from "./jobRecords.ts";

interface SharedWatch extends IndexWatch {
  readonly jobs: number;
  /** Identifies the list of moved entries, which is stored and deleted like a job's set of visited entries. */
  readonly notes: VisitedSetId;
}

function readIndexWatch(state: StateView, index: string): SharedWatch | undefined {
  const stored = state.get(toIndexWatchKey(index));
  return stored && parseValue<SharedWatch>(stored);
}

function adjustJobCount(state: StateAccess, index: string, watch: SharedWatch, more: 1 | -1): void {
  const jobs = watch.jobs + more;
  if (jobs === 0) state.delete(toIndexWatchKey(index));
  else state.put(toIndexWatchKey(index), writeSlabs.encodeUtf8(JSON.stringify({ ...watch, jobs })));
}

/**
 * Registers a job with an index, so that writes list the entries that move in it.
 * @param index the key prefix of the index
 * @param height the height of the running block
 */
export function startTrackingMovedEntries(state: StateAccess, record: JobRecord, index: string, height: number): void {
  const notes = { name: `${record.name}.moved`, id: record.id, height };
  adjustJobCount(state, index, readIndexWatch(state, index) ?? { jobs: 0, notes, list: toVisitedPrefix(notes) }, 1);
  record.watched = index;
}

/**
 * Unregisters a job from an index. @returns the list of moved entries to delete, if it is not empty and no other job
 * needs it
 */
export function stopTrackingMovedEntries(state: StateAccess, index: string): VisitedSetId | undefined {
  const watch = readIndexWatch(state, index) as SharedWatch;
  adjustJobCount(state, index, watch, -1);
  return watch.jobs === 1 && state.range(watch.list, `${watch.list}\xff`, 1).length > 0 ? watch.notes : undefined;
}

/** Yields the encoded keys of moved entries, and advances the cursor: backwards, so that appends cannot outrun it. */
export function* readMovedKeys(state: StateView, record: JobRecord): Generator<string, void, undefined> {
  const { list } = readIndexWatch(state, record.watched as string) as SharedWatch;
  for (;;) {
    const [row] = state.range(list, list + (record.movedCursor ?? "\xff"), 1, true);
    if (row === undefined) return;
    yield (record.movedCursor = row.key.slice(list.length));
  }
}
