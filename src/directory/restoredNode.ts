/**
 * Creates a follower's directory from a backup, an export or a snapshot, all or nothing. Its initial vote record is
 * valid only for the new key created with it.
 */
import { existsSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ok, type Result } from "../../base/result.ts";
import { acquireLock } from "../storage/lock.ts";
import { syncDirectory } from "../system/diskSync.ts";
import { cancelRemoveOnExit, removeOnExit, removeNow } from "../system/removeOnExit.ts";
import { writeAtomically } from "../system/atomicFile.ts";
import { checkDirectoryEmpty, createNodeDirectory, type DirectoryError, type NewNode } from "./directory.ts";
import { readText } from "../system/textFile.ts";
import { chownNewFiles, makeDirectory } from "../system/ownership.ts";

/** Folder within the new directory in which the node is made. The directory itself may be a mounted volume. */
const STAGING_FOLDER = ".unfinished";
/** File with the public key for which the first vote record was made. */
const RESTORED_KEY_FILE = "restored-key.txt";

/**
 * Makes a node in a directory that is new or empty. Rejects with a StorageError, LOCKED if another command is making a node
 * there, with the system's error, or with the error of `fill`.
 * @param fill writes the databases in a directory whose chain.db has no blocks yet
 */
export async function makeRestoredNode<T>(
  dir: string,
  node: NewNode,
  fill: (unfinished: string) => Promise<T>,
): Promise<Result<T, DirectoryError>> {
  const work = join(dir, STAGING_FOLDER);
  if (existsSync(work)) {
    // Remove the staging folder left by a killed command. Acquiring the lock throws if that command still runs.
    acquireLock(work).release();
    rmSync(work, { recursive: true, force: true });
  }
  const free = checkDirectoryEmpty(dir);
  if (!free.ok) return free;
  const outer = makeDirectory(dir, node.genesis.terms.private);
  const inner = makeDirectory(work);
  // New parent folders stay after a failure, because others can put files there during a long restore.
  const made = outer === undefined ? (inner ?? work) : dir;
  const lock = acquireLock(work);
  removeOnExit(made);
  let leftover = made;
  try {
    const unfinished = join(work, "node");
    const created = createNodeDirectory(unfinished, { ...node, home: dir });
    if (!created.ok) return created;
    writeAtomically(join(unfinished, RESTORED_KEY_FILE), `${node.key.publicKey}\n`);
    const filled = await fill(unfinished);
    // chain.db is moved last, so a directory without it was never a node.
    for (const name of readdirSync(unfinished))
      if (name !== "chain.db") renameSync(join(unfinished, name), join(dir, name));
    syncDirectory(dir);
    renameSync(join(unfinished, "chain.db"), join(dir, "chain.db"));
    syncDirectory(dir);
    chownNewFiles(dir);
    cancelRemoveOnExit(made);
    leftover = work;
    return ok(filled);
  } finally {
    lock.release();
    removeNow(leftover);
  }
}

/**
 * Whether the key in a restored directory was replaced, for instance by that of a producer whose disk is lost. That key
 * may have cast votes that the directory's vote record lacks.
 */
export function hasForeignKey(dir: string, publicKey: string): boolean {
  const file = join(dir, RESTORED_KEY_FILE);
  return existsSync(file) && readText(file).trim() !== publicKey;
}

/** Disables the {@link hasForeignKey} check, after the vote record was dropped or the node got a fresh key. */
export function removeRestoredKeyFile(dir: string): void {
  rmSync(join(dir, RESTORED_KEY_FILE), { force: true });
}
