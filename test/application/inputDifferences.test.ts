/** A fingerprint must tell every two outputs of one input apart, and must not depend on how the input was compared. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { z } from "zod";
import { findDifferences } from "../../src/application/inputDifferences.ts";
import { findDeparture, toDeclaration, toFingerprint } from "../../src/application/inputFingerprints.ts";
import { stringifySorted } from "../../src/application/json.ts";
import { makeFingerprint, readWaitingInput } from "../../src/application/storedInputs.ts";

const leaf = fc.constantFrom<unknown>("", "a", "1", "true", 0, 1, 4, -1, 1.5, 2 ** 40, true, null, [], {});
const line = fc.dictionary(fc.constantFrom("a", "b", "constructor"), leaf, { noNullPrototype: true });
const lines = fc.array(line, { minLength: 3, maxLength: 3 });
const RECORD = { type: "object", additionalProperties: { type: "object" } };

const SHAPES = [
  ["list", {}, (each: object[]) => each],
  ["list of nested objects", {}, (each: object[]) => each.map((inner) => ({ inner }))],
  ["list of lists", {}, (each: object[]) => each.map((inner) => [inner])],
  ["record", RECORD, (each: object[]) => Object.fromEntries(each.entries())],
] as const;

test.each(SHAPES)("Another value in one element of a %s gives another fingerprint", async (_, json, wrap) => {
  const declaration = toDeclaration(json);
  const toPrint = (input: object[], output: object[], isShared = false) =>
    toFingerprint(declaration, findDifferences(wrap(input), wrap(output), declaration.top, isShared), 0);
  const property = fc.property(
    lines,
    lines,
    fc.nat(2),
    fc.constantFrom("a", "b"),
    leaf,
    (input, output, at, name, value) => {
      const other = output.with(at, { ...output[at], [name]: value });
      const isSame = stringifySorted(output) === stringifySorted(other);
      expect(toPrint(input, other) === toPrint(input, output)).toBe(isSame);
      expect(toPrint(input, output, true)).toBe(toPrint(input, structuredClone(output)));
    },
  );
  await fc.assert(property, { numRuns: 500 });
});

test.each(SHAPES)("All ways to add or change a field in a %s have different fingerprints", (_, json, wrap) => {
  const declaration = toDeclaration(json);
  const choices = [{}, { fee: 0 }, { fee: 5 }, { fee: "" }, { fee: [] }, { fee: {} }, { fee: { cents: 5 } }];
  const extend = (lists: object[][]) => lists.flatMap((list) => choices.map((each) => [...list, each]));
  const outputs = extend(extend(extend(extend([[]]))));
  for (const sent of [{}, { fee: 5 }]) {
    const input = wrap([{}, sent, sent, {}]);
    const prints = outputs.map((each) =>
      toFingerprint(declaration, findDifferences(input, wrap(each), declaration.top)),
    );
    expect(new Set(prints).size).toBe(outputs.length);
  }
});

test.each([
  ["changed", 1, 2],
  ["added", {}, { fee: 5 }],
])("Every choice of %s values in nested lists has its own fingerprint", (_, sent, read) => {
  const toOutput = (bits: number) => {
    const [a, b, c, d, e, f, g, h, i, j, k] = Array.from({ length: 11 }, (__, at) => ((bits >> at) & 1 ? read : sent));
    return [[a, b, c], [d, e, f], [g, h, [i, j]], k];
  };
  const toPrint = (bits: number) => toFingerprint(toDeclaration({}), findDifferences(toOutput(0), toOutput(bits)));
  expect(new Set(Array.from({ length: 2 ** 11 }, (__, bits) => toPrint(bits))).size).toBe(2 ** 11);
});

test("A fingerprint is the same whether the output shares an unchanged value with the input or has a copy of it", () => {
  const declaration = toDeclaration({});
  const note = { data: { inner: { text: "a" } } };
  for (const unchanged of [note, { ...note }, { data: { ...note.data } }]) {
    const input = [note, { data: { inner: { id: " a" } } }, note];
    const output = [unchanged, { data: { fee: 5, inner: { id: "a" } } }, unchanged];
    const toPrint = (read: unknown) => toFingerprint(declaration, findDifferences(input, read));
    expect(toPrint(output)).toBe(toPrint(JSON.parse(JSON.stringify(output))));
  }
});

test("A group of defaults in another one can get a further field", () => {
  const group = (size: number) => Object.fromEntries(Array.from({ length: size }, (_, at) => [`f${at}`, at]));
  const compare = (size: number) => findDifferences({}, { options: { ...group(5), inner: group(size) } });
  const declaration = toDeclaration({});
  for (let size = 0; size < 50; size++)
    expect(findDeparture(declaration, compare(size + 1), toFingerprint(declaration, compare(size)))).toBeUndefined();
});

const fees = z.record(z.string(), z.int());
const withFees = (field: z.ZodType) => z.object({ fees: field });

function findChange(before: z.ZodType, after: z.ZodType, input: unknown): string | undefined {
  const read = readWaitingInput(after, input, makeFingerprint(before, input, { time: 0, version: 1 }));
  return "problem" in read ? read.problem : undefined;
}

test.each(["express", "eu.express", "*"])("A further entry %s in a record is a change, and no new field", (key) => {
  const [before, after] = [{ base: 5 }, { base: 5, [key]: 900 }];
  const situations: [(entries: Record<string, number>) => z.ZodType, unknown][] = [
    [(entries) => withFees(fees.default(entries)), {}],
    [(entries) => z.array(withFees(fees.default(entries))), [{ fees: {} }, {}]],
    [(entries) => z.record(z.string(), withFees(fees.default(entries))), { ann: {} }],
    [(entries) => withFees(fees.transform((sent) => ({ ...entries, ...sent }))), { fees: { base: 1 } }],
  ];
  for (const [define, input] of situations) {
    expect(findChange(define(before), define(before), input)).toBeUndefined();
    expect(findChange(define(before), define(after), input)).toBe("the present code would change its input");
  }
});

test("A new field can be a record with entries, or lie in the entries of a record", () => {
  expect(findChange(z.object({}), withFees(fees.default({ base: 5 })), {})).toBeUndefined();
  const share = z.object({ cents: z.int() });
  const withShares = (each: z.ZodType) => withFees(z.record(z.string(), each).prefault({ "a.org": { cents: 1 } }));
  const sent = { fees: { "b.org": { cents: 2 } } };
  for (const input of [{}, sent])
    expect(findChange(withShares(share), withShares(share.extend({ tax: z.int().default(0) })), input)).toBeUndefined();
  const computed = share.transform((each) => ({ ...each, tax: 0 }));
  expect(findChange(withShares(share), withShares(computed), sent)).toBeUndefined();
});

const FURTHER_KEYS: [string, (value: z.ZodType) => z.ZodType][] = [
  ["catchall", (value) => z.object({ base: value.optional() }).catchall(value)],
  ["looseRecord", (value) => z.looseRecord(z.string().regex(/^[a-z]+$/), value)],
];

test.each(FURTHER_KEYS)("The entries of a %s count like those of a record", (_, define) => {
  const change = "the present code would change its input";
  const withDefault = (entries: object) => withFees(define(z.int()).default(entries));
  expect(findChange(withDefault({ base: 5, eu: 1 }), withDefault({ base: 5, eu: 1 }), {})).toBeUndefined();
  expect(findChange(withDefault({ base: 5 }), withDefault({ base: 5, express: 900 }), {})).toBe(change);
  expect(findChange(z.object({}), withDefault({ express: 900 }), {})).toBeUndefined();
  const withShare = (shape: z.ZodRawShape) => withFees(define(z.object(shape)));
  const [taxed, sent] = [withShare({ tax: z.int().default(900) }), { fees: { ann: {} } }];
  expect(findChange(withShare({ tax: z.int().optional() }), taxed, sent)).toBe(change);
  expect(findChange(withShare({}), taxed, sent)).toBeUndefined();
  expect(findChange(taxed, taxed, sent)).toBeUndefined();
});

test.each(FURTHER_KEYS)("A recursive %s can get a new field, but no further entry", (_, define) => {
  const toTree = (shape: z.ZodRawShape, entries = {}): z.ZodType => {
    const tree: z.ZodType = z.object({ ...shape, parts: define(z.lazy(() => tree)).default(entries) });
    return tree;
  };
  const sent = { parts: { a: { parts: { b: {} } } } };
  expect(findChange(toTree({}), toTree({ tax: z.int().default(0) }), sent)).toBeUndefined();
  expect(findChange(toTree({}), toTree({}, { express: { parts: {} } }), sent)).toContain("would change");
});

test.each([
  ["catchall", (tree: z.ZodType) => z.object({}).catchall(tree), { a: {} }],
  ["record", (tree: z.ZodType) => z.record(z.string(), tree), { a: {} }],
  ["list", (tree: z.ZodType) => z.array(tree), [{}]],
])("An optional field cannot get a default deep in a recursive %s", (_, define, parts) => {
  const toTree = (shape: z.ZodRawShape): z.ZodType => {
    const tree: z.ZodType = z.object({ ...shape, parts: define(z.lazy(() => tree)).optional() });
    return tree;
  };
  const taxed = toTree({ tax: z.int().default(900) });
  expect(findChange(toTree({ tax: z.int().optional() }), taxed, { tax: 1, parts })).toContain("would change");
  expect(findChange(taxed, taxed, { tax: 1, parts })).toBeUndefined();
  expect(findChange(toTree({}), taxed, { parts })).toBeUndefined();
});

test.each([
  ["record", (node: z.ZodObject, tree: z.ZodType) => z.union([node, z.record(z.string(), tree)])],
  ["catchall", (node: z.ZodObject, tree: z.ZodType) => node.catchall(tree)],
])("A tree that recurs through a field and a %s can get a new field, but no default for an old one", (_, define) => {
  const toTree = (shape: z.ZodRawShape): z.ZodType => {
    const inner = z.lazy(() => tree);
    const tree: z.ZodType = define(z.object({ cents: z.int(), ...shape, next: inner.optional() }), inner);
    return tree;
  };
  const taxed = toTree({ tax: z.int().default(900) });
  const wheels = { cents: 1 };
  const below = taxed.safeParse({ wheels }).success ? { wheels } : { cents: 1, tax: 1, wheels };
  const sent = { cents: 1, tax: 1, next: below };
  expect(findChange(toTree({ tax: z.int().optional() }), taxed, sent)).toContain("would change");
  expect(findChange(toTree({}), taxed, { cents: 1, next: { wheels, cents: 1 } })).toBeUndefined();
});

test("A record in a recursive catchall gets no further entry if two variants share a field's name", () => {
  const toTree = (fees: Record<string, number>): z.ZodType => {
    const next = z.lazy((): z.ZodType => part).optional();
    const part = z.object({ cents: z.int(), fees: z.record(z.string(), z.int()).default(fees), parts: next });
    const inner = z.lazy((): z.ZodType => tree);
    const parts = z.record(z.string(), z.union([part, inner])).optional();
    const tree = z.object({ parts, groups: z.object({}).catchall(inner).optional() });
    return tree;
  };
  const sent = { groups: { a: { parts: { b: { parts: { c: { cents: 1 } } } } } } };
  expect(findChange(toTree({ base: 5 }), toTree({ base: 5, express: 900 }), sent)).toContain("would change");
  expect(findChange(toTree({ base: 5 }), toTree({ base: 5 }), sent)).toBeUndefined();
});

test("The check follows each node of a tree once, however many new fields lie below it", () => {
  const declaration = toDeclaration({ type: "object", properties: { next: { $ref: "#" }, tax: { type: "integer" } } });
  const toChain = (depth: number, fields: object): object => ({
    ...fields,
    ...(depth && { next: toChain(depth - 1, fields) }),
  });
  const found = findDifferences(toChain(20, {}), toChain(20, { tax: 0 }), declaration.top);
  let reads = 0;
  const { fields } = declaration.top!;
  Object.defineProperty(declaration.top, "fields", { get: () => (reads++, fields) });
  expect(findDeparture(declaration, found, " ")).toBeUndefined();
  expect(reads).toBeLessThan(50);
});

test("A new field can have the same schema as the further keys beside it", () => {
  const fee = z.object({ cents: z.int(), tax: z.int().default(0) });
  const before = z.object({ base: fee }).catchall(fee);
  const after = before.extend({ express: fee.prefault({ cents: 0 }) });
  expect(findChange(before, after, { base: { cents: 1 }, eu: { cents: 2 } })).toBeUndefined();
});

test("An object that takes further keys can get a new field, but not lose one that was sent", () => {
  const [before, sent] = [z.object({ cents: z.int() }), { cents: 1, eu: 2 }];
  const withRest = (each: z.ZodObject) => each.catchall(z.int());
  expect(findChange(withRest(before), withRest(before.extend({ tax: z.int().default(0) })), sent)).toBeUndefined();
  expect(findChange(withRest(before), withRest(z.object({})), sent)).toContain('would ignore the field "cents"');
  const computed = before.loose().transform((each) => ({ ...each, tax: 0 }));
  expect(findChange(before.loose(), computed, sent)).toBeUndefined();
});

test("An input with undefined elements has the fingerprint of its JSON", () => {
  const share = z.object({ fee: z.int().default(1) }).nullish();
  const schema = z.object({ list: z.array(share), record: z.record(z.string(), share) });
  const toPrint = (input: unknown) => makeFingerprint(schema, input, { time: 0, version: 1 });
  const input = { list: [undefined, {}], record: { a: undefined, b: {} } };
  expect(toPrint(input)).toEqual(expect.any(String));
  expect(toPrint(input)).toBe(toPrint(JSON.parse(JSON.stringify(input))));
});
