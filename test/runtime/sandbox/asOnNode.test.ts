/** `testChain` and `simulate` run an application in the sandbox, although the test has imported it directly. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, it } from "vitest";
import { z } from "zod";
import { application } from "../../../src/application/index.ts";
import { simulate, testChain } from "../../../tools/sim/testing.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { type Files, sourceWith, write } from "./written.ts";

const dir = scratchDirectory();
const inTest = application("odd", {})
  .operation("it", z.unknown(), () => Math.random())
  .query("it", z.unknown(), () => +new Date());

async function imported(files: Files): Promise<typeof inTest> {
  return (await import(pathToFileURL(join(write(dir, files), "main.js")).href)).default;
}

it.each([
  ["return Math.random()", /Math\.random\(\) differs among nodes/],
  ["for (let i = 0; i < 2e6; i++);", /more than 1000000 steps/],
  ["return it(input)", /more than 500 functions/],
])("`%s` fails in an operation and in a query", async (body, why) => {
  const chain = testChain(await imported({ "main.js": sourceWith(body) }), { trusted: true });
  expect(() => chain.as("ann").it()).toThrow(why);
  expect(() => chain.query.it()).toThrow(why);
});

it("testChain rejects unsupported code, with file and line", async () => {
  const tooNew = await imported({ "main.js": sourceWith('return (RegExp).escape("a")') });
  expect(() => testChain(tooNew, { trusted: true })).toThrow(/main\.js:4: Node\.js 22\.15 lacks RegExp\.escape/);
  const reading = await imported({ "main.js": sourceWith("", 'import "node:fs";') });
  expect(() => testChain(reading)).toThrow("an application has no I/O");
});

it(
  "An application that several modules define is found, and the test can go on importing what it likes",
  { tags: ["slow"] },
  async () => {
    const folder = write(dir, {
      "base.js": sourceWith("return Math.random()"),
      "main.js": 'import base from "./base.js"; export const named = base.strict();',
      "later.js": 'import "node:fs"; export default await Date.now();',
    });
    const { named } = await import(pathToFileURL(join(folder, "main.js")).href);
    expect(() =>
      testChain(named as typeof inTest)
        .as()
        .it(),
    ).toThrow("Math.random()");
    expect((await import(pathToFileURL(join(folder, "later.js")).href)).default).toBeGreaterThan(0);
  },
);

it(
  "Of two exports with one name and version, the runtime runs the one that the test has given",
  { tags: ["slow"] },
  async () => {
    const other =
      'export const other = application("odd", {})\n  .query("it", any, it)\n  .operation("it", any, () => globalThis.process ?? 2);';
    const folder = write(dir, { "main.js": `${sourceWith("return 1")}\n${other}` });
    const exports = await import(pathToFileURL(join(folder, "main.js")).href);
    expect(
      testChain(exports.other as typeof inTest)
        .as()
        .it().result,
    ).toBe(2);
  },
);

it(
  "An error from the runtime has its class, file and line, and a code that failures() lacks is a mistake",
  { tags: ["slow"] },
  async () => {
    const source = sourceWith('input.code ? fail(input.code, "no") : input.a.b').replace("sha256", "fail");
    const { it: call } = testChain(await imported({ "main.js": source.replace(/;$/, '.failures("NAMED");') })).as();
    expect(() => call({})).toThrow(TypeError);
    expect(() => call({})).toThrow(expect.objectContaining({ stack: expect.stringMatching(/app-\w+.main\.js:4:/) }));
    expect(() => call({ code: "NAMED" })).toThrow(expect.objectContaining({ code: "NAMED" }));
    expect(() => call({ code: "OTHER" })).toThrow("failures() does not name this code");
  },
);

it("An application that the test defines itself has the time of its chain, and no random numbers", () => {
  expect(() => testChain(inTest).as().it()).toThrow("Math.random()");
  const chain = testChain(inTest);
  chain.time += 86_400_000;
  expect(chain.query.it()).toBe(chain.time);
  expect(Date.now() + Math.random()).toBeGreaterThan(0);
});

it(
  "testChain spends no steps on a check of the calls that its own code has scheduled",
  { tags: ["slow"] },
  async () => {
    const head = `const rates = Object.fromEntries(Array.from({ length: 1000 }, (_, at) => ["rate of zone " + at, at]));
const rated = { "~standard": { version: 1, vendor: "none", validate: () => ({ value: rates }) } };`;
    const source = sourceWith("", head).replace(
      /;$/,
      `.operation("pay", rated, () => {})
    .operation("plan", any, (_, __, { schedule, time }) => schedule("key", time, "pay", {}));`,
    );
    const chain = testChain(await imported({ "main.js": source }));
    chain.submit({ plan: {} } as never);
    chain.time += 1;
    expect(chain.ran).toMatchObject([{ ok: true }]);
  },
);

it("A simulation fails if an operation draws a random number", { tags: ["slow"] }, async () => {
  const drawing = await imported({ "main.js": sourceWith("Math.random()") });
  const options = { seeds: 1, durationMs: 300, diagram: null, next: () => ({ it: {} }) };
  expect(() => simulate(drawing, options)).toThrow("Math.random() differs among nodes");
});

it("testChain takes an initial state beyond the memory of a call, and one in lines", { tags: ["slow"] }, async () => {
  const source = sourceWith("")
    .replace("sha256", "collection")
    .replace(
      '"odd", {})',
      `"odd", { rows: collection() })
    .genesis(any, (texts, { rows }) => texts.forEach((text) => rows.set(text.trim(), text.length)))`,
    );
  const odd = await imported({ "main.js": source });
  const countRows = (initialState: unknown): number =>
    [...(testChain(odd, { initialState }).state as unknown as { rows: Map<string, number> }).rows.keys()].length;
  expect(countRows(Array.from({ length: 2_000 }, (_, at) => String(at).padEnd(10_000)))).toBe(2_000);
  expect(countRows([["a"], ["b", "c"]].values())).toBe(3);
});
