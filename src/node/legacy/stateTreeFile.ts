/**
 * Reads the legacy file `state.tree`, to which releases up to 0.4.0 save the state tree's branches on shutdown. Startup
 * imports them into state.db if they match the state.
 */
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { equalBytes } from "../../../base/bytes.ts";
import { HASH_BYTES, sha256 } from "../../../base/hash.ts";

function getTreeFilePath(dir: string): string {
  return join(dir, "state.tree");
}

export function removeTreeFile(dir: string): void {
  rmSync(getTreeFilePath(dir), { force: true });
}

/** Reads `state.tree`; undefined if the file is missing or damaged. */
export function readTreeFile(dir: string): Buffer | undefined {
  let content: Buffer;
  try {
    content = readFileSync(getTreeFilePath(dir));
  } catch {
    return undefined;
  }
  const bytes = content.subarray(HASH_BYTES);
  return bytes.length >= HASH_BYTES && equalBytes(sha256(bytes), content.subarray(0, HASH_BYTES)) ? bytes : undefined;
}
