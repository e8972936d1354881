/** Brings a state to the version that the chain names, one upgrade after the other, in the background if it is large. */
import {
  type ExecutionContext,
  type MigrationPlace,
  type StateAccess,
  type StateView,
} from "../../../chain/execution/application.ts";
import { Piece, schedulePiece } from "../jobs/pieces.ts";
import { byteLength, parseValue } from "../shortcuts.ts";
import { type Changes, listChanges } from "./changes.ts";
import { abandonBuilding, advanceMigration, beginBuilding, type Goal, openPhase, type Plan } from "./phases.ts";
import {
  MIGRATION_CALL,
  MIGRATION_KEY,
  MIGRATION_MISSING,
  type MigrationRecord,
  readMigration,
  readStateVersion,
  refuseCode,
} from "./progress.ts";
import { migrateInOneStep, type Steps, type Upgrade } from "./upgrade.ts";
import { type Portion, saveRecord } from "./walks.ts";

/** Most entries, and bytes of their values, that are migrated in the upgrade's block. Results depend on them. */
const SMALL = { entries: 500, bytes: 1024 * 1024 } as const;
/** Number of rows that a step of the upgrade's block reads. */
const PAGE = 8;

export class Migrator {
  /** The state of the last {@link open}. It is always the same object, so the runtime's image can hold collections for it. */
  readonly state: StateAccess = {
    get: (key) => this.#opened.get(key),
    range: (start, end, limit, reverse) => this.#opened.range(start, end, limit, reverse),
    put: (key, value) => this.#opened.put(key, value),
    delete: (key) => this.#opened.delete(key),
  };
  #opened!: StateAccess;
  readonly #upgrades: readonly Upgrade[];
  readonly #plans = new Map<Upgrade, Plan>();

  /** @param upgrades oldest first */
  constructor(upgrades: readonly Upgrade[]) {
    this.#upgrades = upgrades;
    for (const newest of upgrades.slice(-1)) this.#plan(newest);
  }

  /** Points {@link state} at a state with an unfinished migration. @returns the version that serves */
  open(state: StateView, stored: Uint8Array): number {
    const record = parseValue<MigrationRecord>(stored);
    const plan = this.#findPlan(record);
    this.#opened = plan ? openPhase(state as StateAccess, record, plan.changes) : (state as StateAccess);
    return record.phase === "building" ? record.from : record.version;
  }

  /** Returns the migration steps that run before a block's first transaction; undefined if there are none. */
  prepare(state: StateAccess, target: number, rules: number, place: MigrationPlace): Steps | undefined {
    const stored = state.get(MIGRATION_KEY);
    const record = stored && parseValue<MigrationRecord>(stored);
    const goal = { target, code: place.code };
    // A migration also resumes with an unchanged goal, if code that could not continue it has been replaced again.
    const hasWork = record
      ? adoptGoal(record, goal) || readMigration(state)?.failure?.code === MIGRATION_MISSING
      : readStateVersion(state) < target;
    return hasWork ? this.#prepare(state, record, goal, rules, place) : undefined;
  }

