/** Lists the top-level fields that the JSON Schemas of collections declare, from which `cairn follow` makes columns. */
import { isObject } from "../../../base/jsonGuards.ts";
import type { ChangesAnswer } from "../../api/collections.ts";
import { CONVERTED } from "../../application/schema.ts";

type JsonSchema = Readonly<Record<string, unknown>>;

/** Number of unions and references that are resolved for one collection. The application supplies its schemas. */
const VISITS_MAX = 10_000;
const DEPTH_MAX = 16;

type Described = Pick<ChangesAnswer, "fields" | "mixedFields" | "partlyDescribed">;

const listed = new WeakMap<object, Described>();

export function listSchemaFields(schemas: Readonly<Record<string, unknown>> | undefined): Described {
  if (schemas === undefined) return {};
  return listed.getOrInsertComputed(schemas, () => describeCollections(schemas));
}

/** Leaves out a schema that names no fields, such as one whose library gives no JSON Schema. */
function describeCollections(schemas: Readonly<Record<string, unknown>>): Described {
  const all = Object.entries(schemas)
    .map(([name, each]) => ({ name, ...listFields(each) }))
    .filter(({ fields }) => Object.keys(fields).length > 0);
  const partlyDescribed = all.flatMap(({ name, isOpen }) => (isOpen ? name : []));
  const mixedFields = all.flatMap(({ name, mixed }) => (mixed.length > 0 ? [[name, mixed] as const] : []));
  return {
    fields: Object.fromEntries(all.map(({ name, fields }) => [name, fields])),
    mixedFields: Object.fromEntries(mixedFields),
    ...(partlyDescribed.length > 0 && { partlyDescribed }),
  };
}

function listFields(root: unknown): { fields: Record<string, string>; mixed: string[]; isOpen: boolean } {
  let visits = 0;
  const listVariants = (schema: unknown, depth = 0): JsonSchema[] => {
    if (!isObject(schema) || depth > DEPTH_MAX || ++visits > VISITS_MAX) return [{}];
    const inner =
      typeof schema["$ref"] === "string"
        ? [resolve(root, schema["$ref"])]
        : (schema["anyOf"] ?? schema["oneOf"] ?? schema["allOf"]);
    if (!Array.isArray(inner)) return [schema];
    const shared = "properties" in schema ? [schema] : [];
    return [...shared, ...inner.flatMap((each) => listVariants(each, depth + 1))];
  };
  const types = new Map<string, Set<unknown>>();
  const variants = listVariants(root);
  for (const { properties } of variants)
    for (const [name, field] of Object.entries(isObject(properties) ? properties : {}))
      types.set(name, new Set([...(types.get(name) ?? []), ...listVariants(field).flatMap(listTypes)]));
  const isOpen = variants.some(
    ({ type = "object", properties, additionalProperties, patternProperties }) =>
      [type].flat().includes("object") &&
      (!isObject(properties) || Boolean(additionalProperties) || Boolean(patternProperties)),
  );
  // A variant without a type takes values of all types.
  const mixed = [...types].flatMap(([name, all]) => (all.has(undefined) || all.size > 1 ? name : []));
  return { fields: Object.fromEntries(Array.from(types, ([name, all]) => [name, toFieldType(all)])), mixed, isOpen };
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
    : [schema["type"] ?? (schema["$comment"] === CONVERTED ? CONVERTED : undefined)].flat();
  return types.flatMap((type) => (type === "null" ? [] : [type === "integer" ? "number" : type]));
}

function toFieldType([type, ...others]: ReadonlySet<unknown>): string {
  return others.length === 0 && (type === "string" || type === "number" || type === "boolean") ? type : "json";
}
