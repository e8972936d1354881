/** Finds the new collections that an upgrade leaves empty, although the sources suggest that they need entries. */
import { join } from "node:path";
import type { AnyNode } from "acorn";
import { isWithin, listFrozenVersions } from "../../runtime/packing/frozenVersions.ts";
import { findProjectFolder } from "../../runtime/packing/sourceFiles.ts";
import { readStoredTypes } from "../../runtime/packing/storedTypes.ts";
import { readTypedSources, type TypedSource } from "../../runtime/packing/typedSources.ts";
import { childrenOf } from "../../runtime/trusted/scopes.ts";
import { toPrintable } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";
import { findFieldName } from "./contextCalls.ts";

/**
 * Throws a usage error if the upgrade does not name a new collection that `genesis` uses, or that may be a renamed one.
 * @param removed the collections that this upgrade or an earlier one has removed
 */
export async function checkNewCollections(entry: string, removed: readonly string[] = []): Promise<void> {
  const [frozen, folder] = [listFrozenVersions(entry), findProjectFolder(entry)];
  const last = frozen.at(-1);
  if (last?.manifest === undefined || join(folder, last.manifest.upgrade) !== entry) return;
  const sources = await readTypedSources(entry);
  const editable = sources.filter(({ file }) => !frozen.some((each) => isWithin(file, each)));
  const today = listReachedSources(editable, join(folder, last.manifest.application));
  const earlier = sources.filter(({ file }) => isWithin(file, last));
  const upgradeNames = collectFieldNames(toPrograms(editable.filter((each) => !today.includes(each))));
  if (upgradeNames.has("migrate")) return;

  const known = collectFieldNames(toPrograms(earlier)).union(upgradeNames);
  const added = Object.keys(readStoredTypes(today, sources)).filter((name) => !known.has(name));
  const gone = Object.keys(readStoredTypes(earlier, sources)).filter((name) => removed.includes(name));
  const hasSetUp = collectFieldNames(toPrograms(editable)).has("setUp");
  const genesisNames = collectFieldNames(
    listNodes(toPrograms(today)).flatMap((node) =>
      node.type === "CallExpression" && findFieldName(node.callee) === "genesis" ? node.arguments.slice(1) : [],
    ),
  );
  const lines = added.flatMap((name) => {
    const otherwise = `or confirm with ${name}: "empty" in upgradeFrom`;
    if (gone.length > 0)
      return [
        `the new collection ${name} would begin empty, and the entries of ${gone.join(", ")} would be out of reach`,
        `Move them with the option migrate, ${otherwise}`,
      ];
    if (hasSetUp || !genesisNames.has(name)) return [];
    return [
      `the new collection ${name} would begin empty, because genesis runs only for a new chain`,
      `Write its entries with setUp after upgradeFrom, ${otherwise}`,
    ];
  });
  if (lines.length > 0) throw new Failure("invalid", lines.map((line) => toPrintable(line)).join("\n"));
}

function listReachedSources(sources: readonly TypedSource[], start: string): TypedSource[] {
  const reached = new Set([start]);
  for (const path of reached)
    for (const each of sources.find(({ file }) => file === path)?.imports ?? []) reached.add(each.file);
  return sources.filter(({ file }) => reached.has(file));
}

function toPrograms(sources: readonly TypedSource[]): AnyNode[] {
  return sources.flatMap(({ program }) => (program as AnyNode | undefined) ?? []);
}

function listNodes(roots: readonly AnyNode[]): AnyNode[] {
  const nodes = [...roots];
  for (const node of nodes) for (const child of childrenOf(node)) nodes.push(child);
  return nodes;
}

function collectFieldNames(roots: readonly AnyNode[]): Set<string | undefined> {
  return new Set(listNodes(roots).map(findFieldName));
}
