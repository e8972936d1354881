/** The old blocks of a node survive the installation of a snapshot, at whichever change of a file the process ends. */
import fs, { cpSync, mkdirSync, readdirSync, renameSync, symlinkSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { beforeAll, beforeEach, expect, test, vi } from "vitest";
import { finishDatabaseSwap } from "../../src/snapshot/swapDatabases.ts";
import { Archive } from "../../src/storage/archive.ts";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { StateReader } from "../../src/storage/derived/stateDatabase.ts";
import { makeChain } from "../fixtures/makeChain.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { chainOf } from "../node/filledNode.ts";

const disk = { changesLeft: Number.POSITIVE_INFINITY, hasHardLinks: true };
beforeEach(() => {
  disk.hasHardLinks = true;
  for (const name of ["rmSync", "renameSync", "linkSync", "copyFileSync", "symlinkSync"] as const) {
    const change = fs[name] as (...given: unknown[]) => void;
    vi.spyOn(fs, name).mockImplementation((...given: unknown[]) => {
      if (name === "linkSync" && !disk.hasHardLinks) throw new Error("no hard links");
      if (disk.changesLeft-- <= 0) throw new Error("killed");
      change(...given);
    });
  }
  syncBuiltinESMExports();
  return () => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  };
});

const root = scratchDirectory();
const SHAPE = { transactionsPerBlock: 1, valueBytes: 4, blocksPerCertificate: 1, reversible: 0, signed: false };
let made = 0;
beforeAll(async () => {
  await makeChain(join(root, "node"), { ...SHAPE, blocks: 3 });
  await makeChain(join(root, "node", "joined"), { ...SHAPE, blocks: 9 });
});

function copyNode(linked: readonly string[] = []): string {
  const dir = join(root, String(made++));
  cpSync(join(root, "node"), dir, { recursive: true });
  mkdirSync(`${dir}.disk`);
  for (const name of linked) {
    renameSync(join(dir, name), join(`${dir}.disk`, name));
    symlinkSync(join(`${dir}.disk`, name), join(dir, name));
  }
  return dir;
}

function readDatabases(dir: string): unknown[] {
  const [chain, state] = [ChainReader.open(dir), StateReader.open(dir)];
  const found = [chain.readRange(1, 99).length, state.readAppliedBlock()?.height, chain.readMeta().record.verdict];
  for (const reader of [chain, state]) reader.close();
  return found;
}

function expectArchived(dir: string): void {
  expect(readDatabases(dir)).toEqual([9, 9, "ok"]);
  expect(readDatabases(join(dir, "archive", "1-3"))).toEqual([3, 3, "missing"]);
  expect(readdirSync(join(dir, "archive"))).toEqual(["1-3"]);
  expect(readdirSync(join(dir, "archive", "1-3"))).toContain("index.db");
}

test.for([
  ["in one directory", true, []],
  ["without hard links", false, []],
  ["with databases on another disk", true, ["chain.db", "state.db"]],
] as const)("An installation %s can end at every step", ([, hasHardLinks, linked]) => {
  let steps = 0;
  for (let isKilled = true; isKilled; steps++) {
    const dir = copyNode(linked);
    Object.assign(disk, { hasHardLinks, changesLeft: steps });
    try {
      finishDatabaseSwap(dir);
      isKilled = false;
    } catch (error) {
      if (disk.changesLeft >= 0) throw error;
    } finally {
      disk.changesLeft = Number.POSITIVE_INFINITY;
    }
    finishDatabaseSwap(dir);
    expectArchived(dir);
  }
  expect(steps).toBeGreaterThan(20);
});

test("The archive has the commits that a reader has held in the write-ahead log", () => {
  const dir = copyNode();
  const reader = ChainReader.open(dir);
  reader.beginRead();
  finishDatabaseSwap(dir);
  reader.close();
  expectArchived(dir);
});

test("Pruning frees the space of a segment on another disk", async () => {
  const dir = copyNode(["chain.db"]);
  finishDatabaseSwap(dir);
  expect(readdirSync(`${dir}.disk`)).toEqual(["chain.db", "chain.db.1-3"]);
  await new Archive(dir, chainOf(dir).chainId).pruneBelow(4);
  expect([readdirSync(`${dir}.disk`), readdirSync(join(dir, "archive"))]).toEqual([["chain.db"], []]);
});
