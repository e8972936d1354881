/** The process's limit of file descriptors, and the number that a node needs. */
import { readFileSync } from "node:fs";

/** Number of open files that a node needs besides its connections. */
const RESERVED_FILES = 64;

/** Number of open files that a node needs without HTTP. A peer may have a second connection for a moment. */
export function countFileDescriptorsNeeded(peers: number): number {
  return RESERVED_FILES + 2 * peers;
}

/** Reads the soft limit of open files, which Node.js has already raised. Returns infinity if it is unknown. */
export function readOpenFilesLimit(): number {
  try {
    const soft = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    return soft === undefined ? Number.POSITIVE_INFINITY : Number(soft);
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
