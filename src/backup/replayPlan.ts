/**
 * Chooses the starting state for replaying each block range of a backup. Functions throw BackupError or a system error.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { findRangeContaining, formatRanges, type HeightRange } from "../../chain/history/heightRanges.ts";
import type { Frontier } from "../../chain/history/merkle.ts";
import type { StoredSets } from "../../chain/storedRecords.ts";
import { checkGenesisState, FIRST_STATE_FILE, type OnStateRead } from "../directory/genesisStateFile.ts";
import type { LoadedBlock } from "../inspect/exportChain.ts";
import { type Check, listCheckIfRangeNonEmpty } from "../inspect/verificationReport.ts";
import {
  type Backup,
  BACKUP_FORMAT,
  BackupError,
  createDamageError,
  type ManifestEntry,
  findFileDamage,
  listBlockRanges,
  listSnapshots,
  MANIFEST_FILE,
  type BackupPart,
  readVerifiedFile,
} from "./backupFolder.ts";
import { readAuditedParts } from "./auditedParts.ts";
import { checkSnapshot } from "./backupSnapshot.ts";
import { extendFrontier, findBlockFile, readBlocks, readPageAt } from "./readBlockFiles.ts";
import type { ReplayableLog } from "./replayLog.ts";
import { checkSuspectFiles } from "./scrubFiles.ts";

/** The replay of one range of consecutive blocks. */
export interface ReplayStage extends Pick<ReplayableLog, "base" | "start" | "proven" | "trusted" | "audit"> {
  readonly blocks: (from: number) => AsyncIterable<LoadedBlock>;
}

export interface ReplayPlan {
  /** The block ranges before the backup's last gap, which are verified but not restored. */
  readonly earlier: readonly ReplayStage[];
  readonly last: ReplayStage;
  /** Checks already performed during planning. */
  readonly checks: readonly Check[];
  /** Errors for the damaged backup files that the replay does not use. */
  readonly damages: readonly BackupError[];
}

interface ReplayTarget extends Pick<ReplayableLog, "trusted"> {
  /** Height of the last block; default: all. */
  readonly to: number | undefined;
}

/** The folder in which a verification saves its progress, and the height of the saved checkpoint, if any. */
interface AuditLocation {
  readonly folder: string;
  readonly height: number | undefined;
}

/**
 * Plans a verification that executes each range of blocks from its oldest available state. It reads every file
 * that a restore needs for its state. An audit skips only older block files that it has checked before.
 */
export async function planVerification(
  backup: Backup,
  wanted: ReplayTarget,
  audit?: AuditLocation,
  onStateRead?: OnStateRead,
): Promise<ReplayPlan> {
  const { folder, manifest } = backup;
  const ranges = chooseRangesToReplay(backup, wanted);
  const audited = audit?.height ?? -1;
  const snapshots = listSnapshots(manifest);
  const restore = await planRestore(backup, { ...wanted, trusted: undefined }, false, onStateRead).catch(
    (error: unknown) => {
      if (error instanceof BackupError) return error;
      throw error;
    },
  );
  const restoredFrom = restore instanceof BackupError ? 0 : (restore.last.base?.height ?? 0);
  const skipped = [...snapshots.slice(0, -1), ...manifest.parts].filter(({ height }) => height <= audited);
  const known = audit && readAuditedParts(audit.folder);
  const isDue = ({ height, sha256 }: ManifestEntry): boolean => height >= restoredFrom || known?.has(sha256) !== true;
  const [intact, damages] = [[] as ManifestEntry[], await checkSuspectFiles(backup, skipped, isDue)];
  damages.push(...checkFirstState(backup, onStateRead));
  let producerSets: readonly StoredSets[] | undefined;
  for (const entry of snapshots.filter((each) => !skipped.includes(each))) {
    const file = join(folder, entry.file);
    try {
      const checked = await checkSnapshot(file, manifest.chainId, readVerifiedFile(folder, entry), onStateRead);
      if (checked.entry.id !== entry.id || checked.entry.height !== entry.height)
        throw createDamageError(file, `it is not the snapshot that ${MANIFEST_FILE} names`);
      ({ producerSets } = checked);
      intact.push(entry);
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      if (entry.height <= (wanted.to ?? Infinity)) damages.push(error);
    }
  }
  const checks: Check[] = [];
  const due = ranges.filter((range) => range.to > audited || range === ranges.at(-1));
  const stages = due.map((range): ReplayStage => {
    const within = intact.filter((entry) => isSnapshotInRange(range, entry));
    const base = startsFromGenesis(backup, range) ? undefined : within[0];
    for (const { height } of within) checks.push({ kind: "snapshot", from: height, to: height });
    const isAudited = range.from - 1 <= audited || range === ranges.at(-1);
    const stage = {
      ...makeReplayStage(backup, range, base),
      proven: within.at(-1),
      audit: isAudited ? audit?.folder : undefined,
    };
    if (startsFromGenesis(backup, range) || base?.height === range.from - 1) return stage;
    // Blocks after a gap need an intact snapshot, because nothing else proves their producer sets.
    if (producerSets === undefined || intact.every(({ height }) => height < range.from))
      throw damages[0] ?? createMissingStateError(backup, range);
    return { ...stage, start: { frontier: readFrontier(backup, range.from), producerSets } };
  });
  let { trusted } = wanted;
  if (trusted !== undefined && trusted.height < audited && findRangeContaining(ranges, audited) !== undefined)
    trusted = await advanceTrustedBlock(backup, trusted, audited);
  const last = { ...(stages.pop() as ReplayStage), trusted };
  if (restore instanceof BackupError && damages.length === 0) damages.push(restore);
  return { earlier: stages, last, checks, damages };
}

