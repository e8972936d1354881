/** The check of all stored entries against the schemas and indexes of proposed code. */
import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { z } from "zod";
import { err } from "../../../base/result.ts";
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";
import { application, collection } from "../../../src/application/index.ts";
import type { Indexed } from "../../../src/application/indexes.ts";
import { checkEntries } from "../../../src/storage/entries/entryCheck.ts";
import { runBackgroundMigration } from "../../../src/node/trial/migrationTrial.ts";
import { beginTrial, foundState } from "./trialFixture.ts";

function toSubject(code: Application, state: StateView) {
  return {
    application: code,
    state,
    context: { height: 1, time: 0, now: 0, version: code.version, rules: RULES_VERSION },
  };
}

function runTrial(inForce: Application, proposed: Application, stored: StateView = foundState(inForce)) {
  const chain = beginTrial(proposed, stored);
  expect(runBackgroundMigration(chain, () => undefined).ok).toBe(true);
  const { state } = chain.copy;
  return { state, ...checkEntries(toSubject(proposed, state), () => toSubject(inForce, stored)) };
}

const ENTRIES = 1_000;

function defineShop(find: (price: number) => Indexed, value = z.number(), isCounted = true) {
  const prices = collection(value, { keySchema: z.int() }).index("size", find);
  return application("shop", { prices: isCounted ? prices.counted() : prices }).genesis(z.null(), (_, state) => {
    for (let id = 0; id < ENTRIES; id++) state.prices.set(id, id);
  });
}

const unlessZero = (price: number) => price || null;

test.each<[string, (price: number) => Indexed, string[]]>([
  ["gives the same values", (price) => new Set(price === 0 ? [] : [price]), []],
  ["moves one entry", (price) => (price === 500 ? 1 : price || null), ["entry 500 of prices would be missing"]],
  ["takes a further entry", (price) => price, ["entry 0 of prices would be missing"]],
  ["leaves an entry out", (price) => (price === 500 ? null : price || null), ["entry 500 of prices would stay"]],
  ["throws", (price) => price || JSON.parse(""), ["entry 0 of prices makes the function of the index size throw"]],
])("The trial of a bug fix judges an index function that %s", (_, find, expected) => {
  const [inForce, proposed] = [defineShop(unlessZero), defineShop(find)];
  const found = { count: expected.length, examples: expected.map((text) => expect.stringContaining(text)) };
  expect(runTrial(inForce, proposed)).toMatchObject({ misfits: found, earlierMisfits: { count: 0 } });
  expect(runTrial(proposed, proposed, foundState(inForce))).toMatchObject({
    misfits: { count: 0 },
    earlierMisfits: found,
  });
});

test("The trial counts all entries that do not fit, names the first, and does not blame a fix for earlier ones", () => {
  const strict = defineShop(unlessZero, z.number().max(899));
  const { misfits, collections } = runTrial(defineShop(unlessZero), strict);
  expect(collections).toEqual([{ name: "prices", entries: ENTRIES, schema: true, indexes: ["size"] }]);
  expect(misfits.count).toBe(100);
  expect(misfits.examples.map((text) => text.split(" ")[1])).toEqual(["900", "901", "902", "903", "904"]);
  expect(runTrial(strict, strict)).toMatchObject({ misfits: { count: 0 }, earlierMisfits: { count: 100 } });
});

test("A renamed collection is found, because its entries would be out of reach", () => {
  const { misfits } = runTrial(defineShop(unlessZero), application("shop", { costs: collection(z.number()) }));
  expect(misfits.examples).toEqual(["the collection prices has entries, but the code does not declare it"]);
});

test("Counters that no migration has filled are found", () => {
  expect(runTrial(defineShop(unlessZero, z.number(), false), defineShop(unlessZero)).misfits.examples).toEqual([
    "the counter of prices differs from its entries",
    "the counter of the index size of prices differs from its entries",
  ]);
});

test("The report names what it has left out", () => {
  const prices = collection<number, number>().index("size", unlessZero);
  const plain = application("shop", { prices, empty: collection<number>() });
  const stored = foundState(defineShop(unlessZero));
  const check = (code: object) =>
    checkEntries(toSubject({ version: 1, ...code } as Application, stored), () => undefined);
  expect(runTrial(plain, plain, stored)).toMatchObject({ withoutSchema: ["prices"], unchecked: [] });
  expect(check({ describe: () => plain.describe(), ask: () => err({ code: "UNKNOWN_QUERY" }) })).toMatchObject({
    collections: [{ schema: false, indexes: [] }],
    unchecked: [expect.stringContaining("the indexes of prices")],
  });
  expect(check({}).unchecked).toEqual([expect.stringContaining("all entries")]);
});

test("A batch that exceeds the limit of a call is split, so that every entry is still checked", () => {
  const strict = defineShop(unlessZero, z.number().max(ENTRIES - 2));
  const limited = {
    version: 1,
    describe: () => strict.describe(),
    ask: (...given) => (JSON.stringify(given[1]).length > 2_000 ? JSON.parse("") : strict.ask(...given)),
  } as Application;
  const { misfits } = checkEntries(toSubject(limited, foundState(strict)), () => undefined);
  expect(misfits).toEqual({ count: 1, examples: [expect.stringContaining("entry 999 of prices")] });
});

