// Every shell block of docs/guides belongs to a test. That test runs it with test/e2e/guides/guide.ts.

import { globSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { findFiles } from "../../scripts/find-files.mjs";
import { isRun, NOT_RUN } from "../e2e/guides/notRun.ts";
import { blocksOf, commandsOf, hasLine, readGuide } from "../e2e/guides/page.ts";

const REPOSITORY = fileURLToPath(new URL("../..", import.meta.url));
/** test/e2e/upgrade.test.ts types the blocks of upgrade.md on machines with two releases, and counts the blocks itself. */
const GUIDES = globSync("docs/guides/*.md", { cwd: REPOSITORY, exclude: ["**/upgrade.md"] }).map((file) =>
  basename(file, ".md"),
);
const TESTS = findFiles("test/{e2e,installed}/**/*.test.ts");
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
  "java",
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

test.each([
  ["3db16566ee07  irreversible at height 12 (raft)", "4f0c81d2... irreversible at height 2 (raft)"],
  ["fingerprint a9943-52b34-dcedb", "fingerprint 12345-abcde-61f40"],
  ["committed 840 ms ago, clock -0.1 s", "committed 2.7 s ago, clock +0.0 s"],
  ["signed by node1, node2, node0", "signed by node0, node2"],
  ["wrote /tmp/a-Xb/backup for http://127.0.0.1:15703", "wrote /srv/backup for http://127.0.0.1:26601"],
  ["raft, view 1, non-leader; leader node1", "raft, view 2, ...; leader node0"],
])("The output %j matches %j, but not with another word", (printed, shown) => {
  const output = `warning: a peer is slow\n${printed}\n`;
  expect(hasLine(output, shown)).toBe(true);
  expect(hasLine(output, shown.replace(/[g-z][a-z]+/, "other"))).toBe(false);
  expect(hasLine(output, shown.replace(/ \S+$/, ""))).toBe(false);
});

test("A console block has comments, commands and their output", () => {
  const text = "# north:\n$ a \\\n  b\none\n  two\n\n# south:\n$ c\n";
  expect(commandsOf({ heading: "", language: "console", text })).toEqual([
    { line: "# north:", shown: [] },
    { line: "a \\\n  b", shown: ["one", "  two"] },
    { line: "# south:", shown: [] },
    { line: "c", shown: [] },
  ]);
});

test.each(NOT_RUN)("The commands of $guide.md that are not run exist, and so does $coveredBy", (entry) => {
  const commands = blocksOf(readGuide(entry.guide)).flatMap(commandsOf);
  expect(entry.commands.filter((start) => !commands.some(({ line }) => line.startsWith(start)))).toEqual([]);
  expect(globSync(entry.coveredBy, { cwd: REPOSITORY })).toHaveLength(1);
});
