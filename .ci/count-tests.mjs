// Prints "PASSED FAILED" from vitest's JSON reports: node .ci/count-tests.mjs [REPORT EXIT_STATUS]...
// A test counts once, however many reports have it. One that ran nowhere has failed. Failures go to the standard error.

import { existsSync, readFileSync } from "node:fs";
import { relative } from "node:path";

const passed = new Set();
const skipped = new Set();
const failed = new Map();

const args = process.argv.slice(2);
while (args.length > 0) addRun(...args.splice(0, 2));

for (const name of failed.keys()) passed.delete(name);
for (const name of skipped) {
  if (!passed.has(name) && !failed.has(name))
    failed.set(name, "it was skipped: docs/design/testing.md says what CI needs");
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
  for (const { status, fullName, failureMessages } of file.assertionResults) {
    // Rows of a table can have the same title.
    const use = (uses.get(fullName) ?? 0) + 1;
    uses.set(fullName, use);
    const name = `${path}: ${fullName}${use > 1 ? ` (${use})` : ""}`;
    if (status === "passed") passed.add(name);
    else if (status === "failed") failed.set(name, failureMessages[0] ?? "");
    else skipped.add(name);
  }
  const hasFailedTest = file.assertionResults.some(({ status }) => status === "failed");
  if (file.status === "failed" && !hasFailedTest) failed.set(path, file.message ?? "");
}
