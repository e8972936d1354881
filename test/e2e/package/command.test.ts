// The command `cairn` as the build makes it, and where it keeps what Node has compiled.

import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { digestOfSources } from "../../../scripts/source-digest.mjs";
import { scratchDirectory } from "../../fixtures/resources.ts";

const COMMAND = fileURLToPath(new URL("../../../bin/cairn.js", import.meta.url));
const caches = scratchDirectory();

function help(cacheHome: string) {
  const env = { PATH: process.env["PATH"], XDG_CACHE_HOME: cacheHome };
  const { status, stdout, stderr } = spawnSync(process.execPath, [COMMAND, "--help"], { env, encoding: "utf8" });
  return { status, stderr, says: stdout.includes("cairn devnet") };
}

test("The command and the library have the version of package.json, with the digest of the sources", async () => {
  const root = join(COMMAND, "..", "..");
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const expected = `${version}+${digestOfSources(root).slice(0, 12)}`;
  expect(spawnSync(process.execPath, [COMMAND, "--version"], { encoding: "utf8" }).stdout).toBe(`${expected}\n`);
  const built = await import(join(root, "dist", "src", "node", "release.js"));
  expect({ ...built }).toEqual({ ...(await import("../../../src/node/release.ts")), VERSION: expected });
});

test("compiled code is kept with the user's caches", () => {
  expect(help(caches)).toEqual({ status: 0, stderr: "", says: true });
  expect(readdirSync(join(caches, "cairn"), { recursive: true }).length).toBeGreaterThan(2);
});

test("where nothing can be written, commands run without", () => {
  const file = join(caches, "file");
  writeFileSync(file, "");
  expect(help(file)).toEqual({ status: 0, stderr: "", says: true });
});

test("a node begins with memory that is given back when it is freed", () => {
  const tell = "data:text/javascript,console.error(`freed:${process.env.MALLOC_MMAP_THRESHOLD_}`)";
  const env = { PATH: process.env["PATH"], XDG_CACHE_HOME: caches, NODE_OPTIONS: `--import ${tell}` };
  const { stderr } = spawnSync(process.execPath, [COMMAND, "start", join(caches, "none")], { env, encoding: "utf8" });
  expect(stderr.match(/freed:.*/g)).toEqual(["freed:undefined", "freed:131072"]);
});

test("cairn start also loads where Node.js may not require ES modules", () => {
  const args = ["--no-experimental-require-module", COMMAND, "start", "--help"];
  expect(spawnSync(process.execPath, args, { encoding: "utf8" }).stdout).toContain("Usage: cairn start");
});

test.each([
  { own: "", semiSpace: 4 },
  { own: "--max-semi-space-size=32", semiSpace: 32 },
])("A node has semi-spaces of $semiSpace MiB, and its threads keep their own limits", ({ own, semiSpace }) => {
  // The process waits at its exit for a thread, which reports the size of its heap.
  const probe = join(scratchDirectory(), "probe.cjs");
  writeFileSync(
    probe,
    `const { Worker, isMainThread, workerData } = require("worker_threads");
    const tell = () => require("fs").writeSync(1, (require("v8").getHeapStatistics().heap_size_limit / 2 ** 20 - 500) + " ");
    if (workerData === "probe") tell();
    if (isMainThread) process.exit = () => {
      tell();
      new Worker("", { eval: true, workerData: "probe", resourceLimits: { maxYoungGenerationSizeMb: 3 } });
    };`,
  );
  const NODE_OPTIONS = `--require ${probe} --max-old-space-size=500 ${own}`;
  const args = [COMMAND, "start", join(caches, "none"), "--set", "node.memoryMegabytes=256"];
  const { stdout } = spawnSync(process.execPath, args, { env: { NODE_OPTIONS }, encoding: "utf8" });
  expect(stdout).toBe(`${3 * semiSpace} 3 `);
});
