/** The steps whose length grows with the state show progress, and hold no whole tree in memory. */
import { cpSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { afterEach, beforeAll, expect, test, vi } from "vitest";
import { State } from "../../../chain/state/state.ts";
import { MANIFEST_FILE } from "../../../src/backup/backupFolder.ts";
import { startNode } from "../../../src/node/startNode.ts";
import { logLongTask } from "../../../src/snapshot/snapshotThread.ts";
import { StateReader } from "../../../src/storage/derived/stateDatabase.ts";
import { getProofPath, getSnapshotDir, getSnapshotPath } from "../../../src/storage/storedSnapshot.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { directoryOf, proofOf, snapshotOf, startIn, transactionOf } from "../filledNode.ts";

const [ENTRIES, VALUE_BYTES] = [2_000, 1_100];
const root = scratchDirectory();
const PORT = await reservePorts();

/** Lets a second pass whenever the clock is read, so that no progress is left out. */
function hurryClock() {
  let now = performance.now();
  return vi.spyOn(performance, "now").mockImplementation(() => (now += 1_000));
}

/** Runs a command as on a terminal. @returns its standard error */
async function watch(line: string): Promise<string> {
  const [{ isTTY }, clock] = [process.stderr, hurryClock()];
  process.stderr.isTTY = true;
  try {
    const { status, out, err } = await answerOf(line.split(" "), root);
    expect(status, out + err).toBe(0);
    return err;
  } finally {
    process.stderr.isTTY = isTTY;
    clock.mockRestore();
  }
}

function copyFounded(name: string): string {
  cpSync(join(root, "founded"), join(root, name), { recursive: true });
  return join(root, name);
}

async function commitWrite(dir: string): Promise<void> {
  const node = await startIn(dir);
  try {
    const answers = await node.api.submit([transactionOf("k7", node.api.now() + 50_000)], "irreversible", 60_000);
    expect(JSON.stringify(answers)).toContain("irreversible");
  } finally {
    await node.stop();
  }
}

const start = (dir: string, onProgress: (doing: string) => void) =>
  startNode({ ...directoryOf(dir), dir, log: SILENT, onFatal: (error) => expect.fail(error.message), onProgress });

let founding: string, joining: string;
beforeAll(async () => {
  const lines = Array.from({ length: ENTRIES }, (_, i) => `{"k${i}":"${String(i).padEnd(VALUE_BYTES)}"}\n`);
  writeFileSync(join(root, "state.jsonl"), lines.join(""));
  await watch(`member founded --address 127.0.0.1:${PORT}`);
  founding = await watch("found founded/founded.member.json --name c --initial-state state.jsonl");
  joining = await watch("join founded genesis.json --yes");
});
afterEach(() => vi.restoreAllMocks());

test("Founding shows its progress", () => {
  expect(founding).toMatch(/reading state.jsonl, line \d+.*writing the state: 2 MB/s);
});

test("Each command that copies genesis.state shows the progress of checking it", async () => {
  const checking = "checking the state: 2 MB";
  expect(joining).toContain(checking);
  expect(await watch("join follower genesis.json --yes")).toContain(checking);
  await commitWrite(copyFounded("young"));
  // This node has no snapshot, so genesis.state is the only state that the commands read.
  expect(await watch("backup create young plain")).toContain(checking);
  expect(await watch("backup create young plain")).toContain(checking);
  rmSync(join(root, "young", "genesis.state"));
  expect(await watch("backup fill plain young")).toContain(checking);
  // A restore checks its own copy, checks it again before use, and then builds the state from it.
  expect((await watch("backup restore plain copy")).match(/checking the state: 1 MB/g)).toHaveLength(3);
});

test("A verification and a recovery show progress while they read the node's own state", async () => {
  await commitWrite(copyFounded("last"));
  expect(await watch("inspect last verify")).toMatch(/comparing the state: 20\d\d entries.*pages of last.state\.db/s);
  await watch("backup create last saved");
  await watch("backup restore saved old");
  expect(await watch("recover old --lost founded --producer founded --confirm")).toMatch(
    /the recovery reads the state.*the recovery writes genesis.state: 2 MB/s,
  );
});

test("A first start, snapshots, backups, restores and audits show progress, and use stored trees", async () => {
  const dir = copyFounded("node");
  const grow = vi.spyOn(State.prototype, "buildTreeStep");
  const steps: string[] = [];
  await (await start(dir, (doing) => steps.push(doing))).stop();
  expect(steps).toContain("makes state.db: 2 MB of entries");
  expect(statSync(join(dir, "state.db")).size).toBeLessThan(2 * ENTRIES * VALUE_BYTES);
  await commitWrite(dir);

  const state = StateReader.open(dir);
  const { height } = state.readAppliedBlock()!;
  state.close();
  mkdirSync(getSnapshotDir(dir), { recursive: true });
  const { genesis, key } = directoryOf(dir);
  const snapshot = snapshotOf(dir, height, getSnapshotPath(dir, height));
  writeFileSync(getProofPath(dir, height), proofOf(snapshot.root, genesis.chainId, key));

  expect(await watch("snapshot create node --out file")).toContain("writing the state: ");
  expect(await watch("backup create node backup")).toMatch(/copying the state: 2 MB.*checking the state: 2 MB/s);
  for (const line of [
    "snapshot verify file",
    "backup verify backup",
    `backup restore backup restored --listen 127.0.0.1:${PORT + 10}`,
    "inspect node verify --audit audit",
  ])
    expect(await watch(line), line).toContain("checking the state: 2 MB");
  rmSync(join(root, "backup", MANIFEST_FILE));
  for (const line of ["backup fill backup node", "backup create node backup"])
    expect(await watch(line), line).toContain("rebuilding the manifest: 2 MB read");
  await watch("inspect node verify --audit audit");
  expect(grow).not.toHaveBeenCalled();

  const audited = readdirSync(join(root, "audit"), { recursive: true, encoding: "utf8" });
  const file = join(
    root,
    "audit",
    audited.find((name) => name.endsWith("state.db"))!,
  );
  new Database(file).exec("UPDATE long_values SET content = x'00' WHERE id = 5").close();
  const { err } = await answerOf("inspect node verify --audit audit".split(" "), root);
  expect(err).toContain("its state is not that of its block");
});

test.each([
  ["root", "UPDATE tree SET content = CAST(substr(content, 1, length(content) - 4) || 'xxxx' AS BLOB) WHERE id = 0"],
  ["branches", "DELETE FROM tree WHERE id % 2 = 1"],
])("Damage to the %s of the tree at height 0 reaches no block", async (name, damage) => {
  const dir = copyFounded(name);
  const stopEarly = (doing: string): void => {
    if (doing.startsWith("opens its databases")) throw new Error("stopped");
  };
  await expect(start(dir, stopEarly)).rejects.toThrow("stopped");
  const database = new Database(join(dir, "state.db"));
  expect(database.prepare(damage).run().changes).toBeGreaterThan(0);
  database.close();
  await commitWrite(dir);
  await watch(`inspect ${name} verify`);
});

test("A start that is ended while it makes state.db can be repeated", async () => {
  const dir = copyFounded("ended");
  const stopEarly = (doing: string): void => {
    if (doing.endsWith("MB of entries")) throw new Error("stopped");
  };
  await expect(start(dir, stopEarly)).rejects.toThrow("stopped");
  await commitWrite(dir);
});

test("A long task with a snapshot logs its part every ten seconds", () => {
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  const lines: string[] = [];
  const onPart = logLongTask({ ...SILENT, write: (_level, _part, line) => void lines.push(line) }, "works", 25);
  for (let part = 1; part <= 25; part++) {
    now.mockReturnValue(1_000 * part);
    onPart(part);
  }
  expect(lines).toEqual(["works: part 10 of 25", "works: part 20 of 25"]);
});
