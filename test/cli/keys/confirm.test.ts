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
await confirm("Sign?", "refused", { yes: has("yes") }, has("explicit")).then(() => console.log("SIGNED"), (error) => console.log(error.message));`,
);
const ASK = `${process.execPath} ask.mjs`;

test.each([
  [`echo no | ${ASK}`, false],
  [`echo | ${ASK}`, false],
  [`printf yesterday | ${ASK}`, false],
  [`printf 'no\\nyes\\n' | ${ASK}`, false],
  [`yes | ${ASK}`, true],
  [`echo YES | ${ASK} explicit`, true],
  [`echo no | ${ASK} yes`, true],
  [`true | ${ASK}`, true],
  [`${ASK} </dev/null`, true],
  [`${ASK} explicit </dev/null`, false],
  [`${ASK} explicit yes </dev/null`, true],
  // execFile leaves standard input open, and writes nothing.
  [ASK, true],
  [`${ASK} explicit`, false],
])("The line %s consents: %s", async (line, consents) => {
  const { stdout } = await promisify(execFile)("sh", ["-c", line], { cwd: root });
  expect(stdout).toMatch(consents ? /^SIGNED/ : /^refused: .*--yes/);
});

test.skipIf(!hasScript).each([
  ["2>&1 | tee log", "no\n", "refused"],
  ["2>log", "\x04", "refused"],
  ["2>&1 | tee log", "y\n", "SIGNED"],
])("A person on a terminal is asked in spite of %s, and %j leads to %s", async (redirection, typed, outcome) => {
  const { screen, unasked } = await onTerminal(`${ASK} ${redirection}`, root, [["Sign? [y/N]", typed]]);
  expect(unasked).toBe(0);
  expect(screen).toContain(outcome);
});
