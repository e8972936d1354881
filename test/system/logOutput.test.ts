/** The log of a real process whose standard error cannot be written. */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { poll } from "../../tools/network/processes.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const PROGRAM = join(import.meta.dirname, "logProgram.ts");
const dir = scratchDirectory();
const children: ChildProcess[] = [];
afterEach(() => {
  for (const child of children.splice(0)) child.kill("SIGKILL");
});

/** Starts a process that writes this number of lines. @returns the process, and its message at the end */
function begin(lines: number, stderr: "pipe" | number, command = process.execPath, args = [PROGRAM]) {
  const report = join(dir, `report${children.length}`);
  rmSync(report, { force: true });
  const child = spawn(command, [...args, String(lines), report], { stdio: ["pipe", "pipe", stderr] });
  children.push(child);
  const said = (): Promise<{ dropped: number; waiting: number }> =>
    poll("its report", 60_000, async () => {
      expect(child.exitCode).toBeNull();
      const text = existsSync(report) ? readFileSync(report, "utf8") : "";
      return text === "" ? undefined : JSON.parse(text); // it may be there before its text
    });
  return { child, said };
}

function textOf(stream: NodeJS.ReadableStream | null) {
  const read = { text: "" };
  stream?.on("data", (chunk) => (read.text += chunk));
  return read;
}

const GAP = /lines are missing here: they could not be written count=(\d+)\n.* line=(\d+)\n$/;

test("A reader that stops reading costs some lines, and the log says how many when it reads again", async () => {
  const { child, said } = begin(20_000, "pipe");
  const { dropped, waiting } = await said();
  expect(dropped).toBeGreaterThan(10_000);
  expect(waiting).toBeLessThan(300_000);
  const log = textOf(child.stderr);
  await poll("the backlog", 60_000, async () =>
    log.text.includes(`line=${20_000 - dropped - 1}\n`) ? true : undefined,
  );
  child.stdin?.write("\n");
  await poll("the gap", 60_000, async () => (GAP.test(log.text) ? true : undefined));
  expect(GAP.exec(log.text)?.slice(1)).toEqual([String(dropped), "20000"]);
});

test("A reader that is gone does not end the process", async () => {
  const { child, said } = begin(100, "pipe");
  child.stderr?.destroy();
  expect((await said()).dropped).toBe(100);
});

test.skipIf(!existsSync("/dev/full"))("A full disk does not end the process", async () => {
  const full = openSync("/dev/full", "w");
  expect((await begin(100, full).said()).dropped).toBe(100);
  closeSync(full);
});

test("After a full disk the file gets whole lines again, although its last line was cut", async () => {
  const file = join(dir, "log");
  writeFileSync(file, "");
  // The size limit of the shell takes the place of a full disk: the file gets 512 or 1,024 bytes.
  const log = openSync(file, "a");
  const { child, said } = begin(100, log, "sh", ["-c", 'ulimit -f 1; exec "$0" "$@"', process.execPath, PROGRAM]);
  expect((await said()).dropped).toBeGreaterThan(80);
  writeFileSync(file, ""); // as logrotate's copytruncate
  child.stdin?.write("\n");
  const text = await poll("a line", 60_000, async () => readFileSync(file, "utf8") || undefined);
  closeSync(log);
  expect(text).toMatch(/^\n.* count=\d+\n.* line=100\n$/);
});

const hasScript = spawnSync("script", ["--version"]).status === 0;
test.skipIf(!hasScript)("Ctrl-S on the terminal stops the log, but not the process", async () => {
  const report = join(dir, "terminal");
  const child = spawn("script", ["-qefc", `${process.execPath} ${PROGRAM} 20000 ${report}`, "/dev/null"]);
  children.push(child);
  const log = textOf(child.stdout);
  child.stdin.write("\x13");
  await poll("its report", 60_000, async () => (existsSync(report) ? true : undefined));
  expect(log.text).toBe("");
  child.stdin.write("\x11");
  await poll("the log", 60_000, async () => (log.text.includes("line=0\r\n") ? true : undefined));
});
