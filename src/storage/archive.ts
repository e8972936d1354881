/**
 * Archives the blocks that a node had before it installed a snapshot. Each folder DIR/archive/FROM-TO is a segment: the
 * old databases, with the irreversible blocks FROM to TO. A segment is read-only, and is deleted once the backfill has
 * copied it.
 */
import { existsSync, lstatSync, readdirSync } from "node:fs";
import { realpath, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate as eventLoop } from "node:timers/promises";
import { type HeightRange, findRangeContaining } from "../../chain/history/heightRanges.ts";
import type { HistoryPage } from "../../chain/history/historyPage.ts";
import type { HistoryTree } from "../../chain/history/historyTree.ts";
import { type PageSource, readEntries } from "../../consensus/sync/bulk/historyServer.ts";
import { HISTORY_CHUNKS_PER_STEP, SYNC_LIMITS } from "../../consensus/sync/constants.ts";
import type { StoredBlock, StoredCertificate } from "../../chain/storedRecords.ts";
import type { TransactionPlace } from "../../consensus/mempool/context.ts";
import { ChainReader } from "./chain/chainReader.ts";
import { getChainDbPath } from "./chain/chainSchema.ts";
import { makeHistoryTree } from "./chain/storedBlocks.ts";
import { IndexReader } from "./derived/indexReader.ts";
import { getIndexDbPath } from "./derived/indexSegments.ts";
import { getStateDbPath, StateReader } from "./derived/stateDatabase.ts";
import { withStorageErrors, tryOpenDatabase } from "./errors.ts";
import { StorageError } from "./types.ts";

const ARCHIVE_FOLDER = "archive";

export function getSegmentDir(dir: string, { from, to }: HeightRange): string {
  return join(dir, ARCHIVE_FOLDER, `${from}-${to}`);
}

/** Lists the segments of a node's directory, the oldest first. Throws StorageError. */
export function listSegments(dir: string): HeightRange[] {
  const folder = join(dir, ARCHIVE_FOLDER);
  // The trailing dot makes the check fail if the path is a regular file instead of a folder.
  if (!existsSync(`${folder}/.`)) return [];
  return withStorageErrors(folder, "chain", () =>
    readdirSync(folder)
      .flatMap((name) => {
        const [, from, to] = /^(\d{1,15})-(\d{1,15})$/.exec(name) ?? [];
        return to === undefined ? [] : { from: Number(from), to: Number(to) };
      })
      .filter((range) => lstatSync(getChainDbPath(getSegmentDir(dir, range)), { throwIfNoEntry: false }) !== undefined)
      .sort((a, b) => a.from - b.from),
  );
}

/** A file or folder of old blocks in the node's directory, which the backfill copies and then deletes. */
export interface LocalHistorySource extends HeightRange {
  /** The file or folder. */
  readonly path: string;
  /**
   * Reads a page (batch of consecutive blocks) that contains the block at a height; undefined if there is none. Throws
   * StorageError or a system error.
   */
  readPage(height: number): Promise<HistoryPage | undefined>;
  remove(): Promise<void>;
  /**
   * Renames this file or folder instead of deleting it, if its last block differs from the chain's, because it may be
   * the only copy of a fork.
   * @param id id of the chain's block at height `to`
   * @returns the new path
   */
  preserveIfForked?(id: string): Promise<string | undefined>;
}

/**
 * One archive folder. Each database is opened on first use, so that a damaged database does not prevent the node from
 * starting.
 */
class ArchiveSegment implements LocalHistorySource {
  readonly from: number;
  readonly to: number;
  readonly path: string;
  readonly #chainId: string;
  #chain: ChainReader | undefined;
  #state: StateReader | undefined;
  #index: IndexReader | undefined;
  #tree: HistoryTree | undefined;
  isRemoved = false;

  constructor(dir: string, chainId: string, range: HeightRange) {
    this.from = range.from;
    this.to = range.to;
    this.path = getSegmentDir(dir, range);
    this.#chainId = chainId;
  }

