/**
 * The node decodes pages and examines payloads for files of format 4. The same modules in a file of format 2 do that work
 * themselves, and must get the same results.
 */
import * as fc from "fast-check";
import { beforeAll, describe, expect, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { FIRST_RUNTIME } from "../../../chain/execution/runtimes.ts";
import { encodeKey } from "../../../src/application/key.ts";
import { isSimpleJson } from "../../../src/application/parseJson.ts";
import { encodeRowPage } from "../../../src/application/rowPages.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { BLOCK, hostile, moveToRuntime, newState, outcomeOf, packSource, QUERY } from "./guests.ts";

const SOURCE = `function list({ index, way, range, take }, { rows }) {
  const listing = (index ? rows.by("tag", ...index) : rows)[way](range), found = [];
  if (way === "count") return listing;
  for (const each of listing) if (found.push(each) === take) break;
  return found;
}
export default application("odd", { rows: collection().index("tag", (value) => value?.tag) })
  .strict()
  .operation("set", any, (entries, { rows }) => entries.forEach(([key, value]) => rows.set(key, value)))
  .operation("echo", any, (input, { rows }) => (rows.set("last", [input].flat(200).length), typeof input))
  .query("list", any, list);`;

let fast: Application;
let general: Application;
beforeAll(async () => {
  const file = await packSource(SOURCE);
  [fast, general] = [loadIsolatedApplication(file), loadIsolatedApplication(moveToRuntime(file, FIRST_RUNTIME))];
});

const nest = (depth: number) => "[".repeat(depth) + "]".repeat(depth);

function countSteps(application: Application, call: () => unknown): number {
  const before = application.usedSteps!();
  call();
  return application.usedSteps!() - before;
}

describe("Pages", () => {
  const text = fc.constantFrom("", "a", "ab", "b", "a\0", "\0b", "ä", "🧀", "\ufeffa", '"\\', "%41", "__proto__");
  const part = fc.oneof(text, fc.integer({ min: -20, max: 20 }), fc.constantFrom(0.1, 1e21, -5e-324), fc.boolean());
  const key = fc.oneof(part, fc.array(part, { minLength: 2, maxLength: 3 }));
  const tag = fc.constantFrom("a", "a", "\ufeff", 1, ["a", 2]);
  const data = fc.oneof(fc.jsonValue({ maxDepth: 2 }), fc.constantFrom("\ud800", { ["__proto__"]: { a: 1 } }));
  const entries = fc.array(fc.tuple(key, fc.record({ tag, data })), { maxLength: 90, size: "max" });
  /** Rows that only trusted code can have stored. */
  const foreignRow = fc.tuple(
    fc.oneof(key.map(encodeKey), fc.constantFrom("", "\x02open", "\x02\xfe\0", "\x05", `\x21${"\xff".repeat(8)}`)),
    fc.oneof(
      fc
        .constantFrom("", "1,2", '1],["b",2', "\ufeff1", " -0 ", "1e999", '{"a":1,"a":2}', nest(101), nest(9000))
        .map(utf8),
      fc.constantFrom(Uint8Array.of(0x22, 0xff, 0x22), utf8(JSON.stringify("x".repeat(70_000)))),
    ),
  );
  const rarely = <T>(value: fc.Arbitrary<T>) => fc.oneof({ arbitrary: fc.constant(undefined), weight: 4 }, value);
  const listing = fc.record({
    index: fc.constantFrom(undefined, undefined, [], ["a"], [["a", 2]]),
    way: fc.constantFrom("entries", "keys", "values", "count"),
    take: rarely(fc.integer({ min: 1, max: 40 })),
    range: fc.record({
      from: rarely(key),
      after: rarely(key),
      before: rarely(key),
      prefix: rarely(fc.oneof(text, fc.tuple(part))),
      reverse: fc.boolean(),
      limit: fc.constantFrom(undefined, undefined, 0, 1, 2.5, 16, 17, 33, 1_000),
    }),
  });

  /** Returns a query's answer or error, and its reads, which decide on its limits and on the reuse of its answer. */
  function ask(application: Application, input: unknown, state: StateView) {
    const reads: unknown[] = [];
    const watched: StateView = {
      get: (stateKey) => (reads.push(stateKey), state.get(stateKey)),
      range: (...bounds) => (reads.push(bounds), state.range(...bounds)),
    };
    try {
      return { answer: application.ask?.("list", input, watched, QUERY), reads };
    } catch (error) {
      return { error: (error as Error).name, reads };
    }
  }

  test("Every listing has the same answer and the same reads with and without pages", async () => {
    const foreignRows = fc.array(foreignRow, { maxLength: 2 });
    await fc.assert(
      fc.property(entries, foreignRows, fc.array(listing, { minLength: 12, maxLength: 12 }), (set, rows, inputs) => {
        const state = newState();
        expect(outcomeOf(fast, { set }, state)).toBe('{"ok":true}');
        for (const [encoded, value] of rows) state.put(`rows\0${encoded}`, value);
        for (const input of inputs) expect(ask(fast, input, state)).toEqual(ask(general, input, state));
      }),
      { numRuns: 60 },
    );
  });

  test.each([
    ["entries", undefined, 0.95],
    ["keys", undefined, 0.7],
    ["count", undefined, 0.7],
    ["entries", [], 0.85],
  ])("Pages save steps in %s, with the index %j", (way, index, ratioMax) => {
    const state = newState();
    outcomeOf(fast, { set: Array.from({ length: 200 }, (_, n) => [`n${n}`, { tag: "some words" }]) }, state);
    const measure = (each: Application) => countSteps(each, () => ask(each, { way, index, range: {} }, state));
    expect(measure(fast) / measure(general)).toBeLessThan(ratioMax);
  });

  test("Rules 9 fix the text of a page", () => {
    const rows = [
      { key: `r\0${encodeKey("\ufeffä\0")}`, value: utf8('\ufeff{ "a": 1.0 }') },
      { key: `r\0${encodeKey([-1.5, true])}`, value: utf8("9") },
    ];
    const encode = (keyOffset: number, hasValues: boolean, indexLength = 0, given = rows) =>
      encodeRowPage(given, { keyOffset, hasValues, indexLength });
    const end = `],"lastKey":${JSON.stringify(rows[1]?.key)}}`;
    expect(encode(2, true)).toBe(`{"items":[["\ufeffä\\u0000",{ "a": 1.0 }],[[-1.5,true],9]${end}`);
    expect(encode(2, false)).toBe(`{"items":["\ufeffä\\u0000",[-1.5,true]${end}`);
    expect(encode(0, true)).toBe(`{"items":[{ "a": 1.0 },9${end}`);
    expect(encode(0, false)).toBe(`{"items":[0,0${end}`);
    expect(encode(0, true, 2, rows.slice(1))).toBe(`{"items":["'"${end}`);
    expect(encode(3, false)).toBeUndefined();
    for (const value of ["", "1,2", "1e999", nest(101)])
      expect(encode(0, true, 0, [{ key: "", value: utf8(value) }])).toBeUndefined();
  });

  test("Only a query of format 4 gets a page, and its form is checked", () => {
    const answer = `(kind, input) => '+{"ok":true,"' + (kind === "ask" ? "value" : "result") + '":' +
      host.range('["",null,2,false,' + JSON.parse(input).input + ']') + "}"`;
    const [current, released] = [hostile(answer), hostile(answer, 1, FIRST_RUNTIME)];
    const state = newState();
    state.put("a", utf8("1"));
    const read = (application: Application, form: string) => application.ask?.("it", form, state, QUERY);
    expect(read(current, "0,true,0")).toEqual({ ok: true, value: { items: [1], lastKey: "a" } });
    expect(read(released, "0,true,0")).toEqual({ ok: true, value: ["a", "1"] });
    expect(outcomeOf(current, { input: "0,true,0" }, state)).toBe('{"ok":true,"result":["a","1"]}');
    for (const form of ["0", "-1,true,0", "0,1,0", "0,true,0.5"])
      expect(() => read(current, form)).toThrow("the form of a page");
  });
});

describe("Payloads", () => {
  const FILLER = '{"a":1},'.repeat(30);
  const oddity = fc.constantFrom(
    "1e999",
    "-1e999",
    "1e3",
    "9".repeat(400),
    "0.30000000000000004",
    "-0",
    '"1e999 ]]]"',
    String.raw`"\\"`,
    '{"a":1,"a":2}',
    String.raw`{"a":1,"\u0061":2}`,
    '{"__proto__":{},"b":{"b":1}}',
    String.raw`"\ud800\""`,
    nest(21),
    nest(97),
    nest(98),
    nest(99),
    nest(100),
    " [ 1 , 2 ] ",
    "{",
    "]",
    '"',
  );
  const payload = fc
    .tuple(
      fc.constantFrom('{"echo":[*]}', '[{"echo":[*]},{"echo":1}]', '\ufeff{"echo":[*]}', '{"echo":1,"echo":[*]}'),
      fc.array(fc.oneof(oddity, fc.json({ maxDepth: 2 })), { minLength: 1, maxLength: 2 }),
    )
    .map(([frame, values]) => utf8(frame.split("*").join(FILLER + values.join())));

  test("A long payload has the same checks, receipt and state whoever examines it", async () => {
    const run = (application: Application, bytes: Uint8Array) => {
      const state = newState();
      const checks = [application.check(bytes, state, 1), application.screen?.(bytes, state, BLOCK)];
      return [checks, outcomeOf(application, bytes, state), state.entries];
    };
    await fc.assert(
      fc.property(payload, (bytes) => {
        expect(run(fast, bytes)).toEqual(run(general, bytes));
      }),
      { numRuns: 400 },
    );
  });

  test("The node's examination saves steps, in a transaction only from rules 9 on", () => {
    const bytes = utf8(`{"echo":[${FILLER.repeat(10)}1]}`);
    const execute = (rules: number) => countSteps(fast, () => fast.execute(bytes, newState(), { ...BLOCK, rules }));
    const check = (each: Application) => countSteps(each, () => each.check(bytes, newState(), 1));
    expect(execute(9) / execute(8)).toBeLessThan(0.7);
    expect(check(fast) / check(general)).toBeLessThan(0.7);
  });

  test("Rules 9 fix which JSON is simple", () => {
    const simple = [nest(100), "9".repeat(15), "-1234567.1234567", '"1e999"', String.raw`"\"${nest(101)}"`, "]["];
    const others = [nest(101), "9".repeat(16), "1e0", "1E0", String.raw`["\\",1e0]`];
    expect(simple.filter((text) => !isSimpleJson(text, 100))).toEqual([]);
    expect(others.filter((text) => isSimpleJson(text, 100))).toEqual([]);
  });

  test("Rules 9 fix which payloads the node examines, and its charge", () => {
    const answer = `() => '+{"ok":true,"result":' + host.fact("isJson") + "}"`;
    const [current, released] = [hostile(answer), hostile(answer, 1, FIRST_RUNTIME)];
    const toPayload = (elements: number, bytes: number) => utf8(JSON.stringify(Array(elements).fill(0)).padEnd(bytes));
    const isExamined = (application: Application, bytes: Uint8Array) =>
      outcomeOf(application, bytes).endsWith(":true}");
    const payloads = [toPayload(50, 5_000), toPayload(49, 0), toPayload(50, 5_001)];
    expect(payloads.map((each) => isExamined(current, each))).toEqual([true, false, false]);
    expect(isExamined(released, toPayload(50, 0))).toBe(false);
    const idle = hostile(`() => '+{"ok":true}'`);
    const measure = (each: Application, bytes: number) => countSteps(each, () => outcomeOf(each, toPayload(50, bytes)));
    const charge = measure(current, 5_000) - measure(current, 1_000) - measure(idle, 5_000) + measure(idle, 1_000);
    expect(Math.round(charge / 4_000)).toBe(1);
  });

  test("A transaction cannot have its names examined, which is no part of the rules", () => {
    const application = hostile(`() => '+{"ok":true,"result":' + host.fact("hasUniqueNames") + "}"`);
    expect(JSON.parse(outcomeOf(application, Array(60).fill(0))).result).toEqual(BLOCK.producers);
  });
});
