/** Every test is run by something. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { filesOf, type Tier, TIERS } from "../tiers.ts";

const REPOSITORY = join(import.meta.dirname, "..", "..");
const find = (patterns: string | string[]): string[] => globSync(patterns, { cwd: REPOSITORY });

function filesIn(tier: Tier): string[] {
  const { include, exclude } = filesOf(tier);
  const excluded = find(exclude);
  return find(include).filter((file) => !excluded.includes(file));
}

test("Each test file is in exactly one tier; test/tiers.ts names the folders", () => {
  const inTiers = (Object.keys(TIERS) as Tier[]).flatMap(filesIn);
  expect(inTiers.sort()).toEqual(find("{test,base,chain,consensus,net,src,tools,scripts}/**/*.test.*").sort());
});

test("Only tests of the built tier start the built command", () => {
  const startsBuilt = /^import \{[^}]*\b(?:CAIRN|withNetwork|soak)\b/m;
  const others = (Object.keys(TIERS) as Tier[]).filter((tier) => tier !== "built").flatMap(filesIn);
  expect(others.filter((file) => startsBuilt.test(readFileSync(join(REPOSITORY, file), "utf8")))).toEqual([]);
});
