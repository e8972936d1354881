/**
 * First phase of a background migration, during which the old application version still handles all calls. Tests the
 * conversion of each entry and builds the new indexes and counters, without changing anything that the old version
 * reads.
 */
import { utf8 } from "../../../base/bytes.ts";
import type { StateAccess } from "../../../chain/execution/application.ts";
import { findFailedCall } from "../../../chain/execution/failedCalls.ts";
import { requireVersionKeyFits } from "../history/versionedCollection.ts";
import { addToCounter, toCountKey, encodeIndexValues, type Indexed, toIndexPrefix, writeSlabs } from "../indexes.ts";
import { parseValue } from "../shortcuts.ts";
import {
  type ChangedIndex,
  type CollectionChanges,
  type CollectionChange,
  convertValue,
  decodeEntryKey,
} from "./collectionChanges.ts";
import { isAheadOfCursor, MIGRATION_CALL, type MigrationRecord, type CollectionScan } from "./migrationRecord.ts";
import {
  advanceScan,
  type WorkBudget,
  beginScan,
  findFirstKey,
  formatEntryLabel,
  saveMigrationRecord,
} from "./migrationScans.ts";
import { RewriteRehearsal } from "./rewriteRehearsal.ts";
import { callWithFixedClock } from "../running/fixedClock.ts";

/**
 * The state as the old application version accesses it. Writing an entry that the migration has scanned also updates
 * the new indexes.
 */
export class IndexBuildPhaseState implements StateAccess {
  readonly #state: StateAccess;
  readonly #record: MigrationRecord;
  readonly #changes: CollectionChanges;
  #hasFailed: boolean | undefined;

  constructor(state: StateAccess, record: MigrationRecord, changes: CollectionChanges) {
    this.#state = state;
    this.#record = record;
    this.#changes = changes;
  }

  get(key: string): Uint8Array | undefined {
    return this.#state.get(key);
  }

  range(start: string, end: string | undefined, limit: number, reverse?: boolean): ReturnType<StateAccess["range"]> {
    return this.#state.range(start, end, limit, reverse);
  }

  put(key: string, value: Uint8Array): void {
    this.#write(key, value);
  }

  delete(key: string): void {
    this.#write(key, undefined);
  }

  #write(place: string, value: Uint8Array | undefined): void {
    const state = this.#state;
    const change = this.#changes.get(place.slice(0, place.indexOf("\0")));
    const before = change && state.get(place);
    if (value === undefined) state.delete(place);
    else state.put(place, value);
    // After a migration failure, skip the index updates: the indexes will be rebuilt, so the faulty code need not run.
    if (!change || (this.#hasFailed ??= findFailedCall(state, MIGRATION_CALL.key) !== undefined)) return;
    const key = place.slice(change.prefix.length);
    const conversions: Conversions | undefined = this.#record.rehearses && {};
    for (const pass of this.#record.passes.filter(
      (each) => each.collection === change.name && !isAheadOfCursor(each, key),
    ))
      new IndexBuilder(state, this.#record, change, pass).replace(key, before, value, conversions);
  }

  advance(pass: CollectionScan, piece: WorkBudget): void {
    const builder = this.#createIndexBuilder(pass);
    this.#record.entries += advanceScan(this.#state, pass, piece, (key, value) =>
      builder.add(key, builder.derive(key, value)),
    );
    builder.finish();
  }

  /**
   * Throws if an entry was rewritten after its scan and cannot be converted. Does nothing once the work budget is used
   * up.
   */
  requireConvertible(piece: WorkBudget): void {
    for (const pass of this.#record.passes) {
      const key = findFirstKey(this.#state, toUnconvertibleMarkerKey(pass.collection, ""));
      if (key === undefined || !piece.admit(() => formatEntryLabel(pass.collection, key))) continue;
      const { prefix } = this.#changes.get(pass.collection) as CollectionChange;
      this.#createIndexBuilder(pass).derive(key, this.#state.get(prefix + key) as Uint8Array);
      throw new Error("its conversion has thrown once: make it depend on nothing but the entry");
    }
  }

  #createIndexBuilder(pass: CollectionScan): IndexBuilder {
    return new IndexBuilder(this.#state, this.#record, this.#changes.get(pass.collection) as CollectionChange, pass);
  }
}

export function toUnconvertibleMarkerKey(collection: string, key: string): string {
  return toCountKey(collection, "_bad", key);
}

/**
 * For each index, an entry's encoded index keys under the new application version, and their number under the old one.
 */
interface DerivedIndexValues {
  readonly values: (readonly string[])[];
  readonly oldCounts: number[];
  /** The entry in the new format. */
  converted: Uint8Array;
}

/** An entry's converted values before and after a write. All scans of its collection share them, to convert only once. */
interface Conversions {
  before?: Uint8Array | undefined;
  after?: Uint8Array | undefined;
}

/**
 * Writes the index rows and counters for one scan of a collection. Uses indexed loops, because iterators cost many
 * metered steps.
 */
class IndexBuilder {
  readonly #state: StateAccess;
  readonly #record: MigrationRecord;
  readonly #change: CollectionChange;
  readonly #isShadow: boolean;
  readonly #indexes: ChangedIndex[];
  readonly #rehearsal: RewriteRehearsal | undefined;
  /** Pending increments of counters, by their state keys. */
  readonly #counterDeltas = new Map<string, number>();

