/** Commands ask for consent, with real terminals and pipes. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { hasScript, onTerminal } from "../../fixtures/terminal.ts";

const root = scratchDirectory();
writeFileSync(
  join(root, "ask.mjs"),
  `import { confirm } from "${new URL("../../../src/cli/confirm.ts", import.meta.url).href}";
const has = (word) => process.argv.includes(word);
await confirm("Sign?", "refused", { yes: has("yes") }).then(() => console.log("SIGNED"), (error) => console.log(error.message));`,
);
const ASK = `${process.execPath} ask.mjs`;

test.each([
  [`echo no | ${ASK}`, false],
  [`yes | ${ASK}`, false],
  [`true | ${ASK}`, false],
  [`${ASK} </dev/null`, false],
  [`${ASK} <&-`, false],
  // execFile leaves standard input open, and writes nothing.
  [ASK, false],
  [`echo no | ${ASK} yes`, true],
  [`${ASK} yes </dev/null`, true],
])("Without a terminal, only the flag consents: %s gives %s", async (line, consents) => {
  const { stdout } = await promisify(execFile)("sh", ["-c", line], { cwd: root });
  expect(stdout).toMatch(consents ? /^SIGNED/ : /^refused: .*--yes/s);
});

test.skipIf(!hasScript).each([
  ["2>&1 | tee log", "no\n", "refused"],
  ["2>log", "\x04", "refused"],
  ["2>log", "\n", "refused"],
  ["2>log", "yesterday\n", "refused"],
  ["2>&1 | tee log", "y\n", "SIGNED"],
])("A person on a terminal is asked in spite of %s, and %j leads to %s", async (redirection, typed, outcome) => {
  const { screen, unasked } = await onTerminal(`${ASK} ${redirection}`, root, [["Sign? [y/N]", typed]]);
  expect(unasked).toBe(0);
  expect(screen).toContain(outcome);
});
