import { InvariantViolation } from "../../../base/invariant.ts";
import Database from "better-sqlite3";
import { execFileSync } from "node:child_process";
import { rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { DerivedStore } from "../../../src/storage/derived/derivedStore.ts";
import { IndexReader } from "../../../src/storage/derived/indexReader.ts";
import { StateReader } from "../../../src/storage/derived/stateDatabase.ts";
import { blockId, openDerived, removeDirectory } from "../fixtures.ts";
import { FLUSH_ENTRIES } from "../../../src/storage/derived/transactionIndex.ts";
import type { Told } from "../fixtures.ts";
import { derivedWrite, expectStateConsistent, transactionId, transactionIds } from "../sequence.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

let dir: string;
let store: DerivedStore;
let told: Told;

beforeEach(async () => {
  dir = scratchDirectory();
  ({ store, told } = await openDerived(dir));
});
afterEach(async () => {
  await store.close();
});

async function applyUpTo(height: number): Promise<void> {
  for (let next = (store.readAppliedHeight() ?? 0) + 1; next <= height; next++) store.apply(derivedWrite(next));
  await told.until(height);
}

async function reopen(): Promise<void> {
  await store.close();
  ({ store, told } = await openDerived(dir));
}

test("in new files nothing is applied, not even a genesis, and the index waits for block 1", () => {
  expect(store.readAppliedBlock()).toBeUndefined();
  expect(store.readAppliedHeight()).toBeUndefined();
  expect(store.getIndexedHeight()).toBe(0);
});

test("a run is visible as a whole when it is reported, and after reopening", async () => {
  await applyUpTo(120);
  expect(expectStateConsistent(store)).toBe(120);
  await reopen();
  expect(expectStateConsistent(store)).toBe(120);
  expect(store.getIndexedHeight()).toBe(120);
});

test("the genesis state can be applied at height 0", async () => {
  store.apply({ height: 0, id: blockId(0), changes: [{ key: Buffer.from("a"), value: Buffer.from("1") }], blocks: [] });
  await told.until(0);
  expect(store.readAppliedBlock()).toEqual({ height: 0, id: blockId(0) });
  expect(store.get(Buffer.from("a"))?.toString()).toBe("1");
});

test("Reads of one task see one commit, and later reads see the next commit", async () => {
  const key = Buffer.from("a");
  const other = new Database(join(dir, "state.db"));
  expect(store.get(key)).toBeUndefined();
  other.prepare("INSERT INTO state VALUES (?, ?)").run(key, Buffer.from("1"));
  other.close();
  expect(store.range(key, undefined, 1)).toEqual([]);
  await Promise.resolve();
  expect(store.get(key)?.toString()).toBe("1");
  store.apply({ height: 1, id: blockId(1), changes: [{ key, value: Buffer.from("2") }], blocks: [] });
  await told.until(1);
  expect(store.get(key)?.toString()).toBe("2");
});

test("A read that overflows the stack leaves no read transaction open", async () => {
  const key = Buffer.from("a");
  const queue = vi.spyOn(globalThis, "queueMicrotask").mockImplementation(() => {
    throw new RangeError("Maximum call stack size exceeded");
  });
  expect(() => store.get(key)).toThrow(RangeError);
  queue.mockRestore();
  store.get(key);
  store.apply({ height: 1, id: blockId(1), changes: [{ key, value: Buffer.from("1") }], blocks: [] });
  await told.until(1);
  expect(store.get(key)?.toString()).toBe("1");
});

test("empty keys and values are not absent ones", async () => {
  const empty = new Uint8Array(0);
  store.apply({ height: 1, id: blockId(1), changes: [{ key: empty, value: empty }], blocks: [] });
  await told.until(1);
  expect(store.get(empty)).toHaveLength(0);
  expect(store.get(Uint8Array.of(0))).toBeUndefined();
});

test("queued runs share transactions", async () => {
  await applyUpTo(500);
  expect(told.commits.length).toBeLessThan(100);
  expect(told.commits.reduce((sum, commit) => sum + commit.writes, 0)).toBe(500);
});

test("a height that does not increase is refused", async () => {
  await applyUpTo(3);
  expect(() => store.apply(derivedWrite(3))).toThrow(InvariantViolation);
});

test("receipts below the first height kept are deleted", async () => {
  await applyUpTo(9);
  store.apply({ ...derivedWrite(10), firstHeight: 5 });
  await told.until(10);
  expect([4, 5].map((height) => store.readReceipts(height)?.toString())).toEqual([undefined, "receipts 5"]);
});

test("a lookup finds all transactions before it, in memory or flushed", async () => {
  store.apply(derivedWrite(1));
  expect(await store.lookupTransaction(transactionId(1, 1))).toEqual([{ height: 1, index: 1 }]);
  await store.flushIndex();
  expect(await store.lookupTransaction(transactionId(1, 1))).toEqual([{ height: 1, index: 1 }]);
  expect(await store.lookupTransaction(transactionId(2, 1))).toEqual([]);
});

test("a lookup waits for all writes before it, however many commits that takes", async () => {
  const large = [{ key: Buffer.from("large"), value: Buffer.alloc(9 * 1024 * 1024) }];
  for (let height = 1; height <= 4; height++) store.apply({ ...derivedWrite(height), changes: large });
  expect(await store.lookupTransaction(transactionId(4, 0))).toEqual([{ height: 4, index: 0 }]);
  expect(told.commits.length).toBeGreaterThan(1);
});

test("another process finds the flushed transactions in index.db", async () => {
  await applyUpTo(5);
  const reader = IndexReader.open(dir);
  expect(reader.readLastHeight()).toBe(0);
  await store.flushIndex();
  expect(reader.readLastHeight()).toBe(5);
  expect(reader.lookup(transactionId(4, 2))).toEqual([{ height: 4, index: 2 }]);
  reader.close();
});

test("a deleted index is filled again while new blocks are applied", async () => {
  await applyUpTo(50);
  await store.close();
  rmSync(join(dir, "index.db"));
  ({ store, told } = await openDerived(dir));
  expect(store.getIndexedHeight()).toBe(0);
  store.apply(derivedWrite(51));
  expect(store.getIndexedHeight()).toBe(0);
  const blocks = Array.from({ length: 51 }, (_, i) => ({ height: i + 1, transactionIds: transactionIds(i + 1) }));
  store.queueBlocksForIndex(blocks.slice(0, 30));
  store.queueBlocksForIndex(blocks.slice(20));
  store.apply(derivedWrite(52));
  expect(store.getIndexedHeight()).toBe(52);
  for (const height of [1, 29, 30, 31, 51, 52]) {
    expect(await store.lookupTransaction(transactionId(height, 0))).toEqual([{ height, index: 0 }]);
  }
});

test("without an index there is no index.db, and one that is switched on later begins with block 1", async () => {
  const other = scratchDirectory();
  const off = await openDerived(other, { index: false });
  off.store.apply(derivedWrite(1));
  await off.told.until(1);
  expect(off.store.getIndexedHeight()).toBeUndefined();
  expect(await off.store.lookupTransaction(transactionId(1, 0))).toEqual([]);
  expect(statSync(join(other, "index.db"), { throwIfNoEntry: false })).toBeUndefined();
  await off.store.close();
  const on = await openDerived(other);
  expect(on.store.getIndexedHeight()).toBe(0);
  await on.store.close();
  removeDirectory(other);
});

test("makeDurable syncs the log, and gives the height that survives a power loss", async () => {
  expect(await store.makeDurable()).toBeUndefined();
  await applyUpTo(7);
  const logBytes = statSync(join(dir, "state.db-wal")).size;
  expect(await store.makeDurable()).toBe(7);
  expect(statSync(join(dir, "state.db-wal")).size).toBeGreaterThan(logBytes);
});

test("makeDurable writes nothing while the chain is idle", async () => {
  await applyUpTo(7);
  await store.makeDurable();
  const logBytes = statSync(join(dir, "state.db-wal")).size;
  expect(await store.makeDurable()).toBe(7);
  expect(statSync(join(dir, "state.db-wal")).size).toBe(logBytes);
});

test("a deleted state.db begins anew, and the index stays", async () => {
  await applyUpTo(5);
  await store.close();
  rmSync(join(dir, "state.db"));
  ({ store, told } = await openDerived(dir));
  expect(store.readAppliedBlock()).toBeUndefined();
  expect(store.getIndexedHeight()).toBe(5);
  expect(await store.lookupTransaction(transactionId(3, 0))).toHaveLength(1);
});

for (const [name, advice] of [
  ["state.db", /rules 4 or earlier, keep state.db.*delete state.db/],
  ["index.db", /; stop the node and delete this file/],
] as const) {
  test(`a damaged or truncated ${name} is refused, and the error says when to delete it`, async () => {
    await applyUpTo(60);
    await store.close();
    const file = join(dir, name);
    truncateSync(file, statSync(file).size >> 1);
    const cure = expect.stringMatching(advice) as string;
    await expect(openDerived(dir)).rejects.toMatchObject({ code: "TRUNCATED", file, message: cure });
    writeFileSync(file, Buffer.alloc(10_000, 3));
    await expect(openDerived(dir)).rejects.toMatchObject({ code: "DAMAGED", file, message: cure });
    rmSync(file);
    ({ store, told } = await openDerived(dir));
  });
}

test("files whose making a crash interrupted count as new", async () => {
  await store.close();
  for (const name of ["state.db", "index.db"]) {
    writeFileSync(join(dir, name), "");
    if (name === "index.db") new Database(join(dir, name)).pragma("journal_mode = WAL");
  }
  ({ store, told } = await openDerived(dir));
  expect(store.readAppliedBlock()).toBeUndefined();
  await applyUpTo(3);
  expect(await store.lookupTransaction(transactionId(2, 1))).toEqual([{ height: 2, index: 1 }]);
});

test("damage to index.db switches the index off, is reported, and stops nothing else", async () => {
  await applyUpTo(10);
  await store.flushIndex();
  const connection = new Database(join(dir, "index.db"));
  connection.exec("DROP TABLE pages");
  connection.close();
  const [block] = derivedWrite(11).blocks;
  store.apply({ ...derivedWrite(11), blocks: [{ ...block!, transactionIds: Buffer.alloc(32 * FLUSH_ENTRIES, 7) }] });
  const file = join(dir, "index.db");
  expect(await told.nextIndexLoss()).toMatchObject({ file });
  await applyUpTo(30);
  expect(expectStateConsistent(store)).toBe(30);
  await expect(store.lookupTransaction(transactionId(5, 0))).rejects.toMatchObject({ file });
  expect(told.failures).toEqual([]);
});

test("another chain's state.db is refused", async () => {
  await store.close();
  await expect(openDerived(dir, { chainId: "cd".repeat(32) })).rejects.toMatchObject({ code: "WRONG_FORMAT" });
  ({ store, told } = await openDerived(dir));
});

test("a tool reads the state while the node writes it", async () => {
  const reader = StateReader.open(dir);
  await applyUpTo(3);
  expect(expectStateConsistent(reader)).toBe(3);
  await applyUpTo(4);
  expect(expectStateConsistent(reader)).toBe(4);
  reader.close();
});

test("the sqlite3 command reads both files", async (context) => {
  await applyUpTo(60);
  await store.flushIndex();
  try {
    execFileSync("sqlite3", ["--version"]);
  } catch {
    context.skip("no sqlite3 command on this machine");
  }
  const run = (name: string, sql: string) =>
    execFileSync("sqlite3", [join(dir, name), sql], { encoding: "utf8" }).trim();
  expect(run("state.db", "PRAGMA integrity_check; SELECT height FROM applied")).toBe("ok\n60");
  expect(run("index.db", "PRAGMA integrity_check; SELECT sum(entries) FROM segments")).toBe("ok\n180");
});
