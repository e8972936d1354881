/**
 * The work of an application before the first transaction of a block, such as the migration to a new version, in steps.
 *
 * It depends only on the parent and its state, and on the versions. So when the block is given up, the next one with the
 * same parent goes on where it stopped. Otherwise a migration that lasts longer than a view of BFT would never end: each
 * leader would begin it anew.
 */
import type { Application, MigrationPlace } from "./application.ts";
import { BudgetedState, BudgetExceeded } from "./executionBudget.ts";
import type { ChainLimits } from "../genesis.ts";
import type { State } from "../state/state.ts";

/** Budget by the first rules: none, because no submitter controls this work. */
const UNLIMITED = { executionOperations: Number.POSITIVE_INFINITY, executionBytes: Number.POSITIVE_INFINITY };

/**
 * Budgets of transactions that a migration may use together, from version 2 of the rules on. One that goes on for ever would
 * fill the memory of every node.
 */
const MIGRATION_BUDGETS = 200;

/** Entries that are written again in one step. */
const REPEATED_ENTRIES = 5_000;

/** Work that was interrupted, or that was done for a block which may be given up. */
export interface KeptPreparation {
  /** The parent and the versions on which it depends. */
  readonly key: string;
  readonly height: number;
  /** Values that the work has written so far; null for deleted keys. */
  readonly changes: ReadonlyMap<string, Uint8Array | null>;
  /** Steps that are left; undefined: none. */
  readonly rest: Iterator<unknown> | undefined;
}

/** Keeps the last such work. */
export class Preparations {
  #kept: KeptPreparation | undefined;
  /** How far the newest work has come, and what it threw. Only the node's status reads this. */
  progress: { readonly version: number; yields: number; error?: unknown } | undefined;

  /** Gives the work to a block, which keeps it again when it is interrupted or done. */
  take(key: string): KeptPreparation | undefined {
    const kept = this.#kept;
    if (kept?.key !== key) return undefined;
    this.#kept = undefined;
    return kept;
  }
  keep(work: KeptPreparation): void {
    this.#kept = work;
  }
  /** Frees the memory of work for a block up to this height, which nobody can give up any more. */
  forget(height: number): void {
    if (this.#kept !== undefined && this.#kept.height <= height) this.#kept = undefined;
  }
}

/** Lets the application work. Throws what it throws, or BudgetExceeded. */
export function* prepareInSteps(
  application: Application,
  state: State,
  { executionOperations, executionBytes }: ChainLimits,
  { version, rules }: { readonly version: number; readonly rules: number },
  place: MigrationPlace,
): Generator<undefined, void, void> {
  const budget =
    rules < 2
      ? UNLIMITED
      : {
          executionOperations: MIGRATION_BUDGETS * executionOperations,
          executionBytes: MIGRATION_BUDGETS * executionBytes,
        };
  const access = new BudgetedState(state, budget);
  const steps = application.prepare?.(access, version, rules, place);
  for (let count = 1; steps !== undefined && steps.next().done !== true; count++) {
    if (count > budget.executionOperations) throw new BudgetExceeded(`more than ${count - 1} steps`);
    yield;
  }
  // The application may have caught the exception.
  if (access.exceeded !== undefined) throw new BudgetExceeded(access.exceeded);
}

/** Writes again what earlier work has written. */
export function* repeat(state: State, { changes }: KeptPreparation): Generator<undefined, void, void> {
  let count = 0;
  for (const [key, value] of changes) {
    if (value === null) state.delete(key);
    else state.put(key, value);
    if (++count % REPEATED_ENTRIES === 0) yield;
  }
}
