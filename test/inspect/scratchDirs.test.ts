/** Temporary directories of commands are deleted when the command is interrupted. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { expect, test } from "vitest";
import { makeScratchDir, removeScratchDir } from "../../src/inspect/scratchDirs.ts";

const MODULE = new URL("../../src/inspect/scratchDirs.ts", import.meta.url).href;
const WORK = `
  const { makeScratchDir } = await import(${JSON.stringify(MODULE)});
  const { writeFileSync } = await import("node:fs");
  const dir = makeScratchDir("cairn-scratch-");
  writeFileSync(dir + "/file", "");
  process.stdout.write(dir);
  setInterval(() => undefined, 1_000);
`;

test.each([
  ["SIGINT", 130],
  ["SIGTERM", 143],
  ["SIGHUP", 129],
] as const)(
  "After %s the scratch directory is deleted, and the exit status names the signal",
  async (signal, status) => {
    const child = spawn(process.execPath, ["--input-type=module", "-e", WORK], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const exited = once(child, "exit");
    const [said] = (await once(child.stdout, "data")) as [Buffer];
    expect(existsSync(said.toString())).toBe(true);
    child.kill(signal);
    expect((await exited)[0]).toBe(status);
    expect(existsSync(said.toString())).toBe(false);
  },
);

test("After the last scratch directory is removed, its signal handlers are removed", () => {
  const before = process.listenerCount("SIGINT");
  const dir = makeScratchDir("cairn-scratch-");
  expect([existsSync(dir), process.listenerCount("SIGINT")]).toEqual([true, before + 1]);
  removeScratchDir(dir);
  expect([existsSync(dir), process.listenerCount("SIGINT")]).toEqual([false, before]);
});
