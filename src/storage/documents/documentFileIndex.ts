/**
 * Indexes a node's document files. The index holds only public data, derived from the state and the files. So an index
 * that is damaged or belongs to another chain is deleted, and rebuilt from the document changes in the state. The first
 * write creates the index.
 */
import { randomUUID } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import type { DocumentState } from "../../../chain/documents/records.ts";
import type { FileState, StoredFile } from "../../../consensus/documents/types.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { checkpointWhenDue, type Connection, openReader, openWriter } from "../connection.ts";
import type { DocumentFile } from "./encryptedFileStore.ts";

const CACHE_BYTES = 2 * 1024 * 1024;
const CHECKPOINT_PAGES = 1_000;
const PAGE_ENTRIES = 500;
const ADD_TO_TOTALS = `INSERT INTO totals VALUES (new.payer, new.state, 1, new.bytes, new.isAbsent)
  ON CONFLICT DO UPDATE SET files = files + 1, bytes = bytes + new.bytes, absent = absent + new.isAbsent;`;
const SUBTRACT_FROM_TOTALS = `UPDATE totals SET files = files - 1, bytes = bytes - old.bytes,
  absent = absent - old.isAbsent WHERE payer = old.payer AND state = old.state;`;
/**
 * An erased document has one row with an empty root. Stored and erased rows get a serial number, which backups use as a
 * cursor.
 */
const SCHEMA = `
  CREATE TABLE meta (chainId TEXT, epoch TEXT);
  CREATE TABLE cursors (organisation TEXT PRIMARY KEY, change INTEGER) WITHOUT ROWID;
  CREATE TABLE files (id TEXT, root TEXT, bytes INTEGER, payer TEXT, state TEXT, serial INTEGER,
    tries INTEGER DEFAULT 0, dueAt INTEGER DEFAULT 0, isAbsent INTEGER DEFAULT 0, PRIMARY KEY (id, root)) WITHOUT ROWID;
  CREATE INDEX due ON files (payer, dueAt) WHERE serial IS NULL;
  CREATE INDEX settled ON files (serial) WHERE serial IS NOT NULL;
  CREATE TABLE totals (payer TEXT, state TEXT, files INTEGER, bytes INTEGER, absent INTEGER,
    PRIMARY KEY (payer, state)) WITHOUT ROWID;
  CREATE TRIGGER added AFTER INSERT ON files BEGIN ${ADD_TO_TOTALS} END;
  CREATE TRIGGER changed AFTER UPDATE OF state, isAbsent ON files BEGIN ${SUBTRACT_FROM_TOTALS} ${ADD_TO_TOTALS} END;
  CREATE TRIGGER removed AFTER DELETE ON files BEGIN ${SUBTRACT_FROM_TOTALS} END;`;

interface Total {
  readonly payer: string;
  readonly state: FileState | "erased";
  readonly files: number;
  readonly bytes: number;
  readonly absent: number;
}

interface IndexedFile {
  readonly state: FileState;
  readonly bytes: number;
  readonly isAbsent: 0 | 1;
}

/** The files that were stored or erased after a cursor. `epoch` identifies the index for which the cursor is valid. */
export interface SettledPage {
  readonly epoch: string;
  readonly entries: readonly (DocumentFile | { readonly id: string; readonly erased: true })[];
  readonly cursor: number;
  readonly isLast: boolean;
}

export class DocumentFileIndex {
  /** Why the index has failed. It then reads as empty and rejects writes, so that the node keeps running without it. */
  fault: string | undefined;
  readonly #folder: string;
  readonly #chainId: string;
  readonly #isWriter: boolean;
  readonly #statements = new Map<string, Database.Statement>();
  #connection: Connection | undefined;
  /** The totals are cached until the next write, because the replica polls them. */
  #totals: readonly Total[] | undefined;

