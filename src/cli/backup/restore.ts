/** `cairn backup verify`, `cairn backup restore` and `cairn import`. All three check blocks in the same way. */
import { existsSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import {
  type Backup,
  BackupError,
  BACKUP_FORMAT,
  getLastManifestEntry,
  FileDamaged,
  listBackupGaps,
  listBlockRanges,
  namesReplacedFile,
  openBackup,
} from "../../backup/backupFolder.ts";
import { writeAuditedParts } from "../../backup/auditedParts.ts";
import { listLackingCode } from "../../backup/checkCode.ts";
import {
  checkDocuments,
  type CheckedDocuments,
  describeAbsentDocuments,
  listBackupOrganisations,
} from "../../backup/checkDocuments.ts";
import { readDocumentState } from "../../application/documents/documentState.ts";
import type { ChainReplay } from "../../inspect/replay/replay.ts";
import { disableImageCache } from "../../runtime/isolation/loadMachine.ts";
import { copyIsolatedCode, restoreHistory } from "../../backup/backfillNode.ts";
import { type ReplayPlan, planRestore, planVerification, type ReplayStage } from "../../backup/replayPlan.ts";
import { RECHECK_FILE, requestFullScrub } from "../../backup/scrubFiles.ts";
import { AuditError, readAuditedHeight } from "../../inspect/replay/resumableAudit.ts";
import { formatRanges, type HeightRange } from "../../../chain/history/heightRanges.ts";
import { rebuildManifest } from "../../backup/rebuildManifest.ts";
import { type ReplayableLog, type ReplayResult, replayLog } from "../../backup/replayLog.ts";
import { writeCode } from "../../directory/codeFiles.ts";
import { isNodeDirectory } from "../../directory/findApplication.ts";
import { FIRST_STATE_FILE, getGenesisStatePath } from "../../directory/genesisStateFile.ts";
import { readGenesisFile, toGenesis } from "../../directory/genesisFile.ts";
import { generateNodeKey } from "../../directory/keys.ts";
import { createRestoredNodeDirectory } from "../../directory/restoredNode.ts";
import { ExportError, type LoadedBlock, readExport } from "../../inspect/exportChain.ts";
import {
  formatCheckLines,
  type VerifiedCounts,
  type Fault,
  FaultFound,
  formatFault,
  listCheckIfRangeNonEmpty,
} from "../../inspect/verificationReport.ts";
import { listMissingCode, listReferencedCodeHashes } from "../../snapshot/snapshotCode.ts";
import { StorageError } from "../../storage/types.ts";
import { toPrintable, shortenId, formatUtcTime } from "../../system/displayText.ts";
import { describeReadError, getErrorMessage } from "../../system/systemError.ts";
import { CliError, EXIT, type ExitStatus, orThrow, isSystemError, throwWriteError } from "../error.ts";
import { getInputName, parseIntegerFlag } from "../input.ts";
import { deriveNodeName, toNodeSettings } from "../setup/init.ts";
import { resolveApplicationChoice } from "../setup/project.ts";
import { colourize, formatFields, printError, printJson, printResult } from "../terminal.ts";
import { describeDocumentNodeSetup } from "./documents.ts";
import { resolveReplayCode, type ReplayCode } from "./replayCode.ts";
import { formatPercentDone, withProgress } from "./progressLine.ts";
// oxlint-disable-next-line no-restricted-imports -- An export may be binary, and `readExport` decodes one that is text.
import { readChunks } from "../../system/textFile.ts";
import type { Flags } from "./commands.ts";

/** Number of times that a command begins with a backup whose files are replaced while it reads them. */
const ATTEMPTS_MAX = 5;
/** Number of damaged files that a message names. */
const NAMED_FILES_MAX = 20;

/** A backup or export opened for replay. `getProgress` returns a total of 0 if the total is unknown. */
interface OpenLog extends ReplayableLog, ReplayCode {
  readonly blocks: ReplayStage["blocks"];
  /** Height at which the replay stops; undefined to replay all blocks. */
  readonly to: number | undefined;
  /** The organisations whose private documents a backup has. */
  readonly organisations?: readonly string[];
  readonly getProgress: (counts: VerifiedCounts) => readonly [done: number, total: number];
}

type BackupLog = Omit<OpenLog, "blocks">;

interface RestoreOutcome extends ReplayResult {
  readonly documents?: CheckedDocuments | undefined;
  readonly gaps?: readonly HeightRange[];
  /** Paths of the damaged or missing code files that blocks of the backup need. */
  readonly damagedCode?: readonly string[];
  /** Descriptions of the code and documents that the backup lacks without being damaged. */
  readonly lacks?: readonly string[];
  /** The range of old blocks that the restored node imports and verifies after it starts. */
  readonly backfill?: HeightRange;
  /** Error messages for the parts of the backup's history that could not be restored. */
  readonly faults?: readonly string[];
}

export function backupVerifyCommand(folder: string, flags: Flags["verify"]): Promise<ExitStatus> {
  disableImageCache();
  const { audit } = flags;
  const temporary = `${tmpdir()} (TMPDIR), where verification needs about as much space as state.db,`;
  return withBackup(folder, temporary, flags, async (backup, log) => {
    const place =
      audit === undefined ? undefined : { folder: audit, height: readAuditedHeight(audit, toGenesis(log.genesis)) };
    const plan = await planVerification(backup, log, place);
    throwIfReplaced(backup, plan.damages);
    const replayed = await replayBackup(backup, log, plan, flags, undefined);
    const { documents, damagedCode = [] } = replayed;
    const faults = [
      ...plan.damages.map(getErrorMessage),
      ...describeDamagedFiles([...damagedCode, ...(documents?.damaged ?? [])]),
    ];
    if (faults.length > 0) throw new Damaged(faults.join("\n"), 0);
    if (audit !== undefined)
      writeAuditedParts(
        audit,
        backup.manifest.parts.filter(({ height }) => height <= replayed.blocks),
      );
    return printReplayReport({ ...log, ...plan.last }, replayed, flags, formatVerdict(backup, replayed, place?.height));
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

/**
 * Replays a backup, and checks the code and the documents that its last state names. A verification and a restore
 * differ only in their plan, and in `dir`, which receives the results.
 */
async function replayBackup(
  backup: Backup,
  log: BackupLog,
  plan: ReplayPlan,
  flags: Flags["verify"],
  dir: string | undefined,
): Promise<RestoreOutcome> {
  let contents: Pick<RestoreOutcome, "documents" | "damagedCode" | "lacks"> = {};
  const onEnd = async ({ verifier, execution }: ChainReplay): Promise<void> => {
    if (execution === undefined) return; // The plan has no state, and reports that as damage.
    const state = readDocumentState(execution.state);
    const code = listLackingCode(
      backup,
      verifier.producerSets,
      flags.application === undefined ? undefined : log.application,
    );
    contents = {
      documents: await withProgress((show) =>
        checkDocuments(backup, state, dir, (count) => show(() => `checking documents: ${count} files`)),
      ),
      damagedCode: code.flatMap(({ path, isNeeded }) => (isNeeded ? path : [])),
      lacks: [
        ...code.flatMap(({ path, isNeeded }) => (isNeeded ? [] : `the application code ${path}`)),
        ...describeAbsentDocuments(backup, execution.state, verifier.block.header.time),
      ],
    };
  };
  const replayed = await executeReplayPlan({ ...log, onEnd }, plan, dir);
  throwIfReplaced(backup, contents.documents?.damaged ?? []);
  const gaps = listBackupGaps(backup.manifest).filter(({ to }) => to < (log.to ?? Infinity));
  return { ...replayed, ...contents, gaps };
}

/** Ends an attempt whose faults come from an update of the backup, so that {@link withBackup} begins again. */
function throwIfReplaced(backup: Backup, faults: readonly (string | Error)[]): void {
  const message = faults.join("\n");
  if (faults.length > 0 && namesReplacedFile(backup, message)) throw new BackupError(message);
}

export function backupRestoreCommand(folder: string, dir: string, flags: Flags["restore"]): Promise<ExitStatus> {
  return withBackup(folder, dir, flags, async (backup, log) => {
    const plan = await planRestore(backup, log, flags.execute === true);
    throwIfReplaced(backup, plan.damages);
    for (const { message } of plan.damages) printError(`warning: ${message}\nThe restore does without that snapshot`);
    if (plan.damages.length > 0) requestFullScrub(folder);
    return restore({ ...log, ...plan.last }, dir, flags, async (unfinished) => {
      const replayed = await replayBackup(backup, log, plan, flags, unfinished);
      if (replayed.documents?.damaged.length || replayed.damagedCode?.length) requestFullScrub(folder);
      copyIsolatedCode(backup, unfinished);
      const height = plan.last.base?.height;
      if (height === undefined || backup.manifest.format !== BACKUP_FORMAT) return replayed;
      const { faults, isCopied, firstHeight } = await restoreHistory(backup, unfinished, height);
      throwIfReplaced(backup, faults);
      if (faults.length > 0) requestFullScrub(folder);
      const checks = [...listCheckIfRangeNonEmpty("hashes", firstHeight, height), ...replayed.checks];
      const from = listBlockRanges(backup.manifest).findLast((range) => range.from <= height)?.from ?? 1;
      return {
        ...replayed,
        checks,
        ...(faults.length > 0 && { faults }),
        ...(!isCopied && { backfill: { from, to: height } }),
      };
    });
  });
}

export function importCommand(file: string, dir: string, flags: Flags["importBlocks"]): Promise<ExitStatus> {
  return withBackupErrors(dir, flags, () => {
    const log = openExportLog(file, flags);
    return restore(log, dir, flags, (unfinished) => replay(log, unfinished));
  });
}

/**
 * Runs a command on a backup. If the command finds damage, flags the backup so that the next `backup create` repairs
 * it. If that command replaces a file meanwhile, this one begins again.
 */
function withBackup(
  folder: string,
  written: string,
  flags: Flags["verify"],
  use: (backup: Backup, log: BackupLog) => Promise<ExitStatus>,
): Promise<ExitStatus> {
  const attempt = async (count: number): Promise<ExitStatus> => {
    const backup = await openTrustedBackup(folder, flags.genesis);
    try {
      return await use(backup, openBackupLog(backup, flags));
    } catch (error) {
      if (namesReplacedFile(backup, getErrorMessage(error))) {
        const what = `${folder} was updated while this command read it`;
        if (count === ATTEMPTS_MAX)
          throw new CliError(EXIT.unreachable, `${what}, ${count} times; pause cairn backup create, or use a copy`);
        printError(`${what}, so the command begins again`);
        return attempt(count + 1);
      }
      const isDamage = error instanceof Damaged || error instanceof FileDamaged;
      if (isDamage && !requestFullScrub(folder))
        printError(
          `${folder} is read-only here. So that cairn backup create finds the damage at once, create the file ${RECHECK_FILE} in it`,
        );
      const isOfBackup =
        error instanceof Error && "path" in error && dirname(resolve(String(error.path))) === resolve(folder);
      throw isOfBackup ? toReadError(folder, error) : error;
    }
  };
  return withBackupErrors(written, flags, () => attempt(1));
}

/**
 * Opens a backup, rebuilding its manifest in memory if necessary.
 * @param trusted path of the genesis file that the backup must match
 */
export async function openTrustedBackup(folder: string, trusted: string | undefined): Promise<Backup> {
  let backup: Backup;
  try {
    backup = (await rebuildManifest(folder)) ?? openBackup(folder);
  } catch (error) {
    throw toReadError(folder, error);
  }
  const { genesis } = backup;
  const given = trusted === undefined ? genesis : orThrow(readGenesisFile(trusted));
  const { chainId } = given;
  // The chain's id does not cover all of the file, so the trusted file replaces that of the backup.
  if (chainId === genesis.chainId) return { ...backup, genesis: given };
  throw new BackupError(
    `${folder} is a backup of chain ${genesis.chainId}, but ${trusted} is the genesis of ${chainId}`,
  );
}

function openBackupLog(backup: Backup, flags: Flags["verify"]): BackupLog {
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
    organisations: listBackupOrganisations(backup),
    getProgress: ({ blocks }) => [blocks, height],
  };
}

function openExportLog(file: string, flags: Flags["importBlocks"]): OpenLog {
  const name = getInputName(file);
  const genesis = orThrow(readGenesisFile(flags.genesis));
  let [done, total] = [0, 0];
  const chunks = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
    if (file !== "-") total = statSync(file).size;
    for await (const chunk of file === "-" ? (process.stdin as AsyncIterable<Uint8Array>) : readChunks(file)) {
      done += chunk.length;
      yield chunk;
    }
    if (done === 0) throw new ExportError("it is empty");
  };
  return {
    name,
    genesis,
    ...resolveReplayCode(genesis, flags.application, { beside: [flags.genesis, file === "-" ? undefined : file] }),
    firstState: getGenesisStatePath(flags.genesis),
    blocks: () => readExport(chunks()),
    to: flags.to === undefined ? undefined : parseIntegerFlag("--to", flags.to, 1),
    evidence: [],
    trusted: parseTrustedBlock(flags),
    getProgress: () => [done, total],
  };
}

function parseTrustedBlock({ trust }: Flags["verify"]): ReplayableLog["trusted"] {
  if (trust === undefined) return undefined;
  const [, height, id] = /^(\d{1,15}):([0-9a-f]{64})$/i.exec(trust) ?? [];
  if (id !== undefined) return { height: Number(height), id: id.toLowerCase() };
  throw new CliError(EXIT.usage, `--trust ${trust}: must be HEIGHT:ID, with an id of 64 hex digits`);
}

async function* withReadErrors<T>(name: string, source: AsyncIterable<T>): AsyncGenerator<T, void, undefined> {
  try {
    yield* source;
  } catch (error) {
    throw toReadError(name, error);
  }
}

function toReadError(name: string, error: unknown): unknown {
  if (error instanceof ExportError) return new BackupError(`${name} is not a complete export: ${error.message}`);
  if (!isSystemError(error)) return error;
  return new CliError(EXIT.unreachable, describeReadError("path" in error ? String(error.path) : name, error));
}

/** Replays each range of consecutive blocks in a backup. Only the last range is stored in `dir`. */
async function executeReplayPlan(log: BackupLog, plan: ReplayPlan, dir: string | undefined): Promise<ReplayResult> {
  const results: ReplayResult[] = [];
  for (const stage of plan.earlier) {
    const result = await replay({ ...log, ...stage, to: undefined, evidence: [], onEnd: undefined }, undefined);
    if (result.irreversibleHeight < result.blocks)
      printError(
        `warning: no certificate here covers blocks ${result.irreversibleHeight + 1} to ${result.blocks}, before a gap`,
      );
    results.push(result);
  }
  const last = await replay({ ...log, ...plan.last }, dir);
  results.push(last);
  const sum = (count: (result: ReplayResult) => number): number =>
    results.reduce((total, each) => total + count(each), 0);
  const checks = new Map(
    [...results, plan].flatMap((each) => each.checks).map((check) => [`${check.kind} ${check.from}`, check]),
  );
  const spoiled = results.find((each) => each.spoiled)?.spoiled;
  return {
    ...last,
    transactions: sum((each) => each.transactions),
    signatures: sum((each) => each.signatures),
    certificates: sum((each) => each.certificates),
    checks: [...checks.values()].sort((a, b) => a.from - b.from),
    ...(spoiled && { spoiled: { ...spoiled, blocks: sum((each) => each.spoiled?.blocks ?? 0) } }),
  };
}

async function replay(log: OpenLog, dir: string | undefined): Promise<ReplayResult> {
  if ((log.base ?? log.start) === undefined && log.genesis.firstState !== undefined && !existsSync(log.firstState))
    throw new BackupError(`${log.firstState} is missing: this chain began with that state`);
  const formatProgress = (counts: VerifiedCounts, seconds: number): string => {
    const [done, total] = log.getProgress(counts);
    const share = total === 0 ? "" : `: ${formatPercentDone(done, total, seconds)}`;
    return `checking block ${counts.blocks}, ${counts.transactions} transactions${share}`;
  };
  // Defer a read error until the preceding blocks are verified, so that the message can report the last good block.
  let damage: BackupError | undefined;
  const blocks = async function* (from: number): AsyncGenerator<LoadedBlock, void, undefined> {
    try {
      if (log.to !== undefined && log.to < from) return;
      for await (const read of withReadErrors(log.name, log.blocks(from))) {
        yield read;
        if (read.block.header.height === log.to) return;
      }
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      damage = error;
    }
  };
  const shortened = {
    ...log,
    blocks,
    onEnd: async (run: ChainReplay) => (damage === undefined ? log.onEnd?.(run) : undefined),
    // After a read error, do not require the block that the snapshot proves irreversible: it may be beyond the last
    // readable block.
    get proven() {
      return damage === undefined ? log.proven : undefined;
    },
    // Skip the evidence of misbehaviour if the replay ends early, because it may concern producers that joined later.
    get evidence() {
      return (log.to ?? damage) === undefined ? log.evidence : [];
    },
  };
  const replayed = await withProgress((show) =>
    replayLog(shortened, dir, (counts) => show((seconds) => formatProgress(counts, seconds))),
  ).catch((error: unknown) => {
    if (!(error instanceof FaultFound)) throw damage ?? error;
    const { kind } = error.fault;
    // If the block of `--trust` is missing, no block counts as verified.
    const lastGood =
      kind === "block id" || (kind === "chain row" && (damage === undefined || log.trusted !== undefined))
        ? 0
        : (error.lastGood ?? 0);
    throw new Damaged(damage?.message ?? formatVerifyFailure(error), lastGood, error.fault);
  });
  if (damage !== undefined) throw new Damaged(damage.message, replayed.blocks);
  if (replayed.blocks < (log.to ?? 0))
    throw new BackupError(`--to ${log.to}: ${log.name} ends with block ${replayed.blocks}`);
  return replayed;
}

/** The error for a backup or export that is valid up to a block, and invalid or unreadable after it. */
class Damaged extends BackupError {
  /** Extra fields for the error output of `--json`. */
  readonly facts: object;

  constructor(why: string, lastGood: number, fault?: Fault) {
    super(
      lastGood < 1 ? why : `${why}\nThe last good block is ${lastGood}; with --to ${lastGood} the command ends there`,
    );
    this.facts = { ...(lastGood > 0 && { lastGood }), ...(fault && { fault }) };
  }
}

async function restore(
  log: OpenLog,
  dir: string,
  flags: Flags["restore"],
  replayInto: (unfinished: string) => Promise<RestoreOutcome>,
): Promise<ExitStatus> {
  if (log.module !== undefined && isNodeDirectory(log.module))
    throw new CliError(EXIT.usage, `--application ${log.module}: a new node needs the application's file or package`);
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
  const replayed = orThrow(await createRestoredNodeDirectory(dir, node, fill));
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
  throw new CliError(EXIT.no, [...replayed.faults, lack].join("\n"));
}

function printReplayReport(
  { genesis: { name, chainId }, base }: ReplayableLog,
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
 * Runs a backup command and converts its errors to CliErrors. With `--json`, also prints damage as JSON.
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
      throw new CliError(EXIT.no, message);
    }
    if (error instanceof StorageError && error.code === "LOCKED")
      throw new CliError(EXIT.unreachable, `another command is creating a node in ${written}`);
    return throwWriteError(written, error);
  }
}

function describeDamagedFiles(paths: readonly string[]): string[] {
  const lines = paths
    .slice(0, NAMED_FILES_MAX)
    .map((file) => `${file} is damaged or missing; cairn backup create repairs it from a node that has it`);
  return paths.length > lines.length ? [...lines, `${paths.length} files are damaged or missing in all`] : lines;
}

function formatVerifyFailure({ fault }: FaultFound): string {
  const lines = `wrong: ${formatFault(fault)}`.split("\n").map(toPrintable);
  if (fault.kind === "link" && fault.height === 1)
    lines.push("the blocks belong to another chain, or to another application");
  return lines.join("\n");
}
