/**
 * Helpers for tools that display stored state without running application code, while a migration rewrites the entries.
 */
import type { StateAccess, StateView } from "../../../chain/execution/application.ts";
import { ConvertingState } from "./convertingPhase.ts";
import { awaitsRewrite, isUnfinished, readMigration } from "./progress.ts";

type Readable = Pick<StateView, "get">;

/** Whether the migration is still rewriting entries, so that old and new storage formats coexist. */
export function hasMixedForms(state: Readable): boolean {
  const migration = readMigration(state);
  return migration?.phase === "converting" && migration.passes.some(isUnfinished);
}

/**
 * Returns a state view that shows rebuilt indexes under their final keys, even while they have a temporary prefix.
 * Entries are not converted.
 */
export function createIndexView(state: StateView): StateView {
  const migration = readMigration(state);
  if (migration?.phase !== "converting") return state;
  return new ConvertingState(state as StateAccess, { ...migration, passes: [] }, new Map());
}

/** Returns a predicate that tests whether the entry at a state key still has the old application version's format. */
export function createOldFormPredicate(state: Readable): (key: string) => boolean {
  const migration = readMigration(state);
  if (migration === undefined) return () => false;
  return (key) => {
    const collection = key.slice(0, key.indexOf("\0"));
    return (
      migration.converted.includes(collection) &&
      awaitsRewrite(state, migration, collection, key.slice(collection.length + 1))
    );
  };
}
