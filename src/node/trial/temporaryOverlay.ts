/**
 * Writes on top of a read-only state, in a temporary SQLite database. SQLite unlinks its file at once, so nothing
 * remains after a crash.
 */
import { accessSync, constants, statfsSync, statSync } from "node:fs";
import Database from "better-sqlite3";
import { fromBinaryString, toBinaryString } from "../../../base/bytes.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import type { StateChange } from "../../../chain/state/state.ts";
import { SCAN_CACHE_BYTES } from "../../storage/derived/stateDatabase.ts";

const PAGE_BYTES = 8_192;
/** Minimum number of rows that a range reads once it has met deleted ones. */
const SKIP_ROWS = 64;

type Rows = ReturnType<StateView["range"]>;
type Bounds = [start: Uint8Array, end: Uint8Array, limit: number];
/** A key with its value, which is null if the key is deleted. */
type Write = [key: Buffer, value: Buffer | null];

/** A bound above all keys, none of which begins with this byte. */
const END_OF_KEYS = "\xff";

function isWritableFolder(path: string): boolean {
  try {
    accessSync(path, constants.W_OK | constants.X_OK);
    return statSync(path).isDirectory();
  } catch {
    return false;
  }
}

/** Returns the free bytes in SQLite's folder for temporary files, which is the first of its list that it can write. */
function measureFreeBytes(): number {
  const { SQLITE_TMPDIR, TMPDIR } = process.env;
  const folder =
    [SQLITE_TMPDIR, TMPDIR, "/var/tmp", "/usr/tmp", "/tmp"].find((each) => each && isWritableFolder(each)) ?? ".";
  const { bavail, bsize } = statfsSync(folder);
  return bavail * bsize;
}

/** The file may take half of the free space, because the node's own databases can be on the same disk. */
function openDatabase() {
  const connection = new Database("");
  connection.exec(`PRAGMA page_size = ${PAGE_BYTES}; PRAGMA cache_size = -${SCAN_CACHE_BYTES / 1_024};
    PRAGMA max_page_count = ${Math.ceil(measureFreeBytes() / 2 / PAGE_BYTES)};
    CREATE TABLE writes (key BLOB PRIMARY KEY, value BLOB) WITHOUT ROWID`);
  const prepareRange = (order: string) =>
    connection
      .prepare<Bounds, Write>(`SELECT key, value FROM writes WHERE key >= ? AND key < ? ORDER BY key ${order} LIMIT ?`)
      .raw();
  return {
    connection,
    get: connection.prepare<[Uint8Array], Buffer | null>("SELECT value FROM writes WHERE key = ?").pluck(),
    put: connection.prepare<[Uint8Array, Uint8Array | null]>("INSERT OR REPLACE INTO writes VALUES (?, ?)"),
    ascending: prepareRange("ASC"),
    descending: prepareRange("DESC"),
  };
}

export class TemporaryOverlay implements StateView {
  readonly #base: StateView;
  /** Undefined until the first write. */
  #database: ReturnType<typeof openDatabase> | undefined;

  constructor(base: StateView) {
    this.#base = base;
  }

  get(key: string): Uint8Array | undefined {
    const written = this.#database?.get.get(fromBinaryString(key));
    return written === undefined ? this.#base.get(key) : (written ?? undefined);
  }

  range(start: string, end: string | undefined, limit: number, reverse = false): Rows {
    if (this.#database === undefined) return this.#base.range(start, end, limit, reverse);
    const statement = reverse ? this.#database.descending : this.#database.ascending;
    const compare = (a: string, b: string): number => (a === b ? 0 : a < b === reverse ? 1 : -1);
    const found: Rows[number][] = [];
    for (let [from, to, asked] = [start, end ?? END_OF_KEYS, limit]; ; asked = Math.max(limit, SKIP_ROWS)) {
      const rows = new Map<string, Uint8Array | null>();
      for (const { key, value } of this.#base.range(from, to, asked, reverse)) rows.set(key, value);
      for (const [key, value] of statement.all(fromBinaryString(from), fromBinaryString(to), asked))
        rows.set(toBinaryString(key), value);
      // Beyond the first keys of the two pages together, one of them may lack rows.
      const keys = [...rows.keys()].sort(compare).slice(0, asked);
      for (const key of keys) {
        const value = rows.get(key);
        if (value && found.length < limit) found.push({ key, value });
      }
      if (found.length >= limit || keys.length < asked) return found;
      if (reverse) to = keys.at(-1) as string;
      else from = `${keys.at(-1)}\0`;
    }
  }

  /** Throws SqliteError, for instance if the disk of temporary files is full. */
  write(changes: readonly StateChange[]): void {
    const { connection, put } = (this.#database ??= openDatabase());
    connection.transaction(() => {
      for (const { key, value } of changes) put.run(fromBinaryString(key), value);
    })();
  }

  close(): void {
    this.#database?.connection.close();
  }
}
