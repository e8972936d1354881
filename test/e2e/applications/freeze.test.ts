/** `cairn freeze`, and what `cairn pack` and `tsc` check in a project with frozen versions. */
// @module-tag release
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect } from "vitest";
import { answerOf } from "../../fixtures/commandLine.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { story } from "../../fixtures/story.ts";

const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
const root = scratchDirectory();
const read = (path: string): string => readFileSync(join(root, path), "utf8");
const cairn = (...words: string[]) => answerOf(words, root);
const refusal = (pattern: RegExp) => ({ status: 2, out: "", err: expect.stringMatching(pattern) });

function write(path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}

const HEAD = 'import { application, collection } from "cairn-ledger/application";\n';
write("package.json", '{"type":"module","imports":{"#name":"./name.ts"},"cairn":{"application":"./src/shop.ts"}}');
write("name.ts", 'export default "shop";');
write("src/types.ts", "export interface Item { cents: number }");
write(
  "src/shop.ts",
  `${HEAD}/* 1 € 🙂 */ import name from "#name";
export default application(name, { items: collection<import("./types.js").Item>() });`,
);
cpSync(join(REPOSITORY, "templates/common/tsconfig.json"), join(root, "tsconfig.json"));
mkdirSync(join(root, "node_modules"));
symlinkSync(REPOSITORY, join(root, "node_modules/cairn-ledger"));
for (const name of ["typescript", "@types"])
  symlinkSync(join(REPOSITORY, "node_modules", name), join(root, "node_modules", name));

/** The type arguments of a collection before and after, its entry in the changes, and whether that compiles. */
const CHANGES = [
  ["{ a: 1 }", "{ a: 1 | 2; b?: string }", "", true],
  ["Tree", "Tree", "", true],
  ["Record<string, unknown>", "Record<string, unknown>", "c: (old) => old", true],
  ["{ a: 1 } | { b: [1, { c: 1 }] } | null", "{ a: 1 } | { b: [1, { c: 1 }] } | null", "", true],
  ["{ a: 1 } | { b: 1 }", "{ a: 1; n: 1 } | { b: 1; n: 1 }", "c: (old) => ({ ...old, n: 1 })", true],
  ["{ a: 1; z: 1 }", "{ b: 1; z: 1 }", "c: ({ a, ...old }) => ({ ...old, b: a })", true],
  ["number", "{ a: number }", "c: (a) => ({ a })", true],
  ["1[]", "{ a: 1[] }", "c: (a) => ({ a })", true],
  ["{ a: 1 }", "{ a: 1; b: 1 }", "", false],
  ["{ a: 1; b: 1 }", "{ a: 1 }", "", false],
  ["{ a: 1 | 2 }", "{ a: 1 }", "", false],
  ["{ a: { z: 1; note?: string }[] }", "{ a: { z: 1; remark?: string }[] }", "", false],
  ["{ z: 1; note?: string }", "{ z: 1; remark?: string }", "c: (old) => old", false],
  ["1, string", "1, [string, number]", "", false],
  ["1, string", "1, number", "c: (old: 1) => old", false],
  ["1", "1", "d: () => 1", false],
] as const;

const step = story("An author freezes two versions");

step("The copy has each file that the application imports, also for types and by an alias", async () => {
  const { out, err } = await cairn("freeze", "--json");
  expect(err).toBe("");
  expect(JSON.parse(out)).toMatchObject({ version: 1, files: ["src/shop.ts", "name.ts", "src/types.ts"] });
  expect(read("frozen/1/src/shop.ts")).toContain('*/ import name from "../name.ts";');
});

step("The earlier entry stands for the upgrade, so it cannot pass for version 1", async () => {
  expect(await cairn("pack", "src/shop.ts")).toMatchObject({ out: expect.stringContaining("shop, version 2") });
  expect(await cairn("testnet", "net", "--application", "./src/shop.ts")).toMatchObject({ status: 0 });
  expect(JSON.parse(read("net/node0/genesis.json")).application.version).toBe(2);
});

step("A frozen file may be formatted, also under a manifest of release 0.6.0, but the manifest is needed", async () => {
  const manifest = JSON.parse(read("frozen/1/frozen.json"));
  write("frozen/1/frozen.json", "{");
  expect(await cairn("pack")).toEqual(refusal(/frozen\/1\/frozen.json is missing or damaged/));
  write("frozen/1/frozen.json", JSON.stringify({ ...manifest, files: { "src/types.ts": "ab".repeat(32) } }));
  write("frozen/1/src/types.ts", "export interface Item {\n  cents: number;\n}\n");
  expect(await cairn("pack")).toMatchObject({ status: 0, err: "" });
});

step("An installation without TypeScript packs the same file, and says that it has not checked the types", async () => {
  const installed = join(scratchDirectory(), "node_modules/cairn-ledger");
  for (const name of ["package.json", "bin", "dist"])
    cpSync(join(REPOSITORY, name), join(installed, name), { recursive: true });
  for (const name of Object.keys(JSON.parse(readFileSync(join(installed, "package.json"), "utf8")).dependencies)) {
    mkdirSync(dirname(join(installed, "node_modules", name)), { recursive: true });
    symlinkSync(join(REPOSITORY, "node_modules", name), join(installed, "node_modules", name));
  }
  const packWith = (folder: string) =>
    promisify(execFile)(process.execPath, [join(folder, "bin/cairn.js"), "pack"], { cwd: root });
  expect(await packWith(installed)).toEqual({
    stdout: (await packWith(REPOSITORY)).stdout,
    stderr: expect.stringContaining("types are not checked, because this installation has no TypeScript"),
  });
});

step("Types demand a conversion exactly where stored data would not fit", async () => {
  const version = (types: string): string => `application("a", { c: collection<${types}>() })`;
  const lines = CHANGES.map(([old, next, change]) => `${version(next)}.upgradeFrom(${version(old)}, { ${change} });`);
  write("changes.ts", `${lines.join("\n")}\n${HEAD}interface Tree { name: string; children: Tree[] }`);
  write("src/types.ts", "export interface Item { amount: number }");
  const answer = await cairn("pack");
  rmSync(join(root, "changes.ts"));
  expect(answer).toEqual(refusal(/src\/upgrade.ts[^]*'items' is missing/));
  const wrong = CHANGES.filter(
    ([, , , compiles], index) => compiles === answer.err.includes(`changes.ts(${index + 1},`),
  );
  expect(wrong, answer.err).toEqual([]);
});

step("The next freeze keeps the conversion with its version, and begins an empty one", async () => {
  write("src/upgrade.ts", read("src/upgrade.ts").replace("{}", "{ items: ({ cents }) => ({ amount: cents }) }"));
  expect(await cairn("freeze")).toMatchObject({ status: 0, err: "" });
  expect(read("frozen/2/src/upgrade.ts")).toContain("cents");
  expect(read("src/upgrade.ts")).not.toContain("cents");
});

step("An error in a file that the application does not import does not stop packing", async () => {
  write("src/layout.ts", "export type Props = NotGeneratedYet;");
  expect(await cairn("pack")).toMatchObject({ out: expect.stringContaining("shop, version 3"), err: "" });
});
