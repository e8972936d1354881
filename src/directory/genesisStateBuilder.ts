/**
 * The state with which a new chain begins. The application writes it into a temporary database, from
 * which `genesis.state` is made. The same entries always give the same file.
 */
import Database from "better-sqlite3";
import { closeSync, renameSync, rmSync } from "node:fs";
import { fromBinaryString, toBinaryString } from "../../base/bytes.ts";
import type { StateAccess } from "../../chain/execution/application.ts";
import type { StateFile } from "../../chain/genesis.ts";
import { EMPTY_FRONTIER } from "../../chain/history/merkle.ts";
import {
  type SnapshotEntry,
  encodeSnapshotParts,
  SNAPSHOT_PART_BYTES,
  type SnapshotRoot,
} from "../../chain/snapshot.ts";
import { writeStoredSnapshot } from "../storage/storedSnapshot.ts";
import { openExclusive, TEMPORARY_SUFFIX } from "../system/atomicFile.ts";

const CACHE_KIB = 64 * 1024;

/** Placeholder block position for the snapshot file, because the genesis state follows no block. */
const GENESIS_POSITION = { height: 0, id: "0".repeat(64), firstHeight: 1, time: 0 };
const GENESIS_ANCHOR = {
  header: new Uint8Array(0),
  firstHeight: 1,
  deleted: { frontier: EMPTY_FRONTIER, genesisPath: [] },
  producerSets: [],
};

/** A genesis state in a temporary database. Its methods throw SqliteError if the temporary directory is full. */
export class GenesisStateBuilder implements StateAccess {
  // An unnamed SQLite database is temporary, and is deleted even if the process crashes.
  readonly #connection = new Database("");
  readonly #statements = new Map<string, Database.Statement<unknown[], SnapshotEntry>>();

  constructor() {
    this.#connection.pragma("journal_mode = OFF");
    this.#connection.pragma(`cache_size = -${CACHE_KIB}`);
    this.#connection.exec("CREATE TABLE state (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID; BEGIN");
  }

  get(key: string): Uint8Array | undefined {
    return this.#prepare("SELECT value FROM state WHERE key = ?").get(fromBinaryString(key))?.value;
  }

  range(start: string, end: string | undefined, limit: number, reverse = false): { key: string; value: Uint8Array }[] {
    const [below, order] = [end === undefined ? "" : "AND key < ?", reverse ? "DESC" : "ASC"];
    const bounds = (end === undefined ? [start] : [start, end]).map(fromBinaryString);
    return this.#prepare(`SELECT key, value FROM state WHERE key >= ? ${below} ORDER BY key ${order} LIMIT ?`)
      .all(...bounds, Math.min(limit, Number.MAX_SAFE_INTEGER))
      .map(({ key, value }) => ({ key: toBinaryString(key), value }));
  }

  put(key: string, value: Uint8Array): void {
    this.#prepare("INSERT OR REPLACE INTO state VALUES (?, ?)").run(fromBinaryString(key), value);
  }

  delete(key: string): void {
    this.#prepare("DELETE FROM state WHERE key = ?").run(fromBinaryString(key));
  }

  /** Writes `genesis.state` atomically. Throws a system error. */
  write(file: string, mode: number, onWritten?: (bytes: number) => void): StateFile {
    const unfinished = file + TEMPORARY_SUFFIX;
    try {
      rmSync(unfinished, { force: true });
      closeSync(openExclusive(unfinished, mode));
      const entries = this.#prepare("SELECT key, value FROM state ORDER BY key").iterate();
      let done = 0;
      const written = writeStoredSnapshot(
        unfinished,
        GENESIS_POSITION,
        encodeSnapshotParts(GENESIS_ANCHOR, entries),
        () => {
          onWritten?.(done++ * SNAPSHOT_PART_BYTES);
          return true;
        },
      );
      renameSync(unfinished, file);
      const { parts, root } = written as SnapshotRoot;
      return { parts, root };
    } finally {
      rmSync(unfinished, { force: true });
    }
  }

  close(): void {
    this.#connection.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #prepare(sql: string): Database.Statement<unknown[], SnapshotEntry> {
    let statement = this.#statements.get(sql);
    if (statement === undefined) this.#statements.set(sql, (statement = this.#connection.prepare(sql)));
    return statement;
  }
}
