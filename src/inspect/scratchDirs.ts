/**
 * Temporary directories for commands. They can be as large as a chain, so they are deleted on exit, even after a
 * signal.
 */
import { existsSync, lstatSync, mkdirSync, mkdtempSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { acquireLock, type Lock } from "../storage/lock.ts";
import { isNoSpaceError } from "../storage/errors.ts";
import { Failure } from "../system/failure.ts";
import { describeWriteError } from "../system/systemError.ts";
import { makeUntilExit, removeNow } from "../system/removeOnExit.ts";

/** The folder that is lent. It is made once the lock is held, so a directory that has it and no holder is abandoned. */
const FILES = "files";
const locks = new Map<string, Lock>();

/** Makes a directory below `TMPDIR`. Throws the system's error. */
export function makeScratchDir(prefix: string): string {
  return makeUntilExit(() => mkdtempSync(join(tmpdir(), prefix)));
}

/** Makes a scratch directory that, after `kill -9`, the next call with its prefix deletes. Can throw StorageError. */
export function makeLockedScratchDir(prefix: string): string {
  removeAbandonedDirs(prefix);
  const outer = makeScratchDir(prefix);
  const dir = join(outer, FILES);
  locks.set(dir, acquireLock(outer));
  mkdirSync(dir);
  return dir;
}

export function removeScratchDir(dir: string): void {
  locks.get(dir)?.release();
  removeNow(locks.delete(dir) ? dirname(dir) : dir);
}

/** Explains the error of a full or missing temporary directory; undefined for other errors. */
export function explainScratchError(error: unknown): Failure | undefined {
  const isMissing = error instanceof Error && "syscall" in error && error.syscall === "mkdtemp";
  if (!isMissing && !isNoSpaceError(error)) return undefined;
  const why = isMissing ? describeWriteError(tmpdir(), error) : `${tmpdir()}: no space left on the disk`;
  const what = "executing blocks again needs a temporary directory, with about as much space as state.db";
  return new Failure("unavailable", `${why}; ${what}: name a place with TMPDIR`);
}

function removeAbandonedDirs(prefix: string): void {
  for (const name of listTemporaryFiles().filter((each) => each.startsWith(prefix))) {
    const outer = join(tmpdir(), name);
    try {
      const stats = lstatSync(outer);
      const isOwn = stats.isDirectory() && stats.uid === (process.geteuid?.() ?? stats.uid);
      if (!isOwn || !["lock", FILES].every((each) => existsSync(join(outer, each)))) continue;
      acquireLock(outer).release();
      removeNow(outer);
    } catch {
      // The directory is in use, or another command has just removed it.
    }
  }
}

function listTemporaryFiles(): string[] {
  try {
    return readdirSync(tmpdir());
  } catch {
    return []; // If the folder is missing, `mkdtempSync` reports that.
  }
}
