/** Rewrites backup files that are damaged or missing. */
import { existsSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import type { HeightRange } from "../../chain/history/heightRanges.ts";
import type { VerifiedPageEntry } from "../../chain/history/historyPage.ts";
import type { Packed } from "../runtime/loading/packedFile.ts";
import { compress } from "../system/zstd.ts";
import { getCodePath, writeCode } from "../directory/codeFiles.ts";
import { NODE_FILES } from "../directory/nodeDirectory.ts";
import { checkGenesisState, copyGenesisState, FIRST_STATE_FILE } from "../directory/genesisStateFile.ts";
import { formatGenesisFile, readGenesisFile } from "../directory/genesisFile.ts";
import { syncFile } from "../system/diskSync.ts";
import { writeAtomically } from "../system/atomicFile.ts";
import { findHistoryFrontier, createMissingBlockError } from "./addBlocks.ts";
import { BackupError, listBlockRanges, type BackupPart } from "./backupFolder.ts";
import type { BackupSource } from "./backupSource.ts";
import type { BackupRun } from "./backupRun.ts";
import { requireSameBlock } from "./forkChecks.ts";
import { addBlockFilesToManifest, writeBlockFiles } from "./writeBlockFiles.ts";

export async function repairBlockFiles(run: BackupRun): Promise<void> {
  for (const part of run.manifest.parts.filter(({ file }) => run.damaged.has(file))) {
    const frontier =
      part.height <= run.source.irreversibleHeight && isBlockFileOutsideGaps(await run.source.listMissingRanges(), part)
        ? await findHistoryFrontier(run, part.from)
        : undefined;
    if (frontier === undefined) run.problems.push(describeUnrepairableFile(run, part));
    else
      addBlockFilesToManifest(run, (await writeBlockFiles(run, frontier, fetchBlocksForRepair(run, part))).parts, part);
  }
}

/** Reads the blocks of a damaged block file from the node, and records the file as repaired. */
export async function* fetchBlocksForRepair(
  run: BackupRun,
  { file, from, height, id }: BackupPart,
): AsyncGenerator<VerifiedPageEntry, void, undefined> {
  let next = from;
  for await (const entry of run.source.readBlocks({ from, to: height })) {
    if (next++ === height) requireSameBlock(run, height, id, entry.block.id);
    yield entry;
  }
  if (next <= height) throw createMissingBlockError(run, next);
  run.damaged.delete(file);
  run.repaired.push(join(run.folder, file));
}

export function isBlockFileOutsideGaps(gaps: readonly HeightRange[], part: BackupPart): boolean {
  return gaps.every(({ from, to }) => to < part.from || from > part.height);
}

export function describeUnrepairableFile({ source, folder }: BackupRun, { file, from }: BackupPart): string {
  const why = `${join(folder, file)} is damaged or missing, and ${source.name} lacks blocks from ${from} on to repair it`;
  const remedy = "Back up a node that has them, take the file from another copy, or choose a new folder";
  return `${why}\n${remedy}. cairn backup verify names the last good block`;
}

export function requireInitialStateFile({ name, genesis, firstState }: BackupSource): string | undefined {
  if (genesis.firstState === undefined) return undefined;
  if (firstState !== undefined && existsSync(firstState)) return firstState;
  const why = `${name} does not give the state with which its chain began`;
  throw new BackupError(`${why}; name a genesis.json with --genesis that has ${FIRST_STATE_FILE} beside it`);
}

/**
 * Rewrites the backup's genesis file and initial-state file if they are missing or damaged. @returns the paths written
 */
export function repairGenesis({ source, folder, manifest, onProgress }: BackupRun): string[] {
  const { genesis } = source;
  const written: string[] = [];
  const file = join(folder, NODE_FILES.genesis);
  const read = readGenesisFile(file);
  if (!read.ok || read.value.chainId !== genesis.chainId) {
    writeAtomically(file, formatGenesisFile(genesis));
    written.push(file);
  }
  if (genesis.firstState === undefined || listBlockRanges(manifest)[0]?.from !== 1) return written;
  const own = join(folder, FIRST_STATE_FILE);
  const onRead = (done: number): void => onProgress({ step: "checksState", done, total: 0 });
  try {
    checkGenesisState(own, genesis.firstState, onRead);
    return written;
  } catch {
    if (manifest.base !== undefined && !existsSync(source.firstState ?? "")) return written;
    const good = requireInitialStateFile(source) as string;
    checkGenesisState(good, genesis.firstState, onRead);
    rmSync(own, { force: true });
    copyGenesisState(good, folder, genesis.firstState, onRead);
    syncFile(own);
    return [...written, own];
  }
}

/**
 * Copies missing or damaged packed applications from the node.
 * @returns the hashes of those that the node also lacks
 */
export async function copyMissingCode({ source, folder, manifest, damaged, repaired }: BackupRun): Promise<string[]> {
  const missing: string[] = [];
  for (const hash of new Set(manifest.code)) {
    const file = getCodePath(folder, "installed", hash);
    if (existsSync(file) && !damaged.has(relative(folder, file))) continue;
    const packed = await source.findPackedCode(hash);
    if (packed === undefined) missing.push(hash);
    else {
      storeCode(folder, packed);
      if (damaged.delete(relative(folder, file))) repaired.push(file);
    }
  }
  return missing;
}

/** Stores packed code. Only isolated code is compressed, because people must review trusted code before it runs. */
export function storeCode(folder: string, packed: Packed): void {
  writeCode(folder, "installed", packed.isIsolated ? { ...packed, bytes: compress(packed.bytes) } : packed);
}
