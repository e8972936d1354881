/** Reads the parts of backup formats 1 and 2, which releases up to 0.4.0 write. */
import { join } from "node:path";
import { type Block, BLOCK_MAX_BYTES, decodeBlock } from "../../../chain/block/block.ts";
import type { LoadedBlock } from "../../inspect/exportChain.ts";
import { MessageStreamError, readMessages } from "../../system/messageStream.ts";
// oxlint-disable-next-line no-restricted-imports -- The parts of a backup are binary.
import { readChunks } from "../../system/textFile.ts";
import { createDamageError, type BackupPart, readVerifiedFile, createWrongLastBlockError } from "../backupFolder.ts";

/** Reads the blocks and certificates of consecutive block files in backup format 1 or 2. */
export async function* readLegacyBlockFiles(
  folder: string,
  parts: readonly BackupPart[],
): AsyncGenerator<LoadedBlock, void, undefined> {
  // Yield each block only after reading the next record, which may be its certificate and may be in the next file.
  let held: LoadedBlock | undefined;
  try {
    for (const part of parts) {
      for await (const record of readLegacyRecords(join(folder, part.file), readVerifiedFile(folder, part))) {
        if (record instanceof Uint8Array) held &&= { block: held.block, certificate: record };
        else {
          if (held !== undefined) yield held;
          held = { block: record, certificate: undefined };
        }
      }
      if (held === undefined && part.from > part.height) continue;
      if (held?.block.id !== part.id || held.block.header.height !== part.height)
        throw createWrongLastBlockError(folder, part);
    }
  } catch (error) {
    if (held !== undefined) yield held;
    throw error;
  }
  if (held !== undefined) yield held;
}

/** Reads length-prefixed records. The first byte is `b` for a block, or `c` for the preceding block's certificate. */
export async function* readLegacyRecords(
  file: string,
  bytes: AsyncIterable<Uint8Array> = readChunks(file),
): AsyncGenerator<Block | Uint8Array, void, undefined> {
  try {
    for await (const record of readMessages(bytes, BLOCK_MAX_BYTES + 1)) {
      const [tag, content] = [String.fromCharCode(record[0] ?? 0), record.subarray(1)];
      const block = tag === "b" ? decodeBlock(content) : undefined;
      if (tag === "c") yield content;
      else if (block?.ok === true) yield block.value;
      else throw createDamageError(file, "a record is wrong");
    }
  } catch (error) {
    throw error instanceof MessageStreamError ? createDamageError(file, error.message) : error;
  }
}
