/** Helps readers that show stored bytes without running application code, while a migration rewrites the entries. */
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
 * Returns a view with the active version's indexes, even if still under a temporary prefix. Entries are not converted.
 */
export function createIndexView(state: StateView): StateView {
  const migration = readMigration(state);
  if (migration?.phase !== "converting") return state;
  return new ConvertingState(state as StateAccess, { ...migration, passes: [] }, new Map());
}

/** Makes a function that tells whether the entry under a key of the state still has the earlier version's form. */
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
