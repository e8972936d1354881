/** `cairn backup create`: copies a node's blocks and snapshot into a backup folder. */
import { join } from "node:path";
import {
  BackupError,
  getLastManifestEntry,
  listBackupGaps,
  listBlockRanges,
  listSnapshots,
} from "../../backup/backupFolder.ts";
import { type BackupSource, openBackupSource } from "../../backup/backupSource.ts";
import type { BackupProgress } from "../../backup/backupRun.ts";
import { createBackup, type BackupResult } from "../../backup/createBackup.ts";
import { getGenesisStatePath } from "../../directory/genesisStateFile.ts";
import { readGenesisFile } from "../../directory/genesisFile.ts";
import { StorageError } from "../../storage/types.ts";
import { formatUtcTime } from "../../system/displayText.ts";
import { describeWriteError } from "../../system/systemError.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import { type ExitStatus, isSystemError } from "../error.ts";
import { isUrlArgument, explainDatabaseDamage } from "../inspect/openChainSource.ts";
import { StaleResponseTracker } from "../staleNodes.ts";
import { printError, printResult } from "../terminal.ts";
import { formatPercentDone, formatRebuildProgress, formatStateProgress, withProgress } from "./progressLine.ts";
import { openHttpBackupSource } from "./httpBackupSource.ts";
import { formatRanges } from "../../../chain/history/heightRanges.ts";
import type { Flags } from "./commands.ts";
import { requireSameChain } from "../../inspect/source/chainSource.ts";

export async function backupCreateCommand(where: string, folder: string, flags: Flags["create"]): Promise<ExitStatus> {
  const stale = new StaleResponseTracker();
  try {
    using source = isUrlArgument(where)
      ? await openHttpBackupSource(where, flags.token, stale.onStale)
      : await openBackupSource(where);
    const trusted = withTrustedGenesis(source, flags.genesis);
    const created = await withProgress((show) =>
      createBackup(trusted, folder, (progress) => show((seconds) => formatProgress(progress, seconds))),
    );
    const problems = [...created.problems, ...reportMissingCode(created, where, folder)];
    const result = toResultJson(created, folder, problems);
    printWarnings(result, source);
    const status = printResult(flags, result, () => formatResult(result));
    if (problems.length > 0) throw new BackupError(problems.join("\n"));
    stale.requireNoCutOffResponses("the backup");
    return status;
  } catch (error) {
    throw toBackupFailure(error, where, folder);
  }
}

function toResultJson(
  { manifest, added, repaired, reread, documents }: BackupResult,
  folder: string,
  problems: readonly string[],
) {
  const { chainId, base, parts } = manifest;
  const { height = 0, id = null, time = null } = getLastManifestEntry(manifest) ?? {};
  const snapshotHeight = listSnapshots(manifest).at(-1)?.height;
  const lacking = parts.flatMap(({ lacksReceipts }) => lacksReceipts ?? []);
  return {
    folder,
    chainId,
    height,
    id,
    time,
    certifiedHeight: parts.reduce((most, part) => Math.max(most, part.certifiedHeight), snapshotHeight ?? 0),
    added,
    repaired,
    baseHeight: base?.height,
    snapshotHeight,
    ranges: height === 0 ? [] : listBlockRanges(manifest),
    gaps: listBackupGaps(manifest),
    lacksReceipts: lacking[0] && { from: lacking[0].from, to: (lacking.at(-1) ?? lacking[0]).to },
    reread,
    documents,
    problems,
  };
}

type ResultJson = ReturnType<typeof toResultJson>;

