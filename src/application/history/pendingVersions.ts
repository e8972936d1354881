/**
 * A background migration writes its history versions after the upgrade block, but with that block's height and time.
 * Until then they are pending: readers derive them from the entry, and writers record them before their own version.
 */
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import type { StateAccess, StateView } from "../../../chain/execution/application.ts";
import { toCountKey } from "../indexes.ts";
import { normalizeJson } from "../shortcuts.ts";
import { HistoryRecorder } from "./historyRecorder.ts";
import { toHistoryName, toHistoryPrefixes, type HistoryStart, type Version, EntryVersions } from "./entryVersions.ts";

type Upgrade = HistoryStart & { readonly version: number };

/** The text before the value, which is the last member of a stored version. */
const VALUE_MEMBER = ',"value":';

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
  const pending = findUnrecordedEntry(state, collection, key, readEntry);
  if (pending === undefined) return undefined;
  const { version, ...block } = pending.upgrade;
  return { number: pending.number, ...block, applicationVersion: version, value: JSON.parse(pending.text) as unknown };
}

/** Compares an entry with its last version as text, because parsing large values can exhaust the steps or the memory. */
function findUnrecordedEntry(
  state: StateView,
  collection: string,
  key: string,
  readEntry: () => Uint8Array | undefined,
): { readonly upgrade: Upgrade; readonly number: number; readonly text: string } | undefined {
  const deferral = state.get(toDeferredVersionsKey(collection));
  if (deferral === undefined) return undefined;
  const upgrade = JSON.parse(fromUtf8(deferral) as string) as Upgrade;
  const versions = new EntryVersions(state, collection, key);
  const count = versions.count();
  const last = count === 0 ? undefined : splitVersion(state.get(versions.keyOf(count)) as Uint8Array);
  const entry = last?.metadata.applicationVersion === upgrade.version ? undefined : readEntry();
  const text = entry && fromUtf8(entry);
  return text === undefined || text === last?.valueText ? undefined : { upgrade, number: count + 1, text };
}

function splitVersion(stored: Uint8Array): { readonly metadata: Partial<Version>; readonly valueText?: string } {
  const text = fromUtf8(stored) as string;
  const at = text.indexOf(VALUE_MEMBER);
  if (at < 0) return { metadata: JSON.parse(text) as Version };
  return {
    metadata: JSON.parse(`${text.slice(0, at)}}`) as Version,
    valueText: normalizeJson(text.slice(at + VALUE_MEMBER.length, -1)),
  };
}

/**
 * Stores the history version that a background migration has deferred for an entry, if any.
 * @param value the entry in the migrated format
 */
export function recordPendingVersion(state: StateAccess, collection: string, key: string, value: Uint8Array): void {
  const pending = findUnrecordedEntry(state, collection, key, () => value);
  if (pending) new HistoryRecorder(pending.upgrade).record(state, toHistoryPrefixes(collection), key, value);
}
