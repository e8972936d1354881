/** Finds the optional fields of collections, which the checks of inherited code cannot tell from others at run time. */
import type { ESTree } from "rolldown/utils";
import type { OptionalFields } from "../../application/inheritance/formChange.ts";
import { isMembers, readDeclaredCollection, type StoredType } from "./storedTypes.ts";
import { listNodes } from "./syntax.ts";
import type { TypedSource } from "./typedSources.ts";

/**
 * Lists, for each call of `nextVersion`, the optional fields of the collections that are written within it. A field that
 * an earlier declaration requires is left out, because inherited code relies on it.
 * @param sources the entry first
 */
export function listOptionalFields(sources: readonly TypedSource[]): OptionalFields {
  const required = new Set<string>();
  const declared = new Map<ESTree.Node, string[]>();
  const versions: string[][] = [];
  for (const source of sortByEvaluation(sources)) {
    const nodes = (listNodes([source.program]) as ESTree.Node[]).sort((a, b) => a.end - b.end);
    const functions = nodes.filter(({ type }) => type.includes("Function"));
    for (const node of nodes) {
      const collection = readDeclaredCollection(node, source, sources);
      if (collection !== undefined) {
        const fields = listFields(collection.type["value"] as StoredType, collection.name);
        for (const { path, isOptional } of fields) if (!isOptional) required.add(path);
        declared.set(
          node,
          fields.flatMap(({ path }) => (required.has(path) ? [] : path)),
        );
      }
      if (node.type !== "CallExpression" || !isNextVersion(node.callee)) continue;
      // The syntax does not show which version a function makes.
      if (functions.some(({ start, end }) => start <= node.start && node.end <= end)) return [];
      const [parts] = node.arguments;
      versions.push(
        parts?.type === "ObjectExpression" ? parts.properties.flatMap((each) => declared.get(each) ?? []) : [],
      );
    }
  }
  return versions;
}

function isNextVersion(callee: ESTree.Node): boolean {
  return (
    callee.type === "MemberExpression" &&
    callee.property.type === "Identifier" &&
    callee.property.name === "nextVersion"
  );
}

/** Puts each file behind those that it imports. */
function sortByEvaluation(sources: readonly TypedSource[]): TypedSource[] {
  const unvisited = new Map(sources.map((each) => [each.file, each]));
  const visit = ({ file }: { readonly file: string }): TypedSource[] => {
    const source = unvisited.get(file);
    unvisited.delete(file);
    return source === undefined ? [] : [...source.imports.flatMap(visit), source];
  };
  return sources.flatMap(visit);
}

function listFields(type: StoredType, parent: string): { readonly path: string; readonly isOptional: boolean }[] {
  if (Array.isArray(type)) return type.flatMap((each) => listFields(each, parent));
  if (!isMembers(type)) return [];
  return Object.entries(type).flatMap(([name, member]) => {
    const path = `${parent}.${name.startsWith("[") ? "*" : name}`;
    return [{ path, isOptional: [member].flat().includes("undefined") }, ...listFields(member, path)];
  });
}
