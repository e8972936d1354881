/**
 * Records in state.db which collection keys the most recent state flushes changed, so that a reader with an earlier
 * state can fetch only those entries, even after a node restart. Only the state.db writer thread uses this module.
 *
 * `applied.changed_from` is the height from which the changed keys are known. Releases without this feature replace
 * that row, which resets the column to NULL.
 */
import type { Connection } from "../connection.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import {
  isScanUnfinished,
  readMigrationProgress,
  readStateVersion,
} from "../../application/upgrading/migrationRecord.ts";
import { fromBinaryString } from "../../../base/bytes.ts";
import { packChanges, type PackedChange } from "./derivedWritePacking.ts";
import { Packer, Unpacker } from "../packing.ts";
import type { ChangesPage, ChangesPlace } from "../types.ts";
import { prepareValueSql } from "./longValues.ts";

/** Size limit of all recorded keys. It covers minutes of a busy chain, and days of a quiet one. */
const KEYS_MAX_BYTES = 32 * 1024 * 1024;
/** Share of the size limit that remains after pruning, so that pruning is rare. */
const RETAINED_SHARE = 0.75;
/** Storage overhead of a row in addition to its keys, bytes. */
const ROW_OVERHEAD_BYTES = 32;

/** Limits of one page of changed entries. Reading a page blocks state writes for a few ms. */
const PAGE_ENTRIES = 1_000;
const PAGE_BYTES = 4 * 1024 * 1024;

export class ChangedKeyLog {
  readonly #statements: ReturnType<typeof prepareStatements>;
  readonly #collections: Set<string>;
  readonly #maxBytes: number;
  /** Total size of all rows. It may be too high after a rolled-back transaction. */
  #bytes: number;

  /**
   * @param collections names of the application's collections. Other state keys, such as those of indexes, are not
   * reported
   */
  constructor(connection: Connection, collections: readonly string[], maxBytes = KEYS_MAX_BYTES) {
    this.#collections = new Set(collections);
    this.#maxBytes = maxBytes;
    connection.exec("CREATE TABLE IF NOT EXISTS changed (height INTEGER PRIMARY KEY, keys BLOB NOT NULL)");
    const columns = connection.prepare<[], string>("SELECT name FROM pragma_table_info('applied')").pluck().all();
    if (!columns.includes("changed_from")) connection.exec("ALTER TABLE applied ADD COLUMN changed_from INTEGER");
    this.#statements = prepareStatements(connection);
    this.#bytes = this.#statements.bytes.get() as number;
  }

  /** Adds the collections of application code that was activated after the node started. */
  addCollections(names: readonly string[]): void {
    for (const name of names) this.#collections.add(name);
  }

  /** Records the changed keys and the height of a flush, within its transaction. */
  add(height: number, id: string, changed: readonly Buffer[]): void {
    const { putApplied, put } = this.#statements;
    putApplied.run(height, id);
    const keys = this.#packKeys(changed);
    if (keys.length === 0) return;
    put.run(height, keys);
    this.#bytes += keys.length + ROW_OVERHEAD_BYTES;
    if (this.#bytes > this.#maxBytes) this.#prune();
  }

  #packKeys(changed: readonly Buffer[]): Uint8Array {
    // Reuses the previous key's result if the prefix is the same: the keys are sorted, so neighbours mostly share a
    // collection.
    let [prefix, isCollection] = ["\0", false];
    const keys = changed.filter((key) => {
      if (startsWith(key, prefix)) return isCollection;
      const name = parseCollectionName(key);
      prefix = toCollectionPrefix(name);
      // Match by pattern, not by known names, because new code may write a collection that this thread does not know
      // yet.
      return (isCollection = /^[A-Za-z]\w*$/.test(name));
    });
    const packer = new Packer(keys.reduce((sum, key) => sum + 4 + key.length, 0));
    for (const key of keys) {
      packer.putLength(key.length);
      packer.putBytes(key);
    }
    return new Uint8Array(packer.finish());
  }

