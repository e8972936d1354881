/** `cairn backup verify`, `cairn backup restore` and `cairn import`. All three check blocks in the same way. */
import { existsSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Backup, BackupError, getLastManifestEntry, listBlockRanges } from "../../backup/backupFolder.ts";
import { copyIsolatedCode } from "../../backup/backfillNode.ts";
import { listBackupOrganisations } from "../../backup/checkDocuments.ts";
import { disableImageCache } from "../../runtime/isolation/loadMachine.ts";
import { AuditError } from "../../inspect/replay/resumableAudit.ts";
import { formatRanges } from "../../../chain/history/heightRanges.ts";
import { type ExportLog, importResumably } from "../../backup/resumableImport.ts";
import type { ReplayableLog } from "../../backup/replayLog.ts";
import { writeCode } from "../../directory/codeFiles.ts";
import { isNodeDirectory } from "../../directory/findApplication.ts";
import { FIRST_STATE_FILE, getGenesisStatePath } from "../../directory/genesisStateFile.ts";
import { readGenesisFile } from "../../directory/genesisFile.ts";
import { generateNodeKey } from "../../directory/keys.ts";
import { createRestoredNodeDirectory, getProgressDir } from "../../directory/restoredNode.ts";
import { ExportError, readExports } from "../../inspect/exportChain.ts";
import { formatCheckLines, type VerifiedCounts } from "../../inspect/verificationReport.ts";
import { listMissingCode, listReferencedCodeHashes } from "../../snapshot/snapshotCode.ts";
import { StorageError } from "../../storage/types.ts";
import { toPrintable, shortenId, formatUtcTime } from "../../system/displayText.ts";
import { Failure, unwrapOrFail } from "../../system/failure.ts";
import { EXIT, type ExitStatus, throwWriteError, unwrapDirectoryResult } from "../error.ts";
import { getInputName, parseIntegerFlag } from "../input.ts";
import { deriveNodeName, toNodeSettings } from "../setup/init.ts";
import { resolveApplicationChoice } from "../setup/project.ts";
import { colourize, formatFields, printError, printJson, printResult } from "../terminal.ts";
import { describeDocumentNodeSetup } from "./documents.ts";
import { resolveReplayCode, type ReplayCode } from "./replayCode.ts";
import { formatPercentDone, formatRebuildProgress, formatStateProgress, withProgress } from "./progressLine.ts";
// oxlint-disable-next-line no-restricted-imports -- An export may be binary, and `readExports` decodes one that is text.
import { readChunks } from "../../system/textFile.ts";
import type { Flags } from "./commands.ts";
import {
  type BackupLog,
  Damaged,
  type OpenLog,
  type ReplayOutput,
  type ReplayProgress,
  type RestoreOutcome,
  describeDamagedFiles,
  prepareRestore,
  readBackup,
  replayUntilDamage,
  restoreBackup,
  verifyBackup,
} from "../../backup/replayBackup.ts";

export function backupVerifyCommand(folder: string, flags: Flags["verify"]): Promise<ExitStatus> {
  disableImageCache();
  const temporary = `${tmpdir()} (TMPDIR), where verification needs about as much space as state.db,`;
  return withBackup(folder, temporary, flags, async (backup, log) => {
    const { base, replayed, audited } = await verifyBackup(backup, log, flags.audit);
    return printReplayReport({ ...log, base }, replayed, flags, formatVerdict(backup, replayed, audited));
  });
}

/** Formats the last line of a verification, which names all that the backup lacks, or that this run has left out. */
function formatVerdict({ manifest }: Backup, outcome: RestoreOutcome, audited: number | undefined): string {
  const { spoiled, blocks, gaps = [] } = outcome;
  const first = listBlockRanges(manifest)[0]?.from ?? 1;
  const lacks = [...(first > 1 ? [`the blocks before ${first}`] : []), ...(outcome.lacks ?? [])];
  const verdict = spoiled === undefined ? "everything checked is right" : "the backup can be restored";
  const line = [
    `ok: ${verdict}${gaps.length === 0 ? "" : ", but blocks are missing"}`,
    ...lacks.map((what) => `the backup lacks ${what}`),
    ...(audited === undefined
      ? []
      : [`this run left out the blocks up to ${audited}, which earlier runs have checked`]),
    ...(blocks < (getLastManifestEntry(manifest)?.height ?? 0) ? [`this run left out the blocks after ${blocks}`] : []),
  ].join("; ");
  return gaps.length + lacks.length === 0 ? colourize("green", line) : line;
}

