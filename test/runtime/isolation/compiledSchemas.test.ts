import * as fc from "fast-check";
import { expect, it } from "vitest";
import * as z from "zod";
import { compileSchema, tryValidate } from "../../../src/runtime/guest/compiledSchemas.ts";
import { type Schema, validate } from "../../../src/application/schema.ts";

function compile(schema: Schema, library: object = z): Schema {
  compileSchema(schema, [library as never], { left: 1_000 });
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
  z.null(),
  z.string().toUpperCase().length(2),
  z.string().includes("b", { position: 1 }),
  z.hex(),
  z.stringFormat("a", /a/g),
  z.any().check(z.gt(0)),
  z.templateLiteral([z.int()]),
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
  (a) => a.optional(),
  (a) => a.exactOptional(),
  (a) => a.nonoptional(),
  (a) => a.readonly(),
  (a, b) => z.tuple([a, b]),
  (a, b) => z.object({ a }).catchall(b),
  (a) => z.record(z.enum(["a", "b"]), a),
  (a) => z.partialRecord(z.enum(["a", "b"]), a),
  (a) => z.looseRecord(z.string().regex(/a/), a),
  (a) => z.union([a, z.unknown()]),
  (a, b) => z.discriminatedUnion("a", [z.object({ a: z.literal(0), b }), z.object({ a: z.null().optional(), b: a })]),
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

it(
  "A compiled schema accepts only what the schema accepts, and gives the same output",
  { tags: ["release"] },
  async () => {
    const inputs = await fc.sample(generated.json, { numRuns: 150 });
    let accepted = 0;
    for (const schema of await fc.sample(generated.schema, { numRuns: 1_000 })) {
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
  },
);

const toCents = (price: { amount: number }) => Object.assign(price, { amount: 100 * price.amount });
const [hasA, hasB] = [z.strictObject({ a: z.int() }), z.strictObject({ b: z.int() })];

it.each<[string, () => z.ZodType, unknown]>([
  ["changes its input", () => z.preprocess(toCents, z.object({ amount: z.int().min(500) })), { amount: 1 }],
  ["remembers values", (seen = new Set()) => z.array(z.int().refine((id) => !seen.has(id) && seen.add(id))), [1, 2, 2]],
  ["throws in a variant", () => z.union([z.string().regex(/\d/).refine(BigInt), z.string()]), "x"],
  ["has an intersection as a variant", () => z.union([hasA.and(hasB), hasA.strip()]), { a: 1, b: 2 }],
  ["has a tuple with a rest as a variant", () => z.union([z.tuple([z.any()], z.any()), z.any()]), []],
  ["is made at its first use", (made = 0) => z.lazy(() => z.int().default(++made)), undefined],
  ["has its own format with the name of one of Zod's", () => z.stringFormat("iban", /^DE/), "GB82WEST12345698765432"],
  ["searches from a position", () => z.union([z.string().includes("b", { position: 1 }), z.string().trim()]), "\nb"],
])("Compiling does not change the result of a schema that %s", (_, make, given) => {
  const [schema, input] = [compile(make()), structuredClone(given)];
  expect(tryValidate(schema, input) ?? validate(schema, input)).toEqual(validate(make(), given));
});

it("Compiling does not change which values a rejected variant freezes", () => {
  const schema = compile(z.union([z.object({ b: z.string(), a: z.unknown().readonly() }), z.unknown()]));
  const [first, second] = [{ a: {} }, { a: {} }];
  const results = [tryValidate(schema, first) ?? validate(schema, first), validate(schema, second)];
  expect(results.map((read) => "value" in read && Object.isFrozen(read.value.a))).toEqual([true, true]);
});

it("A schema stays as it is if it has its own validation, is recursive, or comes from another Zod", () => {
  const own = z.array(z.string());
  Object.assign(own["~standard"], { validate: () => ({ issues: [] }) });
  const recursive: z.ZodType = z.array(z.lazy(() => recursive));
  const other = { ...z, core: { ...z.core, version: {} } };
  const schemas = [compile(own), compile(recursive), compile(z.any(), other), compile(z.any(), {})];
  for (const schema of schemas) expect(tryValidate(schema, [])).toBeUndefined();
});