  #prune(): void {
    const { sizes, remove, raiseFrom } = this.#statements;
    let kept = 0;
    let end: number | undefined;
    for (const { height, bytes } of sizes.iterate()) {
      if (kept + bytes > RETAINED_SHARE * this.#maxBytes) {
        end = height;
        break;
      }
      kept += bytes;
    }
    this.#bytes = kept;
    if (end === undefined) return;
    remove.run(end);
    raiseFrom.run(end);
  }

  /** Reads a page of entries or changes; undefined if the changed keys of that height are unknown. */
  readPage(place: ChangesPlace): ChangesPage | undefined {
    const applied = this.#statements.applied.get();
    if (applied === undefined) return undefined;
    const { height, from } = applied;
    const state = { get: (key: string) => this.#statements.get.get(fromBinaryString(key)) };
    const migration = readMigrationProgress(state);
    // While a migration rewrites entries, old and new storage formats coexist.
    if (migration?.phase === "converting" && migration.passes.some(isScanUnfinished))
      return { height, changes: packChanges([]), next: place, isWithheld: true };
    const page = this.#readPageAt(place, height, from);
    return page && { ...page, version: readStateVersion(state) };
  }

  #readPageAt(place: ChangesPlace, height: number, from: number | null): ChangesPage | undefined {
    if (place.kind === "entries") return this.#readEntriesPage(height, place.after, place.since ?? height);
    if (place.above >= height) return { height, changes: packChanges([]), next: undefined };
    if (from === null || place.above < from) return undefined;
    return this.#readChangesPage(height, place.above, place.offset ?? 0);
  }

  #readEntriesPage(height: number, after: Uint8Array | undefined, since: number): ChangesPage {
    const page = new PageBuilder();
    for (const name of [...this.#collections].sort()) {
      const prefix = fromBinaryString(toCollectionPrefix(name));
      const start = after !== undefined && Buffer.compare(after, prefix) > 0 ? after : prefix;
      for (const entry of this.#statements.entries.iterate(start, fromBinaryString(`${name}\x01`))) {
        page.add(entry);
        if (page.isFull) return { height, changes: page.pack(), next: { kind: "entries", after: entry.key, since } };
      }
    }
    return { height, changes: page.pack(), next: since === height ? undefined : { kind: "changes", above: since } };
  }

  #readChangesPage(height: number, above: number, offset: number): ChangesPage {
    const { runs, get } = this.#statements;
    const page = new PageBuilder();
    const seen = new Set<string>();
    let [read, at] = [above, offset];
    for (const run of runs.iterate(above)) {
      const keys = new Unpacker(run.keys, at);
      while (keys.offset < run.keys.length) {
        if (page.isFull) {
          return { height, changes: page.pack(), next: { kind: "changes", above: read, offset: keys.offset } };
        }
        const key = keys.readBytes(keys.readLength());
        const name = key.toString("latin1");
        if (seen.has(name) || !this.#collections.has(parseCollectionName(key))) continue;
        seen.add(name);
        page.add({ key, value: get.get(key) ?? null });
      }
      [read, at] = [run.height, 0];
    }
    return { height, changes: page.pack(), next: undefined };
  }
}

function parseCollectionName(key: Buffer): string {
  return key.toString("latin1", 0, Math.max(0, key.indexOf(0)));
}

function startsWith(key: Buffer, prefix: string): boolean {
  for (let i = 0; i < prefix.length; i++) if (key[i] !== prefix.charCodeAt(i)) return false;
  return true;
}

class PageBuilder {
  readonly #changes: PackedChange[] = [];
  #bytes = 0;

  get isFull(): boolean {
    return this.#changes.length >= PAGE_ENTRIES || this.#bytes >= PAGE_BYTES;
  }

  add(change: PackedChange): void {
    this.#changes.push(change);
    this.#bytes += change.key.length + (change.value?.length ?? 0);
  }

  pack(): ArrayBuffer {
    return packChanges(this.#changes);
  }
}

function prepareStatements(connection: Connection) {
  const { value } = prepareValueSql(connection);
  return {
    applied: connection.prepare<[], { readonly height: number; readonly from: number | null }>(
      'SELECT height, changed_from AS "from" FROM applied',
    ),
    // In a new file, `changed_from` stays NULL, because no reader can have a state before the first flush.
    putApplied: connection.prepare<[number, string]>(
      `INSERT INTO applied (one, height, id) VALUES (1, ?, ?) ON CONFLICT (one)
       DO UPDATE SET changed_from = coalesce(changed_from, height), height = excluded.height, id = excluded.id`,
    ),
    raiseFrom: connection.prepare<[number]>("UPDATE applied SET changed_from = max(changed_from, ?)"),
    put: connection.prepare<[number, Uint8Array]>("INSERT OR REPLACE INTO changed (height, keys) VALUES (?, ?)"),
    remove: connection.prepare<[number]>("DELETE FROM changed WHERE height <= ?"),
    bytes: connection.prepare<[], number>(`SELECT total(length(keys) + ${ROW_OVERHEAD_BYTES}) FROM changed`).pluck(),
    sizes: connection.prepare<[], { readonly height: number; readonly bytes: number }>(
      `SELECT height, length(keys) + ${ROW_OVERHEAD_BYTES} AS bytes FROM changed ORDER BY height DESC`,
    ),
    runs: connection.prepare<[number], { readonly height: number; readonly keys: Buffer }>(
      "SELECT height, keys FROM changed WHERE height > ? ORDER BY height",
    ),
    get: connection.prepare<[Uint8Array], Buffer>(`SELECT ${value} FROM state WHERE key = ?`).pluck(),
    entries: connection.prepare<[Uint8Array, Uint8Array], { readonly key: Buffer; readonly value: Buffer }>(
      `SELECT key, ${value} AS value FROM state WHERE key > ? AND key < ? ORDER BY key`,
    ),
  };
}
