/**
 * Carries the idempotency keys from before rules 9 through a reset of the time. Such a key counts only under the present
 * week and the one before it, so the keys of later weeks move to the week in which the new chain begins.
 */
import { compareBytes, concatBytes, fromBinaryString } from "../../../base/bytes.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import type { SnapshotEntry } from "../../../chain/snapshot.ts";
import { toWeek, USED_KEYS_PREFIX, WEEK_MS } from "../../../chain/legacy/libraryKeys.ts";
import { toWeekKey } from "../../application/legacy/usedKeys.ts";

const USED_KEYS_END = `${USED_KEYS_PREFIX}\xff`;
/** Number of keys that are read together. */
const BATCH_SIZE = 256;

/** Yields the entries of a state in the order of their keys, with the idempotency keys as of `timeMs`. */
export function moveFutureKeys(
  entries: Iterable<SnapshotEntry>,
  view: StateView,
  timeMs: number,
): Iterable<SnapshotEntry> {
  const week = toWeek(timeMs);
  const present = fromBinaryString(toWeekKey(week));
  const [start, end] = [fromBinaryString(toWeekKey(week + 1)), fromBinaryString(USED_KEYS_END)];
  let merged: Iterable<SnapshotEntry> = Iterator.from(entries).filter(
    ({ key }) => compareBytes(key, start) < 0 || compareBytes(key, end) >= 0,
  );
  // All weeks have prefixes of one length, so the first key of a week names it.
  for (let from = toWeekKey(week + 1), first; (first = view.range(from, USED_KEYS_END, 1)[0]);) {
    const prefix = first.key.slice(0, present.length);
    merged = mergeEntries(merged, readWeek(view, prefix, present));
    from = `${prefix}\xff`;
  }
  return merged;
}

/** Yields the keys of a week under another prefix, without the mark that says that their removal is scheduled. */
function* readWeek(view: StateView, prefix: string, newPrefix: Uint8Array): Generator<SnapshotEntry, void, undefined> {
  for (let after: string | undefined = prefix; after !== undefined;) {
    const rows = view.range(`${after}\0`, `${prefix}\xff`, BATCH_SIZE);
    for (const { key, value } of rows)
      yield { key: concatBytes(newPrefix, fromBinaryString(key.slice(prefix.length))), value };
    after = rows.at(-1)?.key;
  }
}

/** Merges two sequences in the order of their keys. Of two entries with one key, that of `later` stays. */
function* mergeEntries(
  earlier: Iterable<SnapshotEntry>,
  later: Iterator<SnapshotEntry, void>,
): Generator<SnapshotEntry, void, undefined> {
  let next = later.next();
  for (const entry of earlier) {
    for (; !next.done && compareBytes(next.value.key, entry.key) < 0; next = later.next()) yield next.value;
    if (next.done || compareBytes(next.value.key, entry.key) > 0) yield entry;
  }
  for (; !next.done; next = later.next()) yield next.value;
}

/**
 * Returns the time before which the uses of keys have lapsed on a chain whose time is ahead; undefined if all of them
 * are a week old by the true time.
 */
export function findEarlyLapse(chainTimeMs: number, nowMs: number): number | undefined {
  const lapsedBefore = (toWeek(chainTimeMs) - 1) * WEEK_MS;
  return lapsedBefore > nowMs - WEEK_MS ? lapsedBefore : undefined;
}
