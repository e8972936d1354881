/** Creates a backup, or repairs an existing one and adds the node's data that it lacks. */
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { findRangeContaining, formatRanges, listGaps } from "../../chain/history/heightRanges.ts";
import { acquireLock } from "../storage/lock.ts";
import { isEmptyDirectory } from "../system/emptyDirectory.ts";
import { guardDataDirectory, makeDataDirectory } from "../system/ownership.ts";
import { TEMPORARY_SUFFIX } from "../system/atomicFile.ts";
import { addBlocks, addLastBlockCertificate, addReceipts, requireSameLastBlock } from "./addBlocks.ts";
import {
  BACKUP_FORMAT,
  BackupError,
  BASE_FILE,
  getLastManifestEntry,
  FileDamaged,
  listBackupGaps,
  listBlockRanges,
  listSnapshots,
  type Manifest,
  MANIFEST_FILE,
  OLD_PART_NAME,
  PART_NAME,
  readManifest,
  SNAPSHOT_NAME,
  writeManifest,
} from "./backupFolder.ts";
import { removeEndedUploads, saveDocuments, type SavedDocuments } from "./backupDocuments.ts";
import { addSnapshotToManifest, fetchSnapshot, NEXT_SNAPSHOT_FILE } from "./backupSnapshot.ts";
import type { BackupSource } from "./backupSource.ts";
import { rebuildManifest } from "./rebuildManifest.ts";
import { convertLegacyBlockFiles } from "./legacy/convertBlockFiles.ts";
import { copyMissingCode, repairGenesis, repairBlockFiles, requireInitialStateFile } from "./repairBackup.ts";
import { RECHECK_FILE, requestFullScrub, scrubFiles } from "./scrubFiles.ts";
import { type BackupRun, DEFAULT_SIZES } from "./backupRun.ts";

export interface BackupResult extends Pick<BackupRun, "manifest" | "added" | "repaired" | "problems"> {
  /** Number of files whose checksums were verified (`files`), out of those that existed before this run (`of`). */
  readonly reread: { readonly files: number; readonly of: number };
  /** Hashes of the packed applications that neither the backup nor the node has. */
  readonly missingCode: readonly string[];
  readonly documents: SavedDocuments | undefined;
}

/** Files that are ignored when checking that a new backup's folder is empty. */
const IGNORED_FILE_NAMES: readonly string[] = [
  "lock",
  "lock-journal",
  MANIFEST_FILE + TEMPORARY_SUFFIX,
  `${MANIFEST_FILE}.new`, // the temporary manifest of releases up to 0.4.0
];

/**
 * Creates or updates a backup. Rejects with a BackupError, a StorageError (LOCKED while another run writes to the
 * folder), a system error, or the source's error. A failure leaves the backup unchanged, except for repaired files.
 */
export async function createBackup(
  source: BackupSource,
  folder: string,
  onProgress: BackupRun["onProgress"],
  sizes = DEFAULT_SIZES,
): Promise<BackupResult> {
  const rebuild = () => rebuildManifest(folder, (done) => onProgress({ step: "rebuilds", done, total: 0 }));
  if (!existsSync(join(folder, MANIFEST_FILE)) && (await rebuild()) === undefined)
    await createBackupFolder(source, folder);
  guardDataDirectory(folder);
  using _lock = acquireLock(folder);
  const salvaged = await rebuild();
  // Give up if a block file is damaged too: without the manifest, the blocks that it contained are unknown.
  if (salvaged?.isWhole === false) throw salvaged.damage as BackupError;
  const before = salvaged?.manifest ?? (existsSync(join(folder, MANIFEST_FILE)) ? readManifest(folder) : undefined);
  const manifest = before === undefined || before.completedAt === null ? writeEmptyManifest(source, folder) : before;
  assertSameChain(source, folder, manifest);
  const added = { blocks: 0, transactions: 0, bytes: 0 };
  const repaired = salvaged === undefined ? [] : [join(folder, MANIFEST_FILE)];
  const run: BackupRun = {
    source,
    folder,
    sizes,
    onProgress,
    manifest,
    added,
    repaired,
    problems: [],
    damaged: new Set(),
    unlisted: [],
  };
  try {
    return await updateBackup(run, salvaged !== undefined);
  } catch (error) {
    if (error instanceof FileDamaged) requestFullScrub(folder);
    throw error;
  } finally {
    for (const name of [...run.unlisted, NEXT_SNAPSHOT_FILE]) rmSync(join(folder, name), { force: true });
  }
}

