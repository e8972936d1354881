/** The collections of an application that keep their history, and the rules for declaring them. */
import { keyNamesIn, type Parts, requireName } from "../parts.ts";
import { historyName } from "./versions.ts";

export function isVersioned(part: Parts[string] | undefined): boolean {
  return (part as { readonly isVersioned?: boolean } | undefined)?.isVersioned === true;
}

export function versionedIn(parts: Parts): string[] {
  return Object.keys(parts).filter((name) => isVersioned(parts[name]));
}

/** Returns the names of the key elements of each history, for the collections that name their keys. */
export function historyKeyNamesIn(parts: Parts): Readonly<Record<string, readonly string[]>> {
  const named = Object.entries(keyNamesIn(parts)).filter(([name]) => isVersioned(parts[name]));
  return Object.fromEntries(named.map(([name, keyNames]) => [historyName(name), [...keyNames, "number"]]));
}

/**
 * Throws a TypeError if a history would have a gap, or share its name.
 * @param before the parts of all earlier versions
 */
export function requireHistories(parts: Parts, before: Parts): void {
  const all = { ...before, ...parts };
  for (const name of [...versionedIn(before), ...versionedIn(parts)]) {
    if (!isVersioned(all[name]))
      throw new TypeError(`collection ${name}: an earlier version keeps its history, so add .versioned() here, too`);
    requireName("history", historyName(name));
    if (Object.hasOwn(all, historyName(name)))
      throw new TypeError(`part ${historyName(name)}: the history of ${name} has this name`);
  }
}
