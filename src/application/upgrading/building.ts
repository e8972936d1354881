/**
 * The first phase of a background migration, while the old version serves. It tests the conversion of each entry, and
 * builds the new indexes and counters. It changes nothing that the old version reads.
 */
import { utf8 } from "../../../base/bytes.ts";
import type { StateAccess } from "../../../chain/execution/application.ts";
import { findFailedCall } from "../../../chain/execution/failedCalls.ts";
import { requireRoomForVersions } from "../history/versionedCollection.ts";
import { addToNumber, countKey, encodeValues, type Indexed, indexPrefix, written } from "../indexes.ts";
import { parseValue } from "../shortcuts.ts";
import { type ChangedIndex, type Changes, type CollectionChange, convertValue, decodeEntryKey } from "./changes.ts";
import { isAhead, MIGRATION_CALL, type MigrationRecord, type Pass } from "./progress.ts";
import { advancePass, type Portion, beginPass, findFirstKey, labelEntry, saveRecord } from "./walks.ts";
import { callTimeless } from "../running/timeless.ts";

/** The state as the old version sees it. A write behind a cursor also updates the new indexes. */
export class BuildingState implements StateAccess {
  readonly #state: StateAccess;
  readonly #record: MigrationRecord;
  readonly #changes: Changes;
  #hasFailed: boolean | undefined;

