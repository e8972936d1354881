/** `cairn pack`: the same bytes everywhere, and the same results as the unpacked application. */
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import type { Application } from "../../../chain/execution/application.ts";
import type * as Loading from "../../../src/runtime/loading/loadApplication.ts";
import { HEAD } from "../../runtime/isolation/guests.ts";
import { answerOfBuilt, importBuilt } from "../../fixtures/builtPackage.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

// A process has room for one sandbox of trusted code, so the test loads with the same build as the commands.
const { loadApplication } = await importBuilt<typeof Loading>("runtime/loading/loadApplication");
const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));

const SOURCES = {
  "package.json": '{"type":"module","cairn":{"application":"./src/application.ts"}}',
  "src/rounds.json": '{ "factor": 1 }\n',
  "src/count.ts": `import rounds from "./rounds.json" with { type: "json" };
export const count = (n: number): number => {
  let sum = 0;
  for (let i = 0; i < n * rounds.factor; i++) sum += [...[i]].length;
  return sum;
};
`,
  "src/application.ts": `import { application } from "cairn-ledger/application";
import { spin, Refusal } from "spinner";
import { double } from "common";
import { count } from "./count.ts";
const any = { "~standard": { version: 1, vendor: "test", validate: (value: unknown) => ({ value }) } };
export default application("work", {})
  .operation("own", any, (n: number) => count(n))
  .operation("package", any, (n: number) => [double(spin(n)), new Refusal().name, \`a
b\`]);
`,
};
const common = (at: string) => ({
  [`${at}/package.json`]: '{"name":"common","version":"1.0.0"}',
  [`${at}/index.js`]: "class Refusal {}\nexports.double = (n) => 2 * n;\nexports.Refusal = Refusal;\n",
});
const spinner = (at: string) => ({
  [`${at}/package.json`]: '{"name":"spinner","version":"2.0.0","type":"module","exports":"./index.js"}',
  [`${at}/index.js`]: `import common from "common";
export class Refusal extends Error { name = this.constructor.name; }
export function spin(n) { let sum = 0; for (let i = 0; i < n; i++) sum++; return common.double(sum); }
`,
});

function project(files: Readonly<Record<string, string>>, lineEnd = "\n"): string {
  const root = scratchDirectory();
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text.replaceAll("\n", lineEnd));
  }
  symlinkSync(REPOSITORY, join(root, "node_modules", "cairn-ledger"));
  return root;
}
const FLAT = { ...SOURCES, ...common("node_modules/common"), ...spinner("node_modules/spinner") };

async function pack(root: string, environment = {}): Promise<{ code: string; packages: string[] }> {
  const { out, err } = await answerOfBuilt(["pack", "--json"], root, environment);
  expect(err).toBe("");
  return JSON.parse(out) as never;
}

function load(name: string, root: string): Application {
  const loaded = loadApplication(name, root);
  if (!loaded.ok) throw new Error(loaded.error);
  return loaded.value;
}

test("hash and digest depend on the code, and not on folder, line endings or the layout of node_modules", async () => {
  const store = "node_modules/.store/spinner/node_modules";
  const nested = project(
    { ...SOURCES, ...common("node_modules/common"), ...common(`${store}/common`), ...spinner(`${store}/spinner`) },
    "\r\n",
  );
  symlinkSync(join(nested, store, "spinner"), join(nested, "node_modules/spinner"));
  const roots = [project(FLAT), nested, project({ ...FLAT, "src/rounds.json": '{ "factor": 2 }\n' })];
  const packed = [];
  for (const root of roots) packed.push(await pack(root));
  expect(packed[0]?.packages).toEqual(["common@1.0.0", "spinner@2.0.0"]);
  for (const [flat, other, changed] of [packed, roots.map((root) => load("./src/application.ts", root))]) {
    expect(other?.code).toBe(flat?.code);
    expect(changed?.code).not.toBe(flat?.code);
  }
});

test("the hash does not depend on NODE_ENV, by which a package may choose its exports", async () => {
  const index = "node_modules/common/index.js";
  const files = {
    ...FLAT,
    [index]: `${FLAT[index]}if (process.env.NODE_ENV !== "production") exports.debug = true;\n`,
  };
  const codes = [];
  for (const NODE_ENV of ["production", "development"]) codes.push((await pack(project(files), { NODE_ENV })).code);
  expect(codes[0]).toBe(codes[1]);
});

test("pack warns of a trusted file outside the project, which runs without the sandbox", async () => {
  const inside = Object.entries(FLAT).map(([path, text]) => [path.startsWith("node_") ? path : `ledger/${path}`, text]);
  const root = project({
    ...Object.fromEntries(inside),
    "ledger/src/count.ts": 'export { count } from "../../stamp.mjs";\n',
    "stamp.mjs": "export const count = () => Date.now();\n",
  });
  const { status, err } = await answerOfBuilt(["pack", "--trusted"], join(root, "ledger"));
  expect([status, err]).toEqual([0, expect.stringContaining("../stamp.mjs lies outside the project")]);
});

