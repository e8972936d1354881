/** Rebuilds a damaged or missing backup manifest from the other files. Only the evidence against producers is lost. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { NODE_FILES } from "../directory/nodeDirectory.ts";
import { readGenesisFile } from "../directory/genesisFile.ts";
import {
  type Backup,
  BACKUP_FORMAT,
  BackupError,
  BASE_FILE,
  type ManifestEntry,
  type Manifest,
  MANIFEST_FILE,
  ManifestDamaged,
  computeSizeAndChecksum,
  formatLegacyBlockFileName,
  formatBlockFileName,
  OLD_PART_NAME,
  type BackupPart,
  PART_NAME,
  readManifest,
  SNAPSHOT_NAME,
} from "./backupFolder.ts";
import { checkSnapshot } from "./backupSnapshot.ts";
import { readLegacyRecords } from "./legacy/legacyBlockFiles.ts";
import { readPages } from "./readBlockFiles.ts";
import { type PartContent, addBlockToFileSummary } from "./writeBlockFiles.ts";

/**
 * Rebuilds a manifest from the backup's files, up to the first damaged block file. `isWhole` is true if none is
 * damaged. Returns undefined if the manifest is readable, or the folder has no backup. Rejects like
 * {@link readManifest}.
 * @param onRead receives the bytes of states and block files that have been read so far
 */
export async function rebuildManifest(
  folder: string,
  onRead: (bytes: number) => void,
): Promise<(Backup & { readonly isWhole: boolean }) | undefined> {
  const names = existsSync(`${folder}/.`) ? readdirSync(folder).sort() : [];
  const isOld = names.includes(formatLegacyBlockFileName(0)) || !names.some((name) => PART_NAME.test(name));
  const hasBase = names.includes(BASE_FILE);
  if (isOld && !hasBase && !names.includes(formatLegacyBlockFileName(0))) return undefined;
  const why = findManifestProblem(folder);
  const genesis = why === undefined ? undefined : readGenesisFile(join(folder, NODE_FILES.genesis));
  if (genesis?.ok !== true) return undefined;
  const { chainId, terms } = genesis.value;
  const code = new Set(terms.code === undefined ? [] : [terms.code]);
  let bytes = 0;
  const describeSnapshot = async (file: string): Promise<ManifestEntry | undefined> => {
    const before = bytes;
    const onStateRead = (stateBytes: number): void => onRead((bytes = before + stateBytes));
    const checked = await checkSnapshot(join(folder, file), chainId, undefined, onStateRead).catch(ignoreBackupError);
    for (const hash of checked?.code ?? []) code.add(hash);
    return checked?.entry;
  };
  const base = hasBase ? await describeSnapshot(BASE_FILE) : undefined;
  if (isOld && hasBase && base === undefined) return undefined;
  const newest = isOld ? undefined : names.findLast((name) => SNAPSHOT_NAME.test(name));
  const snapshot = newest === undefined ? undefined : await describeSnapshot(newest);
  const files = isOld
    ? names.filter((name) => OLD_PART_NAME.test(name)).map((_, at) => formatLegacyBlockFileName(at))
    : selectNonOverlappingFiles(names);
  const parts: BackupPart[] = [];
  for (const file of files) {
    const part = await (
      isOld
        ? rebuildLegacyBlockFileEntry(folder, file, parts.at(-1) ?? base, code)
        : rebuildBlockFileEntry(folder, file, code)
    ).catch(ignoreBackupError);
    if (part === undefined) break;
    parts.push(part);
    onRead((bytes += part.bytes));
  }
  const broken = files[parts.length];
  const remedy =
    broken === undefined
      ? "cairn backup create writes it again"
      : `${join(folder, broken)} is damaged or missing, too. Take ${MANIFEST_FILE} from another copy of this backup, or make a new backup in another folder`;
  const manifest: Manifest = {
    format: isOld ? `cairn-backup/${hasBase ? 2 : 1}` : BACKUP_FORMAT,
    chainId,
    completedAt: new Date().toISOString(),
    base,
    snapshot,
    parts,
    evidence: [],
    code: [...code],
  };
  return {
    folder,
    genesis: genesis.value,
    manifest,
    damage: new BackupError(`${why}; ${remedy}`),
    isWhole: broken === undefined,
  };
}

function findManifestProblem(folder: string): string | undefined {
  const file = join(folder, MANIFEST_FILE);
  if (!existsSync(file)) return `${file} is missing`;
  try {
    readManifest(folder);
    return undefined;
  } catch (error) {
    if (error instanceof ManifestDamaged) return error.what;
    throw error;
  }
}

function ignoreBackupError(error: unknown): undefined {
  if (error instanceof BackupError) return undefined;
  throw error;
}

/**
 * Selects non-overlapping block files, as a killed run can leave overlaps. For equal start heights, picks the longest.
 */
function selectNonOverlappingFiles(sorted: readonly string[]): string[] {
  const longest = new Map(sorted.filter((name) => PART_NAME.test(name)).map((name) => [Number.parseInt(name), name]));
  let end = 0;
  return [...longest].flatMap(([from, name]) => {
    if (from <= end) return [];
    end = Number(PART_NAME.exec(name)?.[2]);
    return name;
  });
}

/**
 * Rebuilds the manifest entry of a block file.
 * @param code collects the code hashes that the file's blocks reference
 */
async function rebuildBlockFileEntry(folder: string, file: string, code: Set<string>): Promise<BackupPart | undefined> {
  let content: PartContent | undefined;
  for (const { entries } of readPages(join(folder, file)))
    for (const entry of entries) content = addBlockToFileSummary(content, entry, code);
  const part = content && { file, ...content, ...(await computeSizeAndChecksum(join(folder, file))) };
  return part && formatBlockFileName(part) === file ? part : undefined;
}

async function rebuildLegacyBlockFileEntry(
  folder: string,
  file: string,
  after: ManifestEntry | undefined,
  code: Set<string>,
): Promise<BackupPart | undefined> {
  if (!existsSync(join(folder, file))) return undefined;
  let content: PartContent | undefined = after && { ...after, from: after.height + 1 };
  for await (const block of readLegacyRecords(join(folder, file))) {
    if (block instanceof Uint8Array) continue;
    const { height, parent } = block.header;
    if (height !== (content?.height ?? 0) + 1 || (content !== undefined && parent !== content.id)) return undefined;
    content = addBlockToFileSummary(content, { block }, code);
  }
  return content && { ...content, file, ...(await computeSizeAndChecksum(join(folder, file))) };
}
