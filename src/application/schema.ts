import { tryValidate } from "./shortcuts.ts";

/**
 * Schema of an operation's input, from a library such as Zod, Valibot or ArkType. The interface is the part of Standard
 * Schema (standardschema.dev) that applications need.
 */
export interface Schema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    /**
     * Validates a value. `object` stands for `Promise`, a type that applications lack; {@link validate} rejects
     * promises.
     */
    readonly validate: (value: unknown) => Checked<Output> | object;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
    readonly jsonSchema?: { readonly input: ToJsonSchema; readonly output?: ToJsonSchema } | undefined;
  };
}

type ToJsonSchema = (options: JsonSchemaOptions) => unknown;

interface JsonSchemaOptions {
  readonly target: string;
  readonly libraryOptions?: Record<string, unknown>;
}

type Checked<Output> = { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** Types of a schema's input and output. */
export type InputOf<S extends Schema> = NonNullable<S["~standard"]["types"]>["input"];
export type OutputOf<S extends Schema> = NonNullable<S["~standard"]["types"]>["output"];

/** The value that a schema returns, or its first issue as text. */
export type ValidationResult = { readonly value: unknown } | { readonly problem: string };

export function validate(schema: Schema, value: unknown): ValidationResult {
  return tryValidate(schema, value) ?? runSchema(schema, value);
}

function runSchema(schema: Schema, value: unknown): ValidationResult {
  let checked: object;
  try {
    checked = schema["~standard"].validate(value);
  } catch (error) {
    return { problem: `its schema threw ${error instanceof Error ? `${error.name}: ${error.message}` : "something"}` };
  }
  // Zod returns a promise if a function in the schema throws, because it then retries the check asynchronously.
  if (isPromise(checked)) return { problem: "its schema throws, or answers later; it must answer at once" };
  if ("issues" in checked && checked.issues !== undefined) {
    const [issue] = checked.issues as readonly Issue[];
    return { problem: issue === undefined ? "it has another shape" : formatIssue(issue) };
  }
  return { value: (checked as { readonly value: unknown }).value };
}

/** Whether a value implements Standard Schema, which older versions of schema libraries do not. */
export function isSchema(value: unknown): value is Schema {
  return typeof (value as Partial<Schema> | undefined)?.["~standard"]?.validate === "function";
}

interface EarlySchema {
  safeParse(value: unknown): { readonly data?: unknown; readonly error?: { readonly issues: readonly Issue[] } };
}

const EARLY_ZOD = "Zod 3.23 or older";

/** Wraps a schema of Zod 3.23 or older, which lacks Standard Schema; undefined for any other value. */
export function adaptEarlySchema(value: unknown): Schema | undefined {
  if (isSchema(value) || typeof (value as Partial<EarlySchema> | undefined)?.safeParse !== "function") return undefined;
  const check = (input: unknown): Checked<unknown> => {
    const { data, error } = (value as EarlySchema).safeParse(input);
    return error ? { issues: error.issues } : { value: data };
  };
  return { "~standard": { version: 1, vendor: EARLY_ZOD, validate: check } };
}

/** Checks for a promise and swallows its rejection, because an unhandled rejection would crash the node. */
export function isPromise(value: unknown): boolean {
  if (typeof value !== "object" || value === null || !("then" in value) || typeof value.then !== "function")
    return false;
  value.then(undefined, () => undefined);
  return true;
}

function formatIssue({ path = [], message }: Issue): string {
  const place = path.map((step) => String(typeof step === "object" ? step.key : step)).join(".");
  return place === "" ? message : `${place}: ${message}`;
}

/** The `$comment` of a stored value whose schema takes something that JSON lacks, so that it must convert that. */
export const CONVERTED = "converted";

interface ZodPart {
  readonly _zod: { readonly def: { readonly type: string; readonly out?: ZodPart } };
}

/** A stored value fits both sides of its schema. So the end of a Zod pipe can narrow the types of its start. */
export function describeStoredPart(part: { zodSchema: ZodPart; jsonSchema: Record<string, unknown> }): void {
  const { type, out } = part.zodSchema._zod.def;
  const last = out?._zod.def.type;
  if (type === "date" || type === "bigint") part.jsonSchema["$comment"] = CONVERTED;
  else if (last === "string" || last === "number" || last === "boolean")
    Object.assign(part.jsonSchema, { type: last, anyOf: undefined, oneOf: undefined });
}

/** Converts the input side of a schema to JSON Schema; undefined if the library cannot. */
export function toJsonSchema(schema: Schema, override?: typeof describeStoredPart): unknown {
  try {
    // This option makes Zod emit "any" for a field that JSON Schema cannot express, so that the other fields are still
    // described.
    const libraryOptions = { unrepresentable: "any", ...(override && { override }) };
    return schema["~standard"].jsonSchema?.input?.({ target: "draft-2020-12", libraryOptions });
  } catch {
    return undefined; // for instance, for a schema that transforms
  }
}
