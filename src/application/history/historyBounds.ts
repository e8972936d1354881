/**
 * A history answers by today's keys, so it cannot answer for a time when its entries had other keys or were in another
 * collection. An upgrade records such a break in the history's bounds, and reads beyond them fail.
 */
import { utf8 } from "../../../base/bytes.ts";
import type { MigrationPlace, StateAccess } from "../../../chain/execution/application.ts";
import { listKeyNames, type Parts } from "../parts.ts";
import { library } from "../libraryMode.ts";
import { listVersionedCollections } from "./declarations.ts";
import { type HistoryBounds, readHistoryStart, toHistoryStartKey } from "./entryVersions.ts";

interface VersionChange {
  readonly version: number;
  readonly before: Parts;
  readonly parts: Parts;
}

/**
 * Ends the histories of the collections that an upgrade removes, and restarts those whose keys it may change.
 * @param mayHaveNewKeys tells that of a collection, as far as a migration's generator has shown it
 */
export function recordHistoryBreaks(
  state: StateAccess,
  upgrade: VersionChange,
  place: MigrationPlace | undefined,
  mayHaveNewKeys: (collection: string) => boolean = () => false,
): void {
  // A genesis has no time, and no past.
  if (!library.followsRules9 || place?.time === undefined) return;
  const block = { height: place.height, time: place.time };
  const [namesBefore, names] = [listKeyNames(upgrade.before), listKeyNames(upgrade.parts)];
  for (const name of listVersionedCollections(upgrade.parts)) {
    const write = (bounds: HistoryBounds): void => state.put(toHistoryStartKey(name), utf8(JSON.stringify(bounds)));
    if (isNewlyRemoved(upgrade, name)) write({ ...(readHistoryStart(state, name) ?? block), end: block });
    else if (isRemoved(upgrade.parts, name)) continue;
    else if (mayHaveNewKeys(name) || haveKeyNamesMoved(namesBefore[name], names[name]))
      write({ ...block, restartedBy: upgrade.version });
  }
}

export function isNewlyRemoved({ before, parts }: VersionChange, collection: string): boolean {
  return isRemoved(parts, collection) && !isRemoved(before, collection);
}

function isRemoved(parts: Parts, collection: string): boolean {
  return "isRemoved" in (parts[collection] ?? {});
}

/** Whether the elements of a key differ in more than their names. */
function haveKeyNamesMoved(before: readonly string[] | undefined, after: readonly string[] | undefined): boolean {
  if (before === undefined || after === undefined) return false;
  return before.length !== after.length || before.some((name, at) => after.includes(name) && after[at] !== name);
}
