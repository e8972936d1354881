/**
 * Writes users' files atomically, so that a full disk or a power loss leaves the old content. A file keeps its location
 * and owner, even if it is a symlink, a mount point, or in a read-only directory.
 */
import {
  closeSync,
  fchmodSync,
  fchownSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  type Stats,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { dirname } from "node:path";
import { indentJson } from "../../base/indentedJson.ts";
import { syncDirectory } from "./diskSync.ts";
import { getSystemErrorCode } from "./systemError.ts";
import { inheritOwner, FILE_MODES } from "./ownership.ts";
import { FILE_MAX_BYTES, TooLarge } from "./textFile.ts";

/**
 * Error codes of a rename onto a mount point or in a read-only directory. The file can still be overwritten in place.
 */
const RENAME_REFUSED_CODES: ReadonlySet<string | undefined> = new Set(["EBUSY", "EXDEV", "EACCES", "EPERM", "EROFS"]);

/** Suffix of temporary files. It is deliberately unusual, because leftover files with this suffix are deleted. */
export const TEMPORARY_SUFFIX = ".cairn-new";

/**
 * Maximum size of JSON that is indented. Larger files are not read by people, and indentation can make them five times
 * as large.
 */
const INDENTED_MAX_BYTES = 1024 * 1024;

/**
 * Formats a JSON file within a size limit, indented if that fits. Throws TooLarge if even the compact form exceeds it.
 */
export function formatJsonFile(value: unknown, maxBytes = FILE_MAX_BYTES): string {
  const compact = `${JSON.stringify(value)}\n`;
  const bytes = Buffer.byteLength(compact);
  if (bytes > maxBytes) throw new TooLarge(maxBytes);
  if (bytes > INDENTED_MAX_BYTES) return compact;
  const indented = `${indentJson(value)}\n`;
  return Buffer.byteLength(indented) > maxBytes ? compact : indented;
}

/** Opens a file that does not exist yet, for writing. Throws the system's error. */
export function openExclusive(file: string, mode: number = FILE_MODES.shared): number {
  const descriptor = openSync(file, "wx", mode);
  inheritOwner(descriptor, file);
  return descriptor;
}

/** Writes a file atomically and durably. On failure, throws a system error and leaves the old content. */
export function writeAtomically(file: string, content: string | Uint8Array): void {
  const before = statSync(file, { throwIfNoEntry: false });
  // Write to a device or a pipe directly, because it cannot be replaced by a rename.
  if (before !== undefined && !before.isFile()) return writeFileSync(file, content);
  const target = before === undefined ? file : realpathSync(file);
  try {
    replaceFile(target, content, before);
  } catch (error) {
    if (before === undefined || !RENAME_REFUSED_CODES.has(getSystemErrorCode(error))) throw error;
    overwriteInPlace(target, content);
  }
}

/** Writes a file that does not exist yet. Throws the system's error, and leaves no part of the file then. */
export function writeExclusive(file: string, content: string | Uint8Array, mode?: number): void {
  const descriptor = openExclusive(file, mode);
  try {
    writeAndClose(descriptor, content);
  } catch (error) {
    rmSync(file, { force: true });
    throw error;
  }
}

function replaceFile(file: string, content: string | Uint8Array, before: Stats | undefined): void {
  const unfinished = file + TEMPORARY_SUFFIX;
  try {
    rmSync(unfinished, { force: true }); // A crash may have left the temporary file.
    const descriptor = openExclusive(unfinished);
    if (before !== undefined) copyOwnerAndMode(descriptor, before);
    writeAndClose(descriptor, content);
    renameSync(unfinished, file);
  } catch (error) {
    rmSync(unfinished, { force: true });
    throw error;
  }
  syncDirectory(dirname(file));
}

/** Gives the new file the mode and the owner of the old one, if the system allows it. */
function copyOwnerAndMode(descriptor: number, { mode, uid, gid }: Stats): void {
  try {
    fchmodSync(descriptor, mode & 0o777);
    fchownSync(descriptor, uid, gid);
  } catch {
    // Only root can give files away, and not every file system knows owners.
  }
}

/**
 * Overwrites a file in place. Restores the old content after an error, but a crash may leave the file partly written.
 */
function overwriteInPlace(file: string, content: string | Uint8Array): void {
  const old = readFileSync(file);
  const put = (bytes: Uint8Array | string): void => {
    const descriptor = openSync(file, "r+");
    ftruncateSync(descriptor, Buffer.byteLength(bytes));
    writeAndClose(descriptor, bytes);
  };
  try {
    put(content);
  } catch (error) {
    put(old);
    throw error;
  }
}

/** Writes content, which is on disk when this returns. The file is closed in any case. Throws the system's error. */
export function writeAndClose(descriptor: number, content: string | Uint8Array): void {
  try {
    const bytes = Buffer.from(content);
    // Write in a loop, because a nearly full disk causes a short write without an error.
    for (let done = 0; done < bytes.length;) done += writeSync(descriptor, bytes, done);
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
