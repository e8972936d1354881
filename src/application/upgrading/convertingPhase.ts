/**
 * Second phase of a background migration: rewrites the entries in the new format, and converts on read any that it has
 * not reached.
 */
import { utf8 } from "../../../base/bytes.ts";
import type { StateAccess } from "../../../chain/execution/application.ts";
import { recordPendingVersion } from "../history/pendingVersions.ts";
import { parseValue } from "../shortcuts.ts";
import { type CollectionChanges, type CollectionChange, convertValue, decodeEntryKey } from "./collectionChanges.ts";
import {
  isAheadOfCursor,
  type MigrationRecord,
  toConvertedMarkerKey,
  type CollectionScan,
  type PrefixSweep,
} from "./migrationRecord.ts";
import { advanceScan, type WorkBudget, findFirstKey } from "./migrationScans.ts";

type Rows = ReturnType<StateAccess["range"]>;
type Bounds = [start: string, end: string | undefined, limit: number, reverse?: boolean | undefined];

/**
 * The state as the new application version sees it while entries are being converted. Each range read must lie within
 * one collection or one index.
 */
export class ConvertingPhaseState implements StateAccess {
  readonly #state: StateAccess;
  readonly #record: MigrationRecord;
  readonly #changes: CollectionChanges;
  /** Overlays for the collections and indexes that are still being rewritten, by key prefix. */
  readonly #overlays = new Map<string, StateAccess>();

  constructor(state: StateAccess, record: MigrationRecord, changes: CollectionChanges) {
    this.#state = state;
    this.#record = record;
    this.#changes = changes;
    record.passes.forEach((pass) => {
      const change = changes.get(pass.collection) as CollectionChange;
      this.#overlays.set(change.prefix, new ConvertOnReadOverlay(state, change, pass, record.rehearses === true));
    });
    record.sweeps.forEach((sweep, place) => {
      if (sweep.into) this.#overlays.set(sweep.into, new ShadowIndexOverlay(state, sweep, sweep.into, place === 0));
    });
  }

  get(key: string): Uint8Array | undefined {
    return this.#getOverlayForKey(key).get(key);
  }

  range(start: string, end: string | undefined, limit: number, reverse?: boolean): Rows {
    return this.#getOverlayForKey(start).range(start, end, limit, reverse);
  }

  put(key: string, value: Uint8Array): void {
    this.#getOverlayForKey(key).put(key, value);
  }

  delete(key: string): void {
    this.#getOverlayForKey(key).delete(key);
  }

  #getOverlayForKey(key: string): StateAccess {
    return this.#overlays.get(key.slice(0, key.indexOf("\0") + 1)) ?? this.#state;
  }

  advance(pass: CollectionScan, piece: WorkBudget): void {
    const state = this.#state;
    const change = this.#changes.get(pass.collection) as CollectionChange;
    const marks = toConvertedMarkerKey(change.name, "");
    let marked = findFirstKey(state, marks, pass.cursor);
    this.#record.entries += advanceScan(state, pass, piece, (key, stored) => {
      if (key === marked) {
        state.delete(marks + key);
        marked = findFirstKey(state, marks, key);
        return;
      }
      rewriteEntry(state, change, key, convertStoredValue(change, key, stored));
    });
  }
}

/** Stores an entry in the new format, with the history version that the migration adds. */
export function rewriteEntry(state: StateAccess, change: CollectionChange, key: string, value: Uint8Array): void {
  if (change.convert) state.put(change.prefix + key, value);
  if (change.addsVersions) recordPendingVersion(state, change.name, key, value);
}

function convertStoredValue(change: CollectionChange, key: string, stored: Uint8Array): Uint8Array {
  return change.convert ? convertValue(change, parseValue(stored), decodeEntryKey(key), stored) : stored;
}

/** Reads rows that are stored under the prefix `stored` as if they had the prefix `shown`. */
function readWithPrefixAlias(
  state: StateAccess,
  shown: string,
  stored: string,
  ...[start, end, limit, reverse]: Bounds
): Rows {
  const until = end?.startsWith(shown) === true ? end.slice(shown.length) : "\xff";
  const rows = state.range(stored + start.slice(shown.length), stored + until, limit, reverse);
  return rows.map(({ key, value }) => ({ key: shown + key.slice(stored.length), value }));
}

