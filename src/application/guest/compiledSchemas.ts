/**
 * Compiles schemas with the compiler of the application's own Zod, if it has one. A compiled schema only accepts input. The
 * schema itself decides about all other input, and words the refusal.
 */
import type { Schema } from "../schema.ts";

type Parser = (input: unknown) => unknown;

/** The exports of a module that the application imports as Zod. */
export interface Zod {
  readonly string: () => Schema;
  readonly core?: {
    readonly version: object;
    readonly INVALID?: symbol;
    readonly compileFn?: (schema: Schema) => Parser;
  };
}

const INVALID = Symbol.for("zod.compile.invalid");
const parsers = new Map<Schema, Parser>();

export function compileSchema(schema: Schema, libraries: readonly Zod[]): void {
  const version = (schema as { readonly _zod?: { readonly version: object } })._zod?.version;
  const zod = libraries.find(({ core }) => core?.INVALID === INVALID && core.version === version);
  if (zod?.core?.compileFn === undefined) return;
  // The compiler would not see a function that the application has put in the place of Zod's.
  if (String(schema["~standard"].validate) !== String(zod.string()["~standard"].validate)) return;
  try {
    parsers.set(schema, zod.core.compileFn(schema));
  } catch {
    // Some schemas cannot be compiled, such as recursive ones.
  }
}

export function tryValidate(schema: Schema, input: unknown): { readonly value: unknown } | undefined {
  const parse = parsers.get(schema);
  if (!parse) return undefined;
  try {
    const value = parse(input);
    return value === INVALID ? undefined : { value };
  } catch {
    return undefined;
  }
}
