/** Converts the block files of backup formats 1 and 2 to the current format (`.pages` files). */
import { join } from "node:path";
import { decodeBlock } from "../../../chain/block/block.ts";
import type { VerifiedPageEntry } from "../../../chain/history/historyPage.ts";
import { findCode } from "../../directory/codeFiles.ts";
import { readSnapshot } from "../../snapshot/snapshotFile.ts";
import { BACKUP_FORMAT, BackupError, type ManifestEntry, type BackupPart, readVerifiedFile } from "../backupFolder.ts";
import { checkSnapshot } from "../backupSnapshot.ts";
import { readLegacyBlockFiles } from "./legacyBlockFiles.ts";
import type { BackupRun } from "../backupRun.ts";
import { writeBlockFiles, type PartWriterContext } from "../writeBlockFiles.ts";
import { describeUnrepairableFile, fetchBlocksForRepair, isBlockFileOutsideGaps, storeCode } from "../repairBackup.ts";

/** Rewrites the block files of backup formats 1 and 2 in the current format. Receipts are added in a later step. */
export async function convertLegacyBlockFiles(run: BackupRun): Promise<void> {
  const { folder, manifest, damaged } = run;
  const { parts } = manifest;
  const gaps = await run.source.listMissingRanges();
  const lost = parts.find((part) => damaged.has(part.file) && !isBlockFileOutsideGaps(gaps, part));
  if (lost !== undefined) throw new BackupError(describeUnrepairableFile(run, lost));
  const blocks = async function* (): AsyncGenerator<VerifiedPageEntry, void, undefined> {
    const intact: BackupPart[] = [];
    for (const part of parts) {
      if (damaged.has(part.file)) {
        yield* readLegacyBlockFiles(folder, intact.splice(0));
        yield* fetchBlocksForRepair(run, part);
      } else intact.push(part);
    }
    yield* readLegacyBlockFiles(folder, intact);
  };
  run.manifest = { ...manifest, format: BACKUP_FORMAT, parts: await rewriteLegacyBlocks(run, run, blocks()) };
  for (const hash of manifest.code) {
    const packed = findCode(folder, hash);
    if (packed?.isIsolated === true) storeCode(folder, packed);
  }
}

/**
 * Writes the blocks of a format 1 or 2 backup in the current format, preceded by the blocks in its initial snapshot.
 */
export async function rewriteLegacyBlocks(
  writer: PartWriterContext,
  { folder, manifest: { base, chainId } }: Pick<BackupRun, "folder" | "manifest">,
  blocks: AsyncIterable<VerifiedPageEntry>,
): Promise<BackupPart[]> {
  if (base === undefined) return (await writeBlockFiles(writer, "genesis", blocks)).parts;
  const { deleted } = await checkSnapshot(join(folder, base.file), chainId, readVerifiedFile(folder, base));
  const all = async function* (): AsyncGenerator<VerifiedPageEntry, void, undefined> {
    yield* readBaseSnapshotBlocks(folder, base);
    yield* blocks;
  };
  return (await writeBlockFiles(writer, deleted.frontier, all())).parts;
}

async function* readBaseSnapshotBlocks(
  folder: string,
  base: ManifestEntry,
): AsyncGenerator<VerifiedPageEntry, void, undefined> {
  for await (const record of readSnapshot(readVerifiedFile(folder, base))) {
    const block = record.kind === "block" ? decodeBlock(record.block) : undefined;
    if (block?.ok === true) yield { block: block.value };
  }
}