/** Schemas of a field, each with the values that fit it. */
const FIELDS = {
  absent: [undefined, fc.constant(undefined)],
  number: [z.number(), fc.integer({ min: -1, max: 9 })],
  positive: [z.number().min(0), fc.nat(9)],
  optional: [z.number().optional(), fc.option(fc.nat(9), { nil: undefined })],
  filled: [z.number().default(0), fc.nat(9)],
  text: [z.string(), fc.constantFrom("a", "b", " c", "7")],
  trimmed: [z.string().trim(), fc.constantFrom("a", "b")],
  coerced: [z.coerce.number(), fc.nat(9)],
  lines: [z.array(z.object({ n: z.int() })), fc.array(fc.record({ n: fc.nat(3) }), { maxLength: 2 })],
  noted: [
    z.array(z.object({ n: z.int(), note: z.string().optional() })),
    fc.array(fc.record({ n: fc.nat(3), note: fc.constant("x") }, { requiredKeys: ["n"] }), { maxLength: 2 }),
  ],
} as const;

type Value = Record<string, unknown>;
type Shape = Record<"a" | "b", keyof typeof FIELDS>;

const INDEXES: ((value: Value) => Indexed)[] = [
  ({ a }) => JSON.stringify(a ?? null),
  ({ a }) => (typeof a === "number" && a > 4 ? "high" : null),
  ({ a }) => (typeof a === "number" && a > 7 ? "high" : null),
  ({ a, b }) => new Set([a, b].filter((each) => typeof each === "number")),
];
const CONVERSIONS: ((value: Value) => Value)[] = [
  (value) => value,
  ({ a }) => ({ a }),
  ({ a, b }) => ({ a: b, b: a }),
  (value) => ({ ...value, b: value["b"] ?? 0 }),
];

const toSchema = (shape: Shape) =>
  z.object(
    Object.fromEntries(
      Object.entries(shape).flatMap(([name, kind]) => (kind === "absent" ? [] : [[name, FIELDS[kind][0]]])),
    ),
  );

test("The trial passes exactly if afterwards every entry fits its schema, and the index equals a scan", async () => {
  const kind = fc.constantFrom(...(Object.keys(FIELDS) as Shape["a"][]));
  const index = fc.nat(INDEXES.length - 1);
  const drawn = fc.record({ a: kind, b: kind, index }).chain((before) =>
    fc.record({
      before: fc.constant(before),
      edits: fc.record({ a: kind, b: kind, index }, { requiredKeys: [] }),
      values: fc.array(fc.record<Value>({ a: FIELDS[before.a][1], b: FIELDS[before.b][1] }), {
        minLength: 1,
        maxLength: 6,
      }),
      // More than 500 entries migrate in the background.
      copies: fc.oneof({ arbitrary: fc.constant(0), weight: 9 }, { arbitrary: fc.constant(520), weight: 1 }),
      conversion: fc.option(fc.nat(CONVERSIONS.length - 1), { freq: 2 }),
    }),
  );
  const verdicts = new Set<string>();
  const property = fc.property(drawn, ({ before, edits, values, copies, conversion }) => {
    const define = ({ index: at, ...shape }: typeof before) =>
      application("things", { things: collection(toSchema(shape)).index("by", INDEXES[at]).counted() });
    const all = [...Array.from({ length: copies }, () => values[0]), ...values];
    const inForce = define(before).genesis(z.null(), (_, { things }) =>
      all.forEach((value, at) => things.set(`${at}`.padStart(3, "0"), value)),
    );
    const after = { ...before, ...edits };
    const proposed =
      conversion === null ? define(after) : define(after).upgradeFrom(inForce, { things: CONVERSIONS[conversion] });
    const { state, misfits, earlierMisfits } = runTrial(inForce, proposed);

    const { things } = proposed.view(state);
    const [entries, schema] = [[...things.entries()], toSchema({ a: after.a, b: after.b })];
    const doFit = entries.every(([, value]) => isDeepStrictEqual(schema.safeParse(value).data, value));
    const scanned = entries.flatMap(([key, value]) => {
      const found = INDEXES[after.index](value) ?? new Set();
      return Array.from(found instanceof Set ? found : [found], (each) => JSON.stringify([each, key]));
    });
    const indexed = Array.from(things.by("by").keys(), (each) => JSON.stringify(each));
    const isIndexed = isDeepStrictEqual(indexed.sort(), scanned.sort());
    expect([entries.length, misfits.count === 0, earlierMisfits.count]).toEqual([all.length, doFit && isIndexed, 0]);
    verdicts.add(`${doFit} ${isIndexed}`);
  });
  await fc.assert(property, { numRuns: 120 });
  expect(verdicts.size).toBe(4);
});
