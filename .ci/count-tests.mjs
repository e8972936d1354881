// Prints "PASSED FAILED" from vitest's JSON reports: node .ci/count-tests.mjs gate|release [REPORT EXIT_STATUS]...
// A test counts once, however many reports have it. One that did not run has failed, unless the other of the two modes
// selects it. Failures go to the standard error.

import { existsSync, readFileSync } from "node:fs";
import { relative } from "node:path";
import { MODES } from "../test/modes.ts";

const NOT_RUN = "it has no result: a hook or its worker failed, or the machine lacks what docs/design/testing.md names";

const passed = new Set();
const skipped = new Map();
const failed = new Map();

const [mode, ...runs] = process.argv.slice(2);
while (runs.length > 0) addRun(...runs.splice(0, 2));

for (const name of failed.keys()) passed.delete(name);
for (const [name, reason] of skipped) if (!passed.has(name) && !failed.has(name)) failed.set(name, reason);
const failedFiles = new Set([...failed.keys()].flatMap((name) => /^\S+\.test\.ts/.exec(name) ?? []));
if (failedFiles.size > 0) {
  const files = [...failedFiles].join(" ");
  console.error(`To repeat the failed files: PROPERTY_SEED=${process.env.PROPERTY_SEED} npm run test:all -- ${files}`);
}
for (const [name, message] of failed) {
  const lines = message.split("\n").slice(0, 10);
  console.error([`FAILED  ${name}`, ...lines.map((line) => `        ${line.slice(0, 2_000)}`)].join("\n"));
}
console.log(passed.size, failed.size);

function addRun(report, exitStatus) {
  const files = existsSync(report) ? JSON.parse(readFileSync(report, "utf8")).testResults : [];
  for (const file of files) addFile(file);
  if (files.some(({ status }) => status === "failed")) return;
  if (exitStatus !== "0") failed.set(report, "vitest failed outside of any test");
  else if (files.length === 0) failed.set(report, "vitest ran no test");
}

function addFile(file) {
  const path = relative(".", file.name);
  const uses = new Map();
  for (const { status, fullName, failureMessages, tags } of file.assertionResults) {
    // Rows of a table can have the same title.
    const use = (uses.get(fullName) ?? 0) + 1;
    uses.set(fullName, use);
    const name = `${path}: ${fullName}${use > 1 ? ` (${use})` : ""}`;
    const owner = tags.includes("release") ? "release" : "gate";
    if (status === "passed") passed.add(name);
    else if (status === "failed") failed.set(name, failureMessages[0] ?? "");
    else if (owner === mode) skipped.set(name, NOT_RUN);
    else if (!MODES[owner].loads(readFileSync(path, "utf8")))
      skipped.set(name, "it is in neither the gate nor the release check: write its tag into its own file");
  }
  const hasFailedTest = file.assertionResults.some(({ status }) => status === "failed");
  if (file.status === "failed" && !hasFailedTest)
    failed.set(path, file.message || "a hook failed: see the output of its tier");
}