export function backupRestoreCommand(folder: string, dir: string, flags: Flags["restore"]): Promise<ExitStatus> {
  return withBackup(folder, dir, flags, async (backup, log) => {
    const plan = await prepareRestore(backup, log, flags.execute === true);
    return restore({ ...log, ...plan.last }, dir, flags, (unfinished) => restoreBackup(backup, log, plan, unfinished));
  });
}

/** @param more any further files, and then the new directory */
export function importCommand(file: string, more: string[], flags: Flags["importBlocks"]): Promise<ExitStatus> {
  const [files, dir] = [[file, ...more.slice(0, -1)], more.at(-1) as string];
  return withBackupErrors(dir, flags, () => {
    const log = openExportLog(files, flags);
    return restore(log, dir, flags, (unfinished) => importResumably(log, unfinished, getProgressDir(dir)), true);
  });
}

function withBackup(
  folder: string,
  written: string,
  flags: Flags["verify"],
  use: (backup: Backup, log: BackupLog & ReplayCode) => Promise<ExitStatus>,
): Promise<ExitStatus> {
  const run = (backup: Backup) => use(backup, openBackupLog(backup, flags));
  return withBackupErrors(written, flags, () => readBackup(folder, flags.genesis, createOutput(), run));
}

export function openBackupLog(backup: Backup, flags: Flags["verify"]): BackupLog & ReplayCode {
  const { folder, genesis, manifest } = backup;
  const to = flags.to === undefined ? undefined : parseIntegerFlag("--to", flags.to, 1);
  const height = to ?? getLastManifestEntry(manifest)?.height ?? 0;
  return {
    name: folder,
    genesis,
    ...resolveReplayCode(genesis, flags.application, {
      beside: [flags.genesis],
      backup: { ...backup, isTrusted: flags.genesis !== undefined },
    }),
    firstState: join(folder, FIRST_STATE_FILE),
    to,
    evidence: manifest.evidence.map(({ evidence, ...rest }) => ({
      ...rest,
      bytes: Buffer.from(evidence, "base64url"),
    })),
    trusted: parseTrustedBlock(flags),
    mayBeSpoiled: true,
    isApplicationGiven: flags.application !== undefined,
    organisations: listBackupOrganisations(backup),
    ...createOutput(({ blocks }) => [blocks, height]),
  };
}

function openExportLog(files: readonly string[], flags: Flags["importBlocks"]): ExportLog & ReplayCode {
  const genesis = unwrapOrFail(readGenesisFile(flags.genesis));
  const paths = files.filter((file) => file !== "-");
  let [done, total] = [0, 0];
  const chunks = async function* (file: string): AsyncGenerator<Uint8Array, void, undefined> {
    // This also finds a wrong name before the work on the earlier files.
    total ||= paths.reduce((sum, path) => sum + statSync(path).size, 0);
    for await (const chunk of file === "-" ? (process.stdin as AsyncIterable<Uint8Array>) : readChunks(file)) {
      done += chunk.length;
      yield chunk;
    }
    // One of several exports may be of a period without blocks.
    if (done === 0 && file === files.at(-1)) throw new ExportError("it is empty");
  };
  return {
    name: files.map(getInputName).join(", "),
    genesis,
    ...resolveReplayCode(genesis, flags.application, { beside: [flags.genesis, ...paths] }),
    firstState: getGenesisStatePath(flags.genesis),
    blocks() {
      done = 0;
      return readExports(files.map((file) => ({ name: getInputName(file), open: () => chunks(file) })));
    },
    canReadFromStart: () => done === 0 || files.every((file) => file !== "-" && statSync(file).isFile()),
    to: flags.to === undefined ? undefined : parseIntegerFlag("--to", flags.to, 1),
    evidence: [],
    trusted: parseTrustedBlock(flags),
    ...createOutput(() => [done, total]),
  };
}

function parseTrustedBlock({ trust }: Flags["verify"]): ReplayableLog["trusted"] {
  if (trust === undefined) return undefined;
  const [, height, id] = /^(\d{1,15}):([0-9a-f]{64})$/i.exec(trust) ?? [];
  if (id !== undefined) return { height: Number(height), id: id.toLowerCase() };
  throw new Failure("invalid", `--trust ${trust}: must be HEIGHT:ID, with an id of 64 hex digits`);
}