  constructor(folder: string, chainId: string, mode: "read" | "write") {
    this.#folder = folder;
    this.#chainId = chainId;
    this.#isWriter = mode === "write";
    if (!existsSync(getIndexPath(folder))) return;
    try {
      this.#connection = this.#connect();
      if (this.#prepare("SELECT chainId FROM meta").pluck().get() !== chainId) this.#discard();
      else if (this.#isWriter)
        this.#run("UPDATE files INDEXED BY due SET dueAt = 0, tries = 0, isAbsent = 0 WHERE serial IS NULL");
    } catch {
      this.#discard();
    }
  }

  close(): void {
    this.#connection?.close();
    this.#connection = undefined;
    this.#totals = undefined;
    this.#statements.clear();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  readCursors(organisations: readonly string[]): Map<string, number> {
    const rows = this.#select<{ organisation: string; change: number }>("SELECT * FROM cursors");
    const cursors = new Map(rows.map(({ organisation, change }) => [organisation, change]));
    return new Map(organisations.map((name) => [name, cursors.get(name) ?? 0]));
  }

  findFile(id: string, root: string): IndexedFile | undefined {
    return this.#select<IndexedFile>("SELECT state, bytes, isAbsent FROM files WHERE id = ? AND root = ?", id, root)[0];
  }

  isErased(id: string): boolean {
    return this.findFile(id, "") !== undefined;
  }

  /** Lists the ids of the documents that were erased last. */
  listNewestErased(limit: number): string[] {
    const sql = "SELECT id FROM files WHERE serial IS NOT NULL AND root = '' ORDER BY serial DESC LIMIT ?";
    return this.#select<{ id: string }>(sql, limit).map(({ id }) => id);
  }

  listUsageTotals(): readonly Total[] {
    return (this.#totals ??= this.#select<Total>("SELECT * FROM totals WHERE files > 0"));
  }

  listFilesDueForFetch(payer: string, time: number, limit: number): (StoredFile & { readonly tries: number })[] {
    const where = "serial IS NULL AND payer = ? AND dueAt <= ?";
    return this.#select(
      `SELECT id, root, bytes, payer, tries FROM files WHERE ${where} ORDER BY dueAt LIMIT ?`,
      payer,
      time,
      limit,
    );
  }

  listStoredAndErased(after: number): SettledPage {
    const sql = "SELECT id, root, bytes, serial FROM files WHERE serial > ? ORDER BY serial LIMIT ?";
    const rows = this.#select<DocumentFile & { serial: number }>(sql, after, PAGE_ENTRIES);
    const epoch = this.#select<{ epoch: string }>("SELECT epoch FROM meta")[0]?.epoch ?? "";
    if (this.fault !== undefined) throw new Error(this.fault);
    const entries = rows.map(({ id, root, bytes }) =>
      root === "" ? { id, erased: true as const } : { id, root, bytes },
    );
    return { epoch, entries, cursor: rows.at(-1)?.serial ?? after, isLast: rows.length < PAGE_ENTRIES };
  }

  /** Records a batch of an organisation's added and erased documents, and its new cursor, in one transaction. */
  applyFeedBatch(
    organisation: string,
    cursor: number,
    files: readonly (StoredFile & { readonly isHeld: boolean })[],
    erased: readonly string[],
  ): void {
    const insert =
      "INSERT INTO files (id, root, bytes, payer, state, serial) VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING";
    this.#write(() => {
      for (const { id, root, bytes, payer, isHeld } of files)
        this.#run(
          insert,
          id,
          root,
          bytes,
          payer,
          isHeld ? "held" : "fetching",
          isHeld ? this.#allocateSequenceNumber() : null,
        );
      for (const id of erased) {
        this.#run(insert, id, "", 0, "", "erased", this.#allocateSequenceNumber());
        this.#run("DELETE FROM files WHERE id = ? AND root > ''", id);
      }
      this.#run("REPLACE INTO cursors VALUES (?, ?)", organisation, cursor);
    });
  }

  /** Changes the state of a known file. A `dueAt` above 0 also increments its count of tries. */
  setState({ id, root }: DocumentFile, state: FileState, dueAt = 0, isAbsent = false): void {
    const sql = `UPDATE files SET state = ?, serial = ?, dueAt = ?, tries = tries + (? > 0), isAbsent = ?
      WHERE id = ? AND root = ?`;
    const rest = [dueAt, dueAt, Number(isAbsent), id, root];
    this.#write(() => this.#run(sql, state, state === "held" ? this.#allocateSequenceNumber() : null, ...rest));
  }

  /** Schedules an immediate retry for a document's files that are missing or over quota. */
  scheduleRetry(id: string): void {
    this.#write(() => this.#run("UPDATE files SET dueAt = 0 WHERE id = ? AND state IN ('missing', 'overQuota')", id));
  }

  /**
   * Allocates a serial number based on the clock, so that an index that loses its last writes never reuses a serial
   * below a backup's cursor.
   */
  #allocateSequenceNumber(): number {
    const last = this.#prepare("SELECT max(serial) FROM files WHERE serial IS NOT NULL").pluck().get();
    return Math.max(Number(last) + 1, Date.now() * 1_000);
  }

  #connect(): Connection {
    const file = getIndexPath(this.#folder);
    return this.#isWriter
      ? openWriter(file, { durable: false, pageBytes: 4_096, cacheBytes: CACHE_BYTES })
      : openReader(file, CACHE_BYTES);
  }

  #create(): Connection {
    try {
      this.#connection = this.#connect();
      this.#connection.exec(SCHEMA);
      this.#run("INSERT INTO meta VALUES (?, ?)", this.#chainId, randomUUID());
      return this.#connection;
    } catch (error) {
      this.#discard();
      throw error;
    }
  }

  #discard(): void {
    this.close();
    if (this.#isWriter) removeIndex(this.#folder);
  }

  #fail(error: unknown): void {
    this.fault = `${getIndexPath(this.#folder)} is damaged (${getErrorMessage(error)}), and the next start builds it again`;
    this.#discard();
  }

  #write(change: () => void): void {
    if (this.fault !== undefined) throw new Error(this.fault);
    const connection = this.#connection ?? this.#create();
    this.#totals = undefined;
    try {
      connection.transaction(change)();
      checkpointWhenDue(connection, CHECKPOINT_PAGES, true);
    } catch (error) {
      if (error instanceof Database.SqliteError && error.code.startsWith("SQLITE_CORRUPT")) this.#fail(error);
      throw error;
    }
  }

  #select<Row>(sql: string, ...values: unknown[]): Row[] {
    try {
      return this.#connection === undefined ? [] : (this.#prepare(sql).all(...values) as Row[]);
    } catch (error) {
      this.#fail(error);
      return [];
    }
  }

  #run(sql: string, ...values: unknown[]): void {
    this.#prepare(sql).run(...values);
  }

  #prepare(sql: string): Database.Statement {
    return this.#statements.getOrInsertComputed(sql, () => this.#connection!.prepare(sql));
  }
}

/** Whether each organisation's document changes are applied locally, up to change number `last`. */
export function areFeedsAppliedUpTo(state: DocumentState, cursors: ReadonlyMap<string, number>, last: number): boolean {
  return [...cursors].every(([name, cursor]) => (state.listChanges(name, cursor, 1)[0]?.change ?? Infinity) > last);
}

export function removeIndex(folder: string): void {
  for (const suffix of ["-wal", "-shm", ""]) rmSync(getIndexPath(folder) + suffix, { force: true });
}

function getIndexPath(folder: string): string {
  return join(folder, "index.db");
}
