/** Adds the blocks, receipts and certificates that a node has and a backup lacks. */
import { join } from "node:path";
import { findRangeContaining, formatRanges, type HeightRange, listGaps } from "../../chain/history/heightRanges.ts";
import type { VerifiedPageEntry, VerifiedHistoryPage } from "../../chain/history/historyPage.ts";
import type { PrunedIdsSummary } from "../../chain/history/historyTree.ts";
import {
  BackupError,
  getLastManifestEntry,
  type ManifestEntry,
  listBlockRanges,
  listSnapshots,
  type BackupPart,
} from "./backupFolder.ts";
import { getMatchingCertificate } from "./blockCertificates.ts";
import { extendFrontier, findBlockFile, readPageAt, readPages } from "./readBlockFiles.ts";
import type { BackupRun } from "./backupRun.ts";
import { requireSameBlock, requireSameHistory } from "./forkChecks.ts";
import { addBlockFilesToManifest, type StartFrontier, writeBlockFiles } from "./writeBlockFiles.ts";

/**
 * Throws if the backup's newest block differs from the node's block at that height. Does nothing if the node has
 * neither that block nor the next.
 */
export async function requireSameLastBlock(run: BackupRun): Promise<void> {
  const end = getLastManifestEntry(run.manifest);
  if (end === undefined) return;
  const found =
    (await fetchBlock(run, end.height))?.block.id ?? (await fetchBlock(run, end.height + 1))?.block.header.parent;
  if (found !== undefined) requireSameBlock(run, end.height, end.id, found);
}

/**
 * Copies from the node the blocks that the backup lacks: new ones, and those in its gaps.
 * @param snapshot the snapshot that this run has fetched
 */
export async function addBlocks(
  run: BackupRun,
  snapshot: { readonly entry: ManifestEntry; readonly deleted: PrunedIdsSummary } | undefined,
): Promise<void> {
  const { source, manifest, problems } = run;
  const stateHeight = (snapshot?.entry ?? listSnapshots(manifest).at(-1))?.height ?? 0;
  // Copy at least up to the snapshot, which can be newer than the irreversible height read earlier.
  const target = Math.max(source.irreversibleHeight, snapshot?.entry.height ?? 0);
  const end = readIntactPage(run, getLastManifestEntry(manifest)?.height ?? 0);
  if (end && snapshot) requireSameHistory(run, extendFrontier(end), snapshot.deleted);
  let gaps = await source.listMissingRanges();
  for (const wanted of listGaps(target + 1, listBlockRanges(manifest))) {
    for (let from = wanted.from; from <= wanted.to;) {
      const gap = findRangeContaining(gaps, from);
      if (gap !== undefined && gap.to > stateHeight && gap.to < wanted.to) {
        const why = `${source.name} lacks blocks ${from} to ${gap.to}, and has no snapshot that producers have signed`;
        problems.push(`${why}\nBack up a node that has these blocks, or try again when this node has such a snapshot`);
        return;
      }
      if (gap !== undefined) {
        from = gap.to + 1;
        continue;
      }
      let to = Math.min(wanted.to, (gaps.find((each) => each.from > from)?.from ?? Infinity) - 1);
      const known = snapshot?.deleted.frontier;
      const start = known?.size === from ? known : await findHistoryFrontier(run, from);
      const next = start === undefined ? from : await copyBlockRange(run, start, { from, to });
      // The copy stopped early, so reload the node's missing ranges: it may have pruned the next block meanwhile.
      if (next <= to) gaps = await source.listMissingRanges();
      if (next > to || findRangeContaining(gaps, next) !== undefined) {
        from = next;
        continue;
      }
      if (known !== undefined && known.size > from) to = Math.min(to, known.size - 1);
      if (start !== undefined || to > stateHeight) throw createMissingBlockError(run, next);
      problems.push(
        `${source.name} gives no proof of blocks ${formatRanges([{ from, to }])}; back up its directory into this folder once`,
      );
      from = to + 1;
    }
  }
}

/**
 * Copies a range of blocks into new parts.
 * @returns the height of the first block that was not copied
 */
