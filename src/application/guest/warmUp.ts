/**
 * Libraries and the engine do much of their work at the first use of a schema or a built-in object. Whatever is not done before
 * the node takes the image of the memory is done again in every call.
 */
import { jsonSchemaOf, type Schema, validate } from "../schema.ts";
import { compileSchema, type Zod } from "./compiledSchemas.ts";

/** Variants of a union that are tried, and levels of a schema. */
const VARIANTS_MAX = 8;
const DEPTH_MAX = 8;

interface JsonSchema {
  readonly type?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
}

const PLAIN_SAMPLES: Readonly<Record<string, unknown>> = { string: "a", integer: 1, number: 1, boolean: true };

function sampleOf(schema: JsonSchema | undefined, variant: number, depth = 0): unknown {
  if (typeof schema !== "object" || depth > DEPTH_MAX) return null;
  const within = (inner: JsonSchema | undefined): unknown => sampleOf(inner, variant, depth + 1);
  const variants = schema.anyOf ?? schema.oneOf;
  if (variants !== undefined) return within(variants[variant % variants.length]);
  if (schema.type === "array") return [within(schema.items)];
  if (schema.type === "object" || schema.type === undefined)
    return Object.fromEntries(Object.entries(schema.properties ?? {}).map(([name, each]) => [name, within(each)]));
  return schema.const ?? schema.enum?.[0] ?? PLAIN_SAMPLES[schema.type] ?? null;
}

function samplesOf(schema: unknown): Set<string> {
  return new Set(Array.from({ length: VARIANTS_MAX }, (_, at) => JSON.stringify(sampleOf(schema as JsonSchema, at))));
}

/** Runs and compiles schemas, and touches the built-in objects. */
export function warmUp(schemas: Iterable<Schema>, zods: readonly Zod[]): void {
  for (const schema of schemas) {
    for (const sample of samplesOf(jsonSchemaOf(schema) ?? {})) validate(schema, JSON.parse(sample));
    compileSchema(schema, zods);
  }
  for (const name of Object.getOwnPropertyNames(globalThis)) {
    const builtIn = Object(Reflect.get(globalThis, name)) as { readonly prototype?: object };
    for (const each of [builtIn, builtIn.prototype ?? {}]) Object.getOwnPropertyDescriptors(each);
  }
}
