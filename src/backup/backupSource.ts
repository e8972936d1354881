/** The interface to the node that is backed up, and its implementation for a local node directory. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { toBase64Url } from "../../base/base64url.ts";
import { findCode } from "../directory/codeFiles.ts";
import { FIRST_STATE_FILE } from "../directory/genesisStateFile.ts";
import type { GenesisFile } from "../directory/genesisFile.ts";
import { readHistoryBelow } from "../snapshot/makeSnapshot.ts";
import { openNewestSignedSnapshot } from "../snapshot/snapshotFolder.ts";
import { StateReader } from "../storage/derived/stateDatabase.ts";
import type { SnapshotRecord } from "../snapshot/snapshotFile.ts";
import { readLocalSnapshot } from "../snapshot/takeSnapshot.ts";
import { ChainReader } from "../storage/chain/chainReader.ts";
import { STORE_EVERY_MS } from "../storage/chain/chainStore.ts";
import { listJournalFiles } from "../storage/chain/journal.ts";
import { HistoryReader } from "../storage/history/historyReader.ts";
import { LocalHistorySources } from "../storage/history/localHistorySources.ts";
import { StorageError } from "../storage/types.ts";
import type { Manifest } from "./backupFolder.ts";
import { type DocumentSource, openDocumentSource } from "./documentSource.ts";
import { Archive, getSegmentDir } from "../storage/archive.ts";
import type { VerifiedPageEntry } from "../../chain/history/historyPage.ts";
import type { Frontier } from "../../chain/history/merkle.ts";
import { findRangeContaining, type HeightRange, listGaps } from "../../chain/history/heightRanges.ts";
import { openChain, readNodeGenesis } from "../inspect/openChain.ts";
import type { ChainSource } from "../inspect/source/chainSource.ts";

/** The node from which a backup reads. It may prune or fetch old blocks meanwhile, so its missing ranges can change. */
export interface BackupSource extends Disposable, Pick<ChainSource, "listMissingRanges" | "findPackedCode"> {
  /** The directory or URL, for messages. */
  readonly name: string;
  readonly genesis: GenesisFile;
  /** Path of the initial-state file, if the genesis references one. The file may not exist. */
  readonly firstState: string | undefined;
  readonly irreversibleHeight: number;
  /** Number of uncommitted blocks above the irreversible height in a stopped node's directory. */
  readonly uncommitted?: number;
  /** True if the source is the directory of a running node. That node is not necessarily up to date. */
  readonly isRunning?: boolean;
  /** True if the node is still fetching older blocks that it lacks, and that work has not stalled. */
  readonly isBackfilling: boolean;
  /** The node's private documents; absent if it holds none. */
  readonly documents?: DocumentSource;
  readonly evidence: Manifest["evidence"];
  /** Height of the newest snapshot that producers have signed; 0 if there is none. */
  readonly snapshotHeight: number;
  /** Reads irreversible blocks, with receipts where available. Stops at the first missing block. */
  readBlocks(range: HeightRange): AsyncIterable<VerifiedPageEntry> | Iterable<VerifiedPageEntry>;
  /**
   * Returns the unverified frontier of the Merkle tree over all blocks below a height; undefined if the node cannot
   * provide it.
   */
  getFrontier(height: number): Promise<Frontier | undefined>;
  /** Streams the newest snapshot that producers have signed, or else an unsigned snapshot of the current state. */
  readSnapshot(): AsyncIterable<SnapshotRecord>;
}

/**
 * Waits until the newest writes of a running node, which are briefly only in its journal, have reached its databases.
 * @returns whether the directory has a journal
 */
export async function awaitNewestWrites(dir: string): Promise<boolean> {
  const isRunning = listJournalFiles(dir).length > 0;
  if (isRunning) await sleep(2 * STORE_EVERY_MS);
  return isRunning;
}

/** Opens the directory of a node that runs, is stopped or has crashed. No application is needed. Throws StorageError. */
export async function openBackupSource(dir: string): Promise<BackupSource> {
  const genesis = readNodeGenesis(dir);
  const chain = openChain(dir, genesis.chainId);
  const isRunning = await awaitNewestWrites(dir);
  const state = readIgnoringStorageErrors(() => StateReader.open(dir, genesis.chainId));
  try {
    const irreversibleHeight = chain.readMeta().irreversible?.height ?? 0;
    const archive = new Archive(dir, genesis.chainId);
    const history = new HistoryReader(chain, archive, state);
    const pages = new LocalHistorySources(dir, archive, () => undefined);
    await pages.refresh();
    const proven = openNewestSignedSnapshot(dir);
    proven?.file.close();
    const firstState = join(dir, FIRST_STATE_FILE);
    return {
      name: dir,
      genesis,
      firstState: existsSync(firstState) ? firstState : undefined,
      snapshotHeight: proven?.signed.root.height ?? 0,
      irreversibleHeight,
      isRunning,
      documents: openDocumentSource(dir, genesis.chainId, state, isRunning, {
        height: irreversibleHeight,
        readTime: () => history.readBlock(irreversibleHeight)?.header.time ?? 0,
      }),
      isBackfilling: findRangeContaining(pages.sources, (chain.readFirstHeight() ?? 1) - 1) !== undefined,
      uncommitted: isRunning ? 0 : [...chain.readBlocksAbove(irreversibleHeight)].length,
      evidence: chain
        .readEvidence()
        .map(({ producer, kind, bytes }) => ({ producer, kind, evidence: toBase64Url(bytes) })),
      listMissingRanges: async () => listGaps(chain.readFirstHeight() ?? 1, archive.ranges),
      async *readBlocks(range) {
        for await (const batch of history.readInBatches(readEntries(history, range))) yield* batch;
      },
      async getFrontier(height) {
        const segment =
          height < (chain.readFirstHeight() ?? 1) ? findRangeContaining(archive.ranges, height) : undefined;
        using reader = ChainReader.open(segment ? getSegmentDir(dir, segment) : dir);
        reader.beginRead();
        return height < (reader.readFirstHeight() ?? 1) ? undefined : readHistoryBelow(reader, height)?.frontier;
      },
      readSnapshot: () => readLocalSnapshot(dir),
      findPackedCode: async (hash) => findCode(dir, hash),
      [Symbol.dispose]() {
        for (const reader of [chain, state, archive]) reader?.close();
      },
    };
  } catch (error) {
    for (const reader of [chain, state]) reader?.close();
    throw error;
  }
}

function* readEntries(
  history: HistoryReader,
  { from, to }: HeightRange,
): Generator<VerifiedPageEntry, void, undefined> {
  for (let height = from; height <= to; height++) {
    const block = history.readBlock(height);
    if (block === undefined) return;
    const receipts = readIgnoringStorageErrors(() => history.readReceipts(height));
    yield { block, receipts, certificate: history.readCertificate(height) };
  }
}

/** Ignores storage errors: without state.db the backup lacks only receipts, which re-execution can regenerate. */
function readIgnoringStorageErrors<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof StorageError) return undefined;
    throw error;
  }
}