/**
 * Plans a restore from the newest snapshot, or from the oldest state if `executesAll` is set or receipts must be
 * regenerated.
 */
export async function planRestore(
  backup: Backup,
  wanted: ReplayTarget,
  executesAll: boolean,
  onStateRead?: OnStateRead,
): Promise<ReplayPlan> {
  const { folder, manifest } = backup;
  const range = chooseRangesToReplay(backup, wanted).at(-1) as HeightRange;
  const within = listSnapshots(manifest).filter((entry) => isSnapshotInRange(range, entry));
  const states = startsFromGenesis(backup, range) ? [undefined, ...within] : within;
  const oldest = states[0]?.height ?? 0;
  const lacking = manifest.parts.find(({ lacksReceipts }) => (lacksReceipts?.to ?? 0) > oldest)?.lacksReceipts;
  const prefersOldest = executesAll || (lacking !== undefined && lacking.from <= (states.at(-1)?.height ?? 0));
  const damages: BackupError[] = [];
  for (const base of prefersOldest ? states : states.toReversed()) {
    const damage = base && (await findFileDamage(folder, base, onStateRead));
    if (damage !== undefined) {
      damages.push(damage);
      continue;
    }
    const { trusted } = wanted;
    const isBelow = base !== undefined && trusted !== undefined && trusted.height < base.height;
    const checks = isBelow ? listCheckIfRangeNonEmpty("hashes", trusted.height + 1, base.height) : [];
    const last = {
      ...makeReplayStage(backup, range, base),
      trusted: isBelow ? await advanceTrustedBlock(backup, trusted, base.height) : trusted,
    };
    const earlier =
      executesAll && listBlockRanges(manifest).length > 1
        ? (await planVerification(backup, wanted, undefined, onStateRead)).earlier
        : [];
    // A snapshot has no block certificate. If no blocks follow it, replay its own block so the node can serve proofs.
    const isLast =
      base?.height === range.to && manifest.format === BACKUP_FORMAT && (await hasIntactBlockFile(backup, range.to));
    return {
      earlier,
      last: isLast ? { ...last, start: { frontier: readFrontier(backup, range.to) } } : last,
      checks,
      damages,
    };
  }
  throw new BackupError([...damages, createMissingStateError(backup, range)].map(({ message }) => message).join("\n"));
}

