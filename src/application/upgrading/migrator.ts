/**
 * Migrates the state to the chain's application version, one upgrade at a time. Large states migrate in the background.
 */
import {
  type ExecutionContext,
  type MigrationPlace,
  type StateAccess,
  type StateView,
} from "../../../chain/execution/application.ts";
import { REHEARSAL_RULES } from "../../../chain/versions.ts";
import { Piece, schedulePiece } from "../jobs/pieces.ts";
import { byteLength, parseValue } from "../shortcuts.ts";
import { type CollectionChanges, listCollectionChanges } from "./collectionChanges.ts";
import {
  abandonIndexBuildPhase,
  advanceMigration,
  beginIndexBuildPhase,
  type MigrationTarget,
  openPhaseState,
  type MigrationPlan,
} from "./migrationPhases.ts";
import {
  isScanUnfinished,
  MIGRATION_CALL,
  MIGRATION_KEY,
  MIGRATION_MISSING,
  type MigrationRecord,
  readMigrationProgress,
  readStateVersion,
  failIncompatibleCode,
} from "./migrationRecord.ts";
import { migrateInOneStep, type MigrationSteps, type Upgrade } from "./upgrade.ts";
import { type WorkBudget, saveMigrationRecord } from "./migrationScans.ts";

/**
 * Maximum entries and value bytes to migrate within the upgrade's block, not in the background. Affects block results.
 */
const INLINE_MIGRATION_LIMITS = { entries: 500, bytes: 1024 * 1024 } as const;
/** Rows read per step when a migration runs within the upgrade's block. */
const PAGE_SIZE = 8;

export class Migrator {
  /**
   * Delegates to the state passed to the last {@link open}. This object never changes, so collections bound to it can
   * be part of the runtime's memory snapshot.
   */
  readonly state: StateAccess = {
    get: (key) => this.#opened.get(key),
    range: (start, end, limit, reverse) => this.#opened.range(start, end, limit, reverse),
    put: (key, value) => this.#opened.put(key, value),
    delete: (key) => this.#opened.delete(key),
  };
  #opened!: StateAccess;
  readonly #upgrades: readonly Upgrade[];
  readonly #plans = new Map<Upgrade, MigrationPlan>();

  /** @param upgrades oldest first */
  constructor(upgrades: readonly Upgrade[]) {
    this.#upgrades = upgrades;
    for (const newest of upgrades.slice(-1)) this.#getPlan(newest);
  }

  /**
   * Points {@link state} at a state with an unfinished migration.
   * @returns the application version that currently handles operations and queries
   */
  open(state: StateView, stored: Uint8Array): number {
    const record = parseValue<MigrationRecord>(stored);
    const plan = this.#findPlan(record);
    this.#opened = plan ? openPhaseState(state as StateAccess, record, plan.changes) : (state as StateAccess);
    return record.phase === "building" ? record.from : record.version;
  }

  /** Returns the migration steps that run before a block's first transaction; undefined if there are none. */
  prepare(state: StateAccess, target: number, rules: number, place: MigrationPlace): MigrationSteps | undefined {
    const stored = state.get(MIGRATION_KEY);
    const record = stored && parseValue<MigrationRecord>(stored);
    const goal = { target, code: place.code };
    // Resume the migration if its target has changed, or if it failed because the active code lacked the converter.
    const hasWork = record
      ? setMigrationTarget(record, goal) || readMigrationProgress(state)?.failure?.code === MIGRATION_MISSING
      : readStateVersion(state) < target;
    return hasWork ? this.#runMigrationSteps(state, record, goal, rules, place) : undefined;
  }

