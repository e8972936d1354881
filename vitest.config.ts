import { join } from "node:path";
import { defineConfig } from "vitest/config";
import SlowestFiles from "./test/slowestFiles.ts";

/**
 * Folders whose tests take minutes: networks of real processes, searches, sweeps over many seeds. `npm test` leaves them
 * out, and single tests with the tag `long` in other folders. `npm run test:all` runs them as well.
 */
const LONG = ["e2e", "fuzz", "model", "mutations", "stored", "sweeps"].map((folder) => `test/${folder}/**/*.test.ts`);

// Node keeps compiled sources here, for the many short processes that tests start.
process.env["NODE_COMPILE_CACHE"] = join(import.meta.dirname, "dist", ".compiled");

export default defineConfig({
  test: {
    reporters: ["default", new SlowestFiles()],
    pool: "forks",
    maxWorkers: 2,
    // Node itself loads the sources, as it does outside of tests: there is no `vi.mock`.
    experimental: { viteModuleRunner: false, nodeLoader: false },
    setupFiles: ["test/setup.ts"],
    tags: [
      { name: "long", description: "Starts processes, or takes more than a second of processor time." },
      { name: "nightly", description: "Takes minutes. `.ci/run` leaves it out, `.ci/nightly` does not." },
    ],
    // Other work on the machine must not fail a test, so limits are long.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 60_000 } },
    projects: [
      // A worker loads the sources once for all of its files. Each file has to restore timers, globals and directories.
      { extends: true, test: { name: "quick", include: ["test/**/*.test.ts"], exclude: LONG, isolate: false } },
      // Each file has a process of its own. What a failed test has started ends with it.
      { extends: true, test: { name: "long", include: LONG, sequence: { groupOrder: 1 } } },
    ],
  },
});
