/** Verifies or restores a backup or an export, and finds the last good block of a damaged one. */
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type { HeightRange } from "../../chain/history/heightRanges.ts";
import { readDocumentState } from "../application/documents/documentState.ts";
import { writeAuditedParts } from "./auditedParts.ts";
import { copyIsolatedCode, restoreHistory } from "./backfillNode.ts";
import {
  BACKUP_FORMAT,
  type Backup,
  BackupError,
  FileDamaged,
  listBackupGaps,
  listBlockRanges,
  namesReplacedFile,
  openBackup,
} from "./backupFolder.ts";
import { listLackingCode } from "./checkCode.ts";
import { type CheckedDocuments, checkDocuments, describeAbsentDocuments } from "./checkDocuments.ts";
import { rebuildManifest } from "./rebuildManifest.ts";
import { type ReplayResult, type ReplayableLog, replayLog } from "./replayLog.ts";
import { type ReplayPlan, type ReplayStage, planRestore, planVerification } from "./replayPlan.ts";
import { RECHECK_FILE, requestFullScrub } from "./scrubFiles.ts";
import { readGenesisFile, toGenesis } from "../directory/genesisFile.ts";
import { ExportError, type LoadedBlock } from "../inspect/exportChain.ts";
import type { ChainReplay } from "../inspect/replay/replay.ts";
import { readAuditedHeight } from "../inspect/replay/resumableAudit.ts";
import {
  type Fault,
  FaultFound,
  type StateProgress,
  type VerifiedCounts,
  formatFault,
  listCheckIfRangeNonEmpty,
} from "../inspect/verificationReport.ts";
import { toPrintable } from "../system/displayText.ts";
import { Failure, unwrapOrFail } from "../system/failure.ts";
import { describeReadError, getErrorMessage } from "../system/systemError.ts";

/** Number of times that a command begins with a backup whose files are replaced while it reads them. */
const ATTEMPTS_MAX = 5;
/** Number of damaged files that a message names. */
const NAMED_FILES_MAX = 20;

/** The state, the blocks, or the files of documents, that are checked so far, or the bytes read for a lost manifest. */
export type ReplayProgress =
  | StateProgress
  | VerifiedCounts
  | { readonly files: number }
  | { readonly rebuiltBytes: number };

export interface ReplayOutput {
  readonly warn: (message: string) => void;
  readonly withProgress: <T>(work: (show: (progress: ReplayProgress) => void) => Promise<T>) => Promise<T>;
}

/** A backup or export opened for replay. */
export interface OpenLog extends ReplayableLog, ReplayOutput {
  readonly blocks: ReplayStage["blocks"];
  /** Height at which the replay stops; undefined to replay all blocks. */
  readonly to: number | undefined;
  /** The organisations whose private documents a backup has. */
  readonly organisations?: readonly string[];
  readonly isApplicationGiven?: boolean;
}

export type BackupLog = Omit<OpenLog, "blocks">;

