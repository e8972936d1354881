/** The collections of an application that keep their history, and the rules for declaring them. */
import { listKeyNames, type Parts, requireName } from "../parts.ts";
import { toHistoryName } from "./entryVersions.ts";

export function isVersioned(part: Parts[string] | undefined): boolean {
  return (part as { readonly isVersioned?: boolean } | undefined)?.isVersioned === true;
}

export function listVersionedCollections(parts: Parts): string[] {
  return Object.keys(parts).filter((name) => isVersioned(parts[name]));
}

/** Returns the names of the key elements of each history, for the collections that name their keys. */
export function listHistoryKeyNames(parts: Parts): Readonly<Record<string, readonly string[]>> {
  const named = Object.entries(listKeyNames(parts)).filter(([name]) => isVersioned(parts[name]));
  return Object.fromEntries(named.map(([name, keyNames]) => [toHistoryName(name), [...keyNames, "number"]]));
}

/**
 * Throws a TypeError if a history would have a gap, or share its name.
 * @param before the parts of all earlier versions
 */
export function requireValidHistories(parts: Parts, before: Parts): void {
  const all = { ...before, ...parts };
  for (const name of [...listVersionedCollections(before), ...listVersionedCollections(parts)]) {
    if (!isVersioned(all[name]))
      throw new TypeError(`collection ${name}: an earlier version keeps its history, so add .versioned() here, too`);
    requireName("history", toHistoryName(name));
    if (Object.hasOwn(all, toHistoryName(name)))
      throw new TypeError(`part ${toHistoryName(name)}: the history of ${name} has this name`);
  }
}