async function updateBackup(run: BackupRun, isSalvaged: boolean): Promise<BackupResult> {
  const { source, folder, problems, damaged } = run;
  const isNew = run.manifest.completedAt === null;
  const end = getLastManifestEntry(run.manifest)?.height ?? 0;
  await requireSameLastBlock(run);
  const reread = await scrubFiles(run);
  if (run.manifest.format !== BACKUP_FORMAT) await convertLegacyBlockFiles(run);
  await repairBlockFiles(run);
  // Fetch the snapshot first, because blocks after a gap cannot be restored without one.
  const snapshot = await fetchSnapshot(run);
  await addBlocks(run, snapshot);
  if (snapshot !== undefined) addSnapshotToManifest(run, snapshot);
  if (isNew && run.added.blocks === 0 && problems.length > 0) throw new BackupError(problems.join("\n"));
  await addReceipts(run, end);
  if (run.added.blocks === 0) await addLastBlockCertificate(run);
  const rewritten = repairGenesis(run);
  if (!isNew) run.repaired.push(...rewritten);
  const missingCode = await copyMissingCode(run);
  reportDamageAndNodeLag(run, end);
  reportGaps(run, isNew || isSalvaged ? undefined : end);
  const pieces = new Map(
    [...run.manifest.evidence, ...source.evidence].map((each) => [`${each.producer} ${each.kind}`, each]),
  );
  run.manifest = {
    ...run.manifest,
    completedAt: problems.length > 0 && run.added.blocks === 0 ? run.manifest.completedAt : new Date().toISOString(),
    evidence: [...pieces.values()],
    damaged: damaged.size > 0 ? [...damaged] : undefined,
  };
  // The documents precede the manifest, so that the backup never lists blocks whose documents are still to be copied.
  // They are skipped if the node is behind the backup, because it could reintroduce an erased document.
  const documents = source.irreversibleHeight < end ? undefined : await saveDocuments(run);
  run.unlisted.length = 0;
  writeManifest(folder, run.manifest);
  const areDocumentsChecked = run.manifest.documents === undefined || problems.length === 0;
  if (reread.files === reread.of && areDocumentsChecked) rmSync(join(folder, RECHECK_FILE), { force: true });
  removeReplacedFiles(run);
  if (documents !== undefined) await removeEndedUploads(run);
  return { ...run, reread, missingCode, documents };
}

/** Reports damaged snapshots, and a node that is behind the backup. @param end the backup's height before this run */
function reportDamageAndNodeLag({ source, folder, manifest, added, damaged, problems }: BackupRun, end: number): void {
  const { name, irreversibleHeight } = source;
  for (const { file } of listSnapshots(manifest).filter((entry) => damaged.has(entry.file))) {
    const otherwise = file === BASE_FILE ? "choose a new folder" : "back up a node that has a signed snapshot";
    problems.push(
      `${join(folder, file)} is damaged or missing; take it from another copy of this backup, or ${otherwise}`,
    );
  }
  if (irreversibleHeight < end && added.blocks === 0) {
    const why = `${name} has irreversible blocks only up to ${irreversibleHeight}, and the backup has blocks up to ${end}`;
    problems.push(`${why}; let the node catch up, or back up another node`);
  }
}

/**
 * Reports the blocks that the backup lacks.
 * @param end height up to which earlier runs have reported missing blocks; undefined if unknown
 */
function reportGaps(
  { source: { name, isBackfilling }, folder, manifest, problems }: BackupRun,
  end: number | undefined,
): void {
  const lacking = listGaps(getLastManifestEntry(manifest)?.height ?? 1, listBlockRanges(manifest));
  if (isBackfilling && lacking.length > 0) {
    const why = `${folder} lacks blocks ${formatRanges(lacking)}, which are not here yet: ${name} is copying its history`;
    problems.push(`${why}\nLet the node run until cairn status shows no backfill, and run this command again`);
    return;
  }
  const gaps = end === undefined ? listBackupGaps(manifest) : lacking.filter(({ from }) => from > end);
  if (gaps.length === 0) return;
  const why = `${folder} has a gap: ${name} lacks blocks ${formatRanges(gaps)}. The later blocks and the state are saved`;
  problems.push(
    `${why}\nTo fill the gap, back up a node that has these blocks into the same folder. To avoid gaps, raise storage.keepDays`,
  );
}

/**
 * Deletes files that the manifest does not list, but only if intact files cover their heights, because the manifest may
 * come from an older copy of the backup.
 */
function removeReplacedFiles({ folder, manifest, damaged }: BackupRun): void {
  const listed = new Set([...manifest.parts, ...listSnapshots(manifest)].map(({ file }) => file));
  const ranges = listBlockRanges({ ...manifest, parts: manifest.parts.filter(({ file }) => !damaged.has(file)) });
  const snapshot = listSnapshots(manifest).findLast(({ file }) => !damaged.has(file));
  const isReplaced = (name: string): boolean => {
    if (SNAPSHOT_NAME.test(name)) return Number.parseInt(name) <= (snapshot?.height ?? 0);
    const [, from, to] = PART_NAME.exec(name) ?? [];
    return to === undefined
      ? OLD_PART_NAME.test(name)
      : Number(to) <= (findRangeContaining(ranges, Number(from))?.to ?? 0);
  };
  for (const name of readdirSync(folder).sort()) if (!listed.has(name) && isReplaced(name)) rmSync(join(folder, name));
}

async function createBackupFolder(source: BackupSource, folder: string): Promise<void> {
  if (existsSync(folder) && !isEmptyDirectory(folder, IGNORED_FILE_NAMES))
    throw new BackupError(`${folder} is not empty, and has no ${MANIFEST_FILE}; choose a new or empty folder`);
  if ((await source.listMissingRanges()).length === 0) requireInitialStateFile(source);
  makeDataDirectory(folder);
}

/** Writes an empty manifest first, so that a run after a crash recognizes the folder as a backup. */
function writeEmptyManifest({ genesis: { chainId, terms } }: BackupSource, folder: string): Manifest {
  const code = terms.code === undefined ? [] : [terms.code];
  const manifest: Manifest = { format: BACKUP_FORMAT, chainId, completedAt: null, parts: [], evidence: [], code };
  writeManifest(folder, manifest);
  rmSync(join(folder, BASE_FILE), { force: true }); // A failed first run may have left this file.
  return manifest;
}

function assertSameChain({ name, genesis }: BackupSource, folder: string, { chainId }: Manifest): void {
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
