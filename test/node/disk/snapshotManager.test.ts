/** Snapshots that a running node makes and keeps for others. */
import {
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { SNAPSHOT_PART_BYTES, SnapshotReader } from "../../../chain/snapshot.ts";
import { signedRootMessage } from "../../../consensus/snapshotProof.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { computeSnapshotSyncThreshold, SnapshotManager } from "../../../src/node/disk/snapshotManager.ts";
import { SnapshotFolder } from "../../../src/snapshot/snapshotFolder.ts";
import { StoredSnapshot, writeStoredSnapshot } from "../../../src/storage/storedSnapshot.ts";
import { CHAIN_WRITER_SETTINGS, getChainDbPath } from "../../../src/storage/chain/chainSchema.ts";
import { openWriter } from "../../../src/storage/connection.ts";
import { StateReader, STATE_FORMAT, getStateDbPath } from "../../../src/storage/derived/stateDatabase.ts";
import { deleteBlocks } from "../../fixtures/deleteBlocks.ts";
import { chainOf, fillNode, snapshotOf, startIn, transactionOf } from "../filledNode.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const BLOCKS = 240;
const root = scratchDirectory();
const source = join(root, "source");
beforeAll(() => fillNode(source, BLOCKS, { "storage.snapshotSeconds": 1, "p2p.listen": "127.0.0.1:0" }));

let made = 0;
const make = (dir: string): StoredSnapshot => snapshotOf(dir, BLOCKS, join(root, `${made++}.snapshot`));

it("a snapshot has the state of its block, and is the same where old blocks were deleted", () => {
  const file = join(root, "whole.snapshot");
  const { root: whole } = snapshotOf(source, BLOCKS, file);
  expect(whole).toMatchObject({ height: BLOCKS, parts: 1 });
  const pruned = join(root, "pruned");
  cpSync(source, pruned, { recursive: true });
  deleteBlocks(pruned, 100);
  expect(make(pruned).root).toEqual(whole);

  const opened = StoredSnapshot.open(file);
  expect(opened.anchor.firstHeight).toBe(BLOCKS - 121);
  const reader = new SnapshotReader();
  const entries = [...opened.readParts()].flatMap((part) => {
    const added = reader.add(part);
    if (!added.ok) throw new Error(added.error.detail);
    return added.value;
  });
  opened.close();
  const state = StateReader.open(source);
  expect(entries.map(({ key, value }) => [key, value].map(String))).toEqual(
    state.range(new Uint8Array(0), undefined, 10_000).map(({ key, value }) => [key, value].map(String)),
  );
  state.close();
  expect(reader.end()).toMatchObject({ ok: true });
});

it("a node compresses its snapshots", () => {
  const { bytes, partsBytes } = make(source);
  expect(bytes).toBeLessThan(partsBytes / 2);
});

it(
  "a compressed snapshot has the root of a plain one, and no damaged byte gives a wrong part",
  { tags: ["release"] },
  () => {
    const parts = [Buffer.alloc(SNAPSHOT_PART_BYTES, 1), Buffer.from("the last part")];
    const [file, place] = [join(root, "compressed"), { height: 1, id: "ab".repeat(32), firstHeight: 1, time: 1 }];
    const plain = writeStoredSnapshot(file, place, parts, () => true);
    expect(writeStoredSnapshot(file, place, parts, () => true, { isCompressed: true })).toEqual(plain);
    const read = (): string => {
      let snapshot: StoredSnapshot | undefined;
      try {
        snapshot = StoredSnapshot.open(file);
        return Buffer.concat([...snapshot.readParts()]).equals(Buffer.concat(parts)) ? "right" : "wrong";
      } catch {
        return "refused";
      } finally {
        snapshot?.close();
      }
    };
    expect(read()).toBe("right");
    const whole = readFileSync(file);
    for (const [at, byte] of whole.entries()) {
      writeFileSync(file, whole.with(at, byte ^ 1));
      expect(read()).not.toBe("wrong");
    }
  },
);

it("no snapshot can be made where an earlier release deleted blocks, because it kept nothing of them", () => {
  const dir = join(root, "of-earlier-release");
  cpSync(source, dir, { recursive: true });
  const chain = openWriter(getChainDbPath(dir), CHAIN_WRITER_SETTINGS);
  chain.exec("DELETE FROM chain WHERE height < 50; DELETE FROM blocks WHERE height < 50");
  chain.close();
  expect(() => make(dir)).toThrow("is not known");
});

it("a snapshot has nothing of later blocks, although the state changes at once", async () => {
  const dir = join(root, "going-on");
  cpSync(source, dir, { recursive: true });
  const { promise, resolve } = Promise.withResolvers<unknown>();
  let target = BLOCKS + 1_001;
  const host = {
    step: resolve,
    getSyncTargetHeight: () => target,
    built: expect.unreachable,
    failed: expect.unreachable,
  };
  const held = { first: 1, count: BLOCKS };
  const snapshots = SnapshotManager.open(chainOf(dir), { snapshotEveryMs: 1_000 }, held, SILENT, host)!;
  const flush = { height: BLOCKS, id: "", changes: [], blocks: [], isSnapshotDue: true as const };
  const isHeldUp = (height: number): boolean => {
    let waits = true;
    snapshots.onFlushed(height, () => (waits = false));
    return waits;
  };
  // Far behind others, nobody will ask for this one.
  snapshots.onBeforeFlush(flush);
  expect(isHeldUp(BLOCKS)).toBe(false);
  target = BLOCKS;
  snapshots.onBeforeFlush(flush);
  await new Promise<void>((goOn) => snapshots.onFlushed(BLOCKS, goOn));
  const state = openWriter(getStateDbPath(dir), STATE_FORMAT.writer);
  state.exec(`DELETE FROM state; UPDATE applied SET height = ${BLOCKS + 1}`);
  // While a snapshot is made, the next one that is due holds up nobody.
  snapshots.onBeforeFlush({ ...flush, height: BLOCKS + 1 });
  expect(isHeldUp(BLOCKS + 1)).toBe(false);
  expect(await promise).toEqual({ kind: "snapshotMade", root: make(source).root });
  state.close();
  await snapshots.stop();
});

it("a node that has caught up deletes what it has of a snapshot of others, also if it makes none", async () => {
  const dir = join(root, "caught-up");
  mkdirSync(join(dir, "joining"), { recursive: true });
  let target = BLOCKS + 1_001;
  const host = {
    step: expect.unreachable,
    getSyncTargetHeight: () => target,
    built: expect.unreachable,
    failed: expect.unreachable,
  };
  const snapshots = SnapshotManager.open({ ...chainOf(source), dir }, {}, { first: 1, count: BLOCKS }, SILENT, host)!;
  const flush = { height: BLOCKS, id: "", changes: [], blocks: [] };
  snapshots.onBeforeFlush(flush);
  expect(existsSync(join(dir, "joining"))).toBe(true);
  target = BLOCKS;
  snapshots.onBeforeFlush(flush);
  await expect.poll(() => existsSync(join(dir, "joining"))).toBe(false);
  await snapshots.stop();
});

it("the blocks that a node gains while it runs count in its choice between replay and a snapshot", async () => {
  const host = {
    step: expect.unreachable,
    getSyncTargetHeight: () => 0,
    built: expect.unreachable,
    failed: expect.unreachable,
  };
  const chain = { ...chainOf(source), dir: join(root, "grown") };
  const snapshots = SnapshotManager.open(chain, { snapshotEveryMs: 1_000 }, { first: 1, count: 0 }, SILENT, host)!;
  snapshots.onBeforeFlush({ height: 50_000, id: "", changes: [], blocks: [] });
  expect(snapshots.folder.joinBlocks).toBe(500_000);
  await snapshots.stop();
});

it(
  "a node makes a snapshot each period of the chain's time, and keeps the last two that are proven",
  { tags: ["release"] },
  async () => {
    const dir = join(root, "running");
    cpSync(source, dir, { recursive: true });
    let node = await startIn(dir);
    const seen = new Set<number>();
    try {
      for (let i = 0; seen.size < 4; i++) {
        const transaction = transactionOf(`running${i}`, node.api.now() + 50_000);
        await node.api.submit([transaction], "irreversible", 60_000);
        for (const name of readdirSync(join(dir, "snapshots"))) if (name.endsWith(".proof")) seen.add(parseInt(name));
      }
    } finally {
      await node.stop();
    }
    const folder = SnapshotFolder.open(dir, 1_000, SILENT);
    const proven = signedRootMessage.decode(folder.readProof()!);
    const { height } = folder.describeNewest()!;
    expect(proven).toMatchObject({ ok: true, value: { root: { height }, signatures: [{}] } });
    expect(height).toBeGreaterThanOrEqual(Math.max(...seen));
    expect(folder.readPart(height, 0)).toBeDefined();
    expect(folder.readPart(height, 1)).toBeUndefined();
    folder.close();
    expect(readdirSync(join(dir, "snapshots")).filter((name) => name.endsWith(".proof"))).toHaveLength(2);
    node = await startIn(dir);
    await node.stop();
  },
);

describe("the folder of snapshots", () => {
  let dir: string;
  let now = 0;
  const folders: SnapshotFolder[] = [];
  const names = (): string[] => readdirSync(join(dir, "snapshots")).sort();
  const open = (): SnapshotFolder => {
    const folder = SnapshotFolder.open(dir, 1_000, SILENT, () => now);
    folders.push(folder);
    return folder;
  };
  const parts = [new Uint8Array(SNAPSHOT_PART_BYTES).fill(1), Uint8Array.of(2, 3)];
  async function put(folder: SnapshotFolder, height: number, isProven = true): Promise<void> {
    const file = folder.getTemporaryPath(height);
    const place = { height, id: "ab".repeat(32), firstHeight: height - 5, time: height };
    const written = writeStoredSnapshot(file, place, parts, () => true)!;
    expect(await folder.add(file, height)).toEqual(written);
    if (isProven) await folder.addProof(height, signedRootMessage.encode({ root: written, signatures: [] }));
  }
  beforeEach(() => void (dir = mkdtempSync(join(root, "folder"))));
  afterAll(() => folders.forEach((folder) => folder.close()));

  it("the newest snapshot stays, the last two that are proven, and those that somebody reads", async () => {
    const folder = open();
    for (const height of [10, 20, 30]) await put(folder, height);
    expect(names()).toEqual(["20.proof", "20.snapshot", "30.proof", "30.snapshot"]);
    expect(folder.readPart(20, 1)).toEqual(Buffer.from(parts[1]!));
    await put(folder, 40);
    await put(folder, 50, false);
    expect([folder.listSnapshots().at(-1)?.height, folder.describeNewest()?.height, folder.lowestNeededHeight]).toEqual(
      [50, 40, 15],
    );
    now += 60_001;
    await put(folder, 60, false);
    expect(folder.listSnapshots().map(({ height }) => height)).toEqual([30, 40, 50, 60]);
    expect(folder.lowestNeededHeight).toBe(25);
  });

  it("the newest unproven snapshots stay, because the disks of other producers may be slow", async () => {
    const folder = open();
    await put(folder, 10, false);
    expect(folder.lowestNeededHeight).toBeUndefined();
    for (const height of [20, 30, 40]) await put(folder, height, false);
    expect(folder.listSnapshots().map(({ height }) => height)).toEqual([20, 30, 40]);
    await folder.addProof(20, signedRootMessage.encode({ root: folder.listSnapshots()[0]!, signatures: [] }));
    expect([folder.describeNewest()?.height, folder.lowestNeededHeight]).toEqual([20, 15]);
    await folder.addProof(40, signedRootMessage.encode({ root: folder.listSnapshots()[2]!, signatures: [] }));
    expect(folder.listSnapshots().map(({ height }) => height)).toEqual([20, 40]);
  });

  it("a snapshot that somebody has read stays until its databases can be built", async () => {
    const folder = open();
    await put(folder, 10);
    for (let seconds = 0; seconds <= 300; seconds += 30, now += 30_000) folder.readPart(10, 0);
    for (const height of [20, 30]) await put(folder, height);
    now += 600_000;
    await put(folder, 40);
    expect(folder.listSnapshots()[0]?.height).toBe(10);
    now += 60_000;
    await put(folder, 50);
    expect(folder.listSnapshots()[0]?.height).toBe(40);
  });

  it("only a few snapshots stay, however many are read", async () => {
    const folder = open();
    for (let height = 10; height <= 100; height += 10) {
      await put(folder, height);
      folder.readPart(height, 0);
    }
    expect(names()).toHaveLength(10);
    expect(folder.readPart(60, 0)).toBeDefined();
    expect(folder.readPart(50, 0)).toBeUndefined();
  });

  it("after a restart whole files are found again, and only unfinished ones are deleted", async () => {
    const folder = open();
    for (const height of [10, 20, 30]) await put(folder, height);
    folder.close();
    const at = (name: string): string => join(dir, "snapshots", name);
    truncateSync(at("20.snapshot"), SNAPSHOT_PART_BYTES);
    writeFileSync(at("30.proof"), "torn");
    writeFileSync(at("40.unfinished"), "a beginning");
    writeFileSync(at("monday.snapshot"), "of the operator");
    const again = open();
    expect([again.listSnapshots().at(-1)?.height, again.readProof()]).toEqual([30, undefined]);
    expect(names()).toEqual(["20.proof", "20.snapshot", "30.proof", "30.snapshot", "monday.snapshot"]);
  });

  it("a snapshot goes when the node lacks blocks that go with it", async () => {
    const folder = open();
    for (const height of [10, 20]) await put(folder, height);
    await folder.deleteBelow(6);
    expect(names()).toEqual(["20.proof", "20.snapshot"]);
    expect(folder.lowestNeededHeight).toBe(15);
  });

  it("a part that the disk has damaged is given to nobody", async () => {
    const folder = open();
    await put(folder, 10);
    const file = openSync(join(dir, "snapshots", "10.snapshot"), "r+");
    writeSync(file, "damage", SNAPSHOT_PART_BYTES - 10);
    closeSync(file);
    expect([folder.readPart(10, 0), folder.readProof()]).toEqual([undefined, undefined]);
  });
});

it.each([
  [0, undefined, 4_096],
  [50_000, undefined, 500_000],
  [1_000_000, 100_000, 100_000],
  [1_000_000, 100, 4_096],
])("a node with %i blocks that is to keep %s begins anew with a snapshot when it lacks %i", (held, keep, lacks) => {
  expect(computeSnapshotSyncThreshold(held, keep)).toBe(lacks);
});
