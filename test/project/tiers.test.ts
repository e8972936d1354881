/** Every test is run by something. */
import { globSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { expect, test } from "vitest";
import { LONG_FILES } from "../longFilesFirst.ts";
import { filesOf, type Tier, TIERS } from "../tiers.ts";

const REPOSITORY = join(import.meta.dirname, "..", "..");
const find = (patterns: string | string[]): string[] =>
  globSync(patterns, { cwd: REPOSITORY, exclude: ["**/node_modules", "dist"] });

function filesIn(tier: Tier): string[] {
  const { include, exclude } = filesOf(tier);
  const excluded = find(exclude);
  return find(include).filter((file) => !excluded.includes(file));
}

test("Each test file is in exactly one tier; test/tiers.ts names the folders", () => {
  const inTiers = (Object.keys(TIERS) as Tier[]).flatMap(filesIn);
  // Node's own runner runs the tests of the projects that users copy.
  const ofProjects = find("{examples,templates}/*/test/*.test.ts");
  expect([...inTiers, ...ofProjects].sort()).toEqual(find("**/*.{test,spec}.?([cm])[jt]s?(x)").sort());
});

test("Each example with tests has a test of the same name that runs them all", () => {
  const examples = find("examples/*/test").map((folder) => basename(dirname(folder)));
  expect(examples).toContain("claims");
  for (const name of examples)
    expect(readFileSync(join(REPOSITORY, "test/e2e/applications", `${name}.test.ts`), "utf8")).toContain('"--test"');
});

test("Only tests of the built tier start the built command", () => {
  const startsBuilt = /^import \{[^}]*\b(?:CAIRN|withNetwork|soak)\b/m;
  const others = (Object.keys(TIERS) as Tier[]).filter((tier) => tier !== "built").flatMap(filesIn);
  expect(others.filter((file) => startsBuilt.test(readFileSync(join(REPOSITORY, file), "utf8")))).toEqual([]);
});

test("npm test needs no build: its tests import no template or example, whose imports lead to the build", () => {
  const importsBuilt = /(?:from |import\()"[./]+(?:templates|examples)\//;
  const files = [...filesIn("unit"), ...filesIn("smoke")];
  expect(files.filter((file) => importsBuilt.test(readFileSync(join(REPOSITORY, file), "utf8")))).toEqual([]);
});

test("The files that start first exist", () => {
  const files = find("test/**/*.test.ts");
  expect(LONG_FILES.filter((start) => !files.some((file) => file.startsWith(`test/${start}`)))).toEqual([]);
});