/** Checks the state with which the chain began. A restore copies that file even if it starts from a snapshot. */
function checkFirstState(backup: Backup, onRead: OnStateRead | undefined): BackupError[] {
  const { folder, manifest, genesis } = backup;
  const file = join(folder, FIRST_STATE_FILE);
  const isNeeded = existsSync(file) || listBlockRanges(manifest).some((range) => startsFromGenesis(backup, range));
  try {
    if (genesis.firstState !== undefined && isNeeded) checkGenesisState(file, genesis.firstState, onRead);
    return [];
  } catch {
    return [createDamageError(file, "it is missing, or is not the state that the genesis names")];
  }
}

async function hasIntactBlockFile(backup: Backup, height: number): Promise<boolean> {
  const part = findBlockFile(backup, height);
  return part !== undefined && (await findFileDamage(backup.folder, part)) === undefined;
}

function chooseRangesToReplay({ folder, manifest }: Backup, { to = Infinity, trusted }: ReplayTarget): HeightRange[] {
  const all = listBlockRanges(manifest);
  if (to < (all.at(-1) as HeightRange).to && findRangeContaining(all, to) === undefined && to !== manifest.base?.height)
    throw new BackupError(`--to ${to}: ${folder} has only blocks ${formatRanges(all)}`);
  const ranges = all.filter(({ from }) => from - 1 <= to).map((range) => ({ ...range, to: Math.min(range.to, to) }));
  const { from } = ranges.at(-1) as HeightRange;
  if (trusted !== undefined && trusted.height < from - 1)
    throw new BackupError(
      `the newest consecutive blocks begin after the trusted block ${trusted.height}; name one from ${from} on`,
    );
  return ranges;
}

function isSnapshotInRange({ from, to }: HeightRange, { height }: ManifestEntry): boolean {
  return from - 1 <= height && height <= to;
}

/** Whether a range is executed from the genesis. A backup that began with a snapshot may lack the chain's first state. */
function startsFromGenesis({ folder, manifest, genesis }: Backup, { from }: HeightRange): boolean {
  return (
    from === 1 &&
    (manifest.base === undefined || genesis.firstState === undefined || existsSync(join(folder, FIRST_STATE_FILE)))
  );
}

function makeReplayStage(backup: Backup, range: HeightRange, base: ManifestEntry | undefined): ReplayStage {
  const { folder } = backup;
  return {
    base: base && { height: base.height, file: join(folder, base.file), bytes: readVerifiedFile(folder, base) },
    trusted: undefined,
    async *blocks(from) {
      yield* readBlocks(backup, { from: Math.max(from, range.from), to: range.to });
      if (backup.damage !== undefined && range.to === listBlockRanges(backup.manifest).at(-1)?.to) throw backup.damage;
    },
  };
}

function readFrontier(backup: Backup, height: number): Frontier {
  const { frontier, entries } = readPageAt(backup.folder, findBlockFile(backup, height) as BackupPart, height);
  return extendFrontier({ frontier, entries: entries.slice(0, height - frontier.size) });
}

/** Verifies that the block at `height` descends from the trusted block, and returns it as the new trusted block. */
async function advanceTrustedBlock(
  backup: Backup,
  trusted: NonNullable<ReplayableLog["trusted"]>,
  height: number,
): Promise<ReplayableLog["trusted"]> {
  let { id } = trusted;
  for await (const { block } of readBlocks(backup, { from: trusted.height + 1, to: height })) {
    if (block.header.parent !== id) break;
    ({ id } = block);
    if (block.header.height === height) return { height, id };
  }
  throw new BackupError(`block ${trusted.height} of ${backup.folder} is not the trusted block`);
}

function createMissingStateError(backup: Backup, { from, to }: HeightRange): BackupError {
  const { folder, manifest } = backup;
  const earlier = listBlockRanges(manifest).findLast(
    (range) =>
      range.to < from &&
      (startsFromGenesis(backup, range) || (manifest.base && isSnapshotInRange(range, manifest.base))),
  );
  const otherwise = earlier === undefined ? "" : `, or restore the earlier blocks with --to ${earlier.to}`;
  const why = `${folder} lacks block ${from - 1}, and has no intact snapshot from there to block ${to}`;
  return new BackupError(`${why}; run cairn backup create with a node that has either${otherwise}`);
}
