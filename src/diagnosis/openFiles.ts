/** Files that a process may have open, and that a node needs. */
import { readFileSync } from "node:fs";

/** Number of open files that a node needs besides its connections. */
const FILES_KEPT = 64;

/** Number of open files that a node needs without HTTP. A peer may have a second connection for a moment. */
export function filesNeeded(peers: number): number {
  return FILES_KEPT + 2 * peers;
}

/** Most files that this process may have open; infinite where the system does not tell. Node has raised it as far as it can. */
export function openFilesLimit(): number {
  try {
    const soft = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
    return soft === undefined ? Number.POSITIVE_INFINITY : Number(soft);
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
