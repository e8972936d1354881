import fc from "fast-check";
import { expect, it } from "vitest";
import * as z from "zod";
import { compileSchema, tryValidate } from "../../../src/application/guest/compiledSchemas.ts";
import { type Schema, validate } from "../../../src/application/schema.ts";

function compile(schema: Schema, library: object = z): Schema {
  compileSchema(schema, [library as never]);
  return schema;
}

const LEAVES: readonly z.ZodType[] = [
  z.string().min(2).max(3),
  z.string().trim().regex(/^a/g),
  z.int().positive(),
  z.number().multipleOf(0.5),
  z.coerce.number(),
  z.boolean(),
  z.enum(["a", "ab"]),
  z.literal(0),
  z.unknown(),
  z.custom((value) => value !== null),
  z.string().refine((text) => BigInt(text) > 0n),
  z.string().refine(() => Promise.resolve(true)),
  z.number().transform((number) => Promise.resolve(number)),
];
const FORMS: readonly ((a: z.ZodType, b: z.ZodType) => z.ZodType)[] = [
  (a, b) => z.object({ a, b: b.optional() }),
  (a, b) => z.object({ b, a }),
  (a) => z.strictObject({ a }),
  (a) => z.looseObject({ a }),
  (a) => z.record(z.string(), a),
  (a) => z.array(a).max(1),
  (a, b) => z.tuple([a], b),
  (a, b) => z.union([a, b]),
  (a, b) => a.pipe(b),
  (a) => a.nullish(),
  (a) => a.default(1),
  (a) => a.catch(2),
  (a) => a.transform((value) => [value]),
];

const generated = fc.letrec<{ schema: z.ZodType; json: unknown }>((tie) => ({
  schema: fc.oneof({ maxDepth: 3 }, fc.constantFrom(...LEAVES), {
    weight: 3,
    arbitrary: fc.tuple(fc.constantFrom(...FORMS), tie("schema"), tie("schema")).map(([form, a, b]) => form(a, b)),
  }),
  json: fc.oneof(
    { maxDepth: 2 },
    fc.constantFrom<unknown>("", "a", "ab", " a", "12", "🧀", "🧀🧀", "\ud800", 0, -0, 1, 1.5, 2 ** 53, true, null),
    fc.array(tie("json"), { maxLength: 2 }),
    fc.dictionary(fc.constantFrom("a", "b", "c", "__proto__"), tie("json"), { noNullPrototype: true }),
  ),
}));

it("A compiled schema accepts only what the schema accepts, and gives the same output", () => {
  const seed = Number(process.env["PROPERTY_SEED"] ?? 1);
  const inputs = fc.sample(generated.json, { numRuns: 150, seed });
  let accepted = 0;
  for (const schema of fc.sample(generated.schema, { numRuns: 300, seed })) {
    compile(schema);
    for (const input of inputs) {
      const read = tryValidate(schema, input);
      if (read === undefined) continue;
      accepted++;
      const plain = validate(schema, input);
      expect([read, JSON.stringify(read)], JSON.stringify(input)).toStrictEqual([plain, JSON.stringify(plain)]);
    }
  }
  expect(accepted).toBeGreaterThan(3_000);
});

it("A schema stays as it is if it has its own validation, is recursive, or comes from another Zod", () => {
  const own = z.array(z.string());
  Object.assign(own["~standard"], { validate: () => ({ issues: [] }) });
  const recursive: z.ZodType = z.array(z.lazy(() => recursive));
  const other = { ...z, core: { ...z.core, version: {} } };
  const schemas = [compile(own), compile(recursive), compile(z.any(), other), compile(z.any(), {})];
  for (const schema of schemas) expect(tryValidate(schema, [])).toBeUndefined();
});
