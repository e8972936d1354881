/**
 * The one writer of users' files. It writes a whole file or nothing: after a full disk or a power loss the old content is there. The file keeps its place and
 * its owner, also behind a link, as a mount of its own, or in a directory that cannot be changed.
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

/** Errors for a file that is mounted, or whose directory cannot be changed. The file itself can still be written. */
const RENAME_REFUSED_CODES: ReadonlySet<string | undefined> = new Set(["EBUSY", "EXDEV", "EACCES", "EPERM", "EROFS"]);

/** Suffix of a temporary file. Leftovers are deleted, so it is one that no user would choose. */
export const TEMPORARY_SUFFIX = ".cairn-new";

/** Longest JSON that is indented. Nobody reads more by eye, and indentation can make it five times as large. */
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

/** Writes a file, which is on disk when this returns. Throws the system's error if nothing has changed. */
export function writeAtomically(file: string, content: string | Uint8Array): void {
  const before = statSync(file, { throwIfNoEntry: false });
  // A device or a pipe cannot be replaced.
  if (before !== undefined && !before.isFile()) return writeFileSync(file, content);
  const target = before === undefined ? file : realpathSync(file);
  try {
    replaceFile(target, content, before);
  } catch (error) {
    if (before === undefined || !RENAME_REFUSED_CODES.has(getSystemErrorCode(error))) throw error;
    overwrite(target, content);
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
    rmSync(unfinished, { force: true }); // a crash may have left it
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

/** Writes in place. After an error the old content is put back, but a crash may leave a part of the new one. */
function overwrite(file: string, content: string | Uint8Array): void {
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
    // A nearly full disk causes a short write without an error.
    for (let done = 0; done < bytes.length;) done += writeSync(descriptor, bytes, done);
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
