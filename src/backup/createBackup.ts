/** Makes a backup, or adds the blocks to it that have become irreversible since its last run. */
import { createHash } from "node:crypto";
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { encodeBlockParts } from "../../chain/block/block.ts";
import { readCode, writeCode } from "../directory/codeFiles.ts";
import { NODE_FILES } from "../directory/directory.ts";
import { checkFirstState, copyFirstState, FIRST_STATE_FILE } from "../directory/firstStateFile.ts";
import { inChunks } from "../inspect/exportChain.ts";
import { acquireLock } from "../storage/lock.ts";
import { syncFile } from "../system/diskSync.ts";
import { writeNewFile } from "../system/streamedFile.ts";
import { writeWhole } from "../system/wholeFile.ts";
import {
  type Backup,
  BACKUP_FORMAT,
  BackupError,
  checkParts,
  encodeRecord,
  type Manifest,
  MANIFEST_FILE,
  openBackup,
  type Part,
  partFile,
  readManifest,
  writeManifest,
} from "./backupFolder.ts";
import type { BackupSource } from "./backupSource.ts";
import { ownCertificate } from "./certifiedBlock.ts";
import { genesisFileText } from "../directory/genesisFile.ts";
import { makeDirectory } from "../system/ownership.ts";

export interface Added {
  readonly blocks: number;
  readonly transactions: number;
  readonly bytes: number;
}

export interface BackupProgress {
  /** The earlier parts are read first, in bytes. Then the new blocks are copied. */
  readonly step: "checks" | "copies";
  readonly done: number;
  readonly total: number;
}

type OnProgress = (progress: BackupProgress) => void;

const NOTHING_ADDED: Added = { blocks: 0, transactions: 0, bytes: 0 };
/** Names that a folder may have before its first backup. */
const NAMES_OF_EMPTY_FOLDER: ReadonlySet<string> = new Set([
  "lock",
  "lock-journal",
  "lost+found",
  `${MANIFEST_FILE}.new`,
]);

/**
 * Rejects with a BackupError, a StorageError (LOCKED while another run writes to the folder), the system's error, or the
 * error of the source. The backup is as it was before then.
 */
export async function createBackup(
  source: BackupSource,
  folder: string,
  onProgress: OnProgress,
): Promise<{ readonly manifest: Manifest; readonly added: Added }> {
  if (!existsSync(join(folder, MANIFEST_FILE))) {
    refuseFirstBackup(source, folder);
    makeDirectory(folder, source.genesis.terms.private);
  }
  const lock = acquireLock(folder);
  try {
    const isBegun = existsSync(join(folder, MANIFEST_FILE)) && readManifest(folder).completedAt !== null;
    const backup = isBegun ? openBackup(folder) : beginBackup(source, folder);
    refuseUnfitting(source, backup);
    await checkEarlier(backup, onProgress);
    const code = [...backup.manifest.code];
    const { part, added } = await addPart(source, backup, code, onProgress);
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
    return { manifest, added };
  } finally {
    lock.release();
  }
}

/** Refuses what can be refused before a folder is made. */
function refuseFirstBackup(source: BackupSource, folder: string): void {
  if (existsSync(folder) && readdirSync(folder).some((name) => !NAMES_OF_EMPTY_FOLDER.has(name)))
    throw new BackupError(`${folder} is not empty, and has no ${MANIFEST_FILE}; choose a new or empty folder`);
  refuseGap(source, 0);
  firstStateOf(source);
}

function firstStateOf({ name, genesis, firstState }: BackupSource): string | undefined {
  if (genesis.firstState === undefined) return undefined;
  if (firstState !== undefined && existsSync(firstState)) return firstState;
  const why = `${name} does not give the state with which its chain began`;
  throw new BackupError(`${why}; name a genesis.json with --genesis that has ${FIRST_STATE_FILE} beside it`);
}

/** Writes the files of the genesis. The manifest comes first, so that a run after a crash knows the folder as its own. */
function beginBackup(source: BackupSource, folder: string): Backup {
  const { genesis } = source;
  const manifest: Manifest = {
    format: BACKUP_FORMAT,
    chainId: genesis.chainId,
    completedAt: null,
    parts: [],
    evidence: [],
    code: genesis.terms.code === undefined ? [] : [genesis.terms.code],
  };
  writeManifest(folder, manifest);
  writeWhole(join(folder, NODE_FILES.genesis), genesisFileText(genesis));
  const firstState = firstStateOf(source);
  if (firstState !== undefined && genesis.firstState !== undefined) {
    rmSync(join(folder, FIRST_STATE_FILE), { force: true });
    copyFirstState(firstState, folder, genesis.firstState);
    syncFile(join(folder, FIRST_STATE_FILE));
  }
  return { folder, manifest, genesis };
}

