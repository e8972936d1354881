/** `cairn backup create`: copies a node's blocks and snapshot into a backup folder. */
import { join } from "node:path";
import { BackupError, endOf, listBackupGaps, listRanges, listSnapshots } from "../../backup/backupFolder.ts";
import { type BackupSource, openBackupSource } from "../../backup/backupSource.ts";
import type { BackupProgress } from "../../backup/run.ts";
import { createBackup, type Created } from "../../backup/createBackup.ts";
import { firstStateBeside } from "../../directory/firstStateFile.ts";
import { readGenesisFile } from "../../directory/genesisFile.ts";
import { StorageError } from "../../storage/types.ts";
import { timeText } from "../../system/shownText.ts";
import { whyNotWritten } from "../../system/systemError.ts";
import { CliError, EXIT, type ExitStatus, orThrow, isSystemError } from "../error.ts";
import { isUrlOf, explainDamage } from "../inspect/openSource.ts";
import { StaleWatch } from "../staleNodes.ts";
import { printError, printResult } from "../terminal.ts";
import { shareText, withProgress } from "./progressLine.ts";
import { urlSource } from "./urlSource.ts";
import { formatRanges } from "../../../chain/history/heightRanges.ts";
import type { Flags } from "./commands.ts";

export async function backupCreateCommand(where: string, folder: string, flags: Flags["create"]): Promise<ExitStatus> {
  let source: BackupSource | undefined;
  const stale = new StaleWatch();
  try {
    source = isUrlOf(where) ? await urlSource(where, flags.token, stale.onStale) : await openBackupSource(where);
    const trusted = withTrustedGenesis(source, flags.genesis);
    const created = await withProgress((show) =>
      createBackup(trusted, folder, (progress) => show((seconds) => progressText(progress, seconds))),
    );
    const problems = [...created.problems, ...reportMissingCode(created, where, folder)];
    const result = describeResult(created, folder, problems);
    printWarnings(result, source);
    const status = printResult(flags, result, () => formatResult(result));
    if (problems.length > 0) throw new BackupError(problems.join("\n"));
    stale.requireCurrent("the backup");
    return status;
  } catch (error) {
    throw failureOf(error, where, folder);
  } finally {
    source?.close();
  }
}

function describeResult(
  { manifest, added, repaired, reread, documents }: Created,
  folder: string,
  problems: readonly string[],
) {
  const { chainId, base, parts } = manifest;
  const { height = 0, id = null, time = null } = endOf(manifest) ?? {};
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
    ranges: height === 0 ? [] : listRanges(manifest),
    gaps: listBackupGaps(manifest),
    lacksReceipts: lacking[0] && { from: lacking[0].from, to: (lacking.at(-1) ?? lacking[0]).to },
    reread,
    documents,
    problems,
  };
}

type Result = ReturnType<typeof describeResult>;

function formatResult({ folder, time, added, repaired, reread, ranges, snapshotHeight, documents }: Result): string {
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
      : `blocks ${formatRanges(ranges)}, up to ${timeText(time)}`;
  const state = snapshotHeight === undefined ? "" : `, and a signed snapshot at height ${snapshotHeight}`;
  return [...lines, added.blocks === 0 ? nothing : news, `${folder} has ${all}${state}`].join("\n");
}

function printWarnings(result: Result, { name, uncommitted = 0, isRunning }: BackupSource): void {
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
 * Warns if the backup lacks old application code.
 * @returns the problem if the newest code is missing
 */
function reportMissingCode({ manifest, missingCode }: Created, where: string, folder: string): string[] {
  return missingCode.flatMap((code) => {
    const what = `${folder} has the blocks up to ${endOf(manifest)?.height ?? 0}, but not the application code ${code}, which ${where} lacks`;
    const remedy = "run this command with a node that has the code";
    if (code === manifest.code.at(-1)) return `${what}; ${remedy}`;
    printError(
      `warning: ${what}. Its blocks then need a later file as --application, and fail if that gives other results; ${remedy}`,
    );
    return [];
  });
}

function failureOf(error: unknown, where: string, folder: string): unknown {
  if (error instanceof StorageError && error.code === "LOCKED" && error.file === join(folder, "lock"))
    return new CliError(EXIT.unreachable, `another backup is writing to ${folder}; wait until it has ended`);
  if (!isSystemError(error)) return explainDamage(error, where);
  return new CliError(EXIT.unreachable, `${whyNotWritten(folder, error)}; nothing was added`);
}

/** Checks that the source has the chain of `--genesis`. A missing initial state is taken from beside that file. */
function withTrustedGenesis(source: BackupSource, file: string | undefined): BackupSource {
  if (file === undefined) return source;
  const { chainId } = orThrow(readGenesisFile(file));
  if (chainId === source.genesis.chainId) return { ...source, firstState: source.firstState ?? firstStateBeside(file) };
  throw new CliError(
    EXIT.no,
    `${source.name} belongs to chain ${source.genesis.chainId}, but ${file} is the genesis of ${chainId}`,
  );
}

function progressText({ step, done, total }: BackupProgress, seconds: number): string {
  if (step === "documents") return `copying documents: ${done} files`;
  if (step === "checks") return `checking the earlier parts: ${shareText(done, total, seconds)}`;
  return `copying block ${done} of ${total}: ${shareText(done, total, seconds)}`;
}
