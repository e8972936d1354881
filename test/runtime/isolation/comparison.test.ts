/** The runtime gives the receipts, states and answers of plain Node.js. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { BLOCK, HEAD, newState, outcomeOf, packSource, QUERY, sourceOfBodies } from "./guests.ts";

const LIBRARY = new URL("../../../src/application/index.ts", import.meta.url).href;
const dir = scratchDirectory();
let files = 0;

/** The application in the runtime, and in Node.js. */
async function both(source: string): Promise<readonly [Application, Application]> {
  const file = join(dir, `${++files}.mjs`);
  writeFileSync(file, HEAD.replace("cairn-ledger/application", LIBRARY) + source);
  const isolated = loadIsolatedApplication(await packSource(source));
  expect(isolated.unfit).toBeUndefined();
  return [isolated, (await import(pathToFileURL(file).href)).default];
}

function run(application: Application, transactions: readonly unknown[]) {
  const state = newState();
  const receipts = transactions.map((each) => outcomeOf(application, each, state));
  return { receipts, state: [...state.entries].map(([key, value]) => [key, Buffer.from(value).toString()]) };
}

async function expectSame(bodies: readonly string[]): Promise<readonly string[]> {
  const transactions = bodies.map((_, index) => ({ run: index }));
  const [inRuntime, inNode] = (await both(sourceOfBodies(bodies))).map((each) => run(each, transactions));
  for (const [index, body] of bodies.entries())
    expect.soft(inRuntime?.receipts[index], body).toBe(inNode?.receipts[index]);
  expect(inRuntime?.state).toEqual(inNode?.state);
  return inNode?.receipts ?? [];
}

it("Built-ins that the runtime takes from Node.js give the same results as there", async () => {
  const receipts = await expectSame(
    [
      "['hex', 'base64', 'base64url', 'latin1', 'utf16le', 'utf8'].map((to) => Buffer.from('Käse ~?> 🧀').toString(to))",
      "[Buffer.from('_-8', 'base64url'), Buffer.concat([Buffer.alloc(2, 7), Buffer.from('ff', 'hex')])].map((b) => [...b])",
      "[Buffer.byteLength('ä🧀'), Buffer.from([1, 2, 3, 4, 5, 6, 7, 8]).readBigUInt64BE().toString(), Buffer.isBuffer('')]",
      "[Buffer.from('abcdef').toString('utf8', 1, 3), Buffer.from('abc').subarray(1).toString(), `${Buffer.from('ä')}`]",
      "['1g', 'a1+1', 'A1b'].map((hex) => [...Buffer.from(hex, 'hex')])",
      "[Buffer.from('a').equals(Uint8Array.of(97)), Buffer.from('ba').includes(Uint8Array.of(97)), Buffer.alloc(8).writeBigUint64LE(1n)]",
      "((date) => [String(date.setDate(NaN)), String(+date), date.setFullYear(2020), date.setUTCHours(1, 2)])(new Date(0))",
      "[-5n, 5n, -(2n ** 70n)].flatMap((big) => [-100.5, -0.5, -1e15, 0.5, 1e15].map((number) => big < number))",
      "[...new TextEncoder().encode('ä\\ud800🧀')]",
      "new TextEncoder().encodeInto('aä🧀', new Uint8Array(5))",
      "new TextDecoder().decode(Uint8Array.of(0xef, 0xbb, 0xbf, 0x61, 0xe2, 0x82, 0x62, 0xff, 0xed, 0xa0, 0x80))",
      "new TextDecoder('utf-16le').decode(Uint8Array.of(0xe4, 0, 0x3e, 0xd8, 0xc0, 0xdd).buffer)",
      "((decoder) => [0xe2, 0x82, 0xac].map((b) => decoder.decode(Uint8Array.of(b), { stream: true })))(new TextDecoder())",
      "['HTTPS://a:b@Käse.Example:443/x/../ä b?q=ü#f', 'http://0x7f.1/', 'mailto:a@b.c', 'http://[::1]:80'].map((u) => new URL(u).href)",
      "['a b', 'http://a b/', 'http://xn--/', '//a', 'http://a.b'].map((text) => URL.canParse(text))",
      "['http://🧀:🧀@a/?', 'x:?'].map((u) => new URL(u + String.fromCharCode(...Array(300).keys()).replace('#', '\\ud800')).href)",
      "[String(new URLSearchParams({ a: 'ä b', c: '&' })), new URL('../c?d=1', 'http://a/b/').searchParams.get('d')]",
      "((c) => [c.map.get(1), +c.date, [...c.set], String(c.n), c.self === c, [...c.bytes]])(structuredClone(" +
        "((o) => (o.self = o))({ map: new Map([[1, [2]]]), date: new Date(5), set: new Set('ab'), n: 1n, bytes: Uint8Array.of(3) })))",
      "[btoa('ä'), atob('5A=='), typeof global.Object]",
      "/(b+)(c)?/.test('abb') && [state.rows.has('ä'), RegExp.$1, RegExp.$2]",
      "[sha256('ä\\ud800'), sha256(Uint8Array.of(0, 255)), saltedHash('00'.repeat(16), 'a')]",
      "[new Date('2026-03-01T12:00:00+01:00').toISOString(), Date.UTC(2026, 1, 29), 'ǅİß'.toUpperCase().normalize('NFD')]",
      "[context.height, context.time, context.view, context.author, context.isSigned, context.producers]",
      "[state.rows.set(1, 1), state.rows.set(2, 2), ...state.rows.keys({ reverse: 1 })]",
      "context.proposeProducers(['cd'.repeat(32)])",
    ].map((expression) => `return ${expression}`),
  );
  expect(receipts.filter((each) => !each.startsWith('{"ok":true,"result"'))).toEqual([]);
});