function refuseUnfitting(source: BackupSource, { folder, manifest: { chainId, parts } }: Backup): void {
  const { name, genesis, irreversibleHeight } = source;
  if (genesis.chainId !== chainId) {
    const remedy =
      genesis.continues?.chainId === chainId
        ? "the new chain continues that chain: keep this backup for the old blocks, and choose another folder"
        : "choose another folder";
    throw new BackupError(
      `${folder} is a backup of chain ${chainId}, but ${name} belongs to ${genesis.chainId}; ${remedy}`,
    );
  }
  const height = parts.at(-1)?.height ?? 0;
  if (irreversibleHeight < height) {
    const why = `${name} has irreversible blocks only up to ${irreversibleHeight}, and the backup has blocks up to ${height}`;
    throw new BackupError(`${why}; let the node catch up, or back up another node`);
  }
  refuseGap(source, height);
}

/** @param height of the newest block in the backup */
function refuseGap({ name, firstHeight }: BackupSource, height: number): void {
  if (firstHeight <= height + 1) return;
  const why = `${name} lacks blocks ${height + 1} to ${firstHeight - 1}: it has pruned them, or began with a snapshot`;
  const remedy = `Back up a node that has these blocks; after that, ${name} can continue the same backup`;
  const otherwise = "If no node has them, cairn snapshot create keeps the state without the history";
  throw new BackupError(`${why}\n${remedy}. ${otherwise}`);
}

/** Reads the earlier parts, because new blocks are worthless after a damaged part. */
async function checkEarlier(backup: Backup, onProgress: OnProgress): Promise<void> {
  const { folder, manifest, genesis } = backup;
  if (genesis.firstState !== undefined) checkFirstState(join(folder, FIRST_STATE_FILE), genesis.firstState);
  const total = manifest.parts.reduce((sum, { bytes }) => sum + bytes, 0);
  let done = 0;
  await checkParts(backup, (bytes) => onProgress({ step: "checks", done: (done += bytes), total }));
}

/** Copies the packed applications that the folder lacks or has in a damaged file, as far as the node has them. */
async function addCode(source: BackupSource, folder: string, code: readonly string[]): Promise<void> {
  for (const hash of code) {
    const packed = readCode(folder, "installed", hash).ok ? undefined : await source.code(hash);
    if (packed !== undefined) writeCode(folder, "installed", packed);
  }
}

/** Writes the next part, unless nothing is new. @param code gets the hashes of the code that the new blocks name */
async function addPart(
  source: BackupSource,
  { folder, manifest: { parts } }: Backup,
  code: string[],
  onProgress: OnProgress,
): Promise<{ readonly part: Part | undefined; readonly added: Added }> {
  const before = parts.at(-1);
  const start = before?.height ?? 0;
  let { height, id, time, certifiedHeight } = before ?? { height: 0, id: undefined, time: 0, certifiedHeight: 0 };
  let transactions = 0;
  const records = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
    // The newest block of the backup is read again: it shows a fork, and may have got its certificate since.
    for await (const read of source.blocks(Math.max(start, source.firstHeight))) {
      const { block } = read;
      const { header } = block;
      const isNew = header.height !== height;
      if (isNew && header.height !== height + 1) break;
      const found = isNew ? header.parent : block.id;
      if (id !== undefined && found !== id) {
        const why = `block ${height} is ${id} in the backup, and ${found} on ${source.name}: they are on different forks`;
        throw new BackupError(`${why}. Keep this backup, and compare both with other nodes`);
      }
      if (isNew) {
        yield encodeRecord("block", ...encodeBlockParts(block));
        ({ height, time } = header);
        ({ id } = block);
        transactions += block.transactions.count;
        const named = block.nextConfiguration?.code;
        if (named !== undefined && named !== code.at(-1)) code.push(named);
      }
      const certificate = ownCertificate(read);
      if (certificate !== undefined && height > certifiedHeight) {
        yield encodeRecord("certificate", certificate);
        certifiedHeight = height;
      }
      onProgress({ step: "copies", done: height - start, total: source.irreversibleHeight - start });
    }
    if (height < source.irreversibleHeight)
      throw new BackupError(`${source.name} does not give block ${height + 1}; back up another node`);
  };
  const chunks = inChunks(records());
  let next = await chunks.next();
  if (next.done === true) return { part: undefined, added: NOTHING_ADDED };
  const file = partFile(folder, parts.length);
  rmSync(file, { force: true }); // of a run that ended before it wrote the manifest
  const digest = createHash("sha256");
  let bytes = 0;
  await writeNewFile(
    file,
    async (sink) => {
      for (; next.done !== true; next = await chunks.next()) {
        digest.update(next.value);
        bytes += next.value.length;
        await sink(next.value);
      }
    },
    { unfinished: `${file}.unfinished` },
  );
  const part = { bytes, sha256: digest.digest("hex"), height, id: id as string, time, certifiedHeight };
  return { part, added: { blocks: height - start, transactions, bytes } };
}
