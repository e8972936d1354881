/** `.ci/run` leaves nothing out, and its last line and exit status say what happened. */
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { scratchDirectory } from "../fixtures/resources.ts";
import { TIERS } from "../tiers.ts";

const REPOSITORY = join(import.meta.dirname, "..", "..");

/** This stand-in for npm notes its arguments, and copies a prepared report to where vitest would write one. */
const NPM = `#!/bin/bash
echo "\${*%--outputFile*}" >>calls
report=\${@: -1}
[[ $report == --outputFile* ]] && cp "$1.json" "\${report#*=}"
[[ $* != *$FAILING* ]]`;

function reportOf(status) {
  const assertionResults = [{ status, fullName: "A rule", failureMessages: ["it is broken"] }];
  return { testResults: [{ name: "a.test.ts", status: status === "failed" ? status : "passed", assertionResults }] };
}

/** Runs the script in a checkout that has nothing else. `quick` is the report of `npm test`, and `full` any other. */
function runCi(shards, { quick = reportOf("passed"), full = reportOf("passed"), failing = "nothing" } = {}) {
  const cwd = scratchDirectory();
  cpSync(join(REPOSITORY, ".ci"), join(cwd, ".ci"), { recursive: true });
  for (const folder of ["dist", "test", "bin"]) mkdirSync(join(cwd, folder));
  symlinkSync(process.execPath, join(cwd, "bin", "node"));
  const files = {
    "bin/npm": NPM,
    ".ci/seeds": '#!/bin/bash\nnpm seeds "$@"',
    ".ci/steps.sh": `${readFileSync(join(cwd, ".ci/steps.sh"), "utf8")}\npackages() { npm packages; }`,
    "dist/.built-from": "0123456789abcdef",
    "test.json": JSON.stringify(quick),
    "run.json": JSON.stringify(full),
    calls: "",
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text, { mode: 0o755 });
  const env = { PATH: `${join(cwd, "bin")}:${process.env["PATH"]}`, FAILING: failing };
  const { status, stdout, stderr } = spawnSync(join(cwd, ".ci", "run"), shards, { cwd, env, encoding: "utf8" });
  const calls = readFileSync(join(cwd, "calls"), "utf8");
  return { status, stdout, stderr, calls, lastLine: stdout.trimEnd().split("\n").at(-1) };
}

test("A whole run has every tier, and the shards of the workflow together do the same", () => {
  const whole = runCi([]);
  expect(whole.status).toBe(0);
  for (const tier of Object.keys(TIERS)) expect(whole.calls).toContain(`--project ${tier}`);
  const workflow = readFileSync(join(REPOSITORY, ".github/workflows/ci.yml"), "utf8");
  const { calls } = runCi(/shard: \[(.*)\]/.exec(workflow)[1].split(", "));
  expect(calls.match(/(?<=--shard )\S+/g)).toEqual(["1/3", "2/3", "3/3"]);
  expect(new Set(calls.replaceAll(/--shard \S+ /g, "").split("\n"))).toEqual(new Set(whole.calls.split("\n")));
});

test.each(["seeds", "lint"])("A failure of the step %s in the background is named, and fails the run", (failing) => {
  const { status, stdout, lastLine } = runCi([], { failing });
  expect(stdout.match(new RegExp(`^FAILED +${failing}`, "gm"))).toHaveLength(2);
  expect([status, lastLine]).toEqual([1, "11 passed, 1 failed"]);
});

test("An unknown shard is refused before anything runs", () => {
  expect(runCi(["io", "nit"])).toMatchObject({ status: 2, calls: "", stderr: expect.stringContaining("no shard nit") });
});

const LEFT_OUT = reportOf("skipped");

test.each([
  ["a test passes twice", {}, "4 passed, 0 failed"],
  ["a slow test runs after npm test", { quick: LEFT_OUT }, "4 passed, 0 failed"],
  ["a slow test runs nowhere", { quick: LEFT_OUT, full: LEFT_OUT }, "3 passed, 1 failed"],
  ["a test fails once and then passes", { quick: reportOf("failed") }, "3 passed, 1 failed"],
  ["vitest fails outside of tests", { failing: "test:all" }, "4 passed, 1 failed"],
  ["vitest finds no test", { full: { testResults: [] } }, "4 passed, 1 failed"],
  ["the programs that tests need cannot be installed", { failing: "packages" }, "3 passed, 1 failed"],
])("The last line and the exit status are right if %s", (_, options, lastLine) => {
  expect(runCi(["unit"], options)).toMatchObject({ lastLine, status: lastLine.endsWith(" 0 failed") ? 0 : 1 });
});

test("A test that cannot run on the machine is named, and fails the run", () => {
  const { stdout, lastLine } = runCi(["io"], { full: reportOf("skipped") });
  expect(stdout).toContain("FAILED  a.test.ts: A rule");
  expect(lastLine).toBe("3 passed, 1 failed");
});
