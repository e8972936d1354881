import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { poll } from "../../tools/network/processes.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const PROGRAM = join(import.meta.dirname, "signalsProgram.ts");
const dir = scratchDirectory();
const children: ChildProcess[] = [];
afterEach(() => {
  for (const child of children.splice(0)) child.kill("SIGKILL");
});

/** Runs the program on a terminal that closes when its shell ends. @returns what it wrote, and its process id */
async function onTerminal(name: string, prefix: string) {
  const file = join(dir, name);
  const child = spawn("script", ["-qefc", `${prefix} ${process.execPath} ${PROGRAM} ${file}; true`, "/dev/null"]);
  children.push(child);
  const lines = () => (existsSync(file) ? readFileSync(file, "utf8").trimEnd().split("\n") : []);
  const pid = await poll("its start", 60_000, async () => Number(lines()[0]) || undefined);
  return {
    child,
    pid,
    lines: (count: number) => poll("a signal", 60_000, async () => lines()[count] && lines().slice(1)),
  };
}

const hasScript = spawnSync("script", ["--version"]).status === 0;

test.skipIf(!hasScript)(
  "SIGHUP asks for settings to be read again, but from a closing terminal it asks for the end",
  async () => {
    const { child, pid, lines } = await onTerminal("plain", "exec");
    process.kill(pid, "SIGUSR1");
    process.kill(pid, "SIGUSR2");
    process.kill(pid, "SIGHUP");
    expect(await lines(1)).toEqual(["reads again"]);
    child.kill("SIGKILL");
    expect(await lines(2)).toEqual(["reads again", "ends by SIGHUP"]);
  },
);

test.skipIf(!hasScript)(
  "A program ends when the first shell of its terminal ends before the terminal closes",
  async () => {
    const { child, lines } = await onTerminal("shell", "");
    child.kill("SIGTERM"); // `script` passes it on to the shell
    expect(await lines(1)).toEqual(["ends by SIGHUP"]);
  },
);

test.skipIf(!hasScript)("A program under nohup continues when its terminal closes", async () => {
  const { child, pid, lines } = await onTerminal("nohup", `cd ${dir}; exec nohup`);
  child.kill("SIGKILL");
  expect(await lines(1)).toEqual(["reads again"]);
  process.kill(pid, "SIGQUIT");
  expect(await lines(2)).toEqual(["reads again", "ends by SIGQUIT"]);
});
