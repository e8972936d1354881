/** The words of `cairn inspect`: the node comes before the subcommand, and flags may stand anywhere. */
import { beforeAll, expect, test } from "vitest";
import { answerOf } from "../fixtures/commandLine.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const root = scratchDirectory();
const cairn = (line: string) => answerOf(line.split(" "), root);

beforeAll(async () => {
  for (const dir of ["node", "export"]) expect((await cairn(`init ${dir}`)).status).toBe(0);
});

test.each([
  "node blocks --limit 1 --json",
  "--limit 1 --json node blocks",
  "node --limit=1 --json blocks",
  "--json -- node blocks",
  "export blocks --json",
])("cairn inspect %s lists blocks", async (words) => {
  expect(JSON.parse((await cairn(`inspect ${words}`)).out)).toMatchObject({ blocks: [{ height: 0 }] });
});

test("A directory with the name of a subcommand gets its summary", async () => {
  expect(JSON.parse((await cairn("inspect export --json")).out)).toMatchObject({ name: "export" });
});

test.each([
  ["history --help", "<where> history [options] <key>"],
  ["node history --help", "<where> history [options] <key>"],
  ["node --help", "<where> [command] [options]"],
])("cairn inspect %s prints the usage %s", async (words, usage) => {
  expect(await cairn(`inspect ${words}`)).toMatchObject({
    status: 0,
    out: expect.stringContaining(`Usage: cairn inspect ${usage}\n`),
  });
});

test("A subcommand without a node is answered with the place for the node", async () => {
  const { status, err } = await cairn("inspect blocks --limit 3");
  expect([status, err]).toEqual([2, expect.stringContaining("cairn inspect WHERE blocks")]);
});

test("A subcommand that stands before the node is answered with the right order, or with its help", async () => {
  const { status, err } = await cairn("inspect block node head --json");
  expect([status, err]).toEqual([2, expect.stringContaining("cairn inspect node block")]);
  expect((await cairn("inspect block node --help")).out).toContain("Usage: cairn inspect <where> block ");
});
