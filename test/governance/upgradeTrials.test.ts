import { expect, test } from "vitest";
import { findUpgradeTrialConcerns } from "../../src/governance/upgradeTrials.ts";

test.each([
  [{ code: "ab" }, false],
  [{ code: "ab", applicationVersion: 2 }, true],
])("A slow step in the trial of %o is blamed on a migration: %s", async (proposal, isBlamed) => {
  const client = {
    status: async () => ({ node: { key: "cd", name: "node0" } }),
    post: async () => ({ application: 2, works: true, longestStepMs: 900, collections: [] }),
  };
  const concerns = await Array.fromAsync(findUpgradeTrialConcerns(proposal as never, [{ name: "", client } as never]));
  expect(concerns.some(({ code }) => code === "MIGRATION_BLOCKS")).toBe(isBlamed);
});
