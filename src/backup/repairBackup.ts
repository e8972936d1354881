/** Rewrites backup files that are damaged, missing, or in an earlier format. */
import { existsSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { decodeBlock } from "../../chain/block/block.ts";
import type { HeightRange } from "../../chain/history/heightRanges.ts";
import type { OpenedEntry } from "../../chain/history/historyPage.ts";
import type { Packed } from "../application/loading/packedFile.ts";
import { compress } from "../system/zstd.ts";
import { codeFile, findCode, writeCode } from "../directory/codeFiles.ts";
import { NODE_FILES } from "../directory/directory.ts";
import { checkFirstState, copyFirstState, FIRST_STATE_FILE } from "../directory/firstStateFile.ts";
import { genesisFileText, readGenesisFile } from "../directory/genesisFile.ts";
import { readSnapshot } from "../snapshot/snapshotFile.ts";
import { syncFile } from "../system/diskSync.ts";
import { writeWhole } from "../system/wholeFile.ts";
import { findFrontier, missingBlock } from "./addBlocks.ts";
import { BACKUP_FORMAT, BackupError, type Entry, listRanges, type Part, readEntry } from "./backupFolder.ts";
import { checkSnapshot } from "./backupSnapshot.ts";
import type { BackupSource } from "./backupSource.ts";
import { readOldParts } from "./readParts.ts";
import type { Run } from "./run.ts";
import { requireSameBlock } from "./sameChain.ts";
import { listParts, writeParts, type Writer } from "./writeParts.ts";

export async function repairParts(run: Run): Promise<void> {
  for (const part of run.manifest.parts.filter(({ file }) => run.damaged.has(file))) {
    const frontier =
      part.height <= run.source.irreversibleHeight && hasBlocks(await run.source.gaps(), part)
        ? await findFrontier(run, part.from)
        : undefined;
    if (frontier === undefined) run.problems.push(describeLoss(run, part));
    else listParts(run, (await writeParts(run, frontier, fetchPart(run, part))).parts, part);
  }
}

/** Rewrites the parts of the formats 1 and 2 as pages. These get their receipts in a later step. */
export async function convertParts(run: Run): Promise<void> {
  const { folder, manifest, damaged } = run;
  const { parts } = manifest;
  const gaps = await run.source.gaps();
  const lost = parts.find((part) => damaged.has(part.file) && !hasBlocks(gaps, part));
  if (lost !== undefined) throw new BackupError(describeLoss(run, lost));
  const blocks = async function* (): AsyncGenerator<OpenedEntry, void, undefined> {
    const intact: Part[] = [];
    for (const part of parts) {
      if (damaged.has(part.file)) {
        yield* readOldParts(folder, intact.splice(0));
        yield* fetchPart(run, part);
      } else intact.push(part);
    }
    yield* readOldParts(folder, intact);
  };
  run.manifest = { ...manifest, format: BACKUP_FORMAT, parts: await writeOldBlocks(run, run, blocks()) };
  for (const hash of manifest.code) {
    const packed = findCode(folder, hash);
    if (packed?.isIsolated === true) storeCode(folder, packed);
  }
}

/** Writes the blocks of a backup in the format 1 or 2 as pages, after those that its snapshot holds. */
export async function writeOldBlocks(
  writer: Writer,
  { folder, manifest: { base, chainId } }: Pick<Run, "folder" | "manifest">,
  blocks: AsyncIterable<OpenedEntry>,
): Promise<Part[]> {
  if (base === undefined) return (await writeParts(writer, "genesis", blocks)).parts;
  const { deleted } = await checkSnapshot(join(folder, base.file), chainId, readEntry(folder, base));
  const all = async function* (): AsyncGenerator<OpenedEntry, void, undefined> {
    yield* readBaseBlocks(folder, base);
    yield* blocks;
  };
  return (await writeParts(writer, deleted.frontier, all())).parts;
}

async function* readBaseBlocks(folder: string, base: Entry): AsyncGenerator<OpenedEntry, void, undefined> {
  for await (const record of readSnapshot(readEntry(folder, base))) {
    const block = record.kind === "block" ? decodeBlock(record.block) : undefined;
    if (block?.ok === true) yield { block: block.value };
  }
}

/** Reads the blocks of a damaged part from the node, and notes the repair. */
async function* fetchPart(run: Run, { file, from, height, id }: Part): AsyncGenerator<OpenedEntry, void, undefined> {
  let next = from;
  for await (const entry of run.source.blocks({ from, to: height })) {
    if (next++ === height) requireSameBlock(run, height, id, entry.block.id);
    yield entry;
  }
  if (next <= height) throw missingBlock(run, next);
  run.damaged.delete(file);
  run.repaired.push(join(run.folder, file));
}

function hasBlocks(gaps: readonly HeightRange[], part: Part): boolean {
  return gaps.every(({ from, to }) => to < part.from || from > part.height);
}

function describeLoss({ source, folder }: Run, { file, from }: Part): string {
  const why = `${join(folder, file)} is damaged or missing, and ${source.name} lacks blocks from ${from} on to repair it`;
  const remedy = "Back up a node that has them, take the file from another copy, or choose a new folder";
  return `${why}\n${remedy}. cairn backup verify names the last good block`;
}

export function requireFirstState({ name, genesis, firstState }: BackupSource): string | undefined {
  if (genesis.firstState === undefined) return undefined;
  if (firstState !== undefined && existsSync(firstState)) return firstState;
  const why = `${name} does not give the state with which its chain began`;
  throw new BackupError(`${why}; name a genesis.json with --genesis that has ${FIRST_STATE_FILE} beside it`);
}

/** Writes the files of the genesis that are missing or damaged. @returns their paths */
export function repairGenesis({ source, folder, manifest }: Run): string[] {
  const { genesis } = source;
  const written: string[] = [];
  const file = join(folder, NODE_FILES.genesis);
  const read = readGenesisFile(file);
  if (!read.ok || read.value.chainId !== genesis.chainId) {
    writeWhole(file, genesisFileText(genesis));
    written.push(file);
  }
  if (genesis.firstState === undefined || listRanges(manifest)[0]?.from !== 1) return written;
  const own = join(folder, FIRST_STATE_FILE);
  try {
    checkFirstState(own, genesis.firstState);
    return written;
  } catch {
    if (manifest.base !== undefined && !existsSync(source.firstState ?? "")) return written;
    const good = requireFirstState(source) as string;
    checkFirstState(good, genesis.firstState);
    rmSync(own, { force: true });
    copyFirstState(good, folder, genesis.firstState);
    syncFile(own);
    return [...written, own];
  }
}

/** Copies the packed applications that the folder lacks or has in a damaged file. @returns those that the node lacks, too */
export async function addCode({ source, folder, manifest, damaged, repaired }: Run): Promise<string[]> {
  const missing: string[] = [];
  for (const hash of new Set(manifest.code)) {
    const file = codeFile(folder, "installed", hash);
    if (existsSync(file) && !damaged.has(relative(folder, file))) continue;
    const packed = await source.code(hash);
    if (packed === undefined) missing.push(hash);
    else {
      storeCode(folder, packed);
      if (damaged.delete(relative(folder, file))) repaired.push(file);
    }
  }
  return missing;
}

/** Trusted code stays text, because people have to read it before it runs. */
function storeCode(folder: string, packed: Packed): void {
  writeCode(folder, "installed", packed.isIsolated ? { ...packed, bytes: compress(packed.bytes) } : packed);
}