/** Shows warnings and progress on the terminal. `getShare` returns a total of 0 if that is unknown. */
export function createOutput(
  getShare = (_counts: VerifiedCounts): readonly [done: number, total: number] => [0, 0],
): ReplayOutput {
  const format = (counts: ReplayProgress, seconds: number): string => {
    if ("stateBytes" in counts) return formatStateProgress("checking", counts.stateBytes);
    if ("rebuiltBytes" in counts) return formatRebuildProgress(counts.rebuiltBytes);
    if ("files" in counts) return `checking documents: ${counts.files} files`;
    const [done, total] = getShare(counts);
    const share = total === 0 ? "" : `: ${formatPercentDone(done, total, seconds)}`;
    return `checking block ${counts.blocks}, ${counts.transactions} transactions${share}`;
  };
  return {
    warn: printError,
    withProgress: (work) => withProgress((show) => work((counts) => show((seconds) => format(counts, seconds)))),
  };
}

/** Makes a node's directory with the newest state of a backup, without its history, its documents or a report. */
export async function restoreBackupState(folder: string, dir: string): Promise<void> {
  await withBackup(folder, dir, {}, async (backup, log) => {
    const last = { ...log, ...(await prepareRestore(backup, log, false)).last };
    await createRestoredNode(last, dir, {}, async (unfinished) => {
      const replayed = await replayUntilDamage(last, unfinished);
      copyIsolatedCode(backup, unfinished);
      return replayed;
    });
    return EXIT.ok;
  });
}

async function createRestoredNode(
  log: OpenLog & ReplayCode,
  dir: string,
  flags: Flags["restore"],
  replayInto: (unfinished: string) => Promise<RestoreOutcome>,
  isResumable = false,
) {
  if (log.module !== undefined && isNodeDirectory(log.module))
    throw new Failure("invalid", `--application ${log.module}: a new node needs the application's file or package`);
  const { organisations = [] } = log;
  const settings = {
    ...toNodeSettings(dir, flags.name ?? deriveNodeName(dir), flags, resolveApplicationChoice(log.module)),
    ...(organisations.length > 0 && { "documents.organisations": organisations }),
  };
  const firstState = existsSync(log.firstState) ? log.firstState : undefined;
  const node = { genesis: log.genesis, key: generateNodeKey(), settings, firstState };
  const fill = async (unfinished: string): Promise<RestoreOutcome> => {
    const result = await replayInto(unfinished);
    for (const packed of log.listPackedFilesToInstall(listReferencedCodeHashes(unfinished, log.genesis)))
      writeCode(unfinished, "installed", packed);
    return result;
  };
  const replayed = unwrapDirectoryResult(
    await log.withProgress((show) =>
      createRestoredNodeDirectory(
        dir,
        { ...node, onStateRead: (stateBytes) => show({ stateBytes }) },
        fill,
        isResumable,
      ),
    ),
  );
  return { node, replayed };
}

async function restore(...given: Parameters<typeof createRestoredNode>): Promise<ExitStatus> {
  const [log, dir, flags] = given;
  const { organisations = [] } = log;
  const { node, replayed } = await createRestoredNode(...given);
  for (const code of log.base === undefined ? [] : listMissingCode(dir, log.genesis)) {
    const what = `${log.name} has not given the application code ${code}, which a verification of its blocks needs`;
    printError(`warning: ${what}; get it with cairn code fetch, and add it with cairn code install`);
  }
  const status = printReplayReport(
    log,
    replayed,
    flags,
    `made ${dir}: a follower with a new key; next: cairn start ${dir}`,
  );
  if (organisations.length > 0)
    printError(
      describeDocumentNodeSetup(
        organisations,
        node.key.publicKey,
        log.genesis.terms.private === true,
        Boolean(flags.peer?.length),
      ),
    );
  if (replayed.documents?.damaged.length)
    printError(
      [
        ...describeDamagedFiles(replayed.documents.damaged),
        `${dir} lacks these files until another holder gives them`,
      ].join("\n"),
    );
  if (replayed.faults === undefined) return replayed.documents?.damaged.length ? EXIT.no : status;
  const lack = `${dir} has the state, but lacks old blocks. It fetches them from peers, or cairn backup fill adds them after a repair`;
  throw new Failure("refused", [...replayed.faults, lack].join("\n"));
}

