/**
 * The table `tree_log` of state.db buffers the newest rows of the state's Merkle tree, one record per flush. A key's
 * branches span many pages of the table `tree`, so many flushes are merged into that table at once, with only the last
 * version of each row.
 *
 * A damaged record is skipped, which leaves stale rows that `TreeStore` detects by their hashes. Rows that store long
 * keys have no hash, and another tree reuses their ids for other keys. So writing a new tree empties both tables at
 * once.
 */
import { crc32 } from "node:zlib";
import { ROOT_ID } from "../../../chain/state/tree/stateBranch.ts";
import type { Connection } from "../connection.ts";
import { visitTreeRows } from "./derivedWritePacking.ts";
import { createTreeRowReader, createTreeRowWriter } from "./treeTable.ts";

/**
 * Size limits of `tree_log`: about twice the size of the table `tree`, and a fixed maximum, because startup reads the
 * whole log.
 */
const BYTES_PER_BRANCH = 400;
const LOG_BYTES_MAX = 8 * 1024 * 1024;

/** The newest content by id; null for a deleted row. */
type Rows = Map<number, Buffer | null>;

/** Creates both tables. @returns a function that writes packed rows within the caller's transaction */
export function createTreeLogWriter(connection: Connection): (rows: Buffer) => void {
  const writeRow = createTreeRowWriter(connection);
  // A record's `position` is the total size of the log up to and including that record.
  connection.exec(
    "CREATE TABLE IF NOT EXISTS tree_log (position INTEGER PRIMARY KEY, crc INTEGER NOT NULL, content BLOB NOT NULL)",
  );
  const append = connection.prepare("INSERT INTO tree_log (position, crc, content) VALUES (?, ?, ?)");
  const logBytes = connection.prepare<[], number | null>("SELECT max(position) FROM tree_log").pluck();
  const lastId = connection.prepare<[], number | null>("SELECT max(id) FROM tree").pluck();
  return (packed) => {
    const replaces = replacesTree(packed);
    const position = (logBytes.get() ?? 0) + packed.length;
    if (position <= Math.min(LOG_BYTES_MAX, BYTES_PER_BRANCH * (lastId.get() ?? 0)) && !replaces)
      return void append.run(position, crc32(packed), packed);
    const rows = mergeRecords([...readRecords(connection), packed]);
    if (replaces) writeRow(ROOT_ID, null);
    for (const id of Float64Array.from(rows.keys()).sort()) writeRow(id, rows.get(id) ?? null);
    connection.exec("DELETE FROM tree_log");
  };
}

/**
 * Returns a function that reads a tree row, from `tree_log` or else from `tree`. The log is reloaded only when the root
 * is read, because `TreeStore` asks only for rows that no flush has changed since it read the root.
 */
export function createTreeLogReader(connection: Connection): (id: number) => string | undefined {
  const readRow = createTreeRowReader(connection);
  if (connection.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'tree_log'").get() === undefined) return readRow;
  let log: Rows | undefined;
  return (id) => {
    if (log === undefined || id === ROOT_ID) log = mergeRecords(readRecords(connection));
    return log.has(id) ? log.get(id)?.toString("latin1") : readRow(id);
  };
}

function readRecords(connection: Connection): Buffer[] {
  const records = connection.prepare<[], unknown[]>("SELECT crc, content FROM tree_log ORDER BY position").raw().all();
  return records.flatMap(([crc, content]) => (Buffer.isBuffer(content) && crc === crc32(content) ? [content] : []));
}

function replacesTree(record: Buffer): boolean {
  let replaces = false;
  visitTreeRows(record, (id, content) => (replaces ||= isTreeResetRow(id, content)));
  return replaces;
}

function mergeRecords(records: readonly Buffer[]): Rows {
  const rows: Rows = new Map();
  for (const record of records)
    visitTreeRows(record, (id, content) => (isTreeResetRow(id, content) ? rows.clear() : rows.set(id, content)));
  return rows;
}

function isTreeResetRow(id: number, content: Buffer | null): boolean {
  return id === ROOT_ID && content === null;
}
