/** `.ci/run` leaves nothing out, and its last line and exit status say what happened. */
import { spawnSync } from "node:child_process";
import { cpSync, globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { expect, test } from "vitest";
import { scratchDirectory } from "../fixtures/resources.ts";
import { TIERS } from "../tiers.ts";

const REPOSITORY = join(import.meta.dirname, "..", "..");

/** This stand-in for npm notes its arguments, its seed and whether it is offline. It copies a prepared report to where vitest would write one. */
const NPM = `#!/bin/bash
echo "\${*%--outputFile*}, seed $PROPERTY_SEED\${npm_config_offline:+, offline}" >>calls
report=\${@: -1}
[[ $report == --outputFile* ]] && cp "$1.json" "\${report#*=}"
[[ $* != *$FAILING* ]] || exit \${FAILING_STATUS:-1}`;

function reportOf(status, tags = []) {
  const assertionResults = [{ status, tags, fullName: "A rule", failureMessages: ["it is broken"] }];
  return { testResults: [{ name: "a.test.ts", status: status === "failed" ? status : "passed", assertionResults }] };
}

/**
 * Runs the script in a checkout that has nothing else. `quick` is the report of `npm test`, and `full` any other.
 * `source` is the text of their test file.
 */
function runCi(
  args,
  { quick = reportOf("passed"), full = reportOf("passed"), failing = "nothing", source = "", variables = {} } = {},
) {
  const cwd = scratchDirectory();
  for (const path of [".ci", "test/modes.ts"]) cpSync(join(REPOSITORY, path), join(cwd, path), { recursive: true });
  for (const folder of ["test/fixtures", "bin"]) mkdirSync(join(cwd, folder), { recursive: true });
  const files = {
    "bin/npm": NPM,
    ".ci/seeds": '#!/bin/bash\nnpm seeds "$@"',
    ".ci/steps.sh": `${readFileSync(join(cwd, ".ci/steps.sh"), "utf8")}\npackages() { npm packages; }`,
    "test/fixtures/previousRelease.ts": "export function previousRelease() {}",
    "a.test.ts": source,
    "test.json": JSON.stringify(quick),
    "run.json": JSON.stringify(full),
    calls: "",
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text, { mode: 0o755 });
  const env = { PATH: `${join(cwd, "bin")}:${process.env["PATH"]}`, FAILING: failing, ...variables };
  const { status, stdout, stderr } = spawnSync(join(cwd, ".ci", "run"), args, { cwd, env, encoding: "utf8" });
  const calls = readFileSync(join(cwd, "calls"), "utf8");
  return { status, stdout, stderr, calls, lastLine: stdout.trimEnd().split("\n").at(-1) };
}

const readWorkflow = (name) => readFileSync(join(REPOSITORY, ".github/workflows", name), "utf8");

test.each([
  ["gate", []],
  ["release", ["release"]],
])("The mode %s runs every tier, and shows its CPU time beside a budget", (mode, args) => {
  const { status, calls, stdout } = runCi(args);
  expect(status).toBe(0);
  expect(calls).toContain("--project unit --project smoke");
  for (const tier of Object.keys(TIERS).filter((each) => each !== "unit" && each !== "smoke")) {
    expect(calls).toContain(`--mode ${mode} --project ${tier}`);
    expect(stdout).toMatch(new RegExp(`^${tier} +\\d+ +\\d+ +[1-9]\\d+$`, "m"));
  }
});

test("Vitest loads each test file in the gate or in the release check", () => {
  const listFiles = (mode) => {
    const args = ["node_modules/vitest/vitest.mjs", "list", "--filesOnly", "--mode", mode, "--json"];
    const { stdout } = spawnSync(process.execPath, args, { cwd: REPOSITORY, encoding: "utf8" });
    return JSON.parse(stdout).map(({ file }) => relative(REPOSITORY, file));
  };
  const [gate, release] = [listFiles("gate"), listFiles("release")];
  const all = globSync("test/**/*.test.ts", { cwd: REPOSITORY, exclude: ["**/node_modules"] });
  expect(new Set([...gate, ...release])).toEqual(new Set(all));
  expect(gate).not.toContain("test/installed/commands.test.ts");
  expect(release).not.toContain("test/e2e/recover.test.ts");
});

test("The shards of the workflow for changes are the whole gate, and publishing waits for the release check", () => {
  const shards = /shard: \[(.*)\]/.exec(readWorkflow("ci.yml"))[1].split(", ");
  expect(runCi(shards).calls).toBe(runCi([]).calls);
  expect(readWorkflow("release.yml")).toMatch(/ check:.*\.ci\/run release.* pack:\s+needs: check.*needs: pack/s);
});

test("The gate ignores seeds of the environment, and is offline after its setup", () => {
  const lines = runCi([], { variables: { SEED: "7", PROPERTY_SEED: "7" } })
    .calls.trimEnd()
    .split("\n");
  const others = lines.filter((line) => !line.endsWith(", seed 1, offline"));
  expect(others).toEqual(["packages", "ci", "build", "samples"].map((step) => expect.stringContaining(step)));
  expect(lines).toContain("seeds, seed 1, offline");
});

test("Each release check has a fresh seed, and prints how to repeat the run and a failed file", () => {
  const { stdout, calls } = runCi(["release"], { full: reportOf("failed") });
  const [, SEED] = /^To repeat this run: SEED=(\d+) .ci\/run release$/m.exec(stdout);
  expect(stdout).toContain(`PROPERTY_SEED=${SEED} npm run test:all -- a.test.ts`);
  for (const call of [`seeds ${SEED},`, `--share ${SEED},`, `--reporter=json , seed ${SEED}\n`])
    expect(calls).toContain(call);
  expect(runCi(["release"], { variables: { SEED } }).calls).toBe(calls);
  expect(runCi(["release"]).calls).not.toBe(calls);
});

test.each(["seeds", "lint"])("A failure of the step %s is named again at the end, and fails the run", (failing) => {
  const { status, stdout, lastLine } = runCi([], { failing });
  expect(stdout.match(new RegExp(`^FAILED +${failing}`, "gm"))).toHaveLength(2);
  expect([status, lastLine]).toEqual([1, "12 passed, 1 failed"]);
});

test("A step cannot skip itself by the exit status 77, as it can in the nightly run", () => {
  const ran = runCi(["checks"], { failing: "lint", variables: { FAILING_STATUS: "77" } });
  expect(ran).toMatchObject({ status: 1, lastLine: "7 passed, 1 failed" });
});

test.each([
  ["no shard nit", ["io", "nit"], {}],
  ["no shard checks", ["release", "checks"], {}],
  ["SEED must be", ["release"], { SEED: "1e3" }],
])("A wrong argument is refused before anything runs: %s", (message, args, variables) => {
  expect(runCi(args, { variables })).toMatchObject({ status: 2, calls: "", stderr: expect.stringContaining(message) });
});

const LEFT_OUT = reportOf("skipped");

test.each([
  ["a test passes twice", {}, "4 passed, 0 failed"],
  ["a slow test runs after npm test", { quick: LEFT_OUT }, "4 passed, 0 failed"],
  ["a slow test runs nowhere", { quick: LEFT_OUT, full: LEFT_OUT }, "3 passed, 1 failed"],
  ["a test fails once and then passes", { quick: reportOf("failed") }, "3 passed, 1 failed"],
  ["vitest fails outside of tests", { failing: "test:all" }, "4 passed, 1 failed"],
  ["vitest finds no test", { full: { testResults: [] } }, "4 passed, 1 failed"],
])("The last line and the exit status are right if %s", (_, options, lastLine) => {
  expect(runCi(["unit"], options)).toMatchObject({ lastLine, status: lastLine.endsWith(" 0 failed") ? 0 : 1 });
});

test("The run fails if the programs that tests need cannot be installed", () => {
  expect(runCi(["io"], { failing: "packages" })).toMatchObject({ status: 1, lastLine: "4 passed, 1 failed" });
});

const FOR_RELEASE = { full: reportOf("skipped", ["release"]), source: 'test("A rule", { tags: ["release"] })' };

test.each([
  ["has lost its worker", ["sim"], { full: reportOf("pending") }],
  ["cannot run in the gate", ["sim"], { full: LEFT_OUT }],
  ["cannot run in the release check", ["release", "sim"], FOR_RELEASE],
  ["has its tag from another file, where the release check does not look", ["sim"], { ...FOR_RELEASE, source: "" }],
])("A test is named and fails the run if it %s", (_, args, options) => {
  const { stdout, lastLine } = runCi(args, options);
  expect(stdout).toContain("FAILED  a.test.ts: A rule");
  expect(stdout).toContain("npm run test:all -- a.test.ts");
  expect(lastLine).toBe("3 passed, 1 failed");
});

test("The gate and the release check leave out each other's tests, and do not count them", () => {
  expect(runCi(["sim"], FOR_RELEASE).lastLine).toBe("3 passed, 0 failed");
  expect(runCi(["release", "sim"], { full: LEFT_OUT }).lastLine).toBe("3 passed, 0 failed");
});