function printReplayReport(
  { genesis: { name, chainId }, base }: BackupLog,
  replayed: RestoreOutcome,
  flags: Flags["verify"],
  end: string,
): ExitStatus {
  const { blocks, id, time, transactions, signatures, certificates, certifiedHeight, irreversibleHeight } = replayed;
  if (flags.genesis === undefined) printError("without --genesis FILE nothing proves that this is the right chain");
  if (irreversibleHeight < blocks) {
    const why = `nothing here proves blocks ${irreversibleHeight + 1} to ${blocks} irreversible`;
    printError(
      `${why}: a node keeps them as uncommitted blocks until other nodes confirm them, unless --trust names ` +
        "the last block",
    );
  }
  if (certifiedHeight < irreversibleHeight) {
    const why = `blocks ${certifiedHeight + 1} to ${irreversibleHeight} have no certificate here`;
    printError(`${why}: a node can prove them once it has received a certificate from another node`);
  }
  if (replayed.spoiled !== undefined) {
    const { blocks: count, firstHeight } = replayed.spoiled;
    const where = count === 1 ? `block ${firstHeight}` : `${count} blocks, from height ${firstHeight} on`;
    printError(
      `the producer's signature is wrong in ${where}. The content is proven without it, and a restored node ` +
        "fetches good copies from its peers",
    );
  }
  return printResult(
    flags,
    {
      ok: replayed.faults === undefined && !replayed.documents?.damaged.length,
      name,
      chainId,
      height: blocks,
      ...(base && { baseHeight: base.height }),
      ...replayed,
    },
    () => {
      const { checks, gaps = [], backfill, documents } = replayed;
      const isExecuted = checks.some(
        ({ kind, from, to }) => kind === "executed" && from === (base?.height ?? 0) + 1 && to === blocks,
      );
      const lines: [string, string][] = [
        ["chain", `${toPrintable(name)} (${chainId})`],
        [
          "blocks",
          `${base ? `${blocks - base.height} after a signed snapshot at height ${base.height}` : blocks}${isExecuted ? ", executed again" : ""}; irreversible up to height ${irreversibleHeight}`,
        ],
        ["newest block", `${blocks}:${id}  ${formatUtcTime(time)}`],
        ["transactions", String(transactions)],
        ["signatures", String(signatures)],
        ["certificates", `${certificates}, up to height ${certifiedHeight}`],
      ];
      const signers = replayed.signers.map((each) => toPrintable(each.name) || shortenId(each.key));
      if (signers.length > 0) lines.push(["signed by", signers.join(", ")]);
      if (replayed.evidence > 0) lines.push(["evidence", `${replayed.evidence} against producers`]);
      lines.push(...formatCheckLines(checks));
      if (documents)
        lines.push([
          "documents",
          `${documents.files} files, ${documents.bytes} bytes, for ${documents.organisations.join(", ")}`,
        ]);
      if (gaps.length > 0) lines.push(["missing", `blocks ${formatRanges(gaps)}`]);
      for (const what of replayed.lacks ?? []) lines.push(["missing", what]);
      if (backfill)
        lines.push(["history", `the running node copies blocks ${formatRanges([backfill])}, and checks their hashes`]);
      return `${formatFields(lines)}\n\n${end}`;
    },
  );
}

/**
 * Runs a backup command and converts its errors to Failures. With `--json`, also prints damage as JSON.
 * @param written the path to which the command writes
 */
export async function withBackupErrors(
  written: string,
  { json }: Flags["verify"],
  work: () => Promise<ExitStatus>,
): Promise<ExitStatus> {
  try {
    return await work();
  } catch (error) {
    const isDamage = error instanceof StorageError && error.code === "DAMAGED";
    if (error instanceof BackupError || error instanceof AuditError || isDamage) {
      const { message } = error;
      if (json) printJson({ ok: false, message, ...(error instanceof Damaged && error.facts) });
      throw new Failure("refused", message);
    }
    if (error instanceof StorageError && error.code === "LOCKED")
      throw new Failure("unavailable", `another command is creating a node in ${written}`);
    return throwWriteError(written, error);
  }
}
