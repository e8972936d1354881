/** The collections of an application that keep their history, and the rules for declaring them. */
import { listKeyNames, type Parts, requireValidName } from "../parts.ts";
import { toHistoryName } from "./entryVersions.ts";

export function isVersioned(part: Parts[string] | undefined): boolean {
  return (part as { readonly isVersioned?: boolean } | undefined)?.isVersioned === true;
}

export function listVersionedCollections(parts: Parts): string[] {
  return Object.keys(parts).filter((name) => isVersioned(parts[name]));
}

/**
 * Returns the element names of the keys of each history collection, for versioned collections that declare key names.
 */
export function listHistoryKeyNames(parts: Parts): Readonly<Record<string, readonly string[]>> {
  const named = Object.entries(listKeyNames(parts)).filter(([name]) => isVersioned(parts[name]));
  return Object.fromEntries(named.map(([name, keyNames]) => [toHistoryName(name), [...keyNames, "number"]]));
}

/**
 * Throws a TypeError if a collection stops being versioned, or if its history's name is already in use.
 * @param before the definitions (collections, events and so on) of all earlier application versions
 */
export function requireValidHistories(parts: Parts, before: Parts): void {
  const all = { ...before, ...parts };
  for (const name of [...listVersionedCollections(before), ...listVersionedCollections(parts)]) {
    if (!isVersioned(all[name]))
      throw new TypeError(`collection ${name}: an earlier version keeps its history, so add .versioned() here, too`);
    requireValidName("history", toHistoryName(name));
    if (Object.hasOwn(all, toHistoryName(name)))
      throw new TypeError(`part ${toHistoryName(name)}: the history of ${name} has this name`);
  }
}
