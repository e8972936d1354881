/** Lists the top-level fields that the JSON Schemas of collections declare, from which `cairn follow` makes columns. */
import { isObject } from "../../../base/jsonGuards.ts";
import type { ChangesAnswer } from "../../api/collections.ts";

type JsonSchema = Readonly<Record<string, unknown>>;

/** Number of unions and references that are resolved for one collection. The application supplies its schemas. */
const VISITS_MAX = 10_000;
const DEPTH_MAX = 16;

const listed = new WeakMap<object, ChangesAnswer["fields"]>();

export function listSchemaFields(schemas: Readonly<Record<string, unknown>> | undefined): ChangesAnswer["fields"] {
  if (schemas === undefined) return undefined;
  const fields =
    listed.get(schemas) ?? Object.fromEntries(Object.entries(schemas).map(([name, each]) => [name, listFields(each)]));
  listed.set(schemas, fields);
  return fields;
}

function listFields(root: unknown): Record<string, string> {
  let visits = 0;
  const listVariants = (schema: unknown, depth = 0): JsonSchema[] => {
    if (!isObject(schema) || depth > DEPTH_MAX || ++visits > VISITS_MAX) return [{}];
    const inner =
      typeof schema["$ref"] === "string"
        ? [resolve(root, schema["$ref"])]
        : (schema["anyOf"] ?? schema["oneOf"] ?? schema["allOf"]);
    return Array.isArray(inner) ? inner.flatMap((each) => listVariants(each, depth + 1)) : [schema];
  };
  const types = new Map<string, Set<unknown>>();
  for (const { properties } of listVariants(root))
    for (const [name, field] of Object.entries(isObject(properties) ? properties : {}))
      types.set(name, new Set([...(types.get(name) ?? []), ...listVariants(field).flatMap(listTypes)]));
  return Object.fromEntries(Array.from(types, ([name, all]) => [name, toFieldType(all)]));
}

/** Follows a reference such as `#/$defs/line`. */
function resolve(root: unknown, reference: string): unknown {
  const steps = reference.split("/").slice(1);
  return steps.reduce((at, step) => (isObject(at) ? at[step] : undefined), root);
}

function listTypes(schema: JsonSchema): unknown[] {
  const values: unknown = "const" in schema ? [schema["const"]] : schema["enum"];
  const types = Array.isArray(values)
    ? values.map((each) => (each === null ? "null" : typeof each))
    : [schema["type"]].flat();
  return types.flatMap((type) => (type === "null" ? [] : [type === "integer" ? "number" : type]));
}

function toFieldType([type, ...others]: ReadonlySet<unknown>): string {
  return others.length === 0 && (type === "string" || type === "number" || type === "boolean") ? type : "json";
}
