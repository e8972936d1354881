/**
 * Prunes irreversible blocks from chain.db, and retains what proofs of later blocks need: a Merkle summary of the
 * pruned ids, and each producer change's first header with its proof. This takes a few KB per change, plus 2 KB.
 */
import { assembleBlock } from "../../../chain/block/block.ts";
import {
  type PrunedIdsSummary,
  extendPrunedIdsSummary,
  HistoryTree,
  EMPTY_PRUNED_SUMMARY,
  shrinkPrunedIdsSummary,
} from "../../../chain/history/historyTree.ts";
import { decodeFrontier, encodeFrontier, type Frontier } from "../../../chain/history/merkle.ts";
import { concatBytes } from "../../../base/bytes.ts";
import { HASH_BYTES } from "../../../base/hash.ts";
import { computeRowChecksum } from "./chainChecksum.ts";
import type { Connection } from "../connection.ts";
import type { StoredChange } from "../types.ts";

/** Tables for the data retained from pruned blocks. A node adds them at startup to a chain.db from an older release. */
export const DELETED_TABLES = `
CREATE TABLE IF NOT EXISTS deleted (one INTEGER PRIMARY KEY CHECK (one = 1), height INTEGER NOT NULL,
  frontier BLOB NOT NULL, path BLOB NOT NULL, crc INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS changes (height INTEGER PRIMARY KEY, proven INTEGER NOT NULL, header BLOB NOT NULL,
  certificate BLOB NOT NULL, path BLOB NOT NULL, crc INTEGER NOT NULL);
`;

/** Heights of the blocks that began and ended a change of the producers. */
interface ProducerChangeSpan {
  readonly began: number;
  readonly ended: number;
  /** Height of the block that is certified by the certificate embedded in block `ended`. */
  readonly proven: number;
}

export class BlockPruner {
  readonly #statements: ReturnType<typeof prepareStatements>;

  constructor(connection: Connection) {
    this.#statements = prepareStatements(connection);
  }

  /** Stores a snapshot's summary of the blocks before its first block. */
  storeSnapshotSummary(
    height: number,
    { frontier, genesisPath }: PrunedIdsSummary,
    changes: readonly StoredChange[],
  ): void {
    this.#writeSummary(height, { frontier, genesisPath });
    for (const { began, provenHeight, header, certificate, path } of changes) {
      const parts = [header, certificate, path] as const;
      this.#statements.putChange.run(began, provenHeight, ...parts, computeRowChecksum(began, ...parts));
    }
  }

  /**
   * Shrinks the Merkle summary of pruned block ids when the backfill restores blocks. The proofs of their producer
   * changes are retained, because a concurrent reader may still look for them.
   * @param frontier covers the ids that are still missing
   */
  shrinkSummaryAfterBackfill(frontier: Frontier, first: number): void {
    const before = this.#readSummary(first);
    if (before === undefined || frontier.size === 1) return void this.#statements.forget.run();
    this.#writeSummary(frontier.size, shrinkPrunedIdsSummary(before, frontier));
  }

  /** Deletes the blocks below an irreversible height. */
  deleteBelow(height: number): void {
    const statements = this.#statements;
    const first = statements.first.get();
    if (first === undefined || first === null || first >= height) return;
    this.#extendSummary(first, height);
    statements.deleteBlocks.run(height);
    statements.deleteChain.run(height);
    statements.deleteCertificates.run(height);
  }

