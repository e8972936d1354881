/** The package is not published. Whoever asks the registry for its name gets nothing, or a stranger's package. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { findFiles } from "../../scripts/find-files.mjs";
import { REPOSITORY } from "./user.ts";

const FILES = [
  "*.md",
  "docs/**/*.md",
  "{templates,examples}/*/*.{md,json}",
  "packaging/{Containerfile,*.*}",
  "{bin,src,tools}/**/*.{js,ts,html}",
];
/** The name as an argument of npm or npx, as a dependency with a version, and in a link. */
const BY_NAME = [
  /\bnp[mx] [-\w @]*(?<= )cairn-ledger(?:-client)?(?![-/])/,
  /"cairn-ledger(?:-client)?": "(?!file:)/,
  // Outside a project, npx would fetch the unrelated package "cairn", and without a terminal it would not ask.
  /\bnpx cairn\b/,
  /https:\S+\/cairn-ledger\b/,
];

test("No page, template, example, container or message gets the package by its name", () => {
  const files = findFiles(FILES);
  expect(files).toEqual(
    expect.arrayContaining(["README.md", "packaging/Containerfile", "examples/supply/package.json"]),
  );
  const lines = files.flatMap((file) => readFileSync(join(REPOSITORY, file), "utf8").split("\n"));
  expect(lines.filter((line) => BY_NAME.some((pattern) => pattern.test(line)))).toEqual([]);
});
