/** Every reader of sources takes ordinary TypeScript. */
// @module-tag release
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { compareSources } from "../../../src/governance/sourceComparison.ts";
import { loadApplication, loadPackedApplication } from "../../../src/runtime/loading/loadApplication.ts";
import { Packer } from "../../../src/runtime/packing/packer.ts";
import { unwrapOrFail } from "../../../src/system/failure.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { HEAD } from "../../runtime/isolation/guests.ts";
import { RESULT, writeOrdinaryProject } from "../../runtime/packages/ordinaryProject.ts";
import { outcome, write } from "../../runtime/sandbox/written.ts";

const [dir, packer] = [scratchDirectory(), new Packer()];
afterAll(() => packer.close());

const pack = async (root: string, path = "src/main.ts") => (await packer.pack({ file: join(root, path) }))!;

async function mustPack(root: string, path?: string) {
  const { result } = await pack(root, path);
  return result.ok ? result.value.packed : expect.fail(result.error.message);
}

test("An application gives the same bytes in every layout, and its frozen copy does not follow today's files", async () => {
  const root = writeOrdinaryProject(dir);
  const first = await mustPack(root);
  expect(outcome(unwrapOrFail(loadPackedApplication(first), "invalid"))).toEqual(RESULT);
  expect((await mustPack(writeOrdinaryProject(dir, {}, false))).code).toBe(first.code);

  const warning = expect.stringContaining("../shared/index.ts lies outside");
  expect(await answerOf(["freeze"], root)).toMatchObject({ status: 0, err: warning });
  expect(readFileSync(join(root, "frozen/1/src/main.ts"), "utf8")).not.toMatch(/"[@#]|\.ts"/);
  writeFileSync(join(root, "src/two.ts"), "export const two = 3;");
  const second = await mustPack(root, "src/upgrade.ts");
  expect(compareSources(first, second, [])).toEqual({ frozen: [{ version: 1, verified: true }], mistakes: [] });
});

test("Trusted code gives the same results, packed or not, and under earlier rules", async () => {
  const root = writeOrdinaryProject(dir);
  expect(await answerOf(["pack", "--trusted"], root)).toMatchObject({ status: 0, err: "" });
  for (const name of ["./src/main.ts", "./odd-1.cairn"]) {
    const application = unwrapOrFail(loadApplication(name, root), "invalid");
    expect([outcome(application), outcome(application, 4)]).toEqual([RESULT, RESULT]);
  }
});

test.each(["./later", "./later.js", "@/later", "#later"])("The missing import %s is watched", async (specifier) => {
  const root = writeOrdinaryProject(dir, { "app/src/two.ts": `export * from "${specifier}";` });
  const { result, hashes } = await pack(root);
  expect(result).toMatchObject({ error: { message: expect.stringMatching(/^Cannot find module .*later.*two\.ts$/) } });
  for (const path of ["src/later.ts", "tsconfig.json", "../base.json"])
    expect([...hashes.keys()]).toContain(join(root, path));
});

const NEEDS_NODE = 'import "node:crypto";';

function writeBuilds(builds: Readonly<Record<string, string>>, line = ""): string {
  const names = ["node", "browser", "default"];
  const files = names.map((name) => [`node_modules/ids/${name}.js`, `${builds[name] ?? ""} export default "${name}";`]);
  const exports = Object.fromEntries(names.map((name) => [name, `./${name}.js`]));
  return write(dir, {
    ...Object.fromEntries(files),
    "node_modules/ids/package.json": JSON.stringify({ name: "ids", type: "module", exports }),
    "node_modules/outer/index.js": 'export { default } from "ids";',
    "src/main.ts": `${HEAD}import a from "ids"; import b from "outer"; ${line}
      export default application("odd", {}).operation("it", any, () => [a, b]);`,
  });
}

test.each([
  ["default", {}],
  ["browser", { default: NEEDS_NODE }],
  ["node", { default: "window.a;", browser: "window.a;" }],
])("The %s build of a package is taken if it is the first that loads", async (name, builds) => {
  const packed = await mustPack(writeBuilds(builds));
  expect(outcome(unwrapOrFail(loadPackedApplication(packed), "invalid"))).toEqual([name, name]);
});

const inAllBuilds = (text: string) => ({ default: text, browser: text, node: text });

test.each([
  ["notIsolated", /crypto, which isolated code does not have/, inAllBuilds(NEEDS_NODE), ""],
  ["notBundled", /gone/, inAllBuilds('import "gone";'), ""],
  ["invalid", /main\.ts:3:/, { default: NEEDS_NODE }, 'enum E { A, B } application("no name!", {});'],
])("A failure is %s, names its cause, and has no colour codes", async (code, cause, builds, line) => {
  const { result } = await pack(writeBuilds(builds, line));
  expect(result).toMatchObject({ error: { code, message: expect.stringMatching(cause) } });
  expect(JSON.stringify(result)).not.toContain("[0m");
});