  *#prepare(
    state: StateAccess,
    record: MigrationRecord | undefined,
    goal: Goal,
    rules: number,
    place: MigrationPlace,
  ): Steps {
    const pending = this.#listPending(state, goal);
    const findScheduler = (rest: readonly Upgrade[]) => (rest.every(isGradual) ? place.scheduler : undefined);
    if (record !== undefined) {
      const plan = this.#findPlan(record);
      const scheduler = findScheduler(pending);
      if (scheduler !== undefined) {
        saveRecord(state, record);
        return schedulePiece(scheduler, MIGRATION_CALL);
      }
      while (!advanceMigration(state, record, plan, new Step(), place)) yield;
      state.delete(MIGRATION_KEY);
      place.scheduler?.cancel(MIGRATION_CALL.key);
    }
    for (const [index, upgrade] of pending.entries()) {
      const scheduler = findScheduler(pending.slice(index));
      if (scheduler !== undefined && !isSmall(state, this.#plan(upgrade).changes)) {
        saveRecord(state, beginBuilding(state, this.#plan(upgrade), goal));
        return schedulePiece(scheduler, MIGRATION_CALL);
      }
      yield* migrateInOneStep(upgrade, state, rules, place);
    }
  }

  /**
   * Whether the next block may begin a migration in the background. This reads few entries, so it may give a false
   * positive.
   */
  mayBeginBuilding(state: StateView, target: number): boolean {
    const pending = this.#listPending(state, { target });
    return pending.every(isGradual) && pending.some((each) => !isSmall(state, this.#plan(each).changes, PAGE));
  }

  runPiece(state: StateAccess, stored: Uint8Array, context: ExecutionContext): void {
    const { height, time, scheduler } = context;
    const piece = new Piece(context, MIGRATION_CALL);
    const goal = { target: context.version, code: context.producers.code };
    const record = parseValue<MigrationRecord>(stored);
    // Code whose own upgrade has failed is in force all the same.
    adoptGoal(record, goal);
    if (!advanceMigration(state, record, this.#findPlan(record), piece, { height, time, scheduler }))
      return saveRecord(state, record);
    const [next] = this.#listPending(state, goal);
    if (next === undefined) {
      state.delete(MIGRATION_KEY);
      return piece.end();
    }
    if (!isGradual(next)) refuseCode(`version ${next.version} has a generator, so propose it anew`);
    saveRecord(state, beginBuilding(state, this.#plan(next), goal));
  }

  #listPending(state: StateView, { target }: Goal): Upgrade[] {
    const present = readStateVersion(state);
    return this.#upgrades.filter(({ version }) => version > present && version <= target);
  }

  /** Finds a migration's plan; undefined if building is abandoned. Throws if this code lacks a needed converter. */
  #findPlan(record: MigrationRecord): Plan | undefined {
    const upgrade = this.#upgrades.findLast((each) => each.version === record.version);
    const plan = upgrade && !record.isAbandoned ? this.#plan(upgrade) : undefined;
    if (record.phase === "building" || (plan && canConvert(plan.changes, record))) return plan;
    return refuseCode(
      `the entries are being converted to version ${record.version}: propose code that has its migration`,
    );
  }

  #plan(upgrade: Upgrade): Plan {
    let plan = this.#plans.get(upgrade);
    if (plan === undefined) this.#plans.set(upgrade, (plan = { upgrade, changes: listChanges(upgrade) }));
    return plan;
  }
}

function isGradual({ converters }: Upgrade): boolean {
  return converters !== undefined;
}

function canConvert(changes: Changes, { passes, converted }: MigrationRecord): boolean {
  return passes.every(({ collection }) => {
    const change = changes.get(collection);
    return change !== undefined && (change.convert !== undefined) === converted.includes(collection);
  });
}

/**
 * Sets the target version and code of a migration. Building restarts, because other code may index differently.
 * @returns whether the goal is new
 */
function adoptGoal(record: MigrationRecord, goal: Goal): boolean {
  if (record.target === goal.target && record.code === goal.code) return false;
  Object.assign(record, goal);
  if (record.phase === "building") abandonBuilding(record);
  return true;
}

function isSmall(state: StateView, changes: Changes, entriesMax: number = SMALL.entries): boolean {
  let [entries, bytes] = [0, 0];
  for (const { prefix } of changes.values()) {
    const readPage = (start: string) => state.range(start, `${prefix}\xff`, PAGE);
    for (let rows = readPage(prefix); rows.length > 0; rows = readPage(`${rows.at(-1)?.key}\0`)) {
      entries += rows.length;
      for (const { value } of rows) bytes += byteLength(value);
      if (entries > entriesMax || bytes > SMALL.bytes) return false;
    }
  }
  return true;
}

/** One step of a migration within the upgrade's block, which reads one page of rows. */
class Step implements Portion {
  isFull = false;

  admit(): boolean {
    return !this.isFull;
  }

  *rows(state: StateView, start: string, end: string): ReturnType<Portion["rows"]> {
    const rows = state.range(start, end, PAGE);
    this.isFull = rows.length === PAGE;
    yield* rows;
  }
}