  constructor(state: StateAccess, record: MigrationRecord, change: CollectionChange, { shadow }: CollectionScan) {
    this.#state = state;
    this.#record = record;
    this.#change = change;
    this.#isShadow = shadow !== undefined;
    this.#rehearsal = record.rehearses && !this.#isShadow ? new RewriteRehearsal(state, change) : undefined;
    this.#indexes = this.#isShadow
      ? change.indexes.flatMap((index) => (index.name === shadow ? { ...index, ...index.shadow, old: undefined } : []))
      : change.indexes.slice();
  }

  /** Runs the converter and index functions on an entry. It reads no state, so any exception is the application's. */
  derive(encoded: string, stored: Uint8Array, converted?: Uint8Array): DerivedIndexValues {
    const change = this.#change;
    const indexes = this.#indexes;
    if (change.beginsHistory) requireVersionKeyFits(encoded);
    const key = decodeEntryKey(encoded) as never;
    const derived: DerivedIndexValues = { values: [], oldCounts: [], converted: stored };
    let value = parseValue<never>(stored);
    for (let i = 0; i < indexes.length; i++) {
      const findValues = (indexes[i] as ChangedIndex).old?.findValues;
      derived.oldCounts[i] = findValues ? countIndexValues(callWithFixedClock(findValues, value, key)) : 0;
    }
    if (change.convert) {
      derived.converted = converted ?? convertValue(change, value, key, stored);
      value = parseValue<never>(derived.converted);
    }
    for (let i = 0; i < indexes.length; i++) {
      const findValues = (indexes[i] as ChangedIndex).findValues;
      derived.values[i] = encodeIndexValues(callWithFixedClock(findValues, value, key));
    }
    return derived;
  }

  /** Rehearses the rewrite of an entry and adds its index rows, or with the amount -1 removes them. */
  add(key: string, derived: DerivedIndexValues, amount: 1 | -1 = 1): void {
    const state = this.#state;
    if (amount === 1) this.#rehearsal?.rehearse(key, derived.converted);
    for (let i = 0; i < derived.values.length; i++) {
      const index = this.#indexes[i] as ChangedIndex;
      const values = derived.values[i] as readonly string[];
      const old = amount === 1 ? index.old : undefined;
      let differs = values.length !== derived.oldCounts[i];
      for (let j = 0; j < values.length; j++) {
        const value = values[j] as string;
        // Compare with the stored rows, because an index function that both versions share may have changed since they
        // were written.
        if (old) differs ||= state.get(old.rows + value + key) === undefined;
        if (index.counts) this.#addCounterDelta(index.counts + value, amount);
        if (!index.rows) continue;
        if (amount === 1) state.put(index.rows + value + key, writeSlabs.encodeUtf8(`${value.length}`));
        else state.delete(index.rows + value + key);
      }
      if (!old || !differs) continue;
      this.#scheduleShadowIndexBuild(index);
      this.#indexes[i] = { ...index, old: undefined };
    }
    if (this.#change.total && !this.#isShadow) this.#addCounterDelta(this.#change.total, amount);
  }

  /**
   * Updates the new indexes after the old application version writes an entry. If the value cannot be converted, the
   * write succeeds and the entry is flagged for `requireConvertible`.
   */
  replace(key: string, before: Uint8Array | undefined, after: Uint8Array | undefined, known: Conversions = {}): void {
    const removed = before && this.#tryDeriveIndexValues(key, before, known.before);
    const added = after && this.#tryDeriveIndexValues(key, after, known.after);
    known.before = removed?.converted;
    known.after = added?.converted;
    if (removed) this.add(key, removed, -1);
    if (added) this.add(key, added);
    this.finish();
    if (this.#isShadow) return;
    if (after && !added) this.#state.put(toUnconvertibleMarkerKey(this.#change.name, key), utf8("true"));
    else if (before && !removed) this.#state.delete(toUnconvertibleMarkerKey(this.#change.name, key));
  }

  finish(): void {
    this.#rehearsal?.end();
    this.#counterDeltas.forEach((amount, key) => amount === 0 || addToCounter(this.#state, key, amount));
  }

  #tryDeriveIndexValues(key: string, stored: Uint8Array, converted?: Uint8Array): DerivedIndexValues | undefined {
    try {
      return this.derive(key, stored, converted);
    } catch {
      return undefined;
    }
  }

  #addCounterDelta(key: string, amount: number): void {
    this.#counterDeltas.set(key, (this.#counterDeltas.get(key) ?? 0) + amount);
  }

  /**
   * Schedules a rebuild of an index under a temporary prefix, and its move into place once the new version is active.
   */
  #scheduleShadowIndexBuild({ name, shadow }: ChangedIndex): void {
    const record = this.#record;
    const collection = this.#change.name;
    if (record.passes.some((pass) => pass.collection === collection && pass.shadow === name)) return;
    record.passes.push({ ...beginScan(this.#state, collection), shadow: name });
    for (const [prefix, into] of [
      [shadow.rows, toIndexPrefix(collection, name)],
      [shadow.counts, toCountKey(collection, name)],
    ] as const) {
      if (prefix === undefined) continue;
      record.built.push(prefix);
      record.sweeps.push({ prefix: into }, { prefix, into });
    }
    saveMigrationRecord(this.#state, record);
  }
}

function countIndexValues(found: Indexed): number {
  if (found === undefined || found === null) return 0;
  return typeof found === "object" && found instanceof Set ? encodeIndexValues(found).length : 1;
}
