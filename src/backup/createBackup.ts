/** Makes a backup, or repairs one and adds the blocks to it that have become irreversible since its last run. */
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { readCode, writeCode } from "../directory/codeFiles.ts";
import { NODE_FILES } from "../directory/directory.ts";
import { checkFirstState, copyFirstState, FIRST_STATE_FILE } from "../directory/firstStateFile.ts";
import { acquireLock } from "../storage/lock.ts";
import { syncFile } from "../system/diskSync.ts";
import { UNFINISHED_SUFFIX, writeWhole } from "../system/wholeFile.ts";
import {
  type Backup,
  BACKUP_FORMAT,
  BackupError,
  BASE_FILE,
  BASED_FORMAT,
  baseOf,
  endOf,
  isIntact,
  type Manifest,
  MANIFEST_FILE,
  partFile,
  readManifest,
  writeManifest,
} from "./backupFolder.ts";
import type { BackupSource } from "./backupSource.ts";
import { withoutManifest } from "./lostManifest.ts";
import { writeBase, writePart, type Written } from "./writePart.ts";
import { genesisFileText, readGenesisFile } from "../directory/genesisFile.ts";
import { makeDirectory } from "../system/ownership.ts";
import { segmentDir } from "../storage/archive.ts";
import { findRange } from "../../chain/history/heightRanges.ts";

export interface Added {
  readonly blocks: number;
  readonly transactions: number;
  readonly bytes: number;
}

export interface Created {
  readonly manifest: Manifest;
  readonly added: Added;
  /** Damaged files that were written again. */
  readonly repaired: readonly string[];
}

export interface BackupProgress {
  /** The earlier parts are read first, in bytes. Then the new blocks are copied. */
  readonly step: "checks" | "copies";
  readonly done: number;
  readonly total: number;
}

type OnProgress = (progress: BackupProgress) => void;

/** Names that a folder may have before its first backup. */
const NAMES_OF_EMPTY_FOLDER: ReadonlySet<string> = new Set([
  "lock",
  "lock-journal",
  "lost+found",
  MANIFEST_FILE + UNFINISHED_SUFFIX,
  `${MANIFEST_FILE}.new`, // of releases up to 0.4.0
]);

/**
 * Rejects with a BackupError, a StorageError (LOCKED while another run writes to the folder), the system's error, or the
 * error of the source. The backup is as it was before then, except for repaired files.
 */
export async function createBackup(source: BackupSource, folder: string, onProgress: OnProgress): Promise<Created> {
  if (!existsSync(join(folder, MANIFEST_FILE)) && (await withoutManifest(folder)) === undefined) {
    refuseFirstBackup(source, folder);
    makeDirectory(folder, source.genesis.terms.private);
  }
  const lock = acquireLock(folder);
  try {
    const salvaged = await withoutManifest(folder);
    // New parts would overwrite those after a damaged one, and the node may lack their blocks.
    if (salvaged?.isWhole === false) throw salvaged.damage as BackupError;
    const before = salvaged?.manifest ?? (existsSync(join(folder, MANIFEST_FILE)) ? readManifest(folder) : undefined);
    const begun = before === undefined || before.completedAt === null ? await beginBackup(source, folder) : before;
    const found = { folder, manifest: begun, genesis: source.genesis };
    refuseOtherChain(source, found);
    const repaired: string[] = [];
    let backup: Backup;
    try {
      // A node that cannot continue the backup may be the only one that has the blocks of a damaged part.
      backup = await repair(source, found, repaired, onProgress);
      refuseUnfitting(source, backup);
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      throw new BackupError(`${repairsText(repaired)}${error.message}`);
    }
    if (salvaged !== undefined) repaired.push(join(folder, MANIFEST_FILE));
    const after = endOf(backup.manifest);
    const start = after?.height ?? 0;
    const to = { height: Math.max(start, source.irreversibleHeight) };
    const written = await writePart(source, partFile(folder, backup.manifest.parts.length), { after, to }, (height) =>
      onProgress({ step: "copies", done: height - start, total: to.height - start }),
    );
    const { part, transactions = 0 } = written ?? {};
    const added = { blocks: (part?.height ?? start) - start, transactions, bytes: part?.bytes ?? 0 };
    const code = [...backup.manifest.code, ...(written?.code ?? [])].filter((hash, at, all) => hash !== all[at - 1]);
    await addCode(source, folder, code);
    const { parts, evidence } = backup.manifest;
    const pieces = new Map([...evidence, ...source.evidence].map((each) => [`${each.producer} ${each.kind}`, each]));
    const manifest = {
      ...backup.manifest,
      completedAt: new Date().toISOString(),
      parts: part === undefined ? parts : [...parts, part],
      evidence: [...pieces.values()],
      code,
    };
    writeManifest(folder, manifest);
    return { manifest, added, repaired };
  } finally {
    lock.release();
  }
}

