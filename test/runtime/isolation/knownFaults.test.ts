/** Wrong results of QuickJS. The newest runtime has none, and the first one keeps them for its stored blocks. */
import { beforeAll, expect, it } from "vitest";
import { FIRST_RUNTIME, NEWEST_RUNTIME } from "../../../chain/execution/runtimes.ts";
import { applyPatches } from "../../../src/runtime/isolation/quickJsPatches.ts";
import { buildRuntime } from "../../../src/runtime/isolation/runtime.ts";
import { createEvaluator, type Evaluate, evaluateInNode } from "./evaluators.ts";

let inFirst: Evaluate;
let inNewest: Evaluate;
beforeAll(async () => {
  [inFirst, inNewest] = [await createEvaluator(FIRST_RUNTIME), await createEvaluator(NEWEST_RUNTIME)];
});

/** Each program can use a text of 600 characters, and the same text joined from two parts. */
const TEXTS = 'const whole = "Water damage. ".padEnd(600, "x"), parts = joined(whole, 5);';

it.for<[rule: string, program: string, right: string, first: string]>([
  ["A Set finds a joined text", "new Set([...Array(99).keys(), whole]).has(parts)", "true", "false"],
  ["A Map has one entry for equal texts", "new Map(Array(99).entries()).set(parts).set(whole).size", "100", "101"],
  ["A joined text is == to the same text", "[whole == parts, parts != whole].join()", '"true,false"', '"false,true"'],
  ["A joined text is not == to another text", 'whole == joined(whole.replace("W", "w"), 5)', "false", "false"],
  [
    "An object has one property for a name",
    `const readName = (json) => Object.keys(JSON.parse(json))[0];
    count([readName('{"rent":1}') + "Eur", "rentEur"]).rentEur`,
    "2",
    "1",
  ],
  ["A negative BigInt compares with a fraction", "[-5n < -100.5, -500n < -1.5].join()", '"false,true"', '"false,true"'],
  [
    "A BigInt compares exactly with a joined text",
    'const digits = joined("9007199254740993".padStart(600), 1); [2n ** 53n < digits, digits > 2n ** 53n].join()',
    '"true,true"',
    '"false,false"',
  ],
  ["A text spreads into an object", 'JSON.stringify({ ..."ab", ...7, ...null }).length', "17", "2"],
  [
    "Closures keep the counter of a round that ends with continue",
    "trace(function* (seen) { for (let i = 0; i < 3; i++) { seen.push(() => i); if (i === 1) continue; } })",
    '"0 1 2"',
    '"0 2 2"',
  ],
  [
    "Closures keep the variables of a round that throws",
    `trace(function* (seen) { for (const i of [0, 1, 2])
      try { const own = i; seen.push(() => own); throw i; } catch {} })`,
    '"0 1 2"',
    '"2 2 2"',
  ],
  [
    "Closures keep an error that is thrown on",
    `trace(function* (seen) { for (const i of [0, 1, 2])
      try { try { throw i; } catch (error) { seen.push(() => error); throw error; } } catch {} })`,
    '"0 1 2"',
    '"2 2 2"',
  ],
  [
    "Normalizing keeps an old Hangul vowel, and composes a final consonant",
    String.raw`escape("\uac00\u11a7 \uac00\u11a8".normalize())`,
    '"%uAC00%u11A7%20%uAC01"',
    '"%uAC00%20%uAC01"',
  ],
  [
    "A power of two has its shortest digits",
    "String(1 / 16_777_216)",
    '"5.960464477539063e-8"',
    '"5.9604644775390625e-8"',
  ],
  ["An invalid argument makes a date invalid", "const date = new Date(0); date.setHours(NaN); +date", "NaN", "0"],
  ["A destructured rest parameter adds no length", "((first, ...[second]) => 0).length", "1", "2"],
  [
    "An iterator does not read the values that it drops",
    `let reads = 0;
    ({ __proto__: Iterator.prototype, next: () => ({ get value() { return ++reads; } }) }).drop(2).next().value`,
    "1",
    "3",
  ],
])("%s", ([, program, right, first]) => {
  const [node, newest, old] = [evaluateInNode, inNewest, inFirst].map((evaluate) => evaluate(TEXTS + program));
  expect({ node, newest, old }).toEqual({ node: right, newest: right, old: first });
});

it("Every power of two and its neighbours have the digits that Node.js gives them", () => {
  for (const factor of ["1", "(1 + 2 ** -52)", "(1 - 2 ** -53)"]) {
    const program = `const all = []; for (let x = 5e-324; x < Infinity; x *= 2) all.push(x * ${factor}); all.join()`;
    expect(inNewest(program)).toBe(evaluateInNode(program));
  }
});

it("A date as SQL writes it keeps its offset west of Greenwich", () => {
  expect(inNewest('new Date("2026-01-05 10:00:00-05").toJSON()')).toBe('"2026-01-05T15:00:00.000Z"');
});

it("A patch refuses a binary that lacks its place", () => {
  expect(() => applyPatches(buildRuntime(FIRST_RUNTIME), NEWEST_RUNTIME)).toThrow("has no single place for its patch");
});
