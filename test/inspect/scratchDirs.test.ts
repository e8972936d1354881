/** Temporary directories of commands are deleted when the command is interrupted. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, onTestFinished, test, vi } from "vitest";
import { makeLockedScratchDir, removeScratchDir } from "../../src/inspect/scratchDirs.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const MODULE = new URL("../../src/inspect/scratchDirs.ts", import.meta.url).href;
const WORK = `
  const { makeLockedScratchDir } = await import(${JSON.stringify(MODULE)});
  const { writeFileSync } = await import("node:fs");
  const dir = makeLockedScratchDir("cairn-scratch-");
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

test("The next command deletes the scratch directory of a killed one, and keeps that of a running one", async () => {
  vi.stubEnv("TMPDIR", scratchDirectory());
  onTestFinished(() => void vi.unstubAllEnvs());
  const child = spawn(process.execPath, ["--input-type=module", "-e", WORK], { stdio: ["ignore", "pipe", "inherit"] });
  onTestFinished(() => void child.kill());
  const [said] = (await once(child.stdout, "data")) as [Buffer];
  removeScratchDir(makeLockedScratchDir("cairn-scratch-"));
  expect(existsSync(`${said.toString()}/file`)).toBe(true);
  child.kill("SIGKILL");
  await once(child, "exit");
  expect(existsSync(`${said.toString()}/file`)).toBe(true);
  removeScratchDir(makeLockedScratchDir("cairn-scratch-"));
  expect(readdirSync(tmpdir())).toEqual([]);
});

test("A signal that comes while the scratch directory is made deletes it, too", async () => {
  const dir = scratchDirectory();
  const work = `
    const fs = require("node:fs");
    const { mkdtempSync } = fs;
    fs.mkdtempSync = (prefix) => [mkdtempSync(prefix), process.kill(process.pid, "SIGHUP")][0];
    require("node:module").syncBuiltinESMExports();
    import(${JSON.stringify(MODULE)}).then(({ makeLockedScratchDir }) => makeLockedScratchDir("cairn-scratch-"));
    setInterval(() => undefined, 1_000);`;
  const child = spawn(process.execPath, ["-e", work], { stdio: "inherit", env: { ...process.env, TMPDIR: dir } });
  expect([(await once(child, "exit"))[0], readdirSync(dir)]).toEqual([129, []]);
});

test("After the last scratch directory is removed, its signal handlers are removed", () => {
  const before = process.listenerCount("SIGINT");
  const dir = makeLockedScratchDir("cairn-scratch-");
  expect([existsSync(dir), process.listenerCount("SIGINT")]).toEqual([true, before + 1]);
  removeScratchDir(dir);
  expect([existsSync(dir), process.listenerCount("SIGINT")]).toEqual([false, before]);
});
