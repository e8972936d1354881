/**
 * The blocks and past states of a backup. Its newest blocks are restored into a temporary directory, which proves the
 * changes of the producers. So the last producers certify old blocks too, as they do on a node [L1].
 */
import { fromTrustedHex, toHex } from "../../../base/bytes.ts";
import { toBase64Url } from "../../../base/base64url.ts";
import type { Block } from "../../../chain/block/block.ts";
import { formatRanges } from "../../../chain/history/heightRanges.ts";
import { findPowerOfTwoBelow } from "../../../chain/history/historyTree.ts";
import { hashLeaf, hashNode } from "../../../chain/history/merkle.ts";
import type { BlockProof } from "../../../consensus/proofs/proofs.ts";
import { type Backup, BackupError, listBlockRanges } from "../../backup/backupFolder.ts";
import { extendFrontier, findBlockFile, readPageAt } from "../../backup/readBlockFiles.ts";
import { type BackupLog, prepareRestore, replayUntilDamage } from "../../backup/replayBackup.ts";
import { ChainDirectory } from "../../inspect/chainDirectory.ts";
import { makeLockedScratchDir, removeScratchDir } from "../../inspect/scratchDirs.ts";
import { createDirectorySource } from "../../inspect/source/chainSource.ts";
import { createChainDatabase } from "../../storage/chain/chainSchema.ts";
import { type ChainHistory, openNodeHistory } from "./nodeHistory.ts";

export async function withBackupHistory<T>(
  backup: Backup,
  log: BackupLog,
  use: (history: ChainHistory) => Promise<T>,
): Promise<T> {
  const { genesis, application } = log;
  const replayBackup = async (wanted: BackupLog, dir?: string): Promise<unknown> => {
    const { last } = await prepareRestore(backup, wanted, false);
    return replayUntilDamage({ ...wanted, ...last }, dir);
  };
  using cleanup = new DisposableStack();
  const dir = cleanup.adopt(makeLockedScratchDir("cairn-prove-"), removeScratchDir);
  createChainDatabase(dir, { chainId: genesis.chainId });
  await replayBackup(log, dir);
  using restored = ChainDirectory.openDatabases(dir, genesis, application);
  const [source, firstHeight] = [createDirectorySource(restored), restored.firstHeight()];
  const newest = await openNodeHistory(source, { genesis, code: { application } }, ({ height, id }, onEnd) =>
    replayBackup({ ...log, to: height, trusted: { height, id }, onEnd }),
  );
  return await use({
    ...newest,
    async readTime(height) {
      if (height >= firstHeight) return newest.readTime(height);
      if (findBlockFile(backup, height) !== undefined) return readBlock(backup, height).block.header.time;
      return backup.manifest.parts.findLast((part) => part.height < height)?.time ?? 0;
    },
    async proveBlock(height) {
      if (height >= firstHeight) return newest.proveBlock(height);
      const certified = (await newest.proveBlock(newest.certifiedHeight)) as BlockProof;
      const header = toBase64Url(readBlock(backup, height).block.headerBytes);
      const historyPath = computeHistoryPath(backup, height, certified.height).map((hash) => toHex(hash));
      return { ...certified, height, header, historyPath };
    },
  });
}

/** Reads a block, with the roots of the complete subtrees over the blocks below it, largest first. */
function readBlock(backup: Backup, height: number): { readonly block: Block; readonly peaks: readonly Uint8Array[] } {
  const { folder, manifest } = backup;
  const part = findBlockFile(backup, height);
  const page = part && readPageAt(folder, part, height);
  const block = page?.entries[height - page.frontier.size]?.block;
  if (page === undefined || block === undefined)
    throw new BackupError(
      `the proof needs block ${height}, and ${folder} has only blocks ${formatRanges(listBlockRanges(manifest))}: use a backup or a node with all blocks`,
    );
  return { block, ...extendFrontier({ ...page, entries: page.entries.slice(0, height - page.frontier.size) }) };
}

/** Computes a block's inclusion path in the tree over `size` blocks. It reads at most one page for each level. */
function computeHistoryPath(backup: Backup, height: number, size: number): Uint8Array[] {
  const leftSiblings = readBlock(backup, height).peaks;
  const path: Uint8Array[] = [];
  for (let [start, end, lefts] = [0, size, 0]; end - start > 1;) {
    const split = start + findPowerOfTwoBelow(end - start);
    if (height >= split) {
      path.unshift(leftSiblings[lefts++] as Uint8Array);
      start = split;
    } else {
      // The right sibling consists of its last block, and of that block's peaks from `split` on.
      const { block, peaks } = readBlock(backup, end - 1);
      const leaf = hashLeaf(fromTrustedHex(block.id));
      path.unshift(peaks.slice(lefts + 1).reduceRight((right, peak) => hashNode(peak, right), leaf));
      end = split;
    }
  }
  return path;
}
