/** Runs the code for the console of Windows on Linux, where links stand in for its devices. */
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { scratchDirectory } from "../fixtures/resources.ts";
import { hasScript, onTerminal } from "../fixtures/terminal.ts";

/** Runs a script that sees the exports of a module of `src` as `subject`, and returns what the terminal shows. */
async function runAsWindows(module: string, script: string, redirection = "", dialogue: [string, string][] = []) {
  const dir = scratchDirectory();
  for (const device of ["CONIN$", "CONOUT$"]) symlinkSync("/dev/tty", join(dir, `\\\\.\\${device}`));
  writeFileSync(
    join(dir, "run.mjs"),
    `import * as subject from "${new URL(`../../src/${module}`, import.meta.url).href}";
    Object.defineProperty(process, "platform", { value: "win32" });
    ${script}`,
  );
  return (await onTerminal(`${process.execPath} run.mjs ${redirection}`, dir, dialogue)).screen;
}

const PASSPHRASE = "directory/signing/passphrase.ts";
const ASK = `const { value, error } = subject.readNewPassphrase("ann.key"); console.log(error ?? String(Buffer.from(value)));`;

test.skipIf(!hasScript)("A passphrase arrives as UTF-8 and without echo, also if standard input has data", async () => {
  const screen = await runAsWindows(PASSPHRASE, ASK, "<run.mjs", [
    ["New passphrase", "wöö\brd密\r"],
    ["again", "wörd密\r"],
  ]);
  expect(screen).toBe("New passphrase of ann.key: \r\nThe same again: \r\nwörd密\r\n");
});

test.skipIf(!hasScript)("A job without a visible console is told the remedy instead of waiting", async () => {
  const screen = await runAsWindows(PASSPHRASE, ASK, "</dev/null 2>&1 | cat", [["New passphrase", "\x03"]]);
  expect(screen).toContain("set CAIRN_PASSPHRASE_FILE");
});

test.skipIf(!hasScript)("Ctrl-Break and the closing of the console ask for the end at once", async () => {
  const script = `subject.listenToSignals(console.log, () => {}); process.emit("SIGBREAK"); process.emit("SIGHUP");`;
  expect(await runAsWindows("system/signals.ts", script)).toBe("SIGBREAK\r\nSIGHUP\r\n");
});
