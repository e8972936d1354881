/** Keeps a producer halted across restarts, once it has found that its key has signed two histories [S17]. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { toBase64Url } from "../../base/base64url.ts";
import type { TwoHistories } from "../../consensus/reasonCodes.ts";
import { StorageError } from "../storage/types.ts";
import { formatJsonFile, writeExclusive } from "../system/atomicFile.ts";
import { syncDirectory } from "../system/diskSync.ts";
import { getErrorMessage, getSystemErrorCode } from "../system/systemError.ts";
import { readJsonValue } from "../system/textFile.ts";

const TWO_HISTORIES_FILE = "two-histories.json";

const blockSchema = z.object({ height: z.int().min(0), id: z.string().regex(/^[0-9a-f]{64}$/) });
const fileSchema = z.object({ own: blockSchema, other: blockSchema, ownFrom: z.int().min(0) });

/** Writes the finding, with the certificates that prove it. Throws the system's error. */
export function writeTwoHistories(dir: string, found: TwoHistories, certificates: readonly Uint8Array[]): void {
  const { own, other, ownFrom } = found;
  const content = { own, other, ownFrom, certificates: certificates.map((each) => toBase64Url(each)) };
  writeExclusive(join(dir, TWO_HISTORIES_FILE), formatJsonFile(content));
  syncDirectory(dir);
}

export function hasTwoHistories(dir: string): boolean {
  return existsSync(join(dir, TWO_HISTORIES_FILE));
}

/** Reads the finding; undefined if there is none. Throws StorageError if the file is damaged. */
export function readTwoHistories(dir: string): TwoHistories | undefined {
  const file = join(dir, TWO_HISTORIES_FILE);
  try {
    return { code: "SIGNED_TWO_HISTORIES", ...fileSchema.parse(readJsonValue(file)) };
  } catch (error) {
    if (getSystemErrorCode(error) === "ENOENT") return undefined;
    const what = `${file} says that this producer has signed two histories, and cannot be read (${getErrorMessage(error)})`;
    throw new StorageError("DAMAGED", file, `${what}: see docs/guides/recovery.md, "Two histories"`);
  }
}
