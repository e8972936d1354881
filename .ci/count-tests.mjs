// Prints "PASSED FAILED SKIPPED" from vitest's JSON report: node .ci/count-tests.mjs REPORT EXIT_STATUS
// Each failure goes to the standard error, with the beginning of its message.

import { readFileSync } from "node:fs";
import { relative } from "node:path";

const [reportFile, exitStatus] = process.argv.slice(2);
const count = { passed: 0, failed: 0, skipped: 0 };

function fail(name, message = "") {
  count.failed += 1;
  const lines = message.split("\n").slice(0, 10);
  console.error([`FAILED  ${name}`, ...lines.map((line) => `        ${line.slice(0, 200)}`)].join("\n"));
}

for (const file of JSON.parse(readFileSync(reportFile, "utf8")).testResults) {
  const before = count.failed;
  for (const { status, title, failureMessages } of file.assertionResults) {
    if (status === "passed") count.passed += 1;
    else if (status === "failed") fail(`${relative(".", file.name)}: ${title}`, failureMessages[0]);
    else count.skipped += 1;
  }
  if (file.status === "failed" && count.failed === before) fail(relative(".", file.name), file.message);
}
if (exitStatus !== "0" && count.failed === 0) fail("vitest", "it failed outside of any test");
if (count.passed + count.failed + count.skipped === 0) fail("vitest", "it ran no test");
console.log(count.passed, count.failed, count.skipped);
