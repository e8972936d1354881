/** Fills the state database of a stopped node directly. */
import { openDerivedWriter } from "../../src/storage/derived/derivedFile.ts";
import { STATE_FORMAT, getStateDbPath } from "../../src/storage/derived/stateDatabase.ts";
import { createEntryWriter } from "../../src/storage/derived/longValues.ts";

const BATCH_ROWS = 10_000;
export const STATE_KEY_BYTES = 20;
/** Name of the collection that holds the generated keys. */
export const COLLECTION = "bench";

/** Returns the key with this index. Keys sort in the order of their indices. */
export function makeStateKey(index: number): Uint8Array {
  return Buffer.from(`${COLLECTION}\0${String(index).padStart(STATE_KEY_BYTES - COLLECTION.length - 1, "0")}`);
}

/** Writes the rows in the order of their keys, like in a snapshot. This is the fastest order for SQLite. */
export function fillState(dir: string, chainId: string, keys: number, bytes: number): void {
  const connection = openDerivedWriter(getStateDbPath(dir), STATE_FORMAT, chainId);
  connection.pragma("synchronous = OFF");
  const put = createEntryWriter(connection);
  const value = Buffer.alloc(bytes, 7);
  for (let made = 0; made < keys;) {
    connection.exec("BEGIN");
    for (const end = Math.min(keys, made + BATCH_ROWS); made < end; made++) put(makeStateKey(made), value);
    connection.exec("COMMIT");
    connection.pragma("wal_checkpoint(TRUNCATE)");
  }
  connection.close();
}
