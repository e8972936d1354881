/** A node replaces its databases when it joins by a snapshot. The test gives the effects of the replica. */
import { cpSync, existsSync, mkdirSync, readdirSync, renameSync, truncateSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { hashSnapshotPart, SNAPSHOT_PART_BYTES, computeSnapshotRoot } from "../../chain/snapshot.ts";
import { createNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { verifyNode } from "../inspect/verifyNode.ts";
import { type JoinEffect, SnapshotDownloadStore } from "../../src/snapshot/snapshotDownloadStore.ts";
import { StoredSnapshot } from "../../src/storage/storedSnapshot.ts";
import { finishDatabaseSwap, swapDatabases } from "../../src/snapshot/swapDatabases.ts";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { SILENT } from "../../src/system/logging.ts";
import { chainOf, directoryOf, fillNode, proofOf, snapshotOf, startIn } from "../node/filledNode.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const BLOCKS = 240;
const root = scratchDirectory();
const source = join(root, "source");
const file = join(root, "snapshot");
const value = "x".repeat(900_000);

let snapshot: StoredSnapshot;
let joinEffect: JoinEffect;
beforeAll(async () => {
  await fillNode(source, BLOCKS, {}, { a: value, b: value, c: value });
  snapshotOf(source, BLOCKS, file);
  snapshot = StoredSnapshot.open(file);
  expect(snapshot.root.parts).toBeGreaterThan(1);
  const { key, genesis } = directoryOf(source);
  joinEffect = { kind: "join", proof: proofOf(snapshot.root, genesis.chainId, key), hashes: snapshot.hashes };
});
afterAll(() => snapshot.close());

let made = 0;
function newNode(): string {
  const dir = join(root, `node${made++}`);
  const settings = { "p2p.listen": "127.0.0.1:0" };
  const { genesis } = directoryOf(source);
  expect(createNodeDirectory(dir, { genesis, key: generateNodeKey(), settings }).ok).toBe(true);
  return dir;
}

/** A joining, and a function that waits for the next of its answers. */
function joiningOf(dir: string) {
  const answers: unknown[] = [];
  let wake = (): void => undefined;
  const answer = (each: unknown): void => {
    answers.push(each);
    wake();
  };
  const next = async () => {
    while (answers.length === 0) await new Promise<void>((resolve) => (wake = resolve));
    return answers.shift();
  };
  return {
    joining: new SnapshotDownloadStore(chainOf(dir), SILENT, {
      step: answer,
      onDatabasesBuilt: answer,
      onFatalError: answer,
    }),
    next,
  };
}

/** Carries out all effects of joining. @returns the directory of the new databases */
async function build(dir: string): Promise<string> {
  const { joining, next } = joiningOf(dir);
  joining.onEffect(joinEffect);
  const { held } = (await next()) as { readonly held: Uint8Array };
  for (const [index, part] of [...snapshot.readParts()].entries()) {
    if (held[index] === 1) continue;
    joining.onEffect({ kind: "keepPart", index, part });
    expect(await next()).toEqual({ kind: "partKept", index });
  }
  const chain = ChainReader.open(source);
  for (let height = snapshot.firstHeight; height <= BLOCKS; height += 50) {
    joining.onEffect({ kind: "keepBlocks", blocks: chain.readRange(height, Math.min(50, BLOCKS + 1 - height)) });
    expect(await next()).toEqual({ kind: "blocksKept" });
  }
  chain.close();
  joining.onEffect({ kind: "install" });
  const from = await next();
  await joining.stop();
  expect(from).toBe(join(dir, "joining"));
  return from as string;
}

async function expectJoined(dir: string): Promise<void> {
  expect(await verifyNode(dir)).toMatchObject({
    ok: true,
    stateHeight: BLOCKS,
  });
  expect(readdirSync(join(dir, "snapshots")).sort()).toEqual([`${BLOCKS}.proof`, `${BLOCKS}.snapshot`]);
  expect(existsSync(join(dir, "joined"))).toBe(false);
  const node = await startIn(dir);
  expect(node.api.status()).toMatchObject({ irreversible: { height: BLOCKS } });
  expect(node.api.firstHeight()).toBe(BLOCKS - 121);
  await node.stop();
}

it("a node that begins with a snapshot keeps its vote record", async () => {
  const dir = newNode();
  const promised = ChainReader.open(dir);
  const { record } = promised.readMeta();
  promised.close();
  expect(record.verdict).toBe("ok");
  swapDatabases(dir, await build(dir), directoryOf(source).genesis.chainId);
  const joined = ChainReader.open(dir);
  expect(joined.readMeta().record).toEqual(record);
  joined.close();
  await expectJoined(dir);
});

it("a node is told when producers have signed what is not a snapshot, and can begin with another one", async () => {
  const dir = newNode();
  const { joining, next } = joiningOf(dir);
  const part = new Uint8Array(100).fill(7);
  const { key, genesis } = directoryOf(source);
  const root = computeSnapshotRoot(BLOCKS, snapshot.root.id, hashSnapshotPart(part));
  joining.onEffect({ kind: "join", proof: proofOf(root, genesis.chainId, key), hashes: hashSnapshotPart(part) });
  await next();
  joining.onEffect({ kind: "keepPart", index: 0, part });
  await next();
  joining.onEffect({ kind: "install" });
  expect(await next()).toEqual({ kind: "snapshotFalse", why: "its head is too long" });
  joining.onEffect(joinEffect);
  expect(await next()).toEqual({ kind: "joinReady", held: new Uint8Array(snapshot.root.parts) });
  await joining.stop();
});

it("a new attempt keeps the whole parts of the one before", { tags: ["release"] }, async () => {
  const dir = newNode();
  const { joining, next } = joiningOf(dir);
  joining.onEffect(joinEffect);
  const none = new Uint8Array(snapshot.root.parts);
  expect(await next()).toEqual({ kind: "joinReady", held: none });
  for (const index of [0, 1]) {
    joining.onEffect({ kind: "keepPart", index, part: snapshot.readPart(index)! });
    expect(await next()).toEqual({ kind: "partKept", index });
  }
  await joining.stop();
  truncateSync(join(dir, "joining", "parts"), SNAPSHOT_PART_BYTES + 10);
  const again = joiningOf(dir);
  again.joining.onEffect(joinEffect);
  expect(await again.next()).toEqual({ kind: "joinReady", held: none.with(0, 1) });
  await again.joining.stop();
  swapDatabases(dir, await build(dir), directoryOf(source).genesis.chainId);
  await expectJoined(dir);
});

describe("a node that is killed while it changes its databases", () => {
  let built: string;
  beforeAll(async () => {
    built = newNode();
    await build(built);
  });
  const copy = (): string => {
    const dir = join(root, `node${made++}`);
    cpSync(built, dir, { recursive: true });
    return dir;
  };

  it("has its old databases before the first rename", async () => {
    const dir = copy();
    const node = await startIn(dir);
    expect(node.api.status()).toMatchObject({ irreversible: { height: 0 } });
    await node.stop();
  });

  it.each([0, 1, 2, 3])(
    "begins with the snapshot after it, when %i files are in their place",
    { tags: ["release"] },
    async (count) => {
      const dir = copy();
      const joined = new Database(join(dir, "joining", "chain.db"));
      joined.exec(`ATTACH '${join(dir, "chain.db")}' AS old; INSERT INTO record SELECT * FROM old.record`).close();
      renameSync(join(dir, "joining"), join(dir, "joined"));
      mkdirSync(join(dir, "snapshots"));
      const files = ["state.db", `snapshots/${BLOCKS}.proof`, "chain.db"];
      for (const name of files.slice(0, count)) renameSync(join(dir, "joined", name), join(dir, name));
      finishDatabaseSwap(dir);
      await expectJoined(dir);
    },
  );
});