it("Dates, sorting, maps and locales give the results of Node.js", async () => {
  const numbers =
    "[0, -0, 1, -1, 0.5, 1.0005, 999.9996, 0.0005, -1e-7, 4e9, 1e23, 5e-324, -5e-324, NaN, Infinity, -Infinity]";
  const receipts = await expectSame(
    [
      "['0000-00-00', '2026-01-00', '2026-00-10', '2026-00', '00/00/0000', '1/0/2026', '0000-01-01', '2026-10-10', '1/2/00', '2026-01-05t10:00z', '2026-01-05T10:00:00.1234567891Z'].map((text) => [new Date(text).toJSON(), String(Date.parse(text))])",
      "[Date, Date.now, Date.prototype.setUTCHours, [].sort, new Set().add, new Set().keys].map((each) => [each.name, each.length])",
      "((Own) => [new Own(5) instanceof Own, +new Own(new Date(2026, 1)), new Date(0).constructor === Date, Own.UTC(2026)])(class extends Date {})",
      ...["a[0] > b[0] ? -1 : 1", "a[0] > b[0] ? 1 : -1", "a[0] > b[0]", "a[0] - b[0]"].map(
        (order) =>
          `[0, 1, 2, 3, 9, 63, 64, 300].map((length) => Array.from({ length }, (_, at) => [at * at % 7, at]).toSorted((a, b) => ${order}).join())`,
      ),
      "Object.entries([3, , undefined, 1, 2].sort((a, b) => a - b)).join()",
      `((set) => [[...set], [...set.entries()], set.has(-0), set.delete(1), set.has(1), [...structuredClone(set)].length].join())(new Set(${numbers}))`,
      `((map, seen) => [[...map], map.keys().toArray(), map.get(4e9), map.forEach((value, key) => seen.push(key, value)), seen].join())(Map.groupBy(${numbers}, (each) => each), [])`,
      "[new Set([1]), new Set('a')].map((set) => { for (const _ of set) if (set.size < 4) set.add(set.size + 1); return [...set, set.has(3), ...set.union(new Set([3, 9])), ...new Set([3, 9]).difference(set)]; })",
      "'union intersection difference symmetricDifference isSubsetOf isSupersetOf isDisjointFrom'.split(' ').flatMap((name) => [[2], [1, 2, 3, 'a']].map((other) => new Set([1, 2])[name](new Set(other)))).map((each) => each instanceof Set ? [...each] : each)",
      `[...${numbers}, -1234567n].map((each) => each.toLocaleString('en-US'))`,
      "[0, 1783000000000, NaN].map((time) => new Date(time).toLocaleString('en-US', { timeZone: 'UTC' }))",
      "'Zoe adam Adam Ärger Arm Müller Muller Mueller Maße Masse Mast côte coté cote Łódź Lyon Øre a_b a-b a.b a1 a10 a2 ab é É è e'.split(' ').concat(Array.from({ length: 95 }, (_, at) => String.fromCharCode(32 + at))).sort((a, b) => a.localeCompare(b, 'en'))",
    ].map((expression) => `return ${expression}`),
  );
  expect(receipts.filter((each) => !each.startsWith('{"ok":true,"result"'))).toEqual([]);
});

