/**
 * Runs and caches the migration that precedes the first transaction of a block, in steps.
 *
 * A migration depends only on the parent block, its state and the versions. So when a block is abandoned, the next
 * block with the same parent resumes the migration. Otherwise a migration that lasts longer than a BFT view would never
 * finish, because each leader would restart it.
 */
import type { Application, MigrationPlace } from "./application.ts";
import { keepsOutcomes } from "../outcomes/recordStore.ts";
import { BudgetedState, BudgetExceeded } from "./executionBudget.ts";
import type { ChainLimits } from "../genesis.ts";
import type { State } from "../state/state.ts";

/** Under rules 1 a migration has no budget, because no submitter controls it. */
const UNLIMITED_BUDGET = { executionOperations: Number.POSITIVE_INFINITY, executionBytes: Number.POSITIVE_INFINITY };

/**
 * Budget of a migration from rules 2 on, as a multiple of a transaction's. An endless migration would fill every node's
 * memory.
 */
const MIGRATION_BUDGET_FACTOR = 200;

/** Number of a cached migration's writes that are replayed in one step. */
const REPLAY_BATCH_ENTRIES = 5_000;

/** A cached migration that was interrupted, or whose block may still be abandoned. */
export interface CachedMigration {
  /** Cache key: the parent block's id and the versions. */
  readonly key: string;
  readonly height: number;
  /** Values that the migration has written so far; null for deleted keys. */
  readonly changes: ReadonlyMap<string, Uint8Array | null>;
  /** The remaining steps of the migration; undefined if it is finished. */
  readonly rest: Iterator<unknown> | undefined;
}

/** Caches the most recent migration. */
export class MigrationCache {
  #kept: CachedMigration | undefined;
  /** Progress and error of the newest migration. Only the node's status reads this. */
  progress: { readonly version: number; yields: number; error?: unknown } | undefined;

  /**
   * Removes and returns the cached migration with this key. The caller caches it again when the migration is
   * interrupted or done.
   */
  remove(key: string): CachedMigration | undefined {
    const kept = this.#kept;
    if (kept?.key !== key) return undefined;
    this.#kept = undefined;
    return kept;
  }
  put(work: CachedMigration): void {
    this.#kept = work;
  }
  /** Drops the cached migration if its block is at or below this irreversible height. */
  dropUpTo(height: number): void {
    if (this.#kept !== undefined && this.#kept.height <= height) this.#kept = undefined;
  }
}

/** Runs the application's migration step by step. Throws the application's exception, or BudgetExceeded. */
export function* runMigration(
  application: Application,
  state: State,
  { executionOperations, executionBytes }: ChainLimits,
  { version, rules }: { readonly version: number; readonly rules: number },
  place: MigrationPlace,
): Generator<undefined, void, void> {
  const budget =
    rules < 2
      ? UNLIMITED_BUDGET
      : {
          executionOperations: MIGRATION_BUDGET_FACTOR * executionOperations,
          executionBytes: MIGRATION_BUDGET_FACTOR * executionBytes,
        };
  const access = new BudgetedState(state, budget, false, keepsOutcomes(application, rules));
  const steps = application.prepare?.(access, version, rules, place);
  for (let count = 1; steps !== undefined && steps.next().done !== true; count++) {
    if (count > budget.executionOperations) throw new BudgetExceeded(`more than ${count - 1} steps`);
    yield;
  }
  // Check the budget again, because the application may have caught BudgetExceeded.
  if (access.exceeded !== undefined) throw new BudgetExceeded(access.exceeded);
}

/** Replays the writes of a cached migration. */
export function* replayMigration(state: State, { changes }: CachedMigration): Generator<undefined, void, void> {
  let count = 0;
  for (const [key, value] of changes) {
    if (value === null) state.delete(key);
    else state.put(key, value);
    if (++count % REPLAY_BATCH_ENTRIES === 0) yield;
  }
}
