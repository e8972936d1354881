/**
 * Runs all phases of a background migration in an upgrade trial, one batch of entries (piece) at a time. Each
 * collection scan has a CPU and memory budget. Once half is used, the cursor skips ahead between batches, so that the
 * rest of a large collection is sampled evenly.
 */
import { findCallByKey } from "../../../chain/execution/schedule.ts";
import type { BackgroundTrial } from "../../api/upgrade.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { formatErrorWithLocation } from "../../application/faultMessages.ts";
import {
  isScanUnfinished,
  MIGRATION_CALL,
  type MigrationProgress,
  type CollectionScan,
  readMigrationProgress,
} from "../../application/upgrading/migrationRecord.ts";
import type { TrialState, KeySurvey } from "./trialState.ts";
import type { TrialChain } from "./trialChain.ts";

/** Limits on CPU time (ms) and on the memory for written entries (bytes). */
interface Budget {
  readonly ms: number;
  readonly bytes: number;
}

/** Total budget of a migration's `building` phase, divided equally among its collection scans. */
const BUDGET: Budget = { ms: 3_000, bytes: 24 * 2 ** 20 };
/** Factor by which elapsed time may exceed the CPU budget on a busy machine. */
const BUSY_MACHINE_FACTOR = 2;
/**
 * Share of the budget for each kind of scan. Conversions and key prefix scans (sweeps) get less, since they find few
 * faults and run mainly to be timed.
 */
const BUDGET_SHARES = { building: 1, converting: 0.3, sweep: 0.05 } as const;
/** Memory overhead of each written key, bytes. */
const KEY_OVERHEAD_BYTES = 200;
/**
 * Number of migration batches to run without sampling after an exception. A batch stops before the entry that throws,
 * and the cursor reaches that entry within this many batches.
 */
const APPROACH_PIECES = 12;
/**
 * Estimated ratio of a migration's duration on an idle chain to its duration in the trial. The chain is slower because
 * the other producers execute each block after the leader.
 */
const CHAIN_SLOWDOWN_FACTOR = 3;

/** A scan of a collection (pass) or of a key prefix (sweep), with the time and memory that the trial spent on it. */
interface MigrationScan {
  readonly survey: KeySurvey;
  readonly budget: Budget;
  readonly isBeforeSwitch: boolean;
  /** The scanned collection; undefined for a sweep. */
  readonly collection: string | undefined;
  /** Whether the scan only repeats what the phase `building` of this trial has rehearsed. */
  readonly isRehearsed: boolean;
  rows: number;
  ms: number;
  elapsedMs: number;
  bytes: number;
  approaches: number;
  isSampled: boolean;
}

export class BackgroundMigrationTrial {
  readonly #copy: TrialState;
  readonly #chain: TrialChain;
  readonly #budget: Budget;
  readonly #walks = new Map<string, MigrationScan>();
  /**
   * The migration that has failed on the real chain, if any. The trial's sampling never skips the entry at which it
   * failed.
   */
  readonly #failedMigration: MigrationProgress | undefined;
  /** Collections in which sampling skipped entries during the conversion. */
  readonly #sampledCollections = new Set<string>();

  constructor(copy: TrialState, chain: TrialChain, budget = BUDGET) {
    this.#copy = copy;
    this.#chain = chain;
    this.#budget = budget;
    const before = readMigrationProgress(copy.stored);
    this.#failedMigration = before?.failure && before;
  }

  /** Runs the migration to its end. @returns why it has failed, or undefined on success */
  run(): string | undefined {
    const { state } = this.#copy;
    for (let record = readMigrationProgress(state); record !== undefined; record = readMigrationProgress(state)) {
      if (record.failure !== undefined) {
        const { thrown } = this.#chain;
        return `${record.failure.message}; ${thrown === undefined ? record.failure.code : formatErrorWithLocation(thrown)}`;
      }
      if (findCallByKey(state, MIGRATION_CALL.key) === undefined) return "this code does not continue it";
      this.#runMigrationBatch(record);
    }
    return undefined;
  }

