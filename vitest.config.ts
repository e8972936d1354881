import { join } from "node:path";
import { defineConfig } from "vitest/config";
import { filesOf, type Tier, TIERS } from "./test/tiers.ts";
import LongFilesFirst from "./test/longFilesFirst.ts";
import ExpensiveTests from "./test/expensiveTests.ts";
import { MODES } from "./test/modes.ts";

// Node keeps compiled sources here, for the many short processes that tests start.
process.env["NODE_COMPILE_CACHE"] = join(import.meta.dirname, "dist", ".compiled");

export default defineConfig(({ mode }) => ({
  test: {
    reporters: ["default", new ExpensiveTests()],
    sequence: { sequencer: LongFilesFirst },
    tags: [
      { name: "slow", description: "A test of the unit tier that `npm test` leaves to CI and to runs of its file." },
      { name: "release", description: "A test that the gate leaves to the release check." },
    ],
    tagsFilter: MODES[mode] && [MODES[mode].tags],
    pool: "forks",
    maxWorkers: 2,
    // Node itself loads the sources, as it does outside of tests: there is no `vi.mock`.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    setupFiles: ["test/setup.ts"],
    // Other work on the machine must not fail a test, so limits are long.
    testTimeout: 300_000,
    hookTimeout: 300_000,
    // The summary of CI shows only the message of a failure, so the message has to contain the values.
    chaiConfig: { truncateThreshold: 20_000 },
    expect: { poll: { timeout: 60_000 } },
    projects: (Object.keys(TIERS) as Tier[]).map((tier, groupOrder) => ({
      extends: true,
      test: {
        name: tier,
        ...filesOf(tier, MODES[mode]),
        // `npm test` has this mode; test/fixtures/cases.ts reads the variable.
        env: { FEW_CASES: mode === "quick" ? "1" : "0" },
        sequence: { groupOrder },
        globalSetup: tier === "built" ? ["test/installed/runDirectory.ts"] : [],
        // Tests with real nodes often wait, so a third worker keeps two cores busy.
        maxWorkers: tier === "io" || tier === "built" ? 3 : 2,
        // A file of the built tier has a process of its own, so what a failed test has started ends with it. Elsewhere a
        // worker loads the sources once for all of its files, and each file has to restore timers, globals and directories.
        isolate: tier === "built",
      },
    })),
  },
}));
