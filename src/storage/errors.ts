/**
 * Converts SQLite and system errors into storage errors, and decides whether a node retries or stops.
 *
 * A node retries on a lock or a full disk: both are transient and leave no partial write. It stops on any other error,
 * because after a failed fsync Linux forgets which pages are unwritten, and only a restart reveals the file's content.
 */
import { existsSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { formatRebuildAdvice } from "../../chain/state/rebuildAdvice.ts";
import { getErrorMessage, getFirstError, getSystemErrorCode } from "../system/systemError.ts";
import { StorageError, type StorageErrorCode } from "./types.ts";

export type FileKind = "chain" | "derived" | "lock";

const RESTORE_ADVICE =
  "stop the node and keep the file for analysis. A follower starts again from an empty directory, or from a backup " +
  '(docs/guides/backup.md); a producer never from a backup, its vote record is in this file: docs/guides/recovery.md, "A lost disk"';

export function getRecoveryAdvice(kind: FileKind, file: string): string {
  switch (kind) {
    case "chain":
      return RESTORE_ADVICE;
    case "derived":
      if (basename(file) === "state.db") return formatRebuildAdvice();
      return "stop the node and delete this file: it is rebuilt from chain.db";
    case "lock":
      return "make sure that no node runs on this directory, then delete this file";
  }
}

const NO_SPACE_CODES = new Set(["SQLITE_FULL", "SQLITE_IOERR_SHMSIZE", "ENOSPC", "EDQUOT"]);

export function isNoSpaceError(error: unknown): boolean {
  return error instanceof StorageError
    ? error.code === "DISK_FULL"
    : NO_SPACE_CODES.has(getSystemErrorCode(error) ?? "");
}

function classifyErrorCode(code: string): StorageErrorCode {
  if (NO_SPACE_CODES.has(code)) return "DISK_FULL";
  if (code === "EACCES" || code === "EPERM" || code === "EROFS") return "CANNOT_OPEN";
  if (code === "SQLITE_NOTADB" || code.startsWith("SQLITE_CORRUPT")) return "DAMAGED";
  if (code.startsWith("SQLITE_BUSY") || code === "SQLITE_LOCKED" || code === "SQLITE_PROTOCOL") return "LOCKED";
  if (code.startsWith("SQLITE_CANTOPEN") || code.startsWith("SQLITE_READONLY") || code === "SQLITE_PERM") {
    return "CANNOT_OPEN";
  }
  return "IO";
}

function describeStorageError(code: StorageErrorCode, file: string, kind: FileKind, detail: string): string {
  switch (code) {
    case "DISK_FULL":
      return `${file}: no space left on the disk (${detail}); make room`;
    case "DAMAGED":
      return `${file} is damaged (${detail}); ${getRecoveryAdvice(kind, file)}`;
    case "LOCKED":
      return `${file} is being written by another process (${detail}); stop that process`;
    case "CANNOT_OPEN":
      return (
        `${file} cannot be opened (${detail}); check that it exists, and the permissions of the file and its ` +
        "directory"
      );
    default:
      return `${file}: reading or writing failed (${detail}); check the disk and the system log`;
  }
}

/** Turns any thrown value into a StorageError about `file`. */
export function toStorageError(thrown: unknown, file: string, kind: FileKind): StorageError {
  const error = getFirstError(thrown);
  if (error instanceof StorageError) return error;
  const said = getSystemErrorCode(error) ?? "no code";
  if (said === "ERR_DLOPEN_FAILED") {
    const remedy = "on Linux it needs glibc 2.34 or newer; if the system has that, install the package again";
    return new StorageError("IO", file, `SQLite's native module does not load (${getErrorMessage(error)}); ${remedy}`, {
      cause: error,
    });
  }
  const reason = said === "SQLITE_IOERR_WRITE" ? probeWriteError(file) : undefined;
  const code = classifyErrorCode(reason ?? said);
  const detail = `${said}: ${getErrorMessage(error)}${reason === undefined ? "" : `, ${reason}`}`;
  return new StorageError(code, file, describeStorageError(code, file, kind, detail), { cause: error });
}

const PROBE_BYTES = 64 * 1024;

/**
 * Finds the cause of a failed write by writing a probe file beside `file`. SQLite does not distinguish an exceeded
 * quota from other causes.
 */
function probeWriteError(file: string): string | undefined {
  let probe: string | undefined;
  try {
    probe = `${existsSync(file) ? realpathSync(file) : file}.probe`;
    writeFileSync(probe, Buffer.alloc(PROBE_BYTES));
    return undefined;
  } catch (error) {
    return getSystemErrorCode(error);
  } finally {
    if (probe !== undefined) rmSync(probe, { force: true });
  }
}

/** Whether an error is transient, so that the node waits and retries. */
export function isRetryable(error: StorageError): boolean {
  return error.code === "DISK_FULL" || error.code === "LOCKED";
}

/** Describes a database write failure for the status and readiness reports. */
export function describeWriteFault({ code }: StorageError): string {
  return code === "DISK_FULL" ? "the disk is full" : `the disk fails: ${code}`;
}

/** A StorageError as data for a message between threads. */
export interface PlainStorageError {
  readonly code: StorageErrorCode;
  readonly file: string;
  readonly message: string;
}

export function serializeStorageError(error: StorageError): PlainStorageError {
  return { code: error.code, file: error.file, message: error.message };
}

export function deserializeStorageError(plain: PlainStorageError): StorageError {
  return new StorageError(plain.code, plain.file, plain.message);
}

/** Opens a derived database; undefined if it cannot be opened. It may be missing, because a node rebuilds it. */
export function tryOpenDatabase<T>(open: () => T): T | undefined {
  try {
    return open();
  } catch (error) {
    if (error instanceof StorageError && error.code === "CANNOT_OPEN") return undefined;
    throw error;
  }
}

/** Does some work, and throws its errors as StorageErrors about `file`. */
export function withStorageErrors<T>(file: string, kind: FileKind, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw toStorageError(error, file, kind);
  }
}
