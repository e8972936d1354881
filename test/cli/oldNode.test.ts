/** The command, the build and the libraries that run applications refuse a Node.js that is too old. */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const REPOSITORY = fileURLToPath(new URL("../..", import.meta.url));
const PRETEND_OLD = `Object.defineProperty(process, "versions", { value: { ...process.versions, node: "25.9.0" } })`;

test.each([
  "bin/cairn.js start none",
  "scripts/prepare.mjs",
  "src/index.ts",
  "tools/sim/testing.ts",
  "src/runtime/loading/register.ts",
])("Under an old Node.js, %s prints one sentence and exits with 2", (line) => {
  const args = ["--import", `data:text/javascript,${encodeURIComponent(PRETEND_OLD)}`, ...line.split(" ")];
  expect(spawnSync(process.execPath, args, { cwd: REPOSITORY, encoding: "utf8" })).toMatchObject({
    status: 2,
    stdout: "",
    stderr: "cairn needs Node.js 26 or newer; this is 25.9.0.\n",
  });
});
