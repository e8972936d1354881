/** A node is heard during its start, whatever its main thread does. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test, vi } from "vitest";
import { reserveAddress, scratchDirectory } from "../../fixtures/resources.ts";

test("A start that blocks the main thread is live and not ready, logs its progress, and ends at SIGTERM", async () => {
  const address = await reserveAddress();
  const dir = scratchDirectory();
  writeFileSync(join(dir, "chain.db"), "");
  truncateSync(join(dir, "chain.db"), 2 ** 26);
  const program = fileURLToPath(new URL("./busyStart.ts", import.meta.url));
  const child = spawn(process.execPath, [program, dir, address.split(":")[1] as string]);
  onTestFinished(() => void child.kill("SIGKILL"));
  let log = "";
  child.stderr.on("data", (data) => (log += data));
  const live = await vi.waitFor(() => fetch(`http://${address}/health/live`), 60_000);
  expect([live.status, await live.json()]).toEqual([200, { status: "live" }]);
  await vi.waitUntil(() => log.includes("starts: does work that nobody has thought of"), 60_000);
  const ready = await fetch(`http://${address}/health/ready`);
  expect([ready.status, await ready.json()]).toEqual([
    503,
    { error: { code: "NOT_READY", message: "this node starts: it does work that nobody has thought of" } },
  ]);
  child.kill("SIGTERM");
  expect(await once(child, "close")).toEqual([null, "SIGTERM"]);
});
