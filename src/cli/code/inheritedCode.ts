/** Refuses code that `nextVersion` inherits and that can meet converted entries, unless the source vouches for it. */
import type { AnyNode } from "acorn";
import type { CrossedConversion } from "../../application/inheritance/convertedForms.ts";
import { isMembers, readStoredTypes } from "../../runtime/packing/storedTypes.ts";
import { listNodes } from "../../runtime/packing/syntax.ts";
import { readTypedSources, type TypedSource } from "../../runtime/packing/typedSources.ts";
import { isFunction } from "../../runtime/trusted/scopes.ts";
import { toPrintable } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";
import { findFieldName } from "./contextCalls.ts";

/** The members of a JSON Schema that tell which fields are optional. */
interface ObjectSchema {
  readonly properties?: object;
  readonly required?: readonly string[];
}

/**
 * Throws a usage error that names the inherited code of each conversion.
 * @param valueSchemas the JSON Schemas of the collections that have one
 */
export async function checkInheritedCalls(
  entry: string,
  conversions: readonly CrossedConversion[],
  valueSchemas: Readonly<Record<string, unknown>> = {},
): Promise<void> {
  if (conversions.length === 0) return;
  const sources = await readTypedSources(entry);
  const listWords = indexDefinitions(sources);
  const lines = conversions.flatMap(({ version, collection, onlyAdds, calls }) => {
    const schema = valueSchemas[collection] as ObjectSchema | undefined;
    if (onlyAdds?.every((field) => isOptional(field, collection, schema, sources))) return [];
    const reaching = calls.filter((title) => listWords(title).has(collection));
    if (reaching.length === 0) return [];
    const names = new Set(reaching.map((title) => JSON.stringify(title.split(" ").at(-1))));
    return [
      `version ${version} converts ${collection}, but inherits code that is written for its earlier form: ${reaching.join(", ")}`,
      "Define that code again after nextVersion. If you have read it, and it is right for the new form, " +
        `name it in the third argument of nextVersion: { checked: [${[...names].join(", ")}] }`,
    ];
  });
  if (lines.length > 0) throw new Failure("invalid", lines.map((line) => toPrintable(line)).join("\n"));
}

function isOptional(
  field: string,
  collection: string,
  schema: ObjectSchema | undefined,
  sources: readonly TypedSource[],
): boolean {
  if (schema !== undefined) return field in (schema.properties ?? {}) && schema.required?.includes(field) !== true;
  const types = [readStoredTypes(sources, sources)[collection] ?? []]
    .flat()
    .filter(isMembers)
    .flatMap(({ value = [] }) => [value].flat().filter(isMembers))
    .flatMap((members) => (members[field] === undefined ? [] : [[members[field]].flat()]));
  return types.length > 0 && types.every((type) => type.includes("undefined"));
}

/**
 * Returns a function that lists the names and texts in a definition such as "query lightest", and in all own functions
 * and constants that it uses. It ignores scopes, so it may list too many. The code of packages has none.
 */
function indexDefinitions(sources: readonly TypedSource[]): (title: string) => Set<string> {
  const programs = sources.flatMap(({ program }) => (program as AnyNode | undefined) ?? []);
  const topLevel = new Set(
    programs
      .flatMap((program) => ("body" in program && Array.isArray(program.body) ? (program.body as AnyNode[]) : []))
      .map((statement) => (statement.type === "ExportNamedDeclaration" && statement.declaration) || statement)
      .flatMap((each) => (each.type === "VariableDeclaration" ? each.declarations : [])),
  );
  const meanings = new Map<string, AnyNode[]>();
  const definitions = new Map<string, AnyNode[]>();
  const add = (to: typeof meanings, names: readonly string[], ...nodes: AnyNode[]): void => {
    for (const name of names) to.getOrInsert(name, []).push(...nodes);
  };
  for (const node of listNodes(programs)) {
    if (node.type === "VariableDeclarator" && node.init && (topLevel.has(node) || isFunction(node.init)))
      add(meanings, collectWords([node.id]).slice(0, node.id.type === "Identifier" ? 1 : undefined), node.init);
    if (node.type === "FunctionDeclaration" || node.type === "ClassDeclaration")
      add(meanings, [node.id?.name ?? ""], node);
    if (node.type === "ImportSpecifier") add(meanings, [node.local.name], node.imported);
    if (node.type === "ExportSpecifier") add(meanings, collectWords([node.exported]), node.local);
    if (node.type === "ExportDefaultDeclaration") add(meanings, ["default"], node.declaration);
    if (node.type === "ImportDefaultSpecifier") add(meanings, [node.local.name], { ...node.local, name: "default" });
    if (node.type !== "CallExpression") continue;
    const [method, [name, ...rest]] = [findFieldName(node.callee), node.arguments];
    if (method === "admit") add(definitions, [method], ...node.arguments);
    if (method === "operation" || method === "query" || method === "job")
      add(definitions, [name?.type === "Literal" ? `${method} ${String(name.value)}` : method], ...rest);
  }
  return (title) => {
    // A definition with a computed name stands for all code of its kind that has no other.
    const words = new Set(collectWords(definitions.get(title) ?? definitions.get(title.split(" ")[0] as string) ?? []));
    for (const word of words) for (const each of collectWords(meanings.get(word) ?? [])) words.add(each);
    return words;
  };
}

function collectWords(roots: readonly AnyNode[]): string[] {
  return listNodes(roots).flatMap((node) =>
    node.type === "Identifier"
      ? node.name
      : node.type === "Literal" && typeof node.value === "string"
        ? node.value
        : [],
  );
}
