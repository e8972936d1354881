/** Reads the blocks of a backup in any format. All functions throw BackupError or a system error. */
import { join } from "node:path";
import { fromTrustedHex } from "../../base/bytes.ts";
import type { Block } from "../../chain/block/block.ts";
import type { HeightRange } from "../../chain/history/heightRanges.ts";
import { type VerifiedHistoryPage, verifyHistoryPage } from "../../chain/history/historyPage.ts";
import { appendLeaf, type Frontier, hashLeaf } from "../../chain/history/merkle.ts";
import type { LoadedBlock } from "../inspect/exportChain.ts";
import { listPages, readPage } from "../storage/history/pageFile.ts";
import { StorageError } from "../storage/types.ts";
import { getSystemErrorCode } from "../system/systemError.ts";
import {
  type Backup,
  BACKUP_FORMAT,
  createDamageError,
  findFileDamage,
  type BackupPart,
  createWrongLastBlockError,
} from "./backupFolder.ts";
import { findEmbeddedCertificates } from "./blockCertificates.ts";
import { readLegacyBlockFiles } from "./legacy/legacyBlockFiles.ts";

type BackupFolder = Pick<Backup, "folder" | "manifest">;

/**
 * Reads a range of blocks with their certificates. Yields the blocks before any damage, then throws. Each file is
 * checked to its end unless the caller stops reading.
 */
export async function* readBlocks(
  { folder, manifest }: BackupFolder,
  range: HeightRange,
): AsyncGenerator<LoadedBlock, void, undefined> {
  const parts = manifest.parts.filter(({ height }) => height >= range.from);
  const blocks =
    manifest.format === BACKUP_FORMAT
      ? readBlockFiles(
          folder,
          parts.filter(({ from }) => from <= range.to),
          range.from,
        )
      : readLegacyBlockFiles(folder, parts);
  for await (const read of blocks) if (read.block.header.height >= range.from) yield read;
}

async function* readBlockFiles(
  folder: string,
  parts: readonly BackupPart[],
  from: number,
): AsyncGenerator<LoadedBlock, void, undefined> {
  for (const part of parts) {
    const damage = await findFileDamage(folder, part);
    let last: Block | undefined;
    try {
      for (const { entries } of readPages(join(folder, part.file), from))
        for (const { block, certificate } of entries) yield { block: (last = block), certificate };
    } catch (error) {
      throw damage ?? error;
    }
    if (damage !== undefined) throw damage;
    if (last?.id !== part.id || last.header.height !== part.height) throw createWrongLastBlockError(folder, part);
  }
}

/**
 * Reads a block file's pages (batches of blocks) from a height on, and verifies the hashes of their blocks and
 * receipts.
 */
export function* readPages(file: string, from = 1): Generator<VerifiedHistoryPage, void, undefined> {
  try {
    for (const place of listPages(file)) {
      if (place.to < from) continue;
      const page = verifyHistoryPage(readPage(file, place));
      if (!page.ok) throw createDamageError(file, page.error);
      const { frontier, entries } = page.value;
      const carried = findEmbeddedCertificates(entries);
      yield {
        frontier,
        entries: entries.map((entry) => ({ ...entry, certificate: entry.certificate ?? carried.get(entry.block.id) })),
      };
    }
  } catch (error) {
    if (getSystemErrorCode(error) === "ENOENT") throw createDamageError(file, "it is missing");
    throw error instanceof StorageError || getSystemErrorCode(error) === "EIO"
      ? createDamageError(file, "a page cannot be read")
      : error;
  }
}

export function findBlockFile({ manifest }: BackupFolder, at: number): BackupPart | undefined {
  return manifest.parts.find(({ from, height }) => from <= at && at <= height);
}

/** Reads the page (batch of blocks) of a block file that contains a given height. */
export function readPageAt(folder: string, part: BackupPart, height: number): VerifiedHistoryPage {
  const [page] = readPages(join(folder, part.file), height);
  if (page === undefined) throw createWrongLastBlockError(folder, part);
  return page;
}

/** Computes the frontier of the Merkle tree over block ids after appending all blocks of a page. */
export function extendFrontier({ frontier, entries }: VerifiedHistoryPage): Frontier {
  return entries.reduce((before, { block }) => appendLeaf(before, hashLeaf(fromTrustedHex(block.id))), frontier);
}