export interface RestoreOutcome extends ReplayResult {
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

/**
 * Runs a command on a backup. If the command finds damage, flags the backup so that the next `backup create` repairs
 * it. If that command replaces a file meanwhile, this one begins again.
 */
export function readBackup<T>(
  folder: string,
  trusted: string | undefined,
  { warn, withProgress }: ReplayOutput,
  use: (backup: Backup) => Promise<T>,
): Promise<T> {
  const attempt = async (count: number): Promise<T> => {
    const backup = await openTrustedBackup(folder, trusted, withProgress);
    try {
      return await use(backup);
    } catch (error) {
      if (namesReplacedFile(backup, getErrorMessage(error))) {
        const what = `${folder} was updated while this command read it`;
        if (count === ATTEMPTS_MAX)
          throw new Failure("unavailable", `${what}, ${count} times; pause cairn backup create, or use a copy`);
        warn(`${what}, so the command begins again`);
        return attempt(count + 1);
      }
      const isDamage = error instanceof Damaged || error instanceof FileDamaged;
      if (isDamage && !requestFullScrub(folder))
        warn(
          `${folder} is read-only here. So that cairn backup create finds the damage at once, create the file ${RECHECK_FILE} in it`,
        );
      const isOfBackup =
        error instanceof Error && "path" in error && dirname(resolve(String(error.path))) === resolve(folder);
      throw isOfBackup ? toReadError(folder, error) : error;
    }
  };
  return attempt(1);
}

/**
 * Opens a backup, rebuilding its manifest in memory if necessary.
 * @param trusted path of the genesis file that the backup must match
 */
export async function openTrustedBackup(
  folder: string,
  trusted: string | undefined,
  withProgress: ReplayOutput["withProgress"],
): Promise<Backup> {
  let backup: Backup;
  try {
    const rebuilt = await withProgress((show) => rebuildManifest(folder, (rebuiltBytes) => show({ rebuiltBytes })));
    backup = rebuilt ?? openBackup(folder);
  } catch (error) {
    throw toReadError(folder, error);
  }
  const { genesis } = backup;
  const given = trusted === undefined ? genesis : unwrapOrFail(readGenesisFile(trusted));
  const { chainId } = given;
  // The chain's id does not cover all of the file, so the trusted file replaces that of the backup.
  if (chainId === genesis.chainId) return { ...backup, genesis: given };
  throw new BackupError(
    `${folder} is a backup of chain ${genesis.chainId}, but ${trusted} is the genesis of ${chainId}`,
  );
}

/** @param audit the folder that keeps the progress of verifications */
export async function verifyBackup(backup: Backup, log: BackupLog, audit: string | undefined) {
  const place =
    audit === undefined ? undefined : { folder: audit, height: readAuditedHeight(audit, toGenesis(log.genesis)) };
  const plan = await log.withProgress((show) =>
    planVerification(backup, log, place, (stateBytes) => show({ stateBytes })),
  );
  throwIfReplaced(backup, plan.damages);
  const replayed = await replayBackup(backup, log, plan, undefined);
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
  return { base: plan.last.base, replayed, audited: place?.height };
}

export async function prepareRestore(backup: Backup, log: BackupLog, executesAll: boolean): Promise<ReplayPlan> {
  const plan = await log.withProgress((show) =>
    planRestore(backup, log, executesAll, (stateBytes) => show({ stateBytes })),
  );
  throwIfReplaced(backup, plan.damages);
  for (const { message } of plan.damages) log.warn(`warning: ${message}\nThe restore does without that snapshot`);
  if (plan.damages.length > 0) requestFullScrub(backup.folder);
  return plan;
}

export async function restoreBackup(
  backup: Backup,
  log: BackupLog,
  plan: ReplayPlan,
  dir: string,
): Promise<RestoreOutcome> {
  const replayed = await replayBackup(backup, log, plan, dir);
  if (replayed.documents?.damaged.length || replayed.damagedCode?.length) requestFullScrub(backup.folder);
  copyIsolatedCode(backup, dir);
  const height = plan.last.base?.height;
  if (height === undefined || backup.manifest.format !== BACKUP_FORMAT) return replayed;
  const { faults, isCopied, firstHeight } = await restoreHistory(backup, dir, height);
  throwIfReplaced(backup, faults);
  if (faults.length > 0) requestFullScrub(backup.folder);
  const checks = [...listCheckIfRangeNonEmpty("hashes", firstHeight, height), ...replayed.checks];
  const from = listBlockRanges(backup.manifest).findLast((range) => range.from <= height)?.from ?? 1;
  return {
    ...replayed,
    checks,
    ...(faults.length > 0 && { faults }),
    ...(!isCopied && { backfill: { from, to: height } }),
  };
}

/**
 * Replays a backup, and checks the code and the documents that its last state names. A verification and a restore
 * differ only in their plan, and in `dir`, which receives the results.
 */
async function replayBackup(
  backup: Backup,
  log: BackupLog,
  plan: ReplayPlan,
  dir: string | undefined,
): Promise<RestoreOutcome> {
  let contents: Pick<RestoreOutcome, "documents" | "damagedCode" | "lacks"> = {};
  const onEnd = async ({ verifier, reexecutor }: ChainReplay): Promise<void> => {
    if (reexecutor === undefined) return; // The plan has no state, and reports that as damage.
    const state = readDocumentState(reexecutor.state);
    const code = listLackingCode(backup, verifier.producerSets, log.isApplicationGiven ? log.application : undefined);
    contents = {
      documents: await log.withProgress((show) => checkDocuments(backup, state, dir, (files) => show({ files }))),
      damagedCode: code.flatMap(({ path, isNeeded }) => (isNeeded ? path : [])),
      lacks: [
        ...code.flatMap(({ path, isNeeded }) => (isNeeded ? [] : `the application code ${path}`)),
        ...describeAbsentDocuments(backup, reexecutor.state, verifier.block.header.time),
      ],
    };
  };
  const replayed = await executeReplayPlan({ ...log, onEnd }, plan, dir);
  throwIfReplaced(backup, contents.documents?.damaged ?? []);
  const gaps = listBackupGaps(backup.manifest).filter(({ to }) => to < (log.to ?? Infinity));
  return { ...replayed, ...contents, gaps };
}

/** Ends an attempt whose faults come from an update of the backup, so that {@link readBackup} begins again. */
function throwIfReplaced(backup: Backup, faults: readonly (string | Error)[]): void {
  const message = faults.join("\n");
  if (faults.length > 0 && namesReplacedFile(backup, message)) throw new BackupError(message);
}

function toReadError(name: string, error: unknown): unknown {
  if (error instanceof ExportError)
    return new BackupError(`${error.file ?? name} is not a complete export: ${error.message}`);
  if (!(error instanceof Error && "syscall" in error)) return error;
  return new Failure("unavailable", describeReadError("path" in error ? String(error.path) : name, error));
}

/** Replays each range of consecutive blocks in a backup. Only the last range is stored in `dir`. */
async function executeReplayPlan(log: BackupLog, plan: ReplayPlan, dir: string | undefined): Promise<ReplayResult> {
  const results: ReplayResult[] = [];
  for (const stage of plan.earlier) {
    const result = await replayUntilDamage(
      { ...log, ...stage, to: undefined, evidence: [], onEnd: undefined },
      undefined,
    );
    if (result.irreversibleHeight < result.blocks)
      log.warn(
        `warning: no certificate here covers blocks ${result.irreversibleHeight + 1} to ${result.blocks}, before a gap`,
      );
    results.push(result);
  }
  const last = await replayUntilDamage({ ...log, ...plan.last }, dir);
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

/** Replays one range of blocks. Throws Damaged, which names the last good block. */
export async function replayUntilDamage(log: OpenLog, dir: string | undefined): Promise<ReplayResult> {
  if ((log.base ?? log.start) === undefined && log.genesis.firstState !== undefined && !existsSync(log.firstState))
    throw new BackupError(`${log.firstState} is missing: this chain began with that state`);
  // Defer a read error until the preceding blocks are verified, so that the message can report the last good block.
  let damage: BackupError | undefined;
  const blocks = async function* (from: number): AsyncGenerator<LoadedBlock, void, undefined> {
    try {
      if (log.to !== undefined && log.to < from) return;
      for await (const read of log.blocks(from)) {
        yield read;
        if (read.block.header.height === log.to) return;
      }
    } catch (cause) {
      const error = toReadError(log.name, cause);
      if (!(error instanceof BackupError)) throw error;
      damage = error;
    }
  };
  const shortened = {
    ...log,
    blocks,
    onEnd: async (replay: ChainReplay) => (damage === undefined ? log.onEnd?.(replay) : undefined),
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
  const replayed = await log
    .withProgress((show) => replayLog(shortened, dir, show))
    .catch((error: unknown) => {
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
export class Damaged extends BackupError {
  /** Extra fields for the error output of `--json`. */
  readonly facts: object;

  constructor(why: string, lastGood: number, fault?: Fault) {
    super(
      lastGood < 1 ? why : `${why}\nThe last good block is ${lastGood}; with --to ${lastGood} the command ends there`,
    );
    this.facts = { ...(lastGood > 0 && { lastGood }), ...(fault && { fault }) };
  }
}

export function describeDamagedFiles(paths: readonly string[]): string[] {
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
