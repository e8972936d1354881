/** Explains errors of files and sockets. */

import { constants } from "node:os";
import { isError } from "../../base/errorClasses.ts";

/**
 * Returns the error that was thrown first. If closing a resource of `using` fails after another error, JavaScript wraps
 * both in a SuppressedError, whose own message says nothing about either.
 */
export function getFirstError(error: unknown): unknown {
  return error instanceof SuppressedError ? getFirstError(error.suppressed) : error;
}

/** Stable code of a thrown system error, such as `ENOENT`; undefined for other values. */
export function getSystemErrorCode(thrown: unknown): string | undefined {
  const error = getFirstError(thrown);
  if (!isError(error) || !("code" in error) || typeof error.code !== "string") return undefined;
  // Node.js reports an exceeded quota only by its errno, without a code.
  const isQuota = "errno" in error && error.errno === -constants.errno.EDQUOT;
  return isQuota ? "EDQUOT" : error.code;
}

/** Why a file could not be read. */
export function describeReadError(file: string, error: unknown): string {
  switch (getSystemErrorCode(error)) {
    case "ENOENT":
    case "ENOTDIR":
      return `${file} does not exist`;
    case "EACCES":
    case "EPERM":
      return `${file} cannot be read: permission denied`;
    case "EISDIR":
      return `${file} is a directory`;
    default:
      return `${file} cannot be read: ${getErrorMessage(error)}`;
  }
}

/** Why a file or directory could not be made or written. */
export function describeWriteError(path: string, error: unknown): string {
  switch (getSystemErrorCode(error)) {
    case "EEXIST":
      return `${path} exists already`;
    case "ENOENT":
    case "ENOTDIR":
      return `${path}: its directory does not exist`;
    case "EACCES":
    case "EPERM":
      return `${path} cannot be written: permission denied`;
    case "EROFS":
      return `${path} cannot be written: its file system is read-only`;
    case "ENOSPC":
      return `${path} cannot be written: no space left on the disk`;
    case "EDQUOT":
      return `${path} cannot be written: the disk quota is used up`;
    default:
      return `${path} cannot be written: ${getErrorMessage(error)}`;
  }
}

export function getErrorMessage(thrown: unknown): string {
  const error = getFirstError(thrown);
  return isError(error) ? error.message : String(error);
}