/** Converts entries on read if the migration has not reached them yet. Writing such an entry marks it as converted. */
class ConvertOnReadOverlay implements StateAccess {
  readonly #state: StateAccess;
  readonly #change: CollectionChange;
  readonly #pass: CollectionScan;
  readonly #marks: string;
  readonly #caches: boolean;
  /** The entry that `get` has converted last. A write reads its entry several times, and may afford only one conversion. */
  #cached: { readonly place: string; readonly value: Uint8Array } | undefined;

  constructor(state: StateAccess, change: CollectionChange, pass: CollectionScan, caches: boolean) {
    this.#caches = caches;
    this.#state = state;
    this.#change = change;
    this.#pass = pass;
    this.#marks = toConvertedMarkerKey(change.name, "");
  }

  get(place: string): Uint8Array | undefined {
    if (this.#cached?.place === place) return this.#cached.value;
    const stored = this.#state.get(place);
    const key = stored && this.#findKeyAheadOfCursor(place);
    if (!key || this.#state.get(this.#marks + key)) return stored;
    const value = convertStoredValue(this.#change, key, stored);
    if (this.#caches) this.#cached = { place, value };
    return value;
  }

  range(...bounds: Bounds): Rows {
    const change = this.#change;
    const rows = this.#state.range(...bounds);
    const [, , , reverse] = bounds;
    const [first, last] = [rows.at(reverse ? -1 : 0)?.key, rows.at(reverse ? 0 : -1)?.key];
    if (first === undefined) return rows;
    const marks = readWithPrefixAlias(this.#state, change.prefix, this.#marks, first, `${last}\0`, rows.length);
    const marked = new Set(marks.map(({ key }) => key));
    return rows.map((row) => {
      const key = this.#findKeyAheadOfCursor(row.key);
      if (key === undefined || marked.has(row.key)) return row;
      // The value is converted lazily, so a caller that reads only keys or the first rows does not pay for it.
      return {
        key: row.key,
        get value() {
          return convertStoredValue(change, key, row.value);
        },
      };
    });
  }

  put(place: string, value: Uint8Array): void {
    const key = this.#findKeyAheadOfCursor(place);
    this.#cached = undefined;
    this.#state.put(place, value);
    if (key) this.#state.put(this.#marks + key, utf8("true"));
  }

  delete(place: string): void {
    const key = this.#findKeyAheadOfCursor(place);
    this.#cached = undefined;
    this.#state.delete(place);
    if (key) this.#state.delete(this.#marks + key);
  }

  #findKeyAheadOfCursor(place: string): string | undefined {
    const key = place.slice(this.#change.prefix.length);
    return isAheadOfCursor(this.#pass, key) ? key : undefined;
  }
}

/** Serves a rebuilt index from its temporary prefix. While its rows move to the final prefix, both are read. */
class ShadowIndexOverlay implements StateAccess {
  readonly #state: StateAccess;
  readonly #shadow: string;
  readonly #prefix: string;
  readonly #isMoving: boolean;

  constructor(state: StateAccess, sweep: PrefixSweep, prefix: string, isMoving: boolean) {
    this.#state = state;
    this.#shadow = sweep.prefix;
    this.#prefix = prefix;
    this.#isMoving = isMoving;
  }

  get(key: string): Uint8Array | undefined {
    return this.#state.get(this.#toShadowKey(key)) ?? (this.#isMoving ? this.#state.get(key) : undefined);
  }

  range(...bounds: Bounds): Rows {
    const rows = readWithPrefixAlias(this.#state, this.#prefix, this.#shadow, ...bounds);
    if (!this.#isMoving) return rows;
    const [, , limit, reverse] = bounds;
    const merged = [...this.#state.range(...bounds), ...rows].sort((a, b) => (a.key < b.key ? -1 : 1));
    return (reverse ? merged.reverse() : merged).slice(0, Math.ceil(limit));
  }

  put(key: string, value: Uint8Array): void {
    if (this.#isMoving) this.#state.delete(this.#toShadowKey(key));
    this.#state.put(this.#isMoving ? key : this.#toShadowKey(key), value);
  }

  delete(key: string): void {
    this.#state.delete(this.#toShadowKey(key));
    if (this.#isMoving) this.#state.delete(key);
  }

  #toShadowKey(key: string): string {
    return this.#shadow + key.slice(this.#prefix.length);
  }
}
