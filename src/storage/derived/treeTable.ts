/**
 * The table `tree` of state.db stores the rows of the state's Merkle tree (`TreeStore`), each with a checksum. Releases
 * up to 0.4.0 ignore the table, so it can be missing or stale.
 */
import { crc32 } from "node:zlib";
import { ROOT_ID } from "../../../chain/state/tree/stateBranch.ts";
import type { Connection } from "../connection.ts";

/** Creates the table. @returns a function that writes a `TreeRow` within the caller's transaction */
export function createTreeRowWriter(connection: Connection): (id: number, content: Uint8Array | null) => void {
  connection.exec(
    "CREATE TABLE IF NOT EXISTS tree (id INTEGER PRIMARY KEY, crc INTEGER NOT NULL, content BLOB NOT NULL)",
  );
  const put = connection.prepare("INSERT OR REPLACE INTO tree (id, crc, content) VALUES (?, ?, ?)");
  const remove = connection.prepare("DELETE FROM tree WHERE id = ?");
  return (id, content) => {
    if (content !== null) put.run(id, computeChecksum(id, content), content);
    else if (id === ROOT_ID) connection.exec("DELETE FROM tree");
    else remove.run(id);
  };
}

/** Returns a function that reads a tree row by id, and returns undefined for a missing or damaged row. */
export function createTreeRowReader(connection: Connection): (id: number) => string | undefined {
  if (connection.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'tree'").get() === undefined) return () => undefined;
  const get = connection.prepare<[number], unknown[]>("SELECT crc, content FROM tree WHERE id = ?").raw();
  return (id) => {
    const [crc, content] = get.get(id) ?? [];
    return Buffer.isBuffer(content) && crc === computeChecksum(id, content) ? content.toString("latin1") : undefined;
  };
}

/**
 * Returns the CRC-32 as a signed integer. SQLite nearly always stores that in four bytes, so it can overwrite the row
 * in place.
 */
function computeChecksum(id: number, content: Uint8Array): number {
  return crc32(content, id >>> 0) | 0;
}
