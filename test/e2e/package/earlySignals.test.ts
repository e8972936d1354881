/** `bin/cairn.js` keeps signals until the command listens to them. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { constants } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { HEAP_FLAGS } from "../../../src/system/memoryBudget.ts";
import { CAIRN, poll } from "../../../tools/network/processes.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

test.skipIf(!existsSync("/proc/self/status"))("A node keeps signals that come while its code is loaded", async () => {
  const node = join(scratchDirectory(), "node");
  const args = ["start", node, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"];
  expect(spawnSync(process.execPath, [CAIRN, "init", node]).status).toBe(0);
  const child = spawn(process.execPath, [CAIRN, ...args], { stdio: ["ignore", "pipe", "pipe"] });
  onTestFinished(() => void child.kill("SIGKILL"));
  let told = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (told += data));
  // Only the second program of the process, which runs the command, has this flag.
  const proc = (file: string): string => readFileSync(`/proc/${child.pid}/${file}`, "utf8");
  const catches = (signal: number): boolean =>
    (BigInt(`0x${/SigCgt:\s*(\w+)/.exec(proc("status"))?.[1]}`) & (1n << BigInt(signal - 1))) !== 0n;
  while (!proc("cmdline").includes("max-semi-space-size") || !catches(constants.signals.SIGHUP)) await sleep(1);
  expect(proc("cmdline").split("\0")).toContain(HEAP_FLAGS[0]);
  expect(told).toBe("");
  child.kill("SIGHUP");
  await poll("its settings", 60_000, async () => told.includes("has read its settings again") || undefined);
  child.kill("SIGTERM");
  expect(await once(child, "exit")).toEqual([0, null]);
});
