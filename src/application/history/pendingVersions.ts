/**
 * A background migration writes its history versions after the upgrade block, but with that block's height and time.
 * Until then they are pending: readers derive them from the entry, and writers record them before their own version.
 */
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import type { StateAccess, StateView } from "../../../chain/execution/application.ts";
import { toCountKey } from "../indexes.ts";
import { HistoryRecorder } from "./historyRecorder.ts";
import { toHistoryName, toHistoryPrefixes, type HistoryStart, type Version, EntryVersions } from "./entryVersions.ts";

type Upgrade = HistoryStart & { readonly version: number };

export function toDeferredVersionsKey(collection: string): string {
  return toCountKey(toHistoryName(collection), "deferred");
}

export function deferVersions(state: StateAccess, collection: string, { height, time, version }: Upgrade): void {
  state.put(toDeferredVersionsKey(collection), utf8(JSON.stringify({ height, time, version })));
}

export function clearDeferredVersions(state: StateAccess, collection: string): void {
  state.delete(toDeferredVersionsKey(collection));
}

/**
 * Returns the history version that a background migration has not yet stored for an entry; undefined if there is none.
 * @param key the encoded key
 * @param readEntry returns the entry in the migrated format
 */
export function findPendingVersion(
  state: StateView,
  collection: string,
  key: string,
  readEntry: () => Uint8Array | undefined,
): Version | undefined {
  const deferral = state.get(toDeferredVersionsKey(collection));
  if (deferral === undefined) return undefined;
  const { version, ...block } = JSON.parse(fromUtf8(deferral) as string) as Upgrade;
  const versions = new EntryVersions(state, collection, key);
  const count = versions.count();
  const last = count === 0 ? undefined : versions.get(count);
  const entry = last?.applicationVersion === version ? undefined : readEntry();
  const text = entry && fromUtf8(entry);
  if (text === undefined || text === JSON.stringify(last?.value)) return undefined;
  return { number: count + 1, ...block, applicationVersion: version, value: JSON.parse(text) as unknown };
}

/**
 * Stores the history version that a background migration has deferred for an entry, if any.
 * @param value the entry in the migrated format
 */
export function recordPendingVersion(state: StateAccess, collection: string, key: string, value: Uint8Array): void {
  const pending = findPendingVersion(state, collection, key, () => value);
  if (pending === undefined) return;
  const recorder = new HistoryRecorder({ ...pending, version: pending.applicationVersion as number });
  recorder.record(state, toHistoryPrefixes(collection), key, value);
}
