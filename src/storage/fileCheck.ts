/**
 * Checks database files by their first hundred bytes and their size, before SQLite opens them.
 *
 * Closing any descriptor of a file drops all of the process's POSIX locks on that file, including SQLite's. Another
 * process could then assume that it is the last user, and delete the write-ahead log. So a file that this process has
 * open through SQLite is never read directly: `markOpen` and `markClosed` track these files.
 */
import { readSync, realpathSync, statSync } from "node:fs";
import { type FileKind, getRecoveryAdvice } from "./errors.ts";
import { StorageError } from "./types.ts";
import { openDescriptor } from "../system/descriptor.ts";

const HEADER_BYTES = 100;
const MAGIC = "SQLite format 3\0";
const WAL_HEADER_BYTES = 32;
const WAL_FRAME_HEADER_BYTES = 24;

const openCounts = new Map<string, number>();

/** Registers that this process has a database open. Each call is paired with `markClosed`. */
export function markOpen(file: string): void {
  const path = realpathSync(file);
  openCounts.set(path, (openCounts.get(path) ?? 0) + 1);
}

export function markClosed(file: string): void {
  const path = tryRealPath(file);
  const count = (openCounts.get(path) ?? 1) - 1;
  if (count > 0) openCounts.set(path, count);
  else openCounts.delete(path);
}

export function tryRealPath(file: string): string {
  try {
    return realpathSync(file);
  } catch {
    return file; // The file was deleted meanwhile, so its path cannot be resolved.
  }
}

/** Returns a file's size without opening it; undefined if it does not exist. */
export function getFileSize(file: string): number | undefined {
  return statSync(file, { throwIfNoEntry: false })?.size;
}

/**
 * Throws DAMAGED when the file is not an SQLite database, and TRUNCATED when pages are missing from it and from the
 * write-ahead log beside it. The file must exist.
 */
export function checkDatabaseFile(file: string, kind: FileKind): void {
  const path = realpathSync(file); // SQLite keeps its journal and log beside a symlink's target.
  if (openCounts.has(path)) return; // The file is already open, and was checked then.
  // A journal means that the file's creation was interrupted. SQLite rolls that back when it opens the file.
  if ((getFileSize(`${path}-journal`) ?? 0) > 0) return;
  const header = readHeader(file);
  if (header.length < HEADER_BYTES) throw createTruncatedError(file, kind, header.length, HEADER_BYTES);
  if (header.toString("latin1", 0, MAGIC.length) !== MAGIC) {
    throw new StorageError("DAMAGED", file, `${file} is not a SQLite database; ${getRecoveryAdvice(kind, file)}`);
  }
  const rawPageSize = header.readUInt16BE(16);
  const pageBytes = rawPageSize === 1 ? 65_536 : rawPageSize;
  // The page count is valid only if it was written by the last change (SQLite file format, 1.3.7).
  const countIsValid = header.readUInt32BE(24) === header.readUInt32BE(92);
  if (!countIsValid || pageBytes < 512) return;
  const expectedBytes = header.readUInt32BE(28) * pageBytes;
  const presentBytes = getFileSize(file) ?? 0;
  const logBytes = Math.max(0, (getFileSize(`${path}-wal`) ?? 0) - WAL_HEADER_BYTES);
  const loggedPages = Math.floor(logBytes / (pageBytes + WAL_FRAME_HEADER_BYTES));
  // Count the write-ahead log's pages too: a crash during a checkpoint leaves a short file whose missing pages are in
  // the log.
  if (presentBytes + loggedPages * pageBytes < expectedBytes)
    throw createTruncatedError(file, kind, presentBytes, expectedBytes);
}

function createTruncatedError(file: string, kind: FileKind, presentBytes: number, expectedBytes: number): StorageError {
  const sizes = `${presentBytes} bytes where ${expectedBytes} are expected`;
  return new StorageError("TRUNCATED", file, `${file} is truncated (${sizes}); ${getRecoveryAdvice(kind, file)}`);
}

function readHeader(file: string): Buffer {
  using opened = openDescriptor(file, "r");
  const header = Buffer.alloc(HEADER_BYTES);
  return header.subarray(0, readSync(opened.fd, header, 0, HEADER_BYTES, 0));
}
