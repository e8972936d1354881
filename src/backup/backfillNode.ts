/**
 * Copies a backup's old blocks and receipts into a node's directory. The node verifies them against its own chain on
 * import.
 */
import { chmodSync, constants, existsSync, linkSync, realpathSync, renameSync, rmSync, statSync } from "node:fs";
import { copyFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { getCodePath, findCode, writeCode } from "../directory/codeFiles.ts";
import { checkGenesisState, FIRST_STATE_FILE, type OnStateRead } from "../directory/genesisStateFile.ts";
import type { GenesisFile } from "../directory/genesisFile.ts";
import { copyHistory } from "../snapshot/copyHistory.ts";
import { listReferencedCodeHashes } from "../snapshot/snapshotCode.ts";
import { listSegments } from "../storage/archive.ts";
import { ChainReader } from "../storage/chain/chainReader.ts";
import { StateReader } from "../storage/derived/stateDatabase.ts";
import { HISTORY_FOLDER } from "../storage/history/pageFile.ts";
import { acquireLock, findLockHolder } from "../storage/lock.ts";
import { syncDirectory, syncFile } from "../system/diskSync.ts";
import { chownNewFiles, makeDirectory, FILE_MODES } from "../system/ownership.ts";
import {
  type Backup,
  BACKUP_FORMAT,
  BackupError,
  listBlockRanges,
  MANIFEST_FILE,
  type BackupPart,
} from "./backupFolder.ts";
import { readLegacyBlockFiles } from "./legacy/legacyBlockFiles.ts";
import { rewriteLegacyBlocks } from "./legacy/convertBlockFiles.ts";
import { checkSuspectFiles } from "./scrubFiles.ts";
import { DEFAULT_SIZES } from "./backupRun.ts";

/**
 * Maximum blocks and bytes that a restore imports itself (in about a second). A larger history is left to the running
 * node.
 */
const INLINE_COPY_LIMITS = { blocks: 4_000, bytes: 4 * 1024 * 1024 };
/** Time without progress after which the wait for a running node ends, and the polling interval, ms. */
const [STALL_MS, POLL_MS] = [20_000, 100];

/** The lowest heights from which a node has all blocks and all receipts, and its irreversible height. */
export interface StoredHeights {
  readonly firstHeight: number;
  readonly firstReceiptHeight: number;
  readonly height: number;
}

export interface FillResult extends StoredHeights {
  /** Messages about block files that are damaged, missing or invalid. */
  readonly faults: readonly string[];
}

/**
 * Places the block files up to the snapshot's height in a restored node's directory, and imports them if they are
 * small.
 * @returns the stored heights, the faults, and whether the blocks are already imported
 */
export async function restoreHistory(
  backup: Backup,
  dir: string,
  height: number,
): Promise<FillResult & { readonly isCopied: boolean }> {
  const parts = backup.manifest.parts.filter(({ from }) => from <= height);
  const faults = await stageBlockFiles(backup, parts, dir);
  const blocks = parts.reduce((sum, part) => sum + Math.min(height, part.height) - part.from + 1, 0);
  const isCopied =
    blocks <= INLINE_COPY_LIMITS.blocks && parts.reduce((sum, { bytes }) => sum + bytes, 0) <= INLINE_COPY_LIMITS.bytes;
  if (isCopied && parts.length > 0) {
    const copied = await copyHistory(dir, backup.genesis.chainId, undefined, true);
    const reachable = listBlockRanges(backup.manifest).findLast(({ from }) => from <= height)?.from ?? 1;
    if (copied.firstReceiptHeight > reachable) faults.push(...copied.faults);
    for (const { from, file } of parts)
      if (from >= copied.firstHeight) rmSync(join(dir, HISTORY_FOLDER, file), { force: true });
  }
  return { ...readStoredHeights(dir, backup.genesis), faults, isCopied };
}

/**
 * Copies the old blocks that a node lacks from a backup, or waits while the running node imports them. Rejects with a
 * BackupError, a StorageError, or a system error.
 * @param onProgress receives the lowest height copied so far
 */
export async function backfillNodeFromBackup(
  backup: Backup,
  dir: string,
  onProgress: (height: number) => void,
  onStateRead: OnStateRead,
): Promise<FillResult> {
  const { folder, manifest, genesis } = backup;
  const lock = findLockHolder(dir) === undefined ? acquireLock(dir) : undefined;
  try {
    const before = readStoredHeights(dir, genesis);
    // Also include blocks above the node's height: a node that is far behind syncs from a snapshot, and then lacks the
    // blocks below it.
    const parts = manifest.parts.filter(
      ({ from, height }) => from < before.firstReceiptHeight || height > before.height,
    );
    const faults = await stageBlockFiles(backup, parts, dir);
    copyIsolatedCode(backup, dir);
    const firstState = join(folder, FIRST_STATE_FILE);
    if (genesis.firstState !== undefined && existsSync(firstState) && !existsSync(join(dir, FIRST_STATE_FILE))) {
      checkGenesisState(firstState, genesis.firstState, onStateRead);
      await linkOrCopy(firstState, join(dir, FIRST_STATE_FILE));
    }
    chownNewFiles(dir);
    if (lock !== undefined) faults.push(...(await copyHistory(dir, genesis.chainId, onProgress)).faults);
    else await waitForNodeBackfill(backup, dir, onProgress);
    return { ...readStoredHeights(dir, genesis), faults };
  } finally {
    lock?.release();
    chownNewFiles(dir);
  }
}

async function waitForNodeBackfill(
  { manifest, genesis }: Backup,
  dir: string,
  onProgress: (height: number) => void,
): Promise<void> {
  let [lowest, deadline] = [Infinity, Infinity];
  for (; performance.now() < deadline; await sleep(POLL_MS)) {
    const { firstHeight, firstReceiptHeight } = readStoredHeights(dir, genesis);
    if (firstReceiptHeight <= findLowestHeight(manifest, dir)) return;
    if (firstHeight + firstReceiptHeight < lowest)
      [lowest, deadline] = [firstHeight + firstReceiptHeight, performance.now() + STALL_MS];
    onProgress(firstHeight);
  }
}

/** Returns the lowest block height that is available in either the backup or the node's archive. */
function findLowestHeight(manifest: Backup["manifest"], dir: string): number {
  return Math.min(listBlockRanges(manifest)[0]?.from ?? 1, listSegments(dir)[0]?.from ?? Infinity);
}

/** Reads which blocks and receipts a node stores. Throws StorageError, also for the directory of another chain. */
export function readStoredHeights(dir: string, { chainId }: GenesisFile): StoredHeights {
  using chain = ChainReader.open(dir, chainId);
  using state = StateReader.open(dir, chainId);
  const { firstHeight = 1, irreversible } = chain.readMeta();
  return {
    firstHeight,
    firstReceiptHeight: Math.max(firstHeight, state.readFirstReceiptHeight()),
    height: irreversible?.height ?? 0,
  };
}

/** Installs the isolated code that old blocks reference, so that verifying the node can re-execute them. */
export function copyIsolatedCode({ folder, genesis }: Backup, dir: string): void {
  for (const hash of listReferencedCodeHashes(dir, genesis)) {
    const packed = existsSync(getCodePath(dir, "installed", hash)) ? undefined : findCode(folder, hash);
    if (packed?.isIsolated === true) writeCode(dir, "installed", packed);
  }
}

/**
 * Links or copies block files into the node's history folder.
 * @returns messages about the files known to be damaged
 */
async function stageBlockFiles(backup: Backup, parts: readonly BackupPart[], dir: string): Promise<string[]> {
  const { folder, manifest } = backup;
  const target = join(dir, HISTORY_FOLDER);
  if (parts.length === 0) return [];
  if (existsSync(join(target, MANIFEST_FILE)))
    throw new BackupError(`${target} holds a backup, but the node needs that folder for itself; move the backup away`);
  makeDirectory(target);
  if (manifest.format !== BACKUP_FORMAT) {
    await rewriteLegacyBlocks(
      { folder: target, sizes: DEFAULT_SIZES, unlisted: [], source: { name: folder } },
      backup,
      readLegacyBlockFiles(folder, manifest.parts),
    );
    return [];
  }
  // Stage the newest file first: the node imports from high to low heights, so it can start at once.
  for (const part of parts.toReversed())
    if (existsSync(join(folder, part.file))) await linkOrCopy(join(folder, part.file), join(target, part.file));
  syncDirectory(target);
  return (await checkSuspectFiles(backup, parts)).map(({ message }) => message);
}

async function linkOrCopy(from: string, to: string): Promise<void> {
  const unfinished = `${to}.unfinished`;
  for (const file of [unfinished, to]) rmSync(file, { force: true });
  try {
    // Hard-link only if the owners match: a link retains its owner, so the node's user might be unable to read it.
    if (statSync(from).uid === statSync(dirname(to)).uid) return linkSync(realpathSync(from), to);
  } catch {
    // The backup is on another file system, or on one without hard links.
  }
  await copyFile(from, unfinished, constants.COPYFILE_FICLONE);
  chmodSync(unfinished, FILE_MODES.ownerOnly);
  syncFile(unfinished);
  renameSync(unfinished, to);
}
