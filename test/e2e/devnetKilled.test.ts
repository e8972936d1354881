// @module-tag release
import { spawn } from "node:child_process";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import Database from "better-sqlite3";
import { expect, test } from "vitest";
import { CAIRN, poll } from "../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

test("the nodes of a devnet end when the devnet is killed with kill -9", async () => {
  const root = scratchDirectory();
  const args = [
    "devnet",
    "--dir",
    join(root, "dev"),
    "--producers",
    "1",
    "--followers",
    "0",
    "--base-port",
    `${await reservePorts()}`,
  ];
  const devnet = spawn(process.execPath, [CAIRN, ...args], { stdio: ["ignore", "pipe", "inherit"] });
  let node: number | undefined;
  try {
    for await (const line of createInterface({ input: devnet.stdout })) if (line.startsWith("ready ")) break;
    node = holderOf(join(root, "dev", "node0"));
    expect(isAlive(node)).toBe(true);
    devnet.kill("SIGKILL");
    await once(devnet, "exit");
    await poll("the node's end", 60_000, async () => (isAlive(node as number) ? undefined : true));
  } finally {
    devnet.kill("SIGKILL");
    if (node !== undefined && isAlive(node)) process.kill(node, "SIGKILL");
    rmSync(root, { recursive: true, force: true });
  }
});

test("a node of a test ends when the process of the test is killed with kill -9", async () => {
  const module = new URL("../../tools/network/processes.ts", import.meta.url).href;
  const program = `
    import { withNetwork } from ${JSON.stringify(module)};
    await withNetwork({ producers: 1, followers: 0, basePort: ${await reservePorts()} }, async ({ nodes: [node] }) => {
      await node.start();
      console.log(node.pid, node.node.dir);
      await new Promise((resolve) => setTimeout(resolve, 120_000));
    });`;
  const args = ["--input-type=module", "-e", program];
  const tester = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "inherit"] });
  const [said] = (await once(tester.stdout, "data")) as [Buffer];
  const [node, dir] = said.toString().trim().split(" ") as [string, string];
  try {
    tester.kill("SIGKILL");
    await poll("the node's end", 60_000, async () => (isAlive(Number(node)) ? undefined : true));
  } finally {
    if (isAlive(Number(node))) process.kill(Number(node), "SIGKILL");
    rmSync(dirname(dir), { recursive: true, force: true });
  }
});

/** Returns the process that runs a node, from the lock in its directory. */
function holderOf(dir: string): number {
  const lock = new Database(join(dir, "lock"), { readonly: true });
  const pid = Number(lock.prepare("SELECT pid FROM holder").pluck().get());
  lock.close();
  return pid;
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
