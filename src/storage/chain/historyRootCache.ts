/**
 * The table `chunks` caches the history tree's Merkle root for each 256 block ids. Without it, the first proof or block
 * range after startup would read all block ids. Readers recompute a root that is missing or damaged.
 */
import Database from "better-sqlite3";
import { concatBytes } from "../../../base/bytes.ts";
import { CHUNK_LEAVES } from "../../../chain/history/historyTree.ts";
import { hashLeaf, computeMerkleRoot } from "../../../chain/history/merkle.ts";
import type { Connection } from "../connection.ts";
import { computeRowChecksum } from "./chainChecksum.ts";
import { createIdReader } from "./blockPruner.ts";

export const CHUNKS_TABLE = `CREATE TABLE IF NOT EXISTS chunks (number INTEGER PRIMARY KEY, root BLOB NOT NULL,
  crc INTEGER NOT NULL)`;

/**
 * Number of cached Merkle roots written per transaction. Each transaction costs about 20 ms and an fsync, so only full
 * batches are written.
 */
const SLICE_CHUNKS = 16;

interface Extent {
  readonly firstHeight: number | null;
  readonly lastHeight: number | null;
  readonly lowest: number | null;
  readonly highest: number | null;
}

/** Fills the table `chunks` of cached Merkle roots toward newer and older blocks, so that its rows stay consecutive. */
export class HistoryRootCache {
  readonly #connection: Connection;
  readonly #statements: ReturnType<typeof prepareStatements>;
  #hasFailed = false;

  constructor(connection: Connection) {
    this.#connection = connection;
    this.#statements = prepareStatements(connection);
  }

  /**
   * Writes one batch of missing Merkle roots. Must run between transactions.
   * @returns whether more roots may be missing
   */
  fillMissingRoots(): boolean {
    try {
      return !this.#hasFailed && this.#fillNextBatch();
    } catch (error) {
      // On corruption, stops filling the cache instead of throwing, because a damaged old block must not stop the node.
      const isDamage = error instanceof Database.SqliteError && error.code.startsWith("SQLITE_CORRUPT");
      if (!isDamage) throw error;
      this.#hasFailed = true;
      return false;
    }
  }

  #fillNextBatch(): boolean {
    const { extent, idsFrom, put, deleteBelow } = this.#statements;
    const { firstHeight, lastHeight, lowest, highest } = extent.get() as Extent;
    const [first, end] = [Math.ceil((firstHeight ?? 1) / CHUNK_LEAVES), Math.floor((lastHeight ?? 0) / CHUNK_LEAVES)];
    const next = Math.max(first, (highest ?? 0) + 1);
    const start = next + SLICE_CHUNKS <= end ? next : (lowest ?? 0) - SLICE_CHUNKS;
    if (start < first) return false;
    const ids = idsFrom(start * CHUNK_LEAVES, SLICE_CHUNKS * CHUNK_LEAVES);
    this.#hasFailed = ids.length < SLICE_CHUNKS * CHUNK_LEAVES || !this.#areIdsParentLinked(start * CHUNK_LEAVES, ids);
    if (this.#hasFailed) return false;
    this.#connection
      .transaction(() => {
        deleteBelow.run(first);
        for (let number = start; number < start + SLICE_CHUNKS; number++) {
          const root = computeMerkleRoot(concatBytes(...ids.splice(0, CHUNK_LEAVES).map((id) => hashLeaf(id))));
          put.run(number, root, computeRowChecksum(number, root));
        }
      })
      .immediate();
    return true;
  }

  /**
   * Whether each id equals the next block's parent id. A root cached from a damaged id would stay wrong after the
   * block's repair.
   */
  #areIdsParentLinked(height: number, ids: readonly Buffer[]): boolean {
    const parents = this.#statements.parents.all(height + 1, height + ids.length);
    return ids.every((id, index) => Buffer.isBuffer(id) && id.toString("hex") === parents[index]);
  }
}

function prepareStatements(connection: Connection) {
  return {
    extent: connection.prepare<[], Extent>(
      `SELECT (SELECT min(height) FROM chain) AS firstHeight, (SELECT max(height) FROM chain) AS lastHeight,
         (SELECT min(number) FROM chunks) AS lowest, (SELECT max(number) FROM chunks) AS highest`,
    ),
    idsFrom: createIdReader(connection),
    parents: connection
      .prepare<[number, number], string>(
        `SELECT lower(hex(b.parent)) FROM chain c JOIN blocks b ON b.number = c.block
         WHERE c.height BETWEEN ? AND ? ORDER BY c.height`,
      )
      .pluck(),
    put: connection.prepare("INSERT OR REPLACE INTO chunks (number, root, crc) VALUES (?, ?, ?)"),
    deleteBelow: connection.prepare("DELETE FROM chunks WHERE number < ?"),
  };
}
