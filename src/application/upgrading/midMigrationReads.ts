/**
 * Helpers for tools that display stored state without running application code, while a migration rewrites the entries.
 */
import type { StateAccess, StateView } from "../../../chain/execution/application.ts";
import { ConvertingPhaseState } from "./convertingPhase.ts";
import { isEntryAwaitingRewrite, readMigrationProgress } from "./migrationRecord.ts";

type Readable = Pick<StateView, "get">;

/**
 * Returns a state view that shows rebuilt indexes under their final keys, even while they have a temporary prefix.
 * Entries are not converted.
 */
export function createActiveIndexView(state: StateView): StateView {
  const migration = readMigrationProgress(state);
  if (migration?.phase !== "converting") return state;
  return new ConvertingPhaseState(state as StateAccess, { ...migration, passes: [] }, new Map());
}

/** Returns a predicate that tests whether the entry at a state key still has the old application version's format. */
export function createOldFormatPredicate(state: Readable): (key: string) => boolean {
  const migration = readMigrationProgress(state);
  if (migration === undefined) return () => false;
  return (key) => {
    const collection = key.slice(0, key.indexOf("\0"));
    return (
      migration.converted.includes(collection) &&
      isEntryAwaitingRewrite(state, migration, collection, key.slice(collection.length + 1))
    );
  };
}