  *#runMigrationSteps(
    state: StateAccess,
    record: MigrationRecord | undefined,
    goal: MigrationTarget,
    rules: number,
    place: MigrationPlace,
  ): MigrationSteps {
    const pending = this.#listPendingUpgrades(state, goal);
    const findScheduler = (rest: readonly Upgrade[]) =>
      rest.every(canMigrateInBackground) ? place.scheduler : undefined;
    if (record !== undefined) {
      const plan = this.#findPlan(record);
      const scheduler = findScheduler(pending);
      if (scheduler !== undefined) {
        if (plan && rules >= REHEARSAL_RULES) rewriteEntryOverBudget(state, record, plan);
        saveMigrationRecord(state, record);
        return schedulePiece(scheduler, MIGRATION_CALL);
      }
      while (!advanceMigration(state, record, plan, new InlineMigrationStep(), place)) yield;
      state.delete(MIGRATION_KEY);
      place.scheduler?.cancel(MIGRATION_CALL.key);
    }
    for (const [index, upgrade] of pending.entries()) {
      const scheduler = findScheduler(pending.slice(index));
      if (scheduler !== undefined && !fitsInlineMigration(state, this.#getPlan(upgrade).changes, rules)) {
        saveMigrationRecord(state, beginIndexBuildPhase(state, this.#getPlan(upgrade), goal, rules));
        return schedulePiece(scheduler, MIGRATION_CALL);
      }
      yield* migrateInOneStep(upgrade, state, rules, place);
    }
  }

  /**
   * Whether the next block may start a background migration. Reads only a few entries, so false positives are possible.
   */
  mayBeginBuilding(state: StateView, target: number): boolean {
    const pending = this.#listPendingUpgrades(state, { target });
    return (
      pending.every(canMigrateInBackground) &&
      pending.some((each) => !fitsInlineMigration(state, this.#getPlan(each).changes, REHEARSAL_RULES, PAGE_SIZE))
    );
  }

  runPiece(state: StateAccess, stored: Uint8Array, context: ExecutionContext): void {
    const { height, time, scheduler } = context;
    const piece = new Piece(context, MIGRATION_CALL);
    const goal = { target: context.version, code: context.producers.code };
    const record = parseValue<MigrationRecord>(stored);
    // Update the migration's target here too, because newly approved code takes effect even if its own upgrade step
    // failed.
    setMigrationTarget(record, goal);
    if (!advanceMigration(state, record, this.#findPlan(record), piece, { height, time, scheduler }))
      return saveMigrationRecord(state, record);
    const [next] = this.#listPendingUpgrades(state, goal);
    if (next === undefined) {
      state.delete(MIGRATION_KEY);
      return piece.end();
    }
    if (!canMigrateInBackground(next))
      failIncompatibleCode(`version ${next.version} has a generator, so propose it anew`);
    saveMigrationRecord(state, beginIndexBuildPhase(state, this.#getPlan(next), goal, context.rules));
  }

  #listPendingUpgrades(state: StateView, { target }: MigrationTarget): Upgrade[] {
    const present = readStateVersion(state);
    return this.#upgrades.filter(({ version }) => version > present && version <= target);
  }

  /**
   * Returns a migration's plan; undefined if its partly built indexes are being discarded. Throws if the code lacks a
   * needed converter.
   */
  #findPlan(record: MigrationRecord): MigrationPlan | undefined {
    const upgrade = this.#upgrades.findLast((each) => each.version === record.version);
    const plan = upgrade && !record.isAbandoned ? this.#getPlan(upgrade) : undefined;
    if (record.phase === "building" || (plan && hasRequiredConverters(plan.changes, record))) return plan;
    return failIncompatibleCode(
      `the entries are being converted to version ${record.version}: propose code that has its migration`,
    );
  }

  #getPlan(upgrade: Upgrade): MigrationPlan {
    let plan = this.#plans.get(upgrade);
    if (plan === undefined) this.#plans.set(upgrade, (plan = { upgrade, changes: listCollectionChanges(upgrade) }));
    return plan;
  }
}

function canMigrateInBackground({ converters }: Upgrade): boolean {
  return converters !== undefined;
}

function hasRequiredConverters(changes: CollectionChanges, { passes, converted }: MigrationRecord): boolean {
  return passes.every(({ collection }) => {
    const change = changes.get(collection);
    return change !== undefined && (change.convert !== undefined) === converted.includes(collection);
  });
}

/**
 * Sets a migration's target version and code hash. A change restarts index building, because other code may index
 * differently.
 * @returns whether the target changed
 */
function setMigrationTarget(record: MigrationRecord, goal: MigrationTarget): boolean {
  if (record.target === goal.target && record.code === goal.code) return false;
  Object.assign(record, goal);
  if (record.phase === "building") abandonIndexBuildPhase(record);
  return true;
}

/**
 * Rewrites the entry at which a migration has exceeded a transaction's budget after the switch, as it can without a
 * rehearsal. Only the block in which new code begins has a larger budget.
 */
function rewriteEntryOverBudget(state: StateAccess, record: MigrationRecord, { changes }: MigrationPlan): void {
  const pass = record.phase === "converting" && record.passes.find(isScanUnfinished);
  if (pass && readMigrationProgress(state)?.failure?.code === "BUDGET_EXCEEDED")
    openPhaseState(state, record, changes).advance(pass, new InlineMigrationStep(1));
}

function fitsInlineMigration(
  state: StateView,
  changes: CollectionChanges,
  rules: number,
  entriesMax: number = INLINE_MIGRATION_LIMITS.entries,
): boolean {
  // A whole page of large values can exceed the memory, and would then fail every upgrade.
  const pageSize = rules >= REHEARSAL_RULES ? 1 : PAGE_SIZE;
  let [entries, bytes] = [0, 0];
  for (const { prefix } of changes.values()) {
    const readPage = (start: string) => state.range(start, `${prefix}\xff`, pageSize);
    for (let rows = readPage(prefix); rows.length > 0; rows = readPage(`${rows.at(-1)?.key}\0`)) {
      entries += rows.length;
      for (const { value } of rows) bytes += byteLength(value);
      if (entries > entriesMax || bytes > INLINE_MIGRATION_LIMITS.bytes) return false;
    }
  }
  return true;
}

/** The work budget for one step of a migration that runs entirely within the upgrade's block: one page of rows. */
class InlineMigrationStep implements WorkBudget {
  isFull = false;
  readonly #pageSize: number;

  constructor(pageSize = PAGE_SIZE) {
    this.#pageSize = pageSize;
  }

  admit(): boolean {
    return !this.isFull;
  }

  *rows(state: StateView, start: string, end: string): ReturnType<WorkBudget["rows"]> {
    const rows = state.range(start, end, this.#pageSize);
    this.isFull = rows.length === this.#pageSize;
    yield* rows;
  }
}
