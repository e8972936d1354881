/**
 * Temporary directories for commands. They can be as large as a chain, so they are deleted on exit, even after a
 * signal.
 */
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { removeOnExit, removeNow } from "../system/removeOnExit.ts";

/** Makes a directory below `TMPDIR`. Throws the system's error. */
export function makeScratchDir(prefix: string): string {
  const dir = mkdtempSync(join(tmpdir(), prefix));
  removeOnExit(dir);
  return dir;
}

export function removeScratchDir(dir: string): void {
  removeNow(dir);
}
