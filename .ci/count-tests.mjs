// Prints "PASSED FAILED SKIPPED" from vitest's JSON reports: node .ci/count-tests.mjs [REPORT EXIT_STATUS]...
// A test counts once, however many reports have it. Each that failed or ran nowhere is named on the standard error.

import { existsSync, readFileSync } from "node:fs";
import { relative } from "node:path";

const passed = new Set();
const skipped = new Map();
const failed = new Map();

const args = process.argv.slice(2);
while (args.length > 0) addRun(...args.splice(0, 2));

for (const name of failed.keys()) passed.delete(name);
for (const [name, tags] of skipped) {
  if (!passed.has(name) && !failed.has(name) && tags.includes("slow")) failed.set(name, "no run has this slow test");
  if (passed.has(name) || failed.has(name)) skipped.delete(name);
}
for (const [name, message] of failed) {
  const lines = message.split("\n").slice(0, 10);
  console.error([`FAILED  ${name}`, ...lines.map((line) => `        ${line.slice(0, 200)}`)].join("\n"));
}
for (const name of skipped.keys()) console.error(`skipped ${name}`);
console.log(passed.size, failed.size, skipped.size);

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
    if (status === "passed") passed.add(name);
    else if (status === "failed") failed.set(name, failureMessages[0] ?? "");
    else skipped.set(name, tags);
  }
  const hasFailedTest = file.assertionResults.some(({ status }) => status === "failed");
  if (file.status === "failed" && !hasFailedTest) failed.set(path, file.message ?? "");
}
