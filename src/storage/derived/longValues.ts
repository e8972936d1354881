/**
 * The table `long_values` of state.db has the values that do not fit into a row of the table `state`, which has their
 * ids instead. A longer row of `state` would take an overflow page of its own, which every search past it reads.
 *
 * A file of format 1 keeps all values in `state`, and may lack the table until a writer opens it.
 */
import Database from "better-sqlite3";
import type { Connection } from "../connection.ts";

export const LONG_VALUES_SCHEMA =
  "CREATE TABLE IF NOT EXISTS long_values (id INTEGER PRIMARY KEY, content BLOB NOT NULL);";
/** The SQL condition for a row of `state` that has an id in place of its value. */
const HAS_LONG_VALUE = "typeof(value) = 'integer'";

/** SQLite keeps 1,002 bytes of a row without rowid in a page of 4 KiB. The row's header takes up to 5 of them. */
const ROW_MAX_BYTES = 997;
const ID_MAX_BYTES = 8;

function hasTable(connection: Connection): boolean {
  return connection.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'long_values'").get() !== undefined;
}

/** Returns the SQL expressions for the value of a row of `state`, and for its length. */
export function prepareValueSql(connection: Connection): { readonly value: string; readonly length: string } {
  if (!hasTable(connection)) return { value: "value", length: "length(value)" };
  connection.function("raise_missing_value", () => {
    throw new Database.SqliteError("a long value is missing", "SQLITE_CORRUPT");
  });
  const choose = (long: string, short: string): string =>
    `iif(${HAS_LONG_VALUE}, ifnull((SELECT ${long} FROM long_values WHERE id = value), raise_missing_value()), ${short})`;
  return { value: choose("content", "value"), length: choose("length(content)", "length(value)") };
}

export function isLongEntry(key: Uint8Array, value: Uint8Array): boolean {
  return key.length + value.length > ROW_MAX_BYTES && value.length > ID_MAX_BYTES;
}

/** Returns a function that writes or deletes an entry of any length, within the caller's transaction. */
export function createEntryWriter(connection: Connection): (key: Uint8Array, value: Uint8Array | null) => void {
  const upsert = "INSERT INTO state (key, value) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value";
  const deletion = "DELETE FROM state WHERE key = ?";
  const [put, remove] = [connection.prepare(upsert), connection.prepare(deletion)];
  const writeRow = (key: Uint8Array, value: Uint8Array | bigint | null): void => {
    if (value === null) remove.run(key);
    else put.run(key, value);
  };

  // These two leave a row with an id alone, so that a short entry takes one statement.
  const putShort = connection.prepare(`${upsert} WHERE NOT ${HAS_LONG_VALUE}`);
  const removeShort = connection.prepare(`${deletion} AND NOT ${HAS_LONG_VALUE}`);
  const ofKey = `id = (SELECT value FROM state WHERE key = ? AND ${HAS_LONG_VALUE})`;
  const updateLong = connection.prepare(`UPDATE long_values SET content = ? WHERE ${ofKey}`);
  const removeLong = connection.prepare(`DELETE FROM long_values WHERE ${ofKey}`);
  const insertLong = connection.prepare("INSERT INTO long_values (content) VALUES (?)");
  return (key, value) => {
    if (value !== null && isLongEntry(key, value)) {
      if (updateLong.run(value, key).changes > 0) return;
      // The id is a bigint, because a number would be stored as a real.
      writeRow(key, BigInt(insertLong.run(value).lastInsertRowid));
    } else if ((value === null ? removeShort.run(key) : putShort.run(key, value)).changes === 0) {
      removeLong.run(key);
      writeRow(key, value);
    }
  };
}