export function repairsText(repaired: readonly string[]): string {
  return repaired.map((file) => `${file} was damaged or missing, and is repaired\n`).join("");
}

/** Refuses what can be refused before a folder is made. */
function refuseFirstBackup(source: BackupSource, folder: string): void {
  if (existsSync(folder) && readdirSync(folder).some((name) => !NAMES_OF_EMPTY_FOLDER.has(name)))
    throw new BackupError(`${folder} is not empty, and has no ${MANIFEST_FILE}; choose a new or empty folder`);
  if (source.firstHeight === 1) firstStateOf(source);
}

function firstStateOf({ name, genesis, firstState }: BackupSource): string | undefined {
  if (genesis.firstState === undefined) return undefined;
  if (firstState !== undefined && existsSync(firstState)) return firstState;
  const why = `${name} does not give the state with which its chain began`;
  throw new BackupError(`${why}; name a genesis.json with --genesis that has ${FIRST_STATE_FILE} beside it`);
}

/**
 * Writes the manifest, so that a run after a crash knows the folder as its own. For a node that lacks the first blocks it
 * also writes a snapshot.
 */
async function beginBackup(source: BackupSource, folder: string): Promise<Manifest> {
  const { name, genesis, firstHeight } = source;
  const code = genesis.terms.code === undefined ? [] : [genesis.terms.code];
  const manifest: Manifest = {
    format: BACKUP_FORMAT,
    chainId: genesis.chainId,
    completedAt: null,
    parts: [],
    evidence: [],
    code,
  };
  writeManifest(folder, manifest);
  rmSync(join(folder, BASE_FILE), { force: true }); // of a first run that has failed
  if (firstHeight === 1) return manifest;
  const base = await writeBase(source, join(folder, BASE_FILE));
  if (base !== undefined) return { ...manifest, format: BASED_FORMAT, base: base.part, code: [...code, ...base.code] };
  const why = `${name} lacks blocks 1 to ${firstHeight - 1}, and has no snapshot that producers have signed`;
  throw new BackupError(
    `${why}\nBack up a node that has these blocks, or try again when this node has such a snapshot`,
  );
}

function refuseOtherChain({ name, genesis }: BackupSource, { folder, manifest }: Backup): void {
  const { chainId } = manifest;
  if (genesis.chainId !== chainId) {
    const remedy =
      genesis.continues?.chainId === chainId
        ? "the new chain continues that chain: keep this backup for the old blocks, and choose another folder"
        : "choose another folder";
    throw new BackupError(
      `${folder} is a backup of chain ${chainId}, but ${name} belongs to ${genesis.chainId}; ${remedy}`,
    );
  }
}

function refuseUnfitting(source: BackupSource, { manifest }: Backup): void {
  const { name, irreversibleHeight } = source;
  const height = endOf(manifest)?.height ?? 0;
  // A snapshot that was just taken may be newer than the height that was read before it.
  if (irreversibleHeight < height && manifest.completedAt !== null) {
    const why = `${name} has irreversible blocks only up to ${irreversibleHeight}, and the backup has blocks up to ${height}`;
    throw new BackupError(`${why}; let the node catch up, or back up another node`);
  }
  refuseGap(source, height);
}