it("Failed transactions have the same receipts in the runtime and in Node.js", async () => {
  const receipts = await expectSame([
    "fail('NO', 'because ä')",
    "fail(404, 'a number')",
    "null.x",
    "throw 'text'",
    "throw new (class extends Error { name = 'Own' })()",
    "saltedHash('00', 'a')",
    "new TextDecoder('utf-8', { fatal: true }).decode(Uint8Array.of(255))",
    "structuredClone(() => 1)",
    ...["NaN", "new Map()", "{ a: [1n] }", "{ toJSON() {} }", "undefined", "new Date(0)"].map(
      (value) => `state.rows.set('a', ${value})`,
    ),
    ...["[]", "['a']", "'\\ud800'", "NaN", "null", "[['a'], 'b']", "'ä'.repeat(600)"].map(
      (key) => `state.rows.get(${key})`,
    ),
    "let deep = []; for (let i = 0; i < 100; i++) deep = [deep]; state.rows.set('a', deep)",
    "return 'ä'.repeat(40000)",
    "return Promise.resolve()",
  ]);
  expect(receipts.filter((each) => each.startsWith("{"))).toEqual([]);
});

it("Admission checks and queries give the same answers in the runtime and in Node.js", async () => {
  const [inRuntime, inNode] = (
    await both(`export default application("odd", { rows: collection() })
      .operation("put", { "~standard": { version: 1, vendor: "none", validate: ({ key }) => (key ? { value: { key } } : { issues: [{ message: "no key" }] }) } }, () => {})
      .query("times", any, (input, _, { time, now, height }) => [input, time, now, height])
      .query("nothing", any, () => {})
      .admit((_, __, { author }) => author[0] === "a" || fail("WHO", author));`)
  ).map((application) => {
    const state = newState();
    const payloads = [
      '{"put":{"key":1}}',
      '\ufeff{"put":{"key":1,"more":2}}',
      '{"put":{}}',
      '{"get":0}',
      "{",
      '{"put":9007199254740993}',
    ];
    return [
      ...[...payloads.map(utf8), Uint8Array.of(255)].flatMap((payload) => [
        application.check(payload, state, 1),
        application.screen?.(payload, state, { ...BLOCK, author: "cd" }),
      ]),
      ...["times", "nothing", "other"].map((name) => application.ask?.(name, { a: "ä" }, state, QUERY)),
      application.describe?.(),
    ];
  });
  expect(inRuntime).toEqual(inNode);
});

const text = fc.oneof(
  fc.string({ maxLength: 3 }),
  fc.string({ unit: "binary", maxLength: 3 }),
  fc.constantFrom("\0", "\ufeffa", "a".repeat(20)),
);
const number = fc.oneof(fc.integer({ min: -3, max: 3 }), fc.double({ noNaN: true, noDefaultInfinity: true }));
const literal = (values: fc.Arbitrary<unknown>) => values.map((value) => `(${JSON.stringify(value)})`);

