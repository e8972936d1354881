// Every shell block of docs/guides belongs to a test. That test runs it with test/e2e/guides/guide.ts.

import { globSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { isRun, NOT_RUN } from "../e2e/guides/notRun.ts";
import { blocksOf, commandsOf, hasLine, readGuide } from "../e2e/guides/page.ts";

const REPOSITORY = fileURLToPath(new URL("../..", import.meta.url));
/** test/e2e/upgrade.test.ts types the blocks of upgrade.md on machines with two releases, and counts the blocks itself. */
const GUIDES = globSync("docs/guides/*.md", { cwd: REPOSITORY, exclude: ["**/upgrade.md"] }).map((file) =>
  basename(file, ".md"),
);
const TESTS = globSync("test/{e2e,installed}/**/*.test.ts", { cwd: REPOSITORY });
const SOURCES = TESTS.map((file) => readFileSync(join(REPOSITORY, file), "utf8"));

/** A block of another language, or of none, could hide commands from the tests. */
const LANGUAGES = new Set([
  "sh",
  "console",
  "text",
  "json",
  "toml",
  "yaml",
  "ts",
  "tsx",
  "js",
  "html",
  "sql",
  "python",
]);

function faultsOf(name: string, page: string, sources: readonly string[]): string[] {
  const source = sources.filter((each) => each.includes(`new Guide("${name}"`)).join();
  return blocksOf(page).flatMap((block) => {
    const { heading, language } = block;
    if (!LANGUAGES.has(language)) return [`a block under "${heading}" needs a language, such as sh or text`];
    const needsTest = commandsOf(block).some(({ line }) => isRun(name, line));
    return needsTest && !source.includes(JSON.stringify(heading)) ? [`no test follows "${heading}"`] : [];
  });
}

test.each(GUIDES)("A test runs every shell block of %s.md", (name) => {
  expect(faultsOf(name, readGuide(name), SOURCES), "see test/e2e/guides/guide.ts and notRun.ts").toEqual([]);
});

test("A block without a test or without a language is found", () => {
  const page = "## Run\n```sh\n# Not a heading\na\n```\n## New\n1. Type:\n   ```console\n   $ b\n   ```\n```\nc\n```\n";
  expect(faultsOf("page", page, ['new Guide("page", terminal).follow("Run")', '"New"'])).toEqual([
    'no test follows "New"',
    'a block under "New" needs a language, such as sh or text',
  ]);
});

test("Output matches a shown line except for numbers, ids and spacing", () => {
  const output = "first\n3db16566ee07  irreversible at height 12 (raft)\n";
  expect(hasLine(output, "4f0c81d2... irreversible at height 2 (raft)")).toBe(true);
  expect(hasLine(output, "4f0c81d2... included at height 2 (raft)")).toBe(false);
  expect(hasLine(output, "irreversible")).toBe(false);
});

test.each(NOT_RUN)("The commands of $guide.md that are not run exist, and so does $coveredBy", (entry) => {
  const commands = blocksOf(readGuide(entry.guide)).flatMap(commandsOf);
  expect(entry.commands.filter((start) => !commands.some(({ line }) => line.startsWith(start)))).toEqual([]);
  expect(globSync(entry.coveredBy, { cwd: REPOSITORY })).toHaveLength(1);
});
