/**
 * Remembers for which of its blocks a node has halted with `FINALITY_CONFLICT`. After a restart, the peers that showed
 * the conflict can be down, and a snapshot of the other history would replace what may be the only copy of this one.
 */
import { join } from "node:path";
import { z } from "zod";
import { formatJsonFile, writeAtomically } from "../system/atomicFile.ts";
import { getErrorMessage, getSystemErrorCode } from "../system/systemError.ts";
import { readJsonValue } from "../system/textFile.ts";

const FINALITY_CONFLICT_FILE = "finality-conflict.json";

const fileSchema = z.object({ own: z.string() });

/** @param own the id of the node's committed block */
export function writeFinalityConflict(dir: string, own: string, warn: (message: string) => void): void {
  const file = join(dir, FINALITY_CONFLICT_FILE);
  try {
    writeAtomically(file, formatJsonFile({ own }));
  } catch (error) {
    warn(`cannot write ${file}: ${getErrorMessage(error)}`);
  }
}

/** Returns the id of the node's committed block at its last such halt; undefined if there was none. */
export function readFinalityConflict(dir: string, warn: (message: string) => void): string | undefined {
  const file = join(dir, FINALITY_CONFLICT_FILE);
  try {
    return fileSchema.parse(readJsonValue(file)).own;
  } catch (error) {
    if (getSystemErrorCode(error) !== "ENOENT") warn(`${file} cannot be read, and is ignored`);
    return undefined;
  }
}
