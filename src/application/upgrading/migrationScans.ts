/** Advances a migration's scans of the state, within the work budget of one batch. */
import { utf8 } from "../../../base/bytes.ts";
import type { StateAccess, StateView } from "../../../chain/execution/application.ts";
import { toCollectionPrefix } from "../collection.ts";
import type { Piece } from "../jobs/pieces.ts";
import { decodeEntryKey } from "./collectionChanges.ts";
import { MIGRATION_KEY, type MigrationRecord, type CollectionScan, type PrefixSweep } from "./migrationRecord.ts";

/**
 * The budget of one batch of migration work, which runs as a scheduled call or as a step within the upgrade's block.
 */
export type WorkBudget = Pick<Piece, "rows" | "admit" | "isFull">;

export function saveMigrationRecord(state: StateAccess, record: MigrationRecord): void {
  state.put(MIGRATION_KEY, utf8(JSON.stringify(record)));
}

/** Returns the first key at or after `prefix + start` that has the prefix, with the prefix removed. */
export function findFirstKey(state: StateView, prefix: string, start = ""): string | undefined {
  return state.range(prefix + start, `${prefix}\xff`, 1)[0]?.key.slice(prefix.length);
}

export function beginScan(state: StateView, collection: string): CollectionScan {
  const prefix = toCollectionPrefix(collection);
  const [last] = state.range(prefix, `${prefix}\xff`, 1, true);
  return { collection, cursor: "", last: last?.key.slice(prefix.length) ?? "" };
}

export function formatEntryLabel(collection: string, key: string): string {
  return `entry ${JSON.stringify(decodeEntryKey(key))} of ${collection}`;
}

/**
 * Visits the next entries of a collection scan, and advances its cursor.
 * @param visit receives the encoded key and the stored value
 * @returns the number of entries visited
 */
export function advanceScan(
  state: StateView,
  pass: CollectionScan,
  piece: WorkBudget,
  visit: (key: string, value: Uint8Array) => void,
): number {
  const prefix = toCollectionPrefix(pass.collection);
  const label = (key: string): string => formatEntryLabel(pass.collection, key.slice(prefix.length));
  let count = 0;
  for (const row of piece.rows(state, `${prefix}${pass.cursor}\0`, `${prefix}${pass.last}\0`, label)) {
    visit((pass.cursor = row.key.slice(prefix.length)), row.value);
    count++;
  }
  if (!piece.isFull) pass.cursor = pass.last;
  return count;
}

/**
 * Deletes or moves the next keys under the first prefix in `sweeps`, and removes that prefix from the list when it is
 * done.
 */
export function advanceCleanupSweep(state: StateAccess, sweeps: PrefixSweep[], piece: WorkBudget): void {
  const sweep = sweeps[0] as PrefixSweep;
  const { prefix, into, start = prefix } = sweep;
  for (const row of piece.rows(state, start, `${prefix}\xff`, () => `a row of ${prefix.slice(0, -1)}`)) {
    state.delete((sweep.start = row.key));
    if (into !== undefined) state.put(into + row.key.slice(prefix.length), row.value);
  }
  if (!piece.isFull) sweeps.shift();
}
