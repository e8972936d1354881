/** Applications have the built-ins of Node.js 22.15 under every release, and chains of earlier rules keep their results. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { encodePayload } from "../../../src/application/json.ts";
import { contextOf } from "../../fixtures/naiveChain.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { beginChain, load, outcome } from "./written.ts";

const dir = scratchDirectory();

it("The lists classify every built-in of this release of Node.js", () => {
  // A process of its own lacks the global names of the test runner.
  const list = new URL("../../../src/runtime/trusted/allowList.ts", import.meta.url).href;
  const program = join(dir, "unclassified.mjs");
  writeFileSync(program, `import { unclassified } from "${list}"; console.log(JSON.stringify(unclassified()));`);
  const { stdout } = spawnSync(process.execPath, [program], { encoding: "utf8" });
  expect(stdout).toBe("[]\n");
});

it.each([
  ["return [typeof RegExp.escape, typeof Error.isError, typeof Math.f16round]", Array(3).fill("undefined")],
  ["return [typeof Float16Array, typeof process, typeof global.URLPattern]", Array(3).fill("undefined")],
  ['return RegExp["esc" + "ape"]("a")', "TypeError"],
  ['return /a/.constructor.escape("a")', "TypeError"],
  ['const { escape } = RegExp; return escape("a")', "TypeError"],
  ['return Reflect.get(class extends Error {}, "isError")(1)', "TypeError"],
  ["return new DataView(new ArrayBuffer(2)).getFloat16(0)", "TypeError"],
  ["return new Uint8Array(1).toHex()", "TypeError"],
  ["return new Map().getOrInsert(1, 2)", "TypeError"],
  ["return new Float16Array(1).length", "ReferenceError"],
  [
    `return ["escape" in RegExp, Reflect.has(Error, "isError"), Object.hasOwn(Math, "f16round"), Symbol.dispose in [].values(),
      Error.hasOwnProperty("isError"), "escape" in Object.getOwnPropertyDescriptors(RegExp), Reflect.ownKeys(RegExp).includes("escape"),
      Object.getOwnPropertyNames(Error).includes("isError"), !!Object.getOwnPropertyDescriptor(Error, "isError")]`,
    Array(9).fill(false),
  ],
  [
    'return ["escape" in { escape: 1 }, { escape: 2 }.escape, Object.assign(new Map(), { getOrInsert: 3 }).getOrInsert]',
    [true, 2, 3],
  ],
  ["return [...new Set([1]).union(new Set([2])).values().map((n) => n * 2)]", [2, 4]],
  [
    'return [/[\\p{L}--[a-z]]/v.test("A"), new RegExp("(?<a>/)\\n", "d").source, RegExp(/a/g, "i").flags]',
    [true, "(?<a>\\/)\\n", "i"],
  ],
  ['return new RegExp("(?i:a)").test("A")', "SyntaxError"],
  ['return RegExp("(?<a>x)|(?<a>y)").test("y")', "SyntaxError"],
  ['return new /a/.constructor("(?i:a)").test("A")', "SyntaxError"],
  ['return /a/.constructor("(?i:a)").test("A")', "SyntaxError"],
  ['return new (class extends RegExp {})("(?i:a)").test("A")', "SyntaxError"],
  ['return "A".search("(?i:a)")', "SyntaxError"],
  ['return new RegExp("\\\\p{Script=Sidetic}", "u").test("a")', "SyntaxError"],
  ['return new RegExp("\\\\p{L}", "u").test("\\ua7d2")', "NOT_DETERMINISTIC"],
  ["return new Date(0).constructor.now()", 1_000],
  ['return new Date(0)["con" + "structor"].now()', 1_000],
  ['return (() => {}).constructor("return Date.now()")()', "NOT_DETERMINISTIC"],
  ['return eval("1")', "NOT_DETERMINISTIC"],
  ["return new SharedArrayBuffer(1).byteLength", "NOT_DETERMINISTIC"],
  ['return "a"["locale" + "Compare"]("b")', "NOT_DETERMINISTIC"],
  ["const { now = Date.now() } = {}; return now", 1_000],
  ['return [Buffer.from("a").buffer.byteLength, Buffer.concat([Buffer.from("a")]).byteOffset]', [1, 0]],
  ['return sha256("a").slice(0, 4)', "ca97"],
])("`%s` has the same outcome under every release", (body, expected) => {
  expect(outcome(load(dir, body))).toEqual(expected);
});

it("A package of the application lacks newer built-ins, too, and the node keeps them", () => {
  const application = load(dir, "return [atLoad, later()]", 'import { atLoad, later } from "odd";', {
    "node_modules/odd/package.json": '{"name":"odd","type":"module","exports":"./main.js"}',
    "node_modules/odd/main.js": "export const later = () => typeof RegExp.escape, atLoad = later();",
  });
  expect([outcome(application), outcome(application, 4)]).toEqual([
    Array(2).fill("undefined"),
    Array(2).fill("function"),
  ]);
  expect(typeof Reflect.get(RegExp, "escape")).toBe("function");
});

it("RegExp.$1 shows a match of the transaction, and none that the node made before it", () => {
  const application = load(dir, 'const before = RegExp.$1; /(b)/.test("b"); return [before, RegExp.$1]');
  const payload = encodePayload({ it: null });
  const context = { ...contextOf(1, 1_000, 1), rules: 5 };
  /(of the node)/.test("of the node");
  const receipt = application.execute(payload, { get: () => undefined, range: () => [] }, context);
  expect(JSON.parse(new TextDecoder().decode(receipt)).result).toEqual(["", "b"]);
});

it("Code of the node has newer built-ins while an application calls it", () => {
  const application = load(dir, "return 1");
  const watched: string[] = [];
  application.watch?.({ begins: () => watched.push(typeof Reflect.get(RegExp, "escape")), ends: () => undefined });
  outcome(application);
  expect(watched).toEqual(["function"]);
});

it.each([
  ["helper.cjs", "exports.now = () => Date.now();"],
  ["helper.cts", "exports.now = (): number => (function (this: any) { return this; })().Date.now();"],
])("The CommonJS file %s is in the sandbox from version 5 of the rules on", (name, text) => {
  const application = load(dir, "return helper.now() > 0", `import helper from "./${name}";`, { [name]: text });
  expect(outcome(application, 5)).toBe("NOT_DETERMINISTIC");
  if (name.endsWith("js")) expect(outcome(application, 4)).toBe(true);
});

it("A JSON file is imported as it is, and modules can import each other in a cycle", () => {
  const head = 'import { early } from "./b.js"; import data from "./data.json" with { type: "json" };';
  const application = load(dir, "return [data, early]", `${head} export function one() { return Math.abs(-1); }`, {
    "data.json": '{"Date":[1]}',
    "b.js": 'import { one } from "./main.js"; export const early = one();',
  });
  expect(outcome(application)).toEqual([{ Date: [1] }, 1]);
});

describe("chains of earlier rules", () => {
  it.each([
    ['return RegExp.escape(".")', "", "\\.", "TypeError", /main\.js:4: Node\.js 22\.15 lacks RegExp\.escape/],
    ["return dot", 'const dot = RegExp.escape(".");', "\\.", "NOT_DETERMINISTIC", /escape is not a function/],
    ["return new Float16Array(1).length", "", 1, "ReferenceError", /lacks Float16Array/],
    ['return /(?i:a)/.test("A")', "", true, "SyntaxError", /lacks the regular expression/],
    ["using a = null; return 1", "", 1, "NOT_DETERMINISTIC", /lacks the declaration using/],
  ])(
    "`%s` keeps its result under earlier rules, and a new chain refuses it",
    (body, head, earlier, present, refusal) => {
      const application = load(dir, body, head);
      beginChain(application, 4);
      expect([outcome(application, 4), outcome(application), outcome(application, 4)]).toEqual([
        earlier,
        present,
        earlier,
      ]);
      expect(() => beginChain(application, 5)).toThrow(refusal);
    },
  );

  it.each([
    ["return isThere", 'const isThere = typeof RegExp.escape === "function" && !!RegExp.escape("a");', true, false],
    ["return[...[2,1]].sort()", "", "ReferenceError", [1, 2]],
    ["return structuredClone(new Date(0)) instanceof Date", "", false, true],
    ["return [].constructor === Array", "", false, true],
  ])("`%s` keeps its result under earlier rules, and is correct from version 5 on", (body, head, earlier, present) => {
    const application = load(dir, body, head);
    beginChain(application, 5);
    expect([outcome(application, 4), outcome(application)]).toEqual([earlier, present]);
  });
});

it("Versions 4 and 5 of the rules stop a loop at the same iteration", () => {
  const application = load(
    dir,
    'for (let i = 0; i < input; i++) [..."ab".repeat(2)].concat([i]).map((a) => a); return 1',
  );
  const most = Math.floor(999_998 / 8.5);
  for (const rules of [4, 5])
    expect([outcome(application, rules, most), outcome(application, rules, most + 1)]).toEqual([1, "TOO_MANY_STEPS"]);
});
