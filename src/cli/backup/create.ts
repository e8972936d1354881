/** `cairn backup create`. */
import { join } from "node:path";
import { BackupError, endOf, evidenceSchema } from "../../backup/backupFolder.ts";
import { type BackupSource, directorySource } from "../../backup/backupSource.ts";
import { type BackupProgress, createBackup, repairsText } from "../../backup/createBackup.ts";
import { readCode } from "../../directory/codeFiles.ts";
import { firstStateBeside } from "../../directory/firstStateFile.ts";
import { parseGenesis, readGenesisFile } from "../../directory/genesisFile.ts";
import { StorageError } from "../../storage/types.ts";
import { timeText } from "../../system/shownText.ts";
import { whyNotWritten } from "../../system/systemError.ts";
import { cliErrorOf } from "../client.ts";
import { fetchCode } from "../code/code.ts";
import { CliError, EXIT, type ExitStatus, orThrow } from "../error.ts";
import { isUrlOf, openSource } from "../inspect/openSource.ts";
import { StaleWatch } from "../staleNodes.ts";
import { printError, printResult } from "../terminal.ts";
import { shareText, withProgress } from "./progressLine.ts";
import { recordsOf } from "./snapshot.ts";
import { withLastGoodBlock } from "../../inspect/lastGoodBlock.ts";
import { SnapshotError } from "../../snapshot/snapshotFile.ts";
import { segmentDir } from "../../storage/archive.ts";
import { formatRanges } from "../../../chain/history/heightRanges.ts";

interface CreateFlags {
  readonly genesis?: string;
  readonly token?: string;
  readonly json?: boolean;
}

export async function backupCreateCommand(where: string, folder: string, flags: CreateFlags): Promise<ExitStatus> {
  let source: BackupSource | undefined;
  const stale = new StaleWatch();
  try {
    source = isUrlOf(where) ? await urlSource(where, flags, stale) : await directorySource(where);
    const trusted = withTrustedGenesis(source, flags.genesis);
    const { manifest, added, repaired } = await withProgress((show) =>
      createBackup(trusted, folder, (progress) => show((seconds) => progressText(progress, seconds))),
    );
    const { height = 0, id = null, time = null, certifiedHeight = 0 } = endOf(manifest) ?? {};
    if (certifiedHeight < height) {
      const blocks = `blocks ${certifiedHeight + 1} to ${height}`;
      printError(
        `${where} has no certificate for ${blocks} yet: they are in the backup, and a later run adds their proof`,
      );
    }
    const { uncommitted = 0 } = source;
    if (uncommitted > 0) {
      const why = `${uncommitted} newer blocks in ${where} are not in the backup, because they are not irreversible there`;
      printError(
        `${why}. After a crash they can contain confirmed transactions: start the node, and run this command ` +
          "again",
      );
    }
    if (source.isRunning === true && added.blocks === 0)
      printError(
        `warning: ${where} has no new block. Only its URL shows whether the node is cut off; give that instead`,
      );
    for (const code of manifest.code.filter((each) => !readCode(folder, "installed", each).ok)) {
      const what = `${folder} has the blocks up to ${height}, but not the application code ${code}, which ${where} lacks`;
      const remedy = "run this command with a node that has the code";
      if (code === manifest.code.at(-1)) throw new BackupError(`${what}; ${remedy}`);
      printError(
        `warning: ${what}. A restore then needs a later file as --application, and fails if that gives other results; ${remedy}`,
      );
    }
    const { base } = manifest;
    for (const range of source.archived?.filter(({ to }) => to < (base?.height ?? 0)) ?? [])
      printError(
        `warning: ${folder} lacks the archived blocks ${formatRanges([range])}; copy the folder ${segmentDir("", range)} of the node's directory`,
      );
    const made = {
      folder,
      chainId: manifest.chainId,
      height,
      id,
      time,
      certifiedHeight,
      added,
      repaired,
      ...(base && { baseHeight: base.height }),
    };
    const status = printResult(flags, made, () => {
      const news = `added ${added.blocks} blocks with ${added.transactions} transactions, ${added.bytes} bytes`;
      const begin =
        base === undefined ? "blocks 1" : `a signed snapshot at height ${base.height}, and the blocks from there`;
      const all =
        time === null ? "the genesis; the chain has no blocks yet" : `${begin} to ${height}, up to ${timeText(time)}`;
      return `${repairsText(repaired)}${added.bytes === 0 ? "nothing is new" : news}\n${folder} has ${all}`;
    });
    stale.requireCurrent("the backup");
    return status;
  } catch (error) {
    throw failureOf(error, where, folder);
  } finally {
    source?.close();
  }
}

function failureOf(error: unknown, where: string, folder: string): unknown {
  if (error instanceof BackupError || error instanceof SnapshotError) return new CliError(EXIT.no, error.message);
  if (error instanceof StorageError) {
    if (error.code === "LOCKED" && error.file === join(folder, "lock"))
      return new CliError(EXIT.unreachable, `another backup is writing to ${folder}; wait until it has ended`);
    return new CliError(
      error.code === "DAMAGED" || error.code === "TRUNCATED" ? EXIT.no : EXIT.unreachable,
      withLastGoodBlock(error, where),
    );
  }
  if (!(error instanceof Error && "syscall" in error)) return cliErrorOf(error);
  return new CliError(EXIT.unreachable, `${whyNotWritten(folder, error)}; nothing was added`);
}

/** Requires the chain of `--genesis`, and takes the first state from there if the node does not give it. */
function withTrustedGenesis(source: BackupSource, file: string | undefined): BackupSource {
  if (file === undefined) return source;
  const { chainId } = orThrow(readGenesisFile(file));
  if (chainId === source.genesis.chainId) return { ...source, firstState: source.firstState ?? firstStateBeside(file) };
  throw new CliError(
    EXIT.no,
    `${source.name} belongs to chain ${source.genesis.chainId}, but ${file} is the genesis of ${chainId}`,
  );
}

async function urlSource(url: string, flags: CreateFlags, { onStale }: StaleWatch): Promise<BackupSource> {
  const node = await openSource(url, flags, onStale);
  const genesis = parseGenesis(await node.genesis());
  if (!genesis.ok) throw new CliError(EXIT.no, `the node's genesis is wrong: ${genesis.error.message}`);
  const evidence = evidenceSchema.safeParse(await node.evidence());
  if (!evidence.success) throw new CliError(EXIT.no, "the node's evidence against producers has a wrong form");
  const { irreversible, archived } = await node.summary();
  const irreversibleHeight = irreversible.height;
  return {
    name: url,
    genesis: genesis.value,
    firstState: undefined,
    firstHeight: Math.max(1, await node.firstHeight()),
    archived,
    irreversibleHeight,
    evidence: evidence.data,
    async *blocks(from) {
      for await (const { read, isIrreversible } of node.exported(from, irreversibleHeight)) {
        // Behind a load balancer, another node may answer, for which the block is still uncommitted.
        if (!isIrreversible) return;
        yield read();
      }
    },
    async *snapshot() {
      yield* await recordsOf(url, flags);
    },
    code: (hash) =>
      fetchCode(hash, { url, token: flags.token }).catch((error: unknown) => {
        if (error instanceof CliError && error.status === EXIT.no) return undefined;
        throw error;
      }),
    close: () => node.close(),
  };
}

function progressText({ step, done, total }: BackupProgress, seconds: number): string {
  if (step === "checks") return `checking the earlier parts: ${shareText(done, total, seconds)}`;
  return `copying block ${done} of ${total}: ${shareText(done, total, seconds)}`;
}
