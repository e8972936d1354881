/** Tells whether a directory is empty enough for a command that fills it. */
import { readdirSync } from "node:fs";

/** Entries that file systems, storage systems and file managers put into a volume or folder by themselves. */
const SYSTEM_NAMES: ReadonlySet<string> = new Set([
  "lost+found",
  ".snapshot",
  ".snapshots",
  "~snapshot",
  "#snapshot",
  ".snap",
  ".zfs",
  "@eaDir",
  "#recycle",
  ".DS_Store",
  ".fseventsd",
  ".Spotlight-V100",
  ".Trashes",
  "$RECYCLE.BIN",
  "System Volume Information",
]);

/**
 * Whether a directory is empty, apart from what the system puts there. Throws a system error if it cannot be read.
 * @param ignored further names that do not count
 */
export function isEmptyDirectory(dir: string, ignored: readonly string[] = []): boolean {
  return readdirSync(dir).every((name) => SYSTEM_NAMES.has(name) || ignored.includes(name));
}