  get chain(): ChainReader {
    return (this.#chain ??= ChainReader.open(this.path, this.#chainId));
  }
  get state(): StateReader | undefined {
    return (this.#state ??= tryOpenDatabase(() => StateReader.open(this.path, this.#chainId)));
  }
  get index(): IndexReader | undefined {
    return (this.#index ??= tryOpenDatabase(() => IndexReader.open(this.path, this.#chainId)));
  }

  async readPage(height: number): Promise<HistoryPage | undefined> {
    const { chain, state } = this;
    // The id of block 0 is needed only if block 1 is stored, and is then its parent.
    const tree = (this.#tree ??= makeHistoryTree(chain, { id: chain.readBlockAt(1)?.parent ?? "" }));
    while (!tree.extend(height, HISTORY_CHUNKS_PER_STEP)) await eventLoop();
    const source: PageSource = {
      readBlock: (at) => {
        const stored = chain.readBlockAt(at);
        return stored && { ...stored, headerBytes: stored.header };
      },
      readReceipts: (at) => state?.readReceipts(at),
    };
    const entries = readEntries(source, height, SYNC_LIMITS);
    const frontier = entries.length === 0 ? undefined : tree.computeFrontier(height + 1 - entries.length);
    return frontier && { frontier, entries };
  }

  close(): void {
    for (const reader of [this.#chain, this.#state, this.#index]) reader?.close();
  }

  async preserveIfForked(id: string): Promise<string | undefined> {
    try {
      if ((this.chain.readBlockAt(this.to)?.id ?? id) === id) return undefined;
    } catch (error) {
      if (error instanceof StorageError) return undefined; // A damaged segment is not evidence of a fork.
      throw error;
    }
    this.isRemoved = true;
    this.close();
    await rename(this.path, `${this.path}.fork`);
    return `${this.path}.fork`;
  }

  /**
   * Deletes the segment, including the targets of symlinks. chain.db is deleted last, so that a half-deleted segment is
   * still listed at the next start.
   */
  async remove(): Promise<void> {
    this.isRemoved = true;
    this.close();
    for (const file of [getIndexDbPath, getStateDbPath, getChainDbPath]
      .map((locate) => locate(this.path))
      .filter(existsSync)) {
      const target = await realpath(file);
      for (const suffix of ["-wal", "-shm", ""]) await rm(target + suffix, { force: true });
    }
    await rm(this.path, { recursive: true, force: true });
  }
}

/** Reads all archive segments of a node. Reads by height throw StorageError for a damaged segment. */
export class Archive {
  readonly #all: readonly ArchiveSegment[];

  constructor(dir: string, chainId: string) {
    this.#all = listSegments(dir).map((range) => new ArchiveSegment(dir, chainId, range));
  }

  get #segments(): ArchiveSegment[] {
    return this.#all.filter(({ isRemoved }) => !isRemoved);
  }

  get sources(): readonly LocalHistorySource[] {
    return this.#segments;
  }

  get ranges(): HeightRange[] {
    return this.#segments.map(({ from, to }) => ({ from, to }));
  }

  readBlockAt(height: number): StoredBlock | undefined {
    const chain = findRangeContaining(this.#segments, height)?.chain;
    const block = chain?.readBlockAt(height);
    if (chain === undefined || block !== undefined) return block;
    const message = `${chain.file}: block ${height} is missing; ask another node, and restore that folder from a copy`;
    throw new StorageError("DAMAGED", chain.file, message, { height });
  }

  /** The first certificate at or above a height, within its segment. */
  findCertificate(height: number): StoredCertificate | undefined {
    return findRangeContaining(this.#segments, height)?.chain.findCertificate(height);
  }

  readReceipts(height: number): Uint8Array | undefined {
    return findRangeContaining(this.#segments, height)?.state?.readReceipts(height);
  }

  /** Finds the height of an irreversible block. */
  findHeight(id: string): number | undefined {
    return this.#search(({ chain }) => chain.findHeight(id) ?? [])[0];
  }

  /** Ids of irreversible blocks, at most `limit` of each segment. */
  findIdsByPrefix(prefix: string, limit: number): string[] {
    return this.#search(({ chain }) =>
      chain.findIdsByPrefix(prefix, limit).filter((id) => chain.findHeight(id) !== undefined),
    );
  }

  /** Finds the candidate positions of a transaction in all segments, like `DerivedStore.lookupTransaction`. */
  lookupTransaction(id: string): TransactionPlace[] {
    return this.#search(({ index }) => index?.lookup(id) ?? []);
  }

  /** Deletes the segments whose blocks are all below a height. Rejects with the system's error. */
  async pruneBelow(height: number): Promise<void> {
    const old = this.#segments.filter(({ to }) => to < height);
    await Promise.all(old.map((segment) => segment.remove()));
  }

  close(): void {
    for (const segment of this.#segments) segment.close();
  }

  /**
   * Searches all segments, and skips damaged ones so that they do not fail every lookup. Skipping is safe, because a
   * node never claims that an id is absent from blocks older than its current chain.db.
   */
  #search<T>(find: (segment: ArchiveSegment) => T | T[]): T[] {
    return this.#segments.flatMap((segment) => {
      try {
        return find(segment);
      } catch (error) {
        if (error instanceof StorageError) return [];
        throw error;
      }
    });
  }
}
