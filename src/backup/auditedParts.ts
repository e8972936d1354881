/**
 * Records the parts that an audit has checked. Its height does not tell them, because a later backup run can fill a gap
 * or rewrite a part below it.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { writeAtomically } from "../system/atomicFile.ts";
import { readLossyText } from "../system/textFile.ts";
import type { BackupPart } from "./backupFolder.ts";

const PARTS_FILE = "parts.txt";

/** Reads the checksums of the checked parts. */
export function readAuditedParts(audit: string): Set<string> {
  const file = join(audit, PARTS_FILE);
  return new Set(existsSync(file) ? readLossyText(file).split("\n") : []);
}

export function writeAuditedParts(audit: string, parts: readonly BackupPart[]): void {
  writeAtomically(join(audit, PARTS_FILE), parts.map(({ sha256 }) => `${sha256}\n`).join(""));
}
