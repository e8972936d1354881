/**
 * Atomically creates a follower's directory from a backup, an export or a snapshot. The directory's empty vote record
 * is valid only for the new key that is created with it.
 */
import { existsSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ok, type Result } from "../../base/result.ts";
import { acquireLock } from "../storage/lock.ts";
import { isEmptyDirectory } from "../system/emptyDirectory.ts";
import { syncDirectory } from "../system/diskSync.ts";
import { cancelRemoveOnExit, removeOnExit, removeNow } from "../system/removeOnExit.ts";
import { writeAtomically } from "../system/atomicFile.ts";
import {
  checkDirectoryEmpty,
  writeNodeDirectory,
  type DirectoryError,
  type NewNode,
  STAGING_FOLDER,
} from "./nodeDirectory.ts";
import { readText } from "../system/textFile.ts";
import { chownNewFiles, makeDataDirectory, makeDirectory } from "../system/ownership.ts";

/** File with the public key for which the restored node's initial vote record was created, to detect a replaced key. */
const RESTORED_KEY_FILE = "restored-key.txt";

/** Returns the folder in which a resumable command keeps its work while it makes a node in `dir`. */
export function getProgressDir(dir: string): string {
  return join(dir, STAGING_FOLDER, "progress");
}

/**
 * Makes a node in a directory that is new or empty. Rejects with a StorageError, LOCKED if another command is making a node
 * there, with the system's error, or with the error of `fill`.
 * @param fill writes the databases in a directory whose chain.db has no blocks yet
 * @param isResumable whether {@link getProgressDir} outlasts an interruption. A run that finds it also keeps it if it fails
 */
export async function createRestoredNodeDirectory<T>(
  dir: string,
  node: NewNode,
  fill: (unfinished: string) => Promise<T>,
  isResumable = false,
): Promise<Result<T, DirectoryError>> {
  const work = join(dir, STAGING_FOLDER);
  const unfinished = join(work, "node");
  const isResumed = isResumable && existsSync(getProgressDir(dir)) && isEmptyDirectory(dir, [STAGING_FOLDER]);
  if (existsSync(work)) {
    // Remove what a killed command has left. Acquiring the lock throws if that command still runs.
    acquireLock(work).release();
    rmSync(isResumed ? unfinished : work, { recursive: true, force: true });
  }
  const free = isResumed ? ok(undefined) : checkDirectoryEmpty(dir);
  if (!free.ok) return free;
  const outer = makeDataDirectory(dir);
  const inner = makeDirectory(work);
  // On failure, leave newly created parent folders, because others may have put files there during a long restore.
  const made = outer === undefined ? (inner ?? work) : dir;
  const lock = acquireLock(work);
  const removedOnExit = isResumable ? unfinished : made;
  removeOnExit(removedOnExit);
  let leftover = isResumed ? unfinished : made;
  try {
    const created = writeNodeDirectory(unfinished, { ...node, home: dir });
    if (!created.ok) return created;
    writeAtomically(join(unfinished, RESTORED_KEY_FILE), `${node.key.publicKey}\n`);
    const filled = await fill(unfinished);
    // Move chain.db last, so that a directory without it is known never to have run a node.
    for (const name of readdirSync(unfinished))
      if (name !== "chain.db") renameSync(join(unfinished, name), join(dir, name));
    syncDirectory(dir);
    renameSync(join(unfinished, "chain.db"), join(dir, "chain.db"));
    syncDirectory(dir);
    chownNewFiles(dir);
    leftover = work;
    return ok(filled);
  } finally {
    lock.release();
    removeNow(leftover);
    cancelRemoveOnExit(removedOnExit);
  }
}

/**
 * Whether a restored directory's key was replaced, for instance by the key of a producer that lost its disk. Such a key
 * may have cast votes that the directory's vote record lacks.
 */
export function wasKeyReplacedAfterRestore(dir: string, publicKey: string): boolean {
  const file = join(dir, RESTORED_KEY_FILE);
  return existsSync(file) && readText(file).trim() !== publicKey;
}

/** Disables the {@link wasKeyReplacedAfterRestore} check, after the vote record was dropped or the node got a fresh key. */
export function removeRestoredKeyMarker(dir: string): void {
  rmSync(join(dir, RESTORED_KEY_FILE), { force: true });
}
