/** `cairn dev` leaves others' data alone. `test/installed/changingProject.ts` tests its normal work. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, it } from "vitest";
import { devCommand } from "../../src/cli/run/dev.ts";
import { makeNetwork, readPlan } from "../../src/cli/setup/init.ts";
import { acquireLock } from "../../src/storage/lock.ts";
import { replayChain } from "../../tools/network/replayChain.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const root = scratchDirectory();

function makeChain(name: string, producers = "1"): string {
  const dir = join(root, name);
  makeNetwork(dir, readPlan({ engine: "raft", producers, followers: "0", basePort: "26600" }, "dev"));
  return dir;
}

it("cairn dev refuses to replay a chain while a node runs on it, since the node's blocks would be lost", async () => {
  const dir = makeChain("running");
  const node = join(dir, "node0");
  const lock = acquireLock(node);
  try {
    await expect(devCommand({ dir })).rejects.toThrow(/node0 is in use by/);
    await expect(replayChain(node)).rejects.toThrow(/node0 is in use by/);
  } finally {
    lock.release();
  }
  expect(readdirSync(dir)).toEqual(["node0"]);
});

it("A replay keeps the user's files and copies, and drops the snapshots of the old chain", async () => {
  const dir = makeChain("files");
  const kept = ["node0/tls/server.key", "node0/chain.db.bak", "node0.old/chain.db", "node0.next/chain.db"];
  for (const name of [...kept, "node0/snapshots/1"]) {
    mkdirSync(dirname(join(dir, name)), { recursive: true });
    writeFileSync(join(dir, name), name);
  }
  await replayChain(join(dir, "node0"));
  expect(kept.map((name) => readFileSync(join(dir, name), "utf8"))).toEqual(kept);
  expect(readdirSync(join(dir, "node0"))).not.toContain("snapshots");
});

it("cairn dev does not touch a node of a chain with several producers", async () => {
  const dir = makeChain("network", "3");
  const before = readdirSync(dir, { recursive: true });
  const { status, err } = await answerOf(["dev", "--replay", "--dir", dir], root);
  expect([status, err]).toEqual([2, expect.stringContaining("choose another --dir")]);
  expect(readdirSync(dir, { recursive: true })).toEqual(before);
});
