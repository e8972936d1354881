/**
 * The names that users rely on equal the files in `expected` and the pages of docs/reference, so a changed name shows in the diff of a commit.
 * `npm run generate names` rewrites the files.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { answerOf } from "../fixtures/commandLine.ts";
import { appOf, FakeNode } from "../http/fakeNode.ts";
import { commandsPage, errorsPage, limitsPage, metricsPage, settingsPage } from "./reference.ts";

const REPOSITORY = join(import.meta.dirname, "..", "..");
const read = (file: string): string => readFileSync(join(REPOSITORY, file), "utf8");

/** @param file a path from the root of the repository */
function expectFile(file: string, lines: readonly string[]): Promise<void> {
  const hint = "if the change is intended, run npm run generate names";
  return expect(`${lines.join("\n")}\n`, hint).toMatchFileSnapshot(join(REPOSITORY, file));
}

async function helpOf(command: string): Promise<string> {
  const { status, out } = await answerOf([...command.split(" ").slice(1), "--help"], REPOSITORY);
  expect([command, status]).toEqual([command, 0]);
  // This default is the number of CPUs.
  return out.replace(/(number of threads\s+\(default:\s+)\d+/, "$1CPUS");
}

test("The help of all commands is as expected", async () => {
  const { out: completion } = await answerOf(["completion", "bash"], REPOSITORY);
  const commands = [...completion.matchAll(/^ {4}"(.*)"\) words=/gm)].map(([, path]) => `cairn${path}`);
  const benchmarks = (await helpOf("cairn bench")).match(/(?<=^ {2})cairn bench [a-z]+/gm) ?? [];
  const helps = new Map<string, string>();
  for (const command of new Set([...commands, ...benchmarks])) helps.set(command, await helpOf(command));
  await expectFile("docs/reference/commands.md", commandsPage(helps));
});

test("/openapi.json is as expected", async () => {
  const document: unknown = (await (await appOf(new FakeNode())).inject("/openapi.json")).json();
  await expectFile("test/names/expected/openapi.json", [JSON.stringify(document, null, 2)]);
});

test.each([
  ["metrics", metricsPage],
  ["settings", settingsPage],
  ["errors", errorsPage],
  ["limits", limitsPage],
])("The reference of %s is up to date", (name, page) => expectFile(`docs/reference/${name}.md`, page()));

test("The values and types that the package exports are as expected", async () => {
  const { exports } = JSON.parse(read("package.json")) as { exports: Record<string, { types?: string }> };
  const lines: string[] = [];
  for (const [entry, { types: declared }] of Object.entries(exports)) {
    const name = join("cairn-ledger", entry);
    lines.push(name);
    if (declared === undefined) continue;
    const source = declared.replace("./dist/", "").replace(/d\.ts$/, "ts");
    const values = Object.keys((await import(join(REPOSITORY, source))) as object);
    const types = namesExportedBy(read(source)).filter((each) => !values.includes(each));
    lines.push(...[...values, ...types.map((each) => `type ${each}`)].sort().map((each) => `  ${each}`));
  }
  await expectFile("test/names/expected/exports.txt", lines);
});

/** Returns the names in a module's export lists, and those of the types that it declares. */
function namesExportedBy(source: string): string[] {
  expect(source).not.toMatch(/^export (?:type )?\*/m);
  const listed = [...source.matchAll(/^export (?:type )?\{([^}]*)\}/gm)].flatMap(([, list = ""]) => list.split(","));
  const declared = source.match(/(?<=^export (?:interface|type) )\w+/gm) ?? [];
  return [...listed.flatMap((each) => each.trim().split(/\s+/).at(-1) || []), ...declared];
}