  constructor(state: StateAccess, record: MigrationRecord, changes: Changes) {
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
    // After a failure everything is built anew, so the faulty code need not run in any write.
    if (!change || (this.#hasFailed ??= findFailedCall(state, MIGRATION_CALL.key) !== undefined)) return;
    const key = place.slice(change.prefix.length);
    for (const pass of this.#record.passes.filter((each) => each.collection === change.name && !isAhead(each, key)))
      new Builder(state, this.#record, change, pass).replace(key, before, value);
  }

  advance(pass: Pass, piece: Portion): void {
    const builder = this.#openBuilder(pass);
    this.#record.entries += advancePass(this.#state, pass, piece, (key, value) =>
      builder.add(key, builder.derive(key, value)),
    );
    builder.writeNumbers();
  }

  /** Throws if a write has left an entry behind the cursor that cannot be converted, unless the piece is full. */
  requireConvertible(piece: Portion): void {
    for (const pass of this.#record.passes) {
      const key = findFirstKey(this.#state, badEntryKey(pass.collection, ""));
      if (key === undefined || !piece.admit(() => labelEntry(pass.collection, key))) continue;
      const { prefix } = this.#changes.get(pass.collection) as CollectionChange;
      this.#openBuilder(pass).derive(key, this.#state.get(prefix + key) as Uint8Array);
      throw new Error("its conversion has thrown once: make it depend on nothing but the entry");
    }
  }

  #openBuilder(pass: Pass): Builder {
    return new Builder(this.#state, this.#record, this.#changes.get(pass.collection) as CollectionChange, pass);
  }
}

export function badEntryKey(collection: string, key: string): string {
  return countKey(collection, "_bad", key);
}

/** For each index, the encoded values of an entry in the new version, and how many it has in the old one. */
interface Derived {
  readonly values: (readonly string[])[];
  readonly oldCounts: number[];
}

/** Writes the index rows and counters of one pass. It uses indexed loops, because iterators cost many steps. */
class Builder {
  readonly #state: StateAccess;
  readonly #record: MigrationRecord;
  readonly #change: CollectionChange;
  readonly #isShadow: boolean;
  readonly #indexes: ChangedIndex[];
  /** Pending increments of counters, by their state keys. */
  readonly #amounts = new Map<string, number>();

  constructor(state: StateAccess, record: MigrationRecord, change: CollectionChange, { shadow }: Pass) {
    this.#state = state;
    this.#record = record;
    this.#change = change;
    this.#isShadow = shadow !== undefined;
    this.#indexes = this.#isShadow
      ? change.indexes.flatMap((index) => (index.name === shadow ? { ...index, ...index.shadow, old: undefined } : []))
      : change.indexes.slice();
  }

  /** Runs the converter and index functions on an entry. It reads no state, so any exception is the application's. */
  derive(encoded: string, stored: Uint8Array): Derived {
    const change = this.#change;
    const indexes = this.#indexes;
    if (change.beginsHistory) requireRoomForVersions(encoded);
    const key = decodeEntryKey(encoded) as never;
    const derived: Derived = { values: [], oldCounts: [] };
    let value = parseValue<never>(stored);
    for (let i = 0; i < indexes.length; i++) {
      const findValues = (indexes[i] as ChangedIndex).old?.findValues;
      derived.oldCounts[i] = findValues ? countValues(callTimeless(findValues, value, key)) : 0;
    }
    if (change.convert) value = parseValue<never>(convertValue(change, value, key, stored));
    for (let i = 0; i < indexes.length; i++) {
      const findValues = (indexes[i] as ChangedIndex).findValues;
      derived.values[i] = encodeValues(callTimeless(findValues, value, key));
    }
    return derived;
  }

  /** Adds the index rows of an entry, or with the amount -1 removes them. */
  add(key: string, derived: Derived, amount: 1 | -1 = 1): void {
    const state = this.#state;
    for (let i = 0; i < derived.values.length; i++) {
      const index = this.#indexes[i] as ChangedIndex;
      const values = derived.values[i] as readonly string[];
      const old = amount === 1 ? index.old : undefined;
      let differs = values.length !== derived.oldCounts[i];
      for (let j = 0; j < values.length; j++) {
        const value = values[j] as string;
        // The stored rows are compared, because both versions may share an index function that was corrected since.
        if (old) differs ||= state.get(old.rows + value + key) === undefined;
        if (index.counts) this.#count(index.counts + value, amount);
        if (!index.rows) continue;
        if (amount === 1) state.put(index.rows + value + key, written.utf8(`${value.length}`));
        else state.delete(index.rows + value + key);
      }
      if (!old || !differs) continue;
      this.#beginShadow(index);
      this.#indexes[i] = { ...index, old: undefined };
    }
    if (this.#change.total && !this.#isShadow) this.#count(this.#change.total, amount);
  }

  /**
   * Updates the new indexes after a write of the old version. A value that cannot be converted is marked, not refused.
   */
  replace(key: string, before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    const removed = before && this.#tryDerive(key, before);
    const added = after && this.#tryDerive(key, after);
    if (removed) this.add(key, removed, -1);
    if (added) this.add(key, added);
    this.writeNumbers();
    if (this.#isShadow) return;
    if (after && !added) this.#state.put(badEntryKey(this.#change.name, key), utf8("true"));
    else if (before && !removed) this.#state.delete(badEntryKey(this.#change.name, key));
  }

  writeNumbers(): void {
    this.#amounts.forEach((amount, key) => amount === 0 || addToNumber(this.#state, key, amount));
  }

  #tryDerive(key: string, stored: Uint8Array): Derived | undefined {
    try {
      return this.derive(key, stored);
    } catch {
      return undefined;
    }
  }

  #count(key: string, amount: number): void {
    this.#amounts.set(key, (this.#amounts.get(key) ?? 0) + amount);
  }

  /** Adds a pass that builds an index under another name, and the sweeps that put it in place after the switch. */
  #beginShadow({ name, shadow }: ChangedIndex): void {
    const record = this.#record;
    const collection = this.#change.name;
    if (record.passes.some((pass) => pass.collection === collection && pass.shadow === name)) return;
    record.passes.push({ ...beginPass(this.#state, collection), shadow: name });
    for (const [prefix, into] of [
      [shadow.rows, indexPrefix(collection, name)],
      [shadow.counts, countKey(collection, name)],
    ] as const) {
      if (prefix === undefined) continue;
      record.built.push(prefix);
      record.sweeps.push({ prefix: into }, { prefix, into });
    }
    saveRecord(this.#state, record);
  }
}

function countValues(found: Indexed): number {
  if (found === undefined || found === null) return 0;
  return typeof found === "object" && found instanceof Set ? encodeValues(found).length : 1;
}
