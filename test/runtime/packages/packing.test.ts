/** Packing keeps what a package does, or says why it cannot. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { FIRST_RUNTIME } from "../../../chain/execution/runtimes.ts";
import { findIsolatedCallHandle, loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { packIsolated } from "../../../src/runtime/packing/packIsolated.ts";
import { buildProposal } from "../../../src/governance/buildProposal.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { moveToRuntime, HEAD, outcomeOf, sourceOfBodies } from "../isolation/guests.ts";
import { write } from "../sandbox/written.ts";

const dir = scratchDirectory();
const PACKAGE = {
  "package.json": '{"name":"odd","version":"1.0.0","type":"module"}',
  "index.js": 'import "./setup.js"; export { digits } from "./core.js";',
  "extra.js": 'export { digits as places } from "./core.js";',
  "settings.js": "export const settings = { digits: 0 };",
  "setup.js": 'import { settings } from "./settings.js"; settings.digits = 2;',
  "core.js": 'import { settings } from "./settings.js"; export const digits = settings.digits;',
  "strict.cjs": '/* A comment. */ "use strict"; module.exports = (function () { return typeof this; })();',
  "sloppy.cjs": `undeclared = 010; Object.freeze({}).a = 1;
    this.found = [undeclared, (function () { return typeof this; })(), require("./strict.cjs"),
      require("./settings.js").settings.digits, \`\${typeof process.env.A}\\n$&\`];`,
  "walk.js": "export const walk = (n) => (n ? [n].reduce((sum) => sum + walk(n - 1), 1) : 0);",
  "year.js": "export function readYear(year) { const now = new Date(); return year ?? now.getFullYear(); }",
};

function pack(source: string) {
  const files = Object.entries(PACKAGE).map(([name, text]) => [`node_modules/odd/${name}`, text]);
  const folder = write(dir, { ...Object.fromEntries(files), "main.js": HEAD + source });
  return packIsolated({ file: join(folder, "main.js"), findsOldForm: true });
}

function mustPack(head: string, ...bodies: string[]) {
  const result = pack(head + sourceOfBodies(bodies));
  return result.ok ? result.value.packed : expect.fail(result.error.message);
}

it("Modules run in the order of their imports and in their own mode, and may read the clock without using it", () => {
  const packed = mustPack(
    `import { digits } from "odd/index.js"; import "odd/extra.js"; import { found } from "odd/sloppy.cjs";
    import { readYear } from "odd/year.js"; const year = readYear(2020);`,
    "return [digits, year, ...found]",
  );
  const result = [2, 2020, 8, "object", "undefined", 2, "undefined\n$&"];
  expect(outcomeOf(loadIsolatedApplication(packed), { run: 0 })).toBe(JSON.stringify({ ok: true, result }));
  expect(packed.loadsDeeply).toBeUndefined();
});

it(
  "Only a file that declares it has the deeper stack, only while it loads, and only under rules that know its format",
  { tags: ["release"] },
  () => {
    const packed = mustPack(
      `import { walk } from "odd/walk.js"; const down = (n) => n && down(n - 1) + 1, size = walk(300) + down(2000);`,
      "return size",
      "return walk(300)",
    );
    expect(Buffer.from(packed.bytes).toString("utf8", 0, 19)).toBe("//// cairn packed 4");
    const application = loadIsolatedApplication(packed);
    for (const each of [application, loadIsolatedApplication(packed, { isFounding: true })])
      expect(outcomeOf(each, { run: 0 })).toBe('{"ok":true,"result":2300}');
    expect(outcomeOf(application, { run: 1 })).toMatch(/^TOO_DEEP/);
    expect(findIsolatedCallHandle(application)?.code.loadsDeeply).toBe(true);
    expect(loadIsolatedApplication({ ...packed, code: "other", loadsDeeply: undefined }).unfit).toContain("too many");

    const file = join(dir, "deep.cairn");
    const propose = (rules: number) => {
      const now = {
        terms: {},
        producers: [{ key: "a".repeat(64), name: "a", address: "127.0.0.1:1" }],
        versions: { rules, application: 1 },
      };
      return buildProposal({ now } as never, { application: file }, 0);
    };
    for (const [each, needed] of [
      [moveToRuntime(packed, FIRST_RUNTIME), 7],
      [packed, 9],
    ] as const) {
      writeFileSync(file, each.bytes);
      expect(() => propose(needed - 1)).toThrow(`needs version ${needed} of the rules`);
      expect(propose(needed).code).toBe(each.code);
    }
  },
);

it.each([
  ["JSON.parse('['.repeat(1e6));", "too many functions in each other"],
  [
    'import { readYear } from "odd/year.js"; const limits = { year: readYear() };',
    "limits in main.js depends on the clock",
  ],
  ['any["~standard"].validate = (value) => Promise.resolve({ value });', "operation run: its schema always answers"],
])("Packing refuses `%s`", { tags: ["release"] }, (head, words) => {
  expect(pack(head + sourceOfBodies([]))).toMatchObject({ error: { message: expect.stringContaining(words) } });
});
