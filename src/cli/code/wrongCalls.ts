/**
 * Compares the names, inputs and codes that an application's source spells out with its description. `tsc` cannot: the
 * type of an application depends on its handlers, so these cannot depend on the operations that follow them.
 */
import { relative } from "node:path";
import type { AnyNode, ObjectExpression } from "acorn";
import { z } from "zod";
import type { Application, ApplicationDescription } from "../../../chain/execution/application.ts";
import { isWithin, listFrozenVersions } from "../../runtime/packing/frozenVersions.ts";
import { readTypedSources, type TypedSource } from "../../runtime/packing/typedSources.ts";
import { toPrintable } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";
import { printError } from "../terminal.ts";
import { type ContextCall, findFieldName, listContextCalls } from "./contextCalls.ts";

/** The keywords of JSON Schema that are checked. A schema of another form takes everything. */
const keywordsSchema = z
  .object({
    type: z.string(),
    enum: z.array(z.unknown()),
    items: z.unknown(),
    prefixItems: z.unknown(),
    properties: z.record(z.string(), z.unknown()),
    required: z.array(z.string()),
    additionalProperties: z.unknown(),
  })
  .partial()
  .catch({});

/** Matches the functions of Zod with which a schema takes more than its JSON Schema says. */
const LENIENT_SCHEMA = /\bcoerce\s*\.|\bpreprocess\(|\.catch\(|\bz\s*\.transform\(/;

/** Bounds the earlier versions that are described, since a version's number can be as large as a date. */
const VERSIONS_MAX = 20;

/**
 * Throws a usage error for wrong calls outside the frozen versions. A project without those gets warnings, because its
 * files can hold code that is in force, and has to stay as it is.
 */
export async function checkCalls(entry: string, application: Application): Promise<void> {
  const frozen = listFrozenVersions(entry);
  const sources = await readTypedSources(entry).catch((error: unknown) => {
    printError(`warning: the calls of schedule, call and fail are not checked: ${toPrintable(String(error))}`);
    return [];
  });
  const editable = sources.filter(({ file }) => !frozen.some((each) => isWithin(file, each)));
  const oldest = frozen.length > 0 ? application.version : Math.max(1, application.version - VERSIONS_MAX);
  const lines = listWrongCalls(editable, application, oldest).map((line) => toPrintable(line));
  if (frozen.length > 0 && lines.length > 0) throw new Failure("invalid", [...lines, "Correct these calls"].join("\n"));
  for (const line of lines) printError(`warning: ${line}`);
}

/** Returns messages for each call that fits no version of the application from `oldest` on. */
export function listWrongCalls(sources: readonly TypedSource[], application: Application, oldest: number): string[] {
  const calls = sources.flatMap((source) =>
    source.program ? listContextCalls(source.program as AnyNode).map((call) => ({ ...call, source })) : [],
  );
  const declarations = calls
    .filter(({ kind }) => kind === "failures")
    .map(({ node }) => node.arguments.flatMap(listTexts));
  const declaresCodes = ({ failures = [] }: ApplicationDescription): boolean =>
    failures.length > 0 && declarations.some((codes) => codes.every((code) => failures.includes(code)));
  const checksInputs = !sources.some(({ text }) => LENIENT_SCHEMA.test(text));
  return calls.flatMap((call) => {
    if (call.kind === "failures") return [];
    let newest: string[] | undefined;
    for (let { version } = application; version >= oldest; version--) {
      const description = application.describe?.(version);
      if (description?.collections === undefined) break;
      if (call.kind === "fail" && !declaresCodes(description)) return [];
      const problems = listProblems(call, description, checksInputs);
      if (problems.length === 0) return [];
      newest ??= problems;
    }
    const { file, text } = call.source;
    const line = text.slice(0, call.node.start).split("\n").length;
    return (newest ?? []).map((problem) => `${relative("", file)}:${line}: ${call.kind}: ${problem}`);
  });
}

function listProblems(
  { kind, node }: ContextCall,
  { operations, failures }: ApplicationDescription,
  checksInputs: boolean,
): string[] {
  if (node.arguments.some(({ type }) => type === "SpreadElement")) return [];
  const [named, input] = node.arguments.slice(kind === "schedule" ? 2 : 0);
  return listTexts(named).flatMap((name) => {
    if (kind === "fail")
      return failures?.includes(name) ? [] : `the code ${name} is not declared; add it to failures()`;
    if (!Object.hasOwn(operations, name)) return `there is no operation ${name}`;
    return checksInputs ? listInputProblems(input, operations[name], name) : [];
  });
}

/** Lists the literal texts to which an expression, or the elements of a list, can evaluate. */
function listTexts(node: AnyNode | null | undefined): string[] {
  if (node?.type === "ArrayExpression") return node.elements.flatMap(listTexts);
  if (node?.type === "ConditionalExpression") return [node.consequent, node.alternate].flatMap(listTexts);
  if (node?.type === "TemplateLiteral" && node.expressions.length === 0) return [node.quasis[0]?.value.cooked ?? ""];
  return node?.type === "Literal" && typeof node.value === "string" ? [node.value] : [];
}

function findJsonType(node: AnyNode): string | undefined {
  if (node.type === "Literal") return node.value === null ? "null" : typeof node.value;
  if (node.type === "TemplateLiteral") return "string";
  if (node.type === "ArrayExpression") return "array";
  return node.type === "ObjectExpression" ? "object" : undefined;
}

function listInputProblems(node: AnyNode | null | undefined, schema: unknown, path: string): string[] {
  const given = node && findJsonType(node);
  if (!node || !given) return [];
  const keywords = keywordsSchema.parse(schema);
  const wanted = keywords.type === "integer" ? "number" : (keywords.type ?? given);
  if (given !== wanted) return [`${path} takes the type ${wanted}, not ${given}`];
  if (node.type === "Literal" && keywords.enum?.includes(node.value) === false)
    return [`${path} takes one of ${JSON.stringify(keywords.enum)}, not ${node.raw}`];
  if (node.type === "ArrayExpression" && keywords.prefixItems === undefined)
    return node.elements.flatMap((each, index) => listInputProblems(each, keywords.items, `${path}.${index}`));
  return node.type === "ObjectExpression" ? listFieldProblems(node, keywords, path) : [];
}

function listFieldProblems(
  node: ObjectExpression,
  { properties, required = [], additionalProperties }: z.output<typeof keywordsSchema>,
  path: string,
): string[] {
  const names = node.properties.map(findFieldName);
  const missing = names.includes(undefined) ? [] : required.filter((name) => !names.includes(name));
  // A schema drops a surplus field, which is harmless unless it may be a misspelling of one that is left out.
  const takesSurplus =
    additionalProperties ??
    (names.includes(undefined) || Object.keys(properties ?? {}).every((name) => names.includes(name)));
  const wrong = node.properties.flatMap((each, index) => {
    const name = names[index];
    if (name === undefined || each.type !== "Property" || properties === undefined) return [];
    if (Object.hasOwn(properties, name)) return listInputProblems(each.value, properties[name], `${path}.${name}`);
    return takesSurplus ? [] : `${path} has no field ${name}`;
  });
  return [...wrong, ...missing.map((name) => `${path} needs the field ${name}`)];
}
