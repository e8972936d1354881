/**
 * The sandbox of trusted code is final for rules 5 to 9, since chains contain its results. If a
 * test here fails, do not change the expected value. Put the new behaviour under a new version of the rules.
 */
import { createHash } from "node:crypto";
import { expect, it } from "vitest";
import { ALLOWED_GLOBALS, builtIns, REFUSED_GLOBALS } from "../../../src/runtime/trusted/allowList.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { load, outcome } from "./written.ts";

const RULES = [5, 6, 7, 8, 9];
const MOST_STEPS = 1_000_000;
const dir = scratchDirectory();

it("Rules 5 to 9 allow and refuse the built-ins of 0.3.0", () => {
  const members = builtIns().flatMap(({ name, allowed }) => allowed.map((member) => `${name}.${member}`));
  const lists = [members, [...ALLOWED_GLOBALS], [...REFUSED_GLOBALS]].map((names) => [...new Set(names)].sort());
  expect(createHash("sha256").update(JSON.stringify(lists)).digest("hex").slice(0, 16)).toBe("82e43ec8acc428aa");
});

it.each([
  ["", 2],
  ["let n = 7; while (n--); do n++; while (n < 5)", 15],
  ["for (const a of [1, 2, 3]); for (const key in { a: 1, b: 2 });", 7],
  ["function f(a = 1) { return a } f(); (() => f())()", 5],
  ["class A { #a = 1; constructor() {} get a() { return this.#a } static b() {} } new A().a; A.b()", 5],
  ["function* g() { yield 1; yield 2 } [...g()]; const [a] = g()", 4],
  ["Array.from({ length: 90 }, (_, i) => i).filter((a) => a % 2).sort().concat([1]).includes(0)", 289],
  ['new Array(500).fill(1).join("-"); "ab".repeat(400).padStart(2000)', 3027],
  ['JSON.parse(JSON.stringify({ a: [1, 2] })); new Map([[1, 2]]).forEach(() => {}); "aba".replace(/a/g, () => "")', 5],
] as const)("Rules 5 to 9 count the steps of 0.3.0: %s", (code, steps) => {
  const application = load(dir, `${code}; for (let i = 0; i < input; i++); return "ends"`);
  const left = MOST_STEPS - steps;
  for (const rules of RULES)
    expect([left, left + 1].map((more) => outcome(application, rules, more))).toEqual(["ends", "TOO_MANY_STEPS"]);
});

it("Rules 5 to 9 allow the depth of calls of 0.3.0", () => {
  const application = load(dir, 'return input > 1 ? it(input - 1) : "ends"');
  for (const rules of RULES)
    expect([500, 501].map((depth) => outcome(application, rules, depth))).toEqual(["ends", "TOO_DEEP"]);
});