  #extendSummary(first: number, height: number): void {
    const before = this.#readSummary(first);
    const ids = this.#statements.idsFrom(first, height - first);
    // Drops the Merkle summary of pruned blocks if some ids are missing, as after a snapshot install that skipped
    // blocks.
    if (before === undefined || ids.length < height - first) return void this.#statements.forget.run();
    this.#saveProducerChangeProofs(before, first, height);
    this.#writeSummary(height, extendPrunedIdsSummary(before, ids));
  }

  #writeSummary(height: number, { frontier, genesisPath }: PrunedIdsSummary): void {
    const parts = [encodeFrontier(frontier), concatBytes(...genesisPath)] as const;
    this.#statements.put.run(height, ...parts, computeRowChecksum(height, ...parts));
  }

  #readSummary(first: number): PrunedIdsSummary | undefined {
    if (first === 0) return EMPTY_PRUNED_SUMMARY;
    // Block 0 is not stored, so its id is read from the parent field of block 1.
    if (first === 1) return extendPrunedIdsSummary(EMPTY_PRUNED_SUMMARY, [this.#statements.parentAt.get(1) as Buffer]);
    const row = this.#statements.deleted.get();
    if (row?.height !== first || computeRowChecksum(row.height, row.frontier, row.path) !== row.crc) return undefined;
    const frontier = decodeFrontier(row.frontier);
    return frontier.ok ? { frontier: frontier.value, genesisPath: splitHashes(row.path) } : undefined;
  }

  #saveProducerChangeProofs(before: PrunedIdsSummary, first: number, height: number): void {
    const { changes, blockAt, putChange } = this.#statements;
    for (const { began, ended, proven } of changes.all(first, height)) {
      const [beginning, end] = [blockAt.get(began), blockAt.get(ended)];
      const block = end && assembleBlock(end.header, end.signature, end.body);
      const certificate = block?.ok === true ? block.value.proof : undefined;
      const path = began === proven ? [] : this.#createHistoryTree(before).proveInclusion(began, proven);
      if (beginning === undefined || certificate === undefined || path === undefined) continue;
      const parts = [beginning.header, certificate, concatBytes(...path)] as const;
      putChange.run(began, proven, ...parts, computeRowChecksum(began, ...parts));
    }
  }

  #createHistoryTree(before: PrunedIdsSummary): HistoryTree {
    return new HistoryTree(
      (height, count) => this.#statements.idsFrom(height, count).map((id) => id.toString("hex")),
      () => before,
    );
  }
}

/** Reads ids of irreversible blocks from a height on, in order: at most `count`, up to the first that is missing. */
export function createIdReader(connection: Connection): (height: number, count: number) => Buffer[] {
  const ids = connection.prepare<[number, number], { height: number; id: Buffer }>(
    `SELECT c.height AS height, b.id AS id FROM chain c JOIN blocks b ON b.number = c.block
     WHERE c.height BETWEEN ? AND ? ORDER BY c.height`,
  );
  return (height, count) => {
    const rows = ids.all(height, height + count - 1);
    const gap = rows.findIndex((row, index) => row.height !== height + index);
    return (gap === -1 ? rows : rows.slice(0, gap)).map(({ id }) => id);
  };
}

/** Splits concatenated hashes into an array. */
export function splitHashes(bytes: Uint8Array): Uint8Array[] {
  return Array.from({ length: bytes.length / HASH_BYTES }, (_, index) =>
    bytes.subarray(HASH_BYTES * index, HASH_BYTES * (index + 1)),
  );
}

function prepareStatements(connection: Connection) {
  return {
    first: connection.prepare<[], number | null>("SELECT min(height) FROM chain").pluck(),
    idsFrom: createIdReader(connection),
    parentAt: connection
      .prepare<[number], Buffer>("SELECT parent FROM blocks WHERE number = (SELECT block FROM chain WHERE height = ?)")
      .pluck(),
    blockAt: connection.prepare<[number], Record<"header" | "signature" | "body", Buffer>>(
      "SELECT header, signature, body FROM blocks WHERE number = (SELECT block FROM chain WHERE height = ?)",
    ),
    // Selects the completed producer changes. In the table `producers`, a row with `proven = 0` begins a change, and
    // the next row ends it.
    changes: connection.prepare<[number, number], ProducerChangeSpan>(
      `SELECT p.height - 1 AS began, e.height - 1 AS ended, e.proven AS proven FROM producers p
       JOIN producers e ON e.height = (SELECT min(height) FROM producers WHERE height > p.height)
       WHERE p.proven = 0 AND p.height - 1 >= ? AND p.height - 1 < ? ORDER BY p.height`,
    ),
    deleted: connection.prepare<[], { height: number; frontier: Buffer; path: Buffer; crc: number }>(
      "SELECT height, frontier, path, crc FROM deleted",
    ),
    put: connection.prepare("INSERT OR REPLACE INTO deleted (one, height, frontier, path, crc) VALUES (1, ?, ?, ?, ?)"),
    forget: connection.prepare("DELETE FROM deleted"),
    putChange: connection.prepare(
      "INSERT OR REPLACE INTO changes (height, proven, header, certificate, path, crc) VALUES (?, ?, ?, ?, ?, ?)",
    ),
    deleteBlocks: connection.prepare("DELETE FROM blocks WHERE number IN (SELECT block FROM chain WHERE height < ?)"),
    deleteChain: connection.prepare("DELETE FROM chain WHERE height < ?"),
    deleteCertificates: connection.prepare("DELETE FROM certificates WHERE height < ?"),
  };
}
