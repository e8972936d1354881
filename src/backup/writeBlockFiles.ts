/** Writes consecutive blocks into a backup's parts, each a sequence of pages (batches of blocks). */
import { createHash } from "node:crypto";
import { existsSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { EMPTY_BYTES, fromTrustedHex, toHex } from "../../base/bytes.ts";
import { estimateBlockBytes } from "../../chain/block/block.ts";
import {
  hashReceipts,
  makePageEntry,
  type VerifiedPageEntry,
  type VerifiedHistoryPage,
  PAGE_BLOCKS_MAX,
  PAGE_BYTES,
} from "../../chain/history/historyPage.ts";
import {
  appendLeaf,
  EMPTY_FRONTIER,
  type Frontier,
  computeFrontierRoot,
  hashLeaf,
} from "../../chain/history/merkle.ts";
import { packPage } from "../storage/history/pageFile.ts";
import { syncDirectory } from "../system/diskSync.ts";
import { type Sink, streamToNewFile } from "../system/streamedFile.ts";
import { BackupError, formatBlockFileName, type BackupPart } from "./backupFolder.ts";
import { findEmbeddedCertificates, getMatchingCertificate } from "./blockCertificates.ts";
import { extendFrontier } from "./readBlockFiles.ts";
import type { BackupRun } from "./backupRun.ts";

export type PartContent = Omit<BackupPart, "file" | "bytes" | "sha256">;
/**
 * The frontier of the Merkle tree over all blocks before a range. With `genesis`, it is derived from the parent id of
 * block 1.
 */
export type StartFrontier = Frontier | "genesis";
type BlockStream = AsyncIterable<VerifiedPageEntry> | Iterable<VerifiedPageEntry>;

/** The destination folder of new block files, and the name of the node that supplies their blocks. */
export type PartWriterContext = Pick<BackupRun, "folder" | "sizes" | "unlisted"> & {
  readonly source: { readonly name: string };
};

interface WrittenParts {
  readonly parts: BackupPart[];
  /** Hashes of the application code that the blocks reference. */
  readonly code: ReadonlySet<string>;
}

/** Writes blocks into new backup files. Rejects with a BackupError unless they form a chain that extends `start`. */
export async function writeBlockFiles(
  run: PartWriterContext,
  start: StartFrontier,
  blocks: BlockStream,
): Promise<WrittenParts> {
  const [parts, code] = [[] as BackupPart[], new Set<string>()];
  const pages = splitIntoPages(run, start, blocks);
  let next = await pages.next();
  while (next.done !== true) {
    const part = await writeTemporaryFile(join(run.folder, "part.new"), async (sink) => {
      const digest = createHash("sha256");
      let content: PartContent | undefined;
      let bytes = 0;
      for (; next.done !== true && bytes < run.sizes.partBytes; next = await pages.next()) {
        const { frontier, entries } = next.value;
        const carried = findEmbeddedCertificates(entries);
        for (const entry of entries)
          content = addBlockToFileSummary(
            content,
            { ...entry, certificate: entry.certificate ?? carried.get(entry.block.id) },
            code,
          );
        const packed = packPage({
          frontier,
          entries: entries.map(({ block, receipts, certificate }) =>
            makePageEntry(block, receipts, carried.has(block.id) ? undefined : certificate),
          ),
        });
        digest.update(packed);
        bytes += packed.length;
        await sink(packed);
      }
      return { ...(content as PartContent), bytes, sha256: digest.digest("hex") };
    });
    const file = formatBlockFileName(part);
    renameFileDurably(run, "part.new", file);
    parts.push({ file, ...part });
  }
  return { parts, code };
}

/** Adds block files to the run's manifest in height order, removing `replaced` if given. */
export function addBlockFilesToManifest(run: BackupRun, added: readonly BackupPart[], replaced?: BackupPart): void {
  const parts = [...run.manifest.parts.filter((part) => part !== replaced), ...added];
  run.manifest = { ...run.manifest, parts: parts.sort((a, b) => a.from - b.from) };
}

/** Writes a temporary file. Its name is fixed, so the next run cleans up what a killed run left behind. */
export function writeTemporaryFile<T>(file: string, write: (sink: Sink) => Promise<T>): Promise<T> {
  rmSync(file, { force: true });
  return streamToNewFile(file, write, { unfinished: `${file}.unfinished` });
}

/** Renames a complete temporary file durably. */
export function renameFileDurably({ folder, unlisted }: PartWriterContext, temporary: string, name: string): void {
  if (!existsSync(join(folder, name))) unlisted.push(name);
  renameSync(join(folder, temporary), join(folder, name));
  syncDirectory(folder);
}

/**
 * Extends a block file's summary with the next block.
 * @param code collects the code hash that the block references
 */
export function addBlockToFileSummary(
  before: PartContent | undefined,
  { block, receipts, certificate }: VerifiedPageEntry,
  code: Set<string>,
): PartContent {
  const { height, time } = block.header;
  if (block.nextConfiguration?.code !== undefined) code.add(block.nextConfiguration.code);
  return {
    from: before?.from ?? height,
    height,
    id: block.id,
    time,
    certifiedHeight: certificate ? height : (before?.certifiedHeight ?? 0),
    lacksReceipts: receipts ? before?.lacksReceipts : { from: before?.lacksReceipts?.from ?? height, to: height },
  };
}

async function* splitIntoPages(
  { source }: PartWriterContext,
  start: StartFrontier,
  blocks: BlockStream,
): AsyncGenerator<VerifiedHistoryPage, void, undefined> {
  let frontier = start === "genesis" ? undefined : start;
  let entries: VerifiedPageEntry[] = [];
  let bytes = 0;
  for await (const { block, receipts = EMPTY_BYTES, certificate } of blocks) {
    const { height, parent, historyRoot, receiptRoot } = block.header;
    frontier ??= appendLeaf(EMPTY_FRONTIER, hashLeaf(fromTrustedHex(parent)));
    const expected = frontier.size + entries.length;
    const follows =
      entries.length > 0 ? parent === entries.at(-1)?.block.id : historyRoot === toHex(computeFrontierRoot(frontier));
    if (height !== expected || !follows)
      throw new BackupError(
        `block ${expected} of ${source.name} does not follow the blocks before it; back up another node`,
      );
    entries.push({
      block,
      receipts: hashReceipts(receipts) === receiptRoot ? receipts : undefined,
      certificate: getMatchingCertificate({ block, certificate }),
    });
    bytes += estimateBlockBytes(block) + receipts.length;
    if (bytes < PAGE_BYTES && entries.length < PAGE_BLOCKS_MAX) continue;
    yield { frontier, entries };
    frontier = extendFrontier({ frontier, entries });
    [entries, bytes] = [[], 0];
  }
  if (frontier !== undefined && entries.length > 0) yield { frontier, entries };
}