function formatResult({
  folder,
  time,
  added,
  repaired,
  reread,
  ranges,
  snapshotHeight,
  documents,
}: ResultJson): string {
  const lines = repaired.map((file) => `${file} was damaged or missing, and is repaired`);
  if (reread.files < reread.of)
    lines.push(`checked the checksums of ${reread.files} of ${reread.of} earlier files, and the sizes of all parts`);
  if (documents !== undefined)
    lines.push(
      `documents: added ${documents.files} files, ${documents.bytes} bytes; dropped ${documents.erased} erased documents`,
    );
  const nothing = documents === undefined ? "nothing is new" : "no block is new";
  const news = `added ${added.blocks} blocks with ${added.transactions} transactions, ${added.bytes} bytes`;
  const all =
    time === null
      ? "the genesis; the chain has no blocks yet"
      : `blocks ${formatRanges(ranges)}, up to ${formatUtcTime(time)}`;
  const state = snapshotHeight === undefined ? "" : `, and a signed snapshot at height ${snapshotHeight}`;
  return [...lines, added.blocks === 0 ? nothing : news, `${folder} has ${all}${state}`].join("\n");
}

function printWarnings(result: ResultJson, { name, uncommitted = 0, isRunning }: BackupSource): void {
  const { folder, height, certifiedHeight, added, gaps, lacksReceipts, snapshotHeight = 0, problems } = result;
  if (certifiedHeight < height) {
    const blocks = `blocks ${certifiedHeight + 1} to ${height}`;
    printError(
      `${name} has no certificate for ${blocks} yet: they are in the backup, and a later run adds their proof`,
    );
  }
  if (uncommitted > 0) {
    const why = `${uncommitted} newer blocks in ${name} are not in the backup, because they are not irreversible there`;
    printError(
      `${why}. After a crash they can contain confirmed transactions: start the node, and run this command again`,
    );
  }
  if (isRunning === true && added.blocks === 0)
    printError(`warning: ${name} has no new block. Only its URL shows whether the node is cut off; give that instead`);
  if (gaps.length > 0 && problems.length === 0)
    printError(`warning: ${folder} lacks blocks ${formatRanges(gaps)}; back up a node that has them into this folder`);
  if (lacksReceipts !== undefined && lacksReceipts.from <= snapshotHeight) {
    const why = `${folder} lacks receipts within blocks ${formatRanges([lacksReceipts])}, which a restore gets only by execution`;
    printError(`warning: ${why}; back up the directory of a node that has them into this folder`);
  }
}

/**
 * Warns if the backup lacks the application code of earlier versions.
 * @returns an error message if it lacks the newest code
 */
function reportMissingCode({ manifest, missingCode }: BackupResult, where: string, folder: string): string[] {
  return missingCode.flatMap((code) => {
    const what = `${folder} has the blocks up to ${getLastManifestEntry(manifest)?.height ?? 0}, but not the application code ${code}, which ${where} lacks`;
    const remedy = "run this command with a node that has the code";
    if (code === manifest.code.at(-1)) return `${what}; ${remedy}`;
    printError(
      `warning: ${what}. Its blocks then need a later file as --application, and fail if that gives other results; ${remedy}`,
    );
    return [];
  });
}

function toBackupFailure(error: unknown, where: string, folder: string): unknown {
  if (error instanceof StorageError && error.code === "LOCKED" && error.file === join(folder, "lock"))
    return new Failure("unavailable", `another backup is writing to ${folder}; wait until it has ended`);
  if (!isSystemError(error)) return explainDatabaseDamage(error, where);
  return new Failure("unavailable", `${describeWriteError(folder, error)}; nothing was added`);
}

/**
 * Checks that the node belongs to the chain of `--genesis`. If the node lacks the initial-state file, uses the one next
 * to the genesis file.
 */
function withTrustedGenesis(source: BackupSource, file: string | undefined): BackupSource {
  if (file === undefined) return source;
  requireSameChain(source.genesis, unwrapOrFail(readGenesisFile(file)), file, source.name);
  return { ...source, firstState: source.firstState ?? getGenesisStatePath(file) };
}

function formatProgress({ step, done, total }: BackupProgress, seconds: number): string {
  if (step === "documents") return `copying documents: ${done} files`;
  if (step === "copiesState") return formatStateProgress("copying", done);
  if (step === "checksState") return formatStateProgress("checking", done);
  if (step === "rebuilds") return formatRebuildProgress(done);
  if (step === "checks") return `checking the earlier parts: ${formatPercentDone(done, total, seconds)}`;
  return `copying block ${done} of ${total}: ${formatPercentDone(done, total, seconds)}`;
}
