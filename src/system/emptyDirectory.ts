/** Tells whether a directory is empty enough for a command that fills it. */
import { readdirSync } from "node:fs";

/**
 * Whether a directory is empty, apart from the `lost+found` of a new ext4 volume. Throws a system error if it cannot be
 * read.
 */
export function isEmptyDirectory(dir: string): boolean {
  return readdirSync(dir).every((name) => name === "lost+found");
}