async function copyBlockRange(run: BackupRun, start: StartFrontier, range: HeightRange): Promise<number> {
  const { source, manifest, added } = run;
  const before = readIntactPage(run, manifest.parts.findLast(({ height }) => height < range.from)?.height ?? 0);
  const after = readIntactPage(run, manifest.parts.find(({ from }) => from > range.to)?.from ?? 0);
  let done = 0;
  const blocks = async function* (): AsyncGenerator<VerifiedPageEntry, void, undefined> {
    for await (const entry of source.readBlocks(range)) {
      yield entry;
      added.transactions += entry.block.transactions.count;
      run.onProgress({ step: "copies", done: ++done, total: range.to - range.from + 1 });
    }
  };
  const { parts, code } = await writeBlockFiles(run, start, blocks());
  const last = parts.at(-1);
  if (last === undefined) return range.from;
  if (before && start !== "genesis") requireSameHistory(run, extendFrontier(before), { frontier: start });
  if (after) requireSameHistory(run, extendFrontier(readPageAt(run.folder, last, last.height)), after);
  run.manifest = { ...manifest, code: [...new Set([...manifest.code, ...code])] };
  addBlockFilesToManifest(run, parts);
  added.blocks += done;
  for (const { bytes } of parts) added.bytes += bytes;
  return last.height + 1;
}

/** Fetches from the node the receipts that the backup's block files lack, up to height `end`. */
export async function addReceipts(run: BackupRun, end: number): Promise<void> {
  const gaps = await run.source.listMissingRanges();
  for (const part of run.manifest.parts) {
    const { lacksReceipts } = part;
    if (lacksReceipts === undefined || part.height > end) continue;
    const from = (findRangeContaining(gaps, lacksReceipts.from)?.to ?? lacksReceipts.from - 1) + 1;
    // A node stores all receipts from some height on, so if it lacks the last block's, it has none in this range.
    if (from <= lacksReceipts.to && (await fetchBlock(run, lacksReceipts.to))?.receipts !== undefined)
      await fillMissingBlockFileData(run, part, { from, to: lacksReceipts.to }, "receipts");
  }
}

/** Adds the certificate of the backup's newest block, if the node obtained one after the block was copied. */
export async function addLastBlockCertificate(run: BackupRun): Promise<void> {
  const part = run.manifest.parts.at(-1);
  if (part === undefined || part.certifiedHeight === part.height) return;
  const { block, certificate } = (await fetchBlock(run, part.height)) ?? {};
  if (block && getMatchingCertificate({ block, certificate }))
    await fillMissingBlockFileData(run, part, { from: part.height, to: part.height }, "certificate");
}

/**
 * Rewrites a block file, filling in the missing receipts or certificates of a range from the node. Only the requested
 * field is copied: no hash covers certificates, so a bad one copied with the receipts would corrupt a good file.
 */
async function fillMissingBlockFileData(
  run: BackupRun,
  part: BackupPart,
  range: HeightRange,
  field: "receipts" | "certificate",
): Promise<void> {
  const first = readIntactPage(run, part.from);
  if (first === undefined) return;
  const offered = (async function* () {
    yield* run.source.readBlocks(range);
  })();
  const blocks = async function* (): AsyncGenerator<VerifiedPageEntry, void, undefined> {
    for (const { entries } of readPages(join(run.folder, part.file)))
      for (const entry of entries) {
        const { value } = entry.block.header.height < range.from ? {} : await offered.next();
        yield { ...entry, [field]: entry[field] ?? value?.[field] };
      }
  };
  addBlockFilesToManifest(run, (await writeBlockFiles(run, first.frontier, blocks())).parts, part);
}

/**
 * Returns the frontier of the Merkle tree over all blocks below a height, from the backup if possible, otherwise from
 * the node.
 */
export async function findHistoryFrontier(run: BackupRun, height: number): Promise<StartFrontier | undefined> {
  if (height === 1) return "genesis";
  const before = readIntactPage(run, height - 1);
  return before ? extendFrontier(before) : run.source.getFrontier(height);
}

/**
 * Reads the page (batch of blocks) that contains a height; undefined if the backup lacks the block or its file is known
 * to be damaged.
 */
export function readIntactPage(run: BackupRun, height: number): VerifiedHistoryPage | undefined {
  const part = findBlockFile(run, height);
  return part === undefined || run.damaged.has(part.file) ? undefined : readPageAt(run.folder, part, height);
}

export function createMissingBlockError({ source }: BackupRun, height: number): BackupError {
  return new BackupError(`${source.name} does not give block ${height}; back up another node`);
}

async function fetchBlock({ source }: BackupRun, height: number): Promise<VerifiedPageEntry | undefined> {
  if (height > source.irreversibleHeight) return undefined;
  return (await Array.fromAsync(source.readBlocks({ from: height, to: height })))[0];
}