test("a trusted file needs no packages, and runs out of steps exactly where the unpacked application does", async () => {
  const root = project({ ...FLAT, "src/rounds.json": '{"factor": 1}' });
  expect(await answerOfBuilt(["pack", "--trusted", "--out", "first.cairn"], root)).toMatchObject({ status: 0 });
  const unpacked = load("./src/application.ts", root);
  rmSync(join(root, "node_modules"), { recursive: true });
  const packed = load("./first.cairn", root);
  const outcome = (application: Application, operation: object): string => {
    try {
      return Buffer.from(
        application.execute(utf8(JSON.stringify(operation)), {} as never, { version: 1 } as never),
      ).toString();
    } catch (error) {
      return (error as { code: string }).code;
    }
  };
  let [low, high] = [0, 1_000_000];
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if (outcome(unpacked, { own: middle }) === "TOO_MANY_STEPS") high = middle;
    else low = middle;
  }
  const outcomes = (application: Application) =>
    [{ own: low }, { own: high }, { package: 2_000_000 }].map((each) => outcome(application, each));
  expect(outcomes(packed)).toEqual(outcomes(unpacked));
  expect(outcomes(packed).slice(1)).toEqual(["TOO_MANY_STEPS", '{"ok":true,"result":[8000000,"Refusal","a\\nb"]}']);
});

test("a missing package is named with the remedy, and pack overwrites only packed files", async () => {
  const missing = await answerOfBuilt(["pack"], project({ ...SOURCES, ...common("node_modules/common") }));
  expect(missing.err).toMatch(/Cannot find package 'spinner'.*npm install/);
  const { status, err } = await answerOfBuilt(["pack", "--out", "src/count.ts"], project(FLAT));
  expect([status, err]).toEqual([2, expect.stringContaining("is not a packed application")]);
});

test("the runtime finds the members of a CommonJS package that Node.js finds, also those that the application adds", async () => {
  const root = project({
    ...FLAT,
    "src/count.ts": 'import * as all from "common"; all.default.added = new all.Refusal(); export const count = 1;',
  });
  const chunks = [];
  for (const flags of [[], ["--trusted"]]) {
    expect(await answerOfBuilt(["pack", ...flags], root)).toMatchObject({ status: 0 });
    const sections = readFileSync(join(root, "work-1.cairn"), "utf8").split("//// cairn file ");
    chunks.push(sections.find((each) => each.startsWith('"node_modules/1-common.js"')));
  }
  expect(chunks[0]).toContain("added");
  // The shared files differ, because only isolated code keeps sloppy mode.
  const [first, second] = chunks.map((each) => each?.replaceAll(/shared-[\w-]+/g, "shared"));
  expect(first).toBe(second);
});

test.each([
  ["const a = ;", /count\.ts:2: Expression expected/],
  ["async function later() {}", /count\.ts: async and await.*\(2:0\)/],
  ['import "./none.ts";', /none\.ts' imported from .*count\.ts/],
  ["const start = Date.now();", /Date\.now\(\) differs among nodes.*count\.ts:2:/],
])("pack refuses `%s`, and names its place", async (line, why) => {
  const root = project({ ...FLAT, "src/count.ts": `export const count = 1;\n${line}` });
  expect(await answerOfBuilt(["pack"], root)).toMatchObject({ status: 2, err: expect.stringMatching(why) });
});

test("pack warns of an inherited use of a removed field, although the runtime stops the trial of another operation", async () => {
  const source = `${HEAD}export default application("work", { rows: collection() })
    .operation("deep", any, function deep() { return deep() + 1; })
    .query("old", any, (id, { rows }) => rows.get(id).kg)
    .nextVersion({ rows: collection() }, { rows: ({ kg }) => ({ grams: 1000 * kg }) }, { checked: ["old"] });`;
  const { status, err } = await answerOfBuilt(["pack"], project({ ...FLAT, "src/application.ts": source }));
  expect([status, err]).toEqual([0, expect.stringContaining("the inherited query old uses the field kg of rows")]);
});

test.each([[[]], [["--trusted"]]])("pack %j refuses inherited code that can meet a converted entry", async (flags) => {
  const source = `${HEAD}export default application("work", { rows: collection() })
    .operation("add", any, (id, { rows }) => { if (id === "a") rows.set(id, { size: 1 }); })
    .nextVersion({ rows: collection() }, { rows: ({ size }) => ({ size: 1000 * size }) });`;
  const { status, err } = await answerOfBuilt(["pack", ...flags], project({ ...FLAT, "src/application.ts": source }));
  expect([status, err]).toEqual([2, expect.stringContaining('{ checked: ["add"] }')]);
});