/** Expressions whose results ECMAScript defines exactly. Their errors are compared by name. */
const { expression } = fc.letrec<{ expression: string }>((tie) => {
  const inner = tie("expression");
  const fill = (forms: readonly string[]) =>
    fc
      .tuple(fc.constantFrom(...forms), inner, inner)
      .map(([form, a, b]) => `(${form.replace(/\b[AB]\b/g, (name) => (name === "A" ? a : b))})`);
  const operators = "+ - * / % & | ^ << >>> < == ?? && ||".split(" ").map((operator) => `A ${operator} B`);
  const forms = `[A, B]; {a: A, 1: B}; String(A).split(B); String(A).slice(B); String(A).indexOf(B); String(A).replaceAll(B, "$&$&");
    Number(A).toFixed(3); parseInt(A); Math.round(A); Math.sqrt(A); Math.max(A, B); [A, B].flat().sort(); Object.entries(A);
    JSON.stringify(A); [...new Set([A, B])]; String(BigInt(A) * 3n); new Date(Number(A)).toJSON(); String(A).match(/\\w+|\\s/gu);
    encodeURIComponent(A); Buffer.from(String(A)).toString("base64"); new TextDecoder().decode(Buffer.from(String(A), "latin1"));
    sha256(String(A)); state.rows.get(A) ?? B; state.rows.has(A); state.rows.set(A, B); state.rows.set([A, B], 1);
    state.rows.delete(A); [...state.rows.entries({ from: A, limit: 20 })]; [...state.rows.keys({ before: A, reverse: true, limit: 3 })];
    state.rows.count({ prefix: String(A) }); state.happened(A)`;
  return {
    expression: fc.oneof(
      { maxDepth: 4 },
      literal(fc.oneof(text, number, fc.boolean())),
      fill(operators),
      fill(forms.split(/;\s+/)),
    ),
  };
});

it("Generated programs give the same receipts and the same state", { tags: ["release"] }, async () => {
  const receipts = await expectSame((await fc.sample(expression, { numRuns: 2_000 })).map((each) => `return ${each}`));
  expect(receipts.filter((each) => each.startsWith('{"ok":true')).length).toBeGreaterThan(1_000);
});

/** Expressions at the edges of the shortcuts, which only the runtime takes. */
const ODD =
  String.raw`""; "a"; "a b"; "%00"; "%41"; "%u0041 "; "a\0b"; "\x7f"; "\x80"; "ÿ"; "🧀"; "\ud800"; "a\udc00"; "\ufeffa"; "\u2028\"\\";
  "__proto__"; "a".repeat(600); "a".repeat(1022); "a".repeat(1023); "ä".repeat(511); "ä".repeat(512); 0; -0; 1; -1; 0.1; 1e21; 5e-324;
  Number.MAX_VALUE; NaN; Infinity; -Infinity; true; false; null; undefined; 1n; Symbol(); () => 1; new Date(0); new Map(); new String("a");
  Uint8Array.of(1, 2); []; {}; new (class {})(); ((o) => (o.self = o))({}); JSON.parse("[".repeat(98) + "]".repeat(98))`.split(
    /;\s+/,
  );
const AROUND = `[A, B]; [A, B, 1]; [A]; [A, , B]; {a: A, b: B}; {get a() { return A }}; {toJSON: () => A}; {toJSON: A};
  Object.defineProperty({}, "toJSON", {value: () => [A]}); Object.assign([A, 1], {more: B}); {__proto__: null, a: A};
  {__proto__: {a: A}}; {["__proto__"]: A}; {[Symbol()]: A}`.split(/;\s+/);

it(
  "Odd keys, values, results and events give the same receipts and the same state",
  { tags: ["release"] },
  async () => {
    const { odd } = fc.letrec<{ odd: string }>((tie) => ({
      odd: fc
        .tuple(
          fc.constantFrom(...AROUND),
          ...[0, 1].map(() => fc.oneof({ maxDepth: 1, depthIdentifier: "odd" }, fc.constantFrom(...ODD), tie("odd"))),
        )
        .map(([form, a, b]) => form.replace(/\b[AB]\b/g, (name) => `(${name === "A" ? a : b})`)),
    }));
    // The next test has the one combination for which the released rules give two results.
    const drawn = odd.filter((each) => !(each.includes("defineProperty") && each.includes("repeat(98)")));
    const values = [...ODD, ...ODD.map((each) => `[${each}, ${each}]`), ...(await fc.sample(drawn, { numRuns: 200 }))];
    const receipts = await expectSame(
      values.flatMap((value, index) => [
        `const key = ${value}; state.rows.set(key, ${index}); return [state.rows.get(key), ...state.rows.keys({ from: key, limit: 1 })]`,
        `state.rows.set("value ${index}", ${value})`,
        `return ${value}`,
        `state.happened(${value}); state.happened(); return 1`,
      ]),
    );
    expect(receipts.filter((each) => each.startsWith('{"ok":true')).length).toBeGreaterThan(400);
  },
);

