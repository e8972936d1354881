/** `cairn dev` leaves others' data alone. `test/installed/changingProject.ts` tests its normal work. */
import fs, { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { dirname, join, resolve } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { areCallResultsDeterministic } from "../../chain/execution/codeSelection.ts";
import {
  findApplication,
  findApplicationFromArgument,
  writeSourceTrustMode,
} from "../../src/directory/findApplication.ts";
import { writeProject } from "../../tools/bench/project.ts";
import { devCommand } from "../../src/cli/run/dev.ts";
import { makeNetwork, parseNetworkPlan } from "../../src/cli/setup/init.ts";
import { parseTime } from "../../src/cli/input.ts";
import { isDevChain } from "../../src/directory/devChain.ts";
import { openDirectory } from "../../tools/network/offlineChain.ts";
import { acquireLock } from "../../src/storage/lock.ts";
import { replayChain, rollBackInterruptedReplay } from "../../tools/network/replayChain.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const root = scratchDirectory();

function makeChain(name: string, producers = "1"): string {
  const dir = join(root, name);
  const plan = parseNetworkPlan({ engine: "raft", producers, followers: "0", basePort: "26600" }, "dev");
  makeNetwork(dir, { ...plan, isDevelopment: true });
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

it.each([
  ["--base-port", { basePort: "abc" }],
  ["--base-port", { basePort: "65535" }],
  ["--inspect", { inspect: "abc" }],
])("cairn dev ends at once for a wrong %s, which no edit can correct", async (flag, flags) => {
  const dir = join(root, "flags");
  await expect(devCommand({ dir, application: "kv", ...flags })).rejects.toThrow(flag);
  expect(readdirSync(root)).not.toContain("flags");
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

it("A replay gives the second producer of a further chain the same chain, without its old snapshots", async () => {
  const [node, partner] = ["node0", "node1"].map((name) => join(root, "pair", name));
  makeNetwork(
    dirname(node),
    parseNetworkPlan({ engine: "bft", producers: "2", followers: "0", basePort: "26600", open: true }, "dev"),
  );
  mkdirSync(join(partner, "snapshots"));
  await replayChain(node, partner);
  expect(readFileSync(join(partner, "state.db")).equals(readFileSync(join(node, "state.db")))).toBe(true);
  expect(readdirSync(partner)).not.toContain("snapshots");
});

it("Source files can schedule calls on two producers only in a directory of cairn dev", { tags: ["release"] }, () => {
  const dir = scratchDirectory();
  const module = writeProject(
    dir,
    'import { application } from "cairn-ledger/application"; export default application("a", {});',
  );
  const runsCalls = () =>
    areCallResultsDeterministic(
      findApplication("a", module, dir, "isolated").value,
      { members: ["a", "b"], current: {} },
      {},
    );
  expect(runsCalls()).toBe(false);
  writeSourceTrustMode(dir, "isolated");
  // A replay with --application gets the node's mark. This comes first, because both share the loaded application.
  const genesis = { application: { name: "a" }, terms: {} };
  expect(findApplicationFromArgument(genesis, resolve(dir, module), dir).value.standsForIsolated).toBe(true);
  expect(runsCalls()).toBe(true);
});

it("A chain comes back after a replay was killed between its two renames", async () => {
  const node = join(makeChain("killed"), "node0");
  renameSync(node, `${node}.cairn-old`);
  mkdirSync(`${node}.cairn-new`);
  rollBackInterruptedReplay(node);
  await replayChain(node);
  expect(readdirSync(dirname(node))).toEqual(["node0"]);
});

it("A replay waits while another program holds a file of the chain, as virus scanners do on Windows", async () => {
  const node = join(makeChain("scanned"), "node0");
  const [held, rename] = [new Set([node, `${node}.cairn-new`]), fs.renameSync];
  const spy = vi.spyOn(fs, "renameSync").mockImplementation((from, to) => {
    if (held.delete(String(from))) throw Object.assign(new Error("operation not permitted"), { code: "EPERM" });
    rename(from, to);
  });
  syncBuiltinESMExports();
  onTestFinished(() => (spy.mockRestore(), syncBuiltinESMExports()));
  await replayChain(node);
  expect([held.size, readdirSync(dirname(node))]).toEqual([0, ["node0"]]);
});

it("Only a chain that cairn dev has made can have a clock that moves", () => {
  const { genesis } = openDirectory(join(makeChain("clock"), "node0"));
  const { producers } = genesis;
  const edits = [
    {},
    { name: "bank" },
    { producers: [...producers, ...producers] },
    { terms: { code: "ab".repeat(32) } },
  ];
  expect(edits.map((edit) => isDevChain({ ...genesis, ...edit }))).toEqual([true, false, false, false]);
});

it("cairn clock takes a duration, a day or a time with its zone, and nothing else", () => {
  const read = (text: string) => parseTime("clock", text, 5);
  expect(["2s", "1970-01-02", "1970-01-01T02:00+01:00"].map(read)).toEqual([2_005, 86_400_000, 3_600_000]);
  for (const text of ["30", "-1d", "2040-02-30", "2040-13-01", "9999999d", "tomorrow"])
    expect(() => read(text)).toThrow("must be a time");
  expect(() => read("2040-01-31T18:00")).toThrow("the time zone is missing");
});

it("The command dev --from keeps a folder named copy that it has not made", async () => {
  const dir = scratchDirectory();
  mkdirSync(join(dir, "copy"));
  const { status, err } = await answerOf(["dev", "--from", "backup", "--dir", "."], dir);
  expect([status, fs.existsSync(join(dir, "copy"))], err).toEqual([2, true]);
});