  summarize(): BackgroundTrial {
    const walks = [...this.#walks.values()];
    const estimateMs = (some: readonly MigrationScan[]): number =>
      Math.ceil(CHAIN_SLOWDOWN_FACTOR * some.reduce((sum, walk) => sum + walk.ms / (computeCoverage(walk) || 1), 0));
    const collections = new Map<string, BackgroundTrial["collections"][number]>();
    for (const { collection: name, isRehearsed, survey, rows, isSampled } of walks) {
      if (name === undefined || isRehearsed) continue;
      // An entry is tried only by all scans together, so the scan that has skipped the most entries counts.
      const known = collections.get(name) ?? { entries: 0, tried: 0 };
      const entries = Math.max(known.entries, survey.count);
      const skipped = Math.max(known.entries - known.tried, isSampled ? survey.count - rows : 0);
      collections.set(name, { name, entries, tried: entries - skipped });
    }
    return {
      switchMs: estimateMs(walks.filter(({ isBeforeSwitch }) => isBeforeSwitch)),
      totalMs: estimateMs(walks),
      counted: walks.every(({ survey }) => survey.isComplete),
      collections: [...collections.values()],
    };
  }

  #runMigrationBatch(before: MigrationProgress): void {
    // Creates the scan records of all unfinished collections first, because one migration batch may finish a small
    // collection and start the next.
    for (const pass of before.passes.filter(isScanUnfinished)) this.#findScan(before, pass);
    const walk = this.#findScan(before);
    const [began, usedMs] = [performance.now(), readThreadCpuMs()];
    const written = this.#chain.runNextScheduledCall();
    walk.ms += readThreadCpuMs() - usedMs;
    walk.elapsedMs += performance.now() - began;
    for (const [key, value] of written) walk.bytes += KEY_OVERHEAD_BYTES + key.length + (value?.length ?? 0);
    const after = readMigrationProgress(this.#copy.state);
    if (after === undefined) return;
    // Hide the sampled collections, so that the next version does not read skipped entries that are still in the old
    // format.
    if (after.version !== before.version)
      for (const collection of this.#sampledCollections) this.#copy.hideStoredKeys(toCollectionPrefix(collection));
    if (after.failure !== undefined || toScanKey(after) !== toScanKey(before)) return;
    walk.rows += walk.collection === undefined ? written.size : after.entries - before.entries;
    if (this.#chain.thrown === undefined || walk.approaches++ >= APPROACH_PIECES) this.#skipAhead(after, walk);
  }

  #skipAhead(record: MigrationProgress, walk: MigrationScan): void {
    const ms = Math.max(walk.ms, walk.elapsedMs / BUSY_MACHINE_FACTOR);
    const used = Math.max(ms / walk.budget.ms, walk.bytes / walk.budget.bytes);
    const [pass, sweep] = [record.passes.find(isScanUnfinished), record.sweeps[0]];
    if (pass !== undefined) {
      const cursor = this.#chooseSkipTargetKey(pass, walk.survey, 2 * used - 1);
      if (cursor <= pass.cursor) return;
      pass.cursor = cursor;
      if (record.phase === "converting") this.#sampledCollections.add(pass.collection);
    } else if (sweep?.start !== undefined && used >= 1) this.#copy.hideStoredKeys(sweep.prefix);
    else return;
    walk.isSampled = true;
    this.#copy.setMigrationProgress(record);
  }

  /**
   * Chooses the key to which sampling moves the cursor.
   * @param share fraction of the collection that should be behind the cursor
   */
  #chooseSkipTargetKey({ collection, cursor, last }: CollectionScan, { landmarks }: KeySurvey, share: number): string {
    const wanted = share >= 1 ? last : (landmarks[Math.floor(share * landmarks.length)] ?? "");
    const stop = this.#failedMigration?.collection === collection ? (this.#failedMigration.cursor ?? "") : "";
    return cursor <= stop && stop < wanted ? stop : wanted;
  }

  #findScan(record: MigrationProgress, pass = record.passes.find(isScanUnfinished)): MigrationScan {
    const name = toScanKey(record, pass);
    const known = this.#walks.get(name);
    if (known !== undefined) return known;
    const { phase, passes, sweeps, version, target } = record;
    const prefix = pass ? toCollectionPrefix(pass.collection) : sweeps[0]?.prefix;
    // Counts keys from the cursor on only if the real chain has already begun this conversion; otherwise counts the
    // whole collection.
    const onChain = readMigrationProgress(this.#copy.stored);
    const isBegun = onChain?.phase === "converting" && onChain.version === version;
    const after = isBegun ? pass?.cursor : undefined;
    const survey =
      prefix === undefined
        ? { count: 0, landmarks: [], isComplete: true }
        : this.#copy.countAndSampleKeys(prefix, after);
    const share = pass ? BUDGET_SHARES[phase] / passes.length : BUDGET_SHARES.sweep;
    const walk: MigrationScan = {
      survey,
      budget: { ms: share * this.#budget.ms, bytes: share * this.#budget.bytes },
      isBeforeSwitch: phase === "building" || version < target,
      collection: pass?.collection,
      isRehearsed: phase === "converting" && record.rehearses === true && !isBegun,
      rows: 0,
      ms: 0,
      elapsedMs: 0,
      bytes: 0,
      approaches: 0,
      isSampled: pass !== undefined && this.#sampledCollections.has(pass.collection),
    };
    this.#walks.set(name, walk);
    return walk;
  }
}

/**
 * Returns this thread's CPU time, ms. Falls back to elapsed time on early releases of Node.js 22, which lack
 * `threadCpuUsage`.
 */
function readThreadCpuMs(): number {
  const usage = (process as { threadCpuUsage?: () => NodeJS.CpuUsage }).threadCpuUsage?.();
  return usage === undefined ? performance.now() : (usage.user + usage.system) / 1_000;
}

function toScanKey(
  { version, phase, passes, sweeps }: MigrationProgress,
  pass = passes.find(isScanUnfinished),
): string {
  return JSON.stringify([version, phase, pass ? [pass.collection, pass.shadow] : sweeps[0]?.prefix]);
}

/** Computes the fraction of a scan that the trial has executed. */
function computeCoverage({ isSampled, rows, survey }: MigrationScan): number {
  return isSampled ? Math.min(1, rows / survey.count) : 1;
}