/** @param height of the newest block in the backup */
function refuseGap({ name, firstHeight, archived = [] }: BackupSource, height: number): void {
  if (firstHeight <= height + 1) return;
  const range = findRange(archived, height + 1);
  if (range !== undefined)
    throw new BackupError(
      `${name} has blocks ${height + 1} to ${range.to} only in its archive\nBack up the folder ${segmentDir("", range)} of its directory into this backup first`,
    );
  const why = `${name} lacks blocks ${height + 1} to ${firstHeight - 1}: it has pruned them, or began with a snapshot`;
  const remedy = `Back up a node that has these blocks; after that, ${name} can continue the same backup`;
  const otherwise = "If no node has them, choose a new folder, whose backup then begins with a snapshot";
  throw new BackupError(`${why}\n${remedy}. ${otherwise}`);
}

/**
 * Reads all earlier files, because new blocks are worthless after a damaged part, and writes those again that are damaged or missing.
 * @param repaired gets their paths, unless the backup is new
 */
async function repair(
  source: BackupSource,
  backup: Backup,
  repaired: string[],
  onProgress: OnProgress,
): Promise<Backup> {
  const { folder, manifest } = backup;
  const { base } = manifest;
  const rewritten = repairGenesis(source, backup);
  if (manifest.completedAt !== null) repaired.push(...rewritten);
  const parts = [...manifest.parts];
  const total = parts.reduce((sum, { bytes }) => sum + bytes, base?.bytes ?? 0);
  let done = 0;
  const onRead = (bytes: number): void => onProgress({ step: "checks", done: (done += bytes), total });
  if (base !== undefined) for await (const chunk of baseOf(backup, base)) onRead(chunk.length);
  let refusal: BackupError | undefined;
  for (const [index, part] of parts.entries()) {
    const file = partFile(folder, index);
    if (await isIntact(file, part, onRead)) continue;
    const after = parts[index - 1] ?? base;
    const good = after?.height ?? 0;
    if (source.firstHeight > good + 1) {
      const why = `${file} is damaged or missing, and ${source.name} lacks blocks from ${good + 1} on to repair it`;
      const remedy = "Back up a node that has them, take the file from another copy, or choose a new folder";
      refusal ??= new BackupError(`${why}\n${remedy}. cairn backup verify names the last good block`);
      continue; // the node may have the blocks of later parts
    }
    const written = await writePart(source, file, { after, to: part }, () => undefined);
    parts[index] = (written as Written).part;
    writeManifest(folder, { ...manifest, parts });
    repaired.push(file);
  }
  if (refusal !== undefined) throw refusal;
  return { ...backup, manifest: { ...manifest, parts } };
}

/** Writes the files of the genesis that are missing or damaged. @returns their paths */
function repairGenesis(source: BackupSource, { folder, manifest, genesis }: Backup): string[] {
  const written: string[] = [];
  const file = join(folder, NODE_FILES.genesis);
  const read = readGenesisFile(file);
  if (!read.ok || read.value.chainId !== genesis.chainId) {
    writeWhole(file, genesisFileText(genesis));
    written.push(file);
  }
  if (genesis.firstState === undefined || manifest.base !== undefined) return written;
  const own = join(folder, FIRST_STATE_FILE);
  try {
    checkFirstState(own, genesis.firstState);
    return written;
  } catch {
    const good = firstStateOf(source) as string;
    checkFirstState(good, genesis.firstState);
    rmSync(own, { force: true });
    copyFirstState(good, folder, genesis.firstState);
    syncFile(own);
    return [...written, own];
  }
}

/** Copies the packed applications that the folder lacks or has in a damaged file, as far as the node has them. */
async function addCode(source: BackupSource, folder: string, code: readonly string[]): Promise<void> {
  for (const hash of code) {
    const packed = readCode(folder, "installed", hash).ok ? undefined : await source.code(hash);
    if (packed !== undefined) writeCode(folder, "installed", packed);
  }
}
