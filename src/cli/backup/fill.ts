/** `cairn backup fill`: copies old blocks and receipts from a backup into a node that lacks them. */
import { getLastManifestEntry } from "../../backup/backupFolder.ts";
import { backfillNodeFromBackup, readStoredHeights } from "../../backup/backfillNode.ts";
import { findBlockFile } from "../../backup/readBlockFiles.ts";
import { requestFullScrub } from "../../backup/scrubFiles.ts";
import { formatCheckLines, listCheckIfRangeNonEmpty } from "../../inspect/verificationReport.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { formatFields, printError, printResult } from "../terminal.ts";
import { formatStateProgress, withProgress } from "./progressLine.ts";
import { openTrustedBackup } from "../../backup/replayBackup.ts";
import { createOutput, withBackupErrors } from "./restore.ts";
import { join } from "node:path";
import { NODE_FILES } from "../../directory/nodeDirectory.ts";
import type { Flags } from "./commands.ts";

export function backupFillCommand(folder: string, dir: string, flags: Flags["fill"]): Promise<ExitStatus> {
  return withBackupErrors(dir, flags, async () => {
    const backup = await openTrustedBackup(folder, join(dir, NODE_FILES.genesis), createOutput().withProgress);
    const before = readStoredHeights(dir, backup.genesis);
    const { faults, ...held } = await withProgress((show) =>
      backfillNodeFromBackup(
        backup,
        dir,
        (height) => show(() => `copying block ${height}, downward`),
        (bytes) => show(() => formatStateProgress("checking", bytes)),
      ),
    );
    const { firstHeight, firstReceiptHeight, height } = held;
    for (const fault of faults) printError(fault);
    if (faults.length > 0) requestFullScrub(folder);
    if (height < (getLastManifestEntry(backup.manifest)?.height ?? 0))
      printError(
        `warning: ${dir} ends with block ${height}. It takes later blocks of the backup once it has a newer state from its peers`,
      );
    const ok = firstReceiptHeight <= 1;
    const checks = listCheckIfRangeNonEmpty(
      "hashes",
      firstHeight,
      (firstReceiptHeight < before.firstReceiptHeight ? before.firstReceiptHeight : before.firstHeight) - 1,
    );
    printResult(
      flags,
      { ok, ...held, checks },
      () =>
        `${formatFields(formatCheckLines(checks)) || "nothing was added"}\n${dir} has blocks ${firstHeight} to ${height}`,
    );
    if (ok) return EXIT.ok;
    if (firstHeight <= 1) {
      const remedy = `Back up the directory of a node that has them into ${folder}, and run this command again. cairn backup restore --execute makes such a node`;
      throw new Failure("refused", `${dir} lacks the receipts below block ${firstReceiptHeight}\n${remedy}`);
    }
    const remedy =
      findBlockFile(backup, firstHeight - 1) === undefined || faults.length > 0
        ? `Back up a node that has it into ${folder}, and run this command again`
        : "A running node takes only the blocks that storage.keepBlocks and storage.keepDays keep, and logs damaged files";
    throw new Failure("refused", `${dir} still lacks block ${firstHeight - 1}\n${remedy}`);
  });
}