it("Only isolated code fails if a non-enumerable toJSON nests a value deeper than 100", async () => {
  const nest = (depth: number) =>
    `Object.defineProperty({}, "toJSON", { value: () => JSON.parse("[".repeat(${depth}) + "]".repeat(${depth})) })`;
  const bodies = [100, 101].map((depth) => `state.rows.set("a", ${nest(depth)})`);
  const applications = await both(sourceOfBodies(bodies));
  const [inRuntime, inNode] = applications.map((each) => run(each, [{ run: 0 }, { run: 1 }]).receipts);
  expect(inNode).toEqual(['{"ok":true}', '{"ok":true}']);
  expect(inRuntime).toEqual(['{"ok":true}', expect.stringContaining("ENGINE_FAULT")]);
});

it("The method toJSON of a result or an event gets the same key", async () => {
  const list = "new (class extends Array { toJSON(key) { return key } })()";
  await expectSame([`return ${list}`, `state.happened(${list})`, `state.rows.set("list", ${list})`]);
});

it("Odd payloads have the same checks and receipts, also behind a guard that runs its operation twice", async () => {
  const [inRuntime, inNode] = (
    await both(`const keep = (value) => Array.isArray(value) ? value.slice(0, 1).map(keep) : value?.a ? { a: keep(value.a) } : value;
      const twice = { run: (call, _, context, next) => [call.isAlone, next({ first: 1 }, { author: "other" }), next({}), context.author] };
      export default application("odd", {}).strict().operation("put", { "~standard": { validate: (value) => ({ value: keep(value) }) } },
        twice, (input, _, { author, first }) => [typeof input, author, first]);`)
  ).map((application) => {
    const deep = [20, 21, 99, 100].map((depth) => "[".repeat(depth) + "]".repeat(depth));
    const inputs = [
      '{"a":1}',
      '{"a":1,"a":2}',
      '{"a":[{"a":1,"b":2}]}',
      '{"a":1,"__proto__":{}}',
      "[1,2]",
      '{"a":1,"b":1e999}',
      "1e999",
      '1,"b":2',
    ];
    const texts = [...inputs, ...deep].flatMap((input) => [
      `{"put":${input}}`,
      `[{"put":${input}}]`,
      `{"other":${input}}`,
    ]);
    return texts
      .map(utf8)
      .map((payload) => [application.screen?.(payload, newState(), BLOCK), outcomeOf(application, payload)]);
  });
  expect(inRuntime).toEqual(inNode);
  const result = [true, ["object", "other", 1], ["object", BLOCK.author, null], BLOCK.author];
  expect(inNode?.[0]?.[1]).toBe(JSON.stringify({ ok: true, result }));
  expect(inNode?.at(-3)?.[0]).toMatchObject({ error: { message: "the transaction's JSON is nested deeper than 100" } });
});

it("A query or an admission check finds nothing that an earlier one has attached to its state", async () => {
  const applications = await both(`const count = (state) => (state.calls = (state.calls ?? 0) + 1);
    export default application("odd", {}).query("count", any, (_, state) => count(state))
      .operation("put", any, { admit: (_, state) => count(state) > 1 && fail("AGAIN", "") , run() {} }, () => {});`);
  for (const application of applications) {
    const state = newState();
    for (let i = 0; i < 2; i++) {
      expect(application.ask?.("count", null, state, QUERY)).toEqual({ ok: true, value: 1 });
      expect(application.screen?.(utf8('{"put":1}'), state, BLOCK)).toEqual({ ok: true });
    }
  }
});
