/** Checks existing backup files for damage, in rotation, so that a run's cost does not grow with the backup's size. */
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { getCodePath, readCode } from "../directory/codeFiles.ts";
import { writeAtomically } from "../system/atomicFile.ts";
import {
  type Backup,
  BACKUP_FORMAT,
  type BackupError,
  type ManifestEntry,
  findFileDamage,
  hasExpectedSize,
  listSnapshots,
} from "./backupFolder.ts";
import type { BackupRun } from "./backupRun.ts";

/** Name of a marker file that makes the next backup run verify the checksums of all files. */
export const RECHECK_FILE = "recheck";

/**
 * Writes a marker that makes the next backup run check all files.
 * @returns false if the folder is not writable
 */
export function requestFullScrub(folder: string): boolean {
  try {
    writeAtomically(
      join(folder, RECHECK_FILE),
      "A check has failed, so the next cairn backup create reads all files.\n",
    );
    return true;
  } catch {
    return false;
  }
}

/**
 * Verifies the checksums of only those files that have a wrong size, or that an earlier check flagged as possibly
 * damaged.
 * @param isDue selects further files
 */
export async function checkSuspectFiles(
  { folder, manifest }: Backup,
  entries: readonly ManifestEntry[],
  isDue: (entry: ManifestEntry) => boolean = () => false,
): Promise<BackupError[]> {
  const doubtsAll = existsSync(join(folder, RECHECK_FILE));
  const damages: BackupError[] = [];
  for (const entry of entries) {
    const isSuspect = doubtsAll || manifest.damaged?.includes(entry.file) === true || !hasExpectedSize(folder, entry);
    const damage = isSuspect || isDue(entry) ? await findFileDamage(folder, entry) : undefined;
    if (damage !== undefined) damages.push(damage);
  }
  return damages;
}

/**
 * Checks the size of every block file, and the checksums of the newest files and of a rotating subset of the older
 * ones.
 * @returns how many files were read
 */
export async function scrubFiles(run: BackupRun): Promise<{ readonly files: number; readonly of: number }> {
  const { folder, manifest, damaged } = run;
  const snapshot = listSnapshots(manifest).at(-1);
  const entries = [...listSnapshots(manifest), ...manifest.parts].map((entry) => ({
    ...entry,
    isDue: entry === snapshot || entry === manifest.parts.at(-1) || !hasExpectedSize(folder, entry),
    isIntact: async (onRead: (bytes: number) => void) => (await findFileDamage(folder, entry, onRead)) === undefined,
  }));
  const code = [...new Set(manifest.code)].flatMap((hash) => {
    const file = getCodePath("", "installed", hash);
    const bytes = statSync(join(folder, file), { throwIfNoEntry: false })?.size;
    const isIntact = async (): Promise<boolean> => readCode(folder, "installed", hash).ok;
    return bytes === undefined
      ? []
      : { file, bytes, isDue: hash === manifest.code[0] || hash === manifest.code.at(-1), isIntact };
  });
  const all = [...entries, ...code];
  const first = Math.max(
    0,
    all.findIndex(({ file }) => file === manifest.rereadFrom),
  );
  const readsAll = manifest.format !== BACKUP_FORMAT || existsSync(join(folder, RECHECK_FILE));
  let left = readsAll ? Infinity : run.sizes.rereadBytes;
  let rereadFrom: string | undefined;
  const chosen: typeof all = [];
  for (const each of [...all.slice(first), ...all.slice(0, first)]) {
    if (each.isDue || manifest.damaged?.includes(each.file)) chosen.push(each);
    else if (left > 0) {
      chosen.push(each);
      left -= each.bytes;
    } else rereadFrom ??= each.file;
  }
  const total = chosen.reduce((sum, { bytes }) => sum + bytes, 0);
  let done = 0;
  const report = (read: number): void => run.onProgress({ step: "checks", done: done + read, total });
  for (const { file, bytes, isIntact } of chosen) {
    if (!(await isIntact(report))) damaged.add(file);
    report(bytes);
    done += bytes;
  }
  run.manifest = { ...manifest, rereadFrom };
  return { files: chosen.length, of: all.length };
}
