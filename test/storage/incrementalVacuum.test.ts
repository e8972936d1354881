/** The room of deleted blocks goes back to the disk. */
import Database from "better-sqlite3";
import { statSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { CHAIN_WRITER_SETTINGS } from "../../src/storage/chain/chainSchema.ts";
import { ChainTables } from "../../src/storage/chain/chainTables.ts";
import { packChainWrite, unpackChainWrite } from "../../src/storage/chain/chainWritePacking.ts";
import { type Connection, openWriter } from "../../src/storage/connection.ts";
import { IncrementalVacuum } from "../../src/storage/incrementalVacuum.ts";
import type { ChainWrite } from "../../chain/storedRecords.ts";
import { block, CHAIN_ID, irreversible, makeChain, openChain, removeDirectory } from "./fixtures.ts";

const BODY_BYTES = 100_000;

let dir: string;
let connection: Connection;
let now = 0;

beforeEach(() => {
  dir = makeChain();
  connection = openWriter(join(dir, "chain.db"), CHAIN_WRITER_SETTINGS);
  now = 0;
});
afterEach(() => {
  connection.close();
  removeDirectory(dir);
});

const clock = (): number => now;
const makeShrinker = (): IncrementalVacuum => new IncrementalVacuum(connection, () => undefined, clock);

function write(change: Omit<ChainWrite, "token">): void {
  connection.transaction(() =>
    new ChainTables(connection).write(unpackChainWrite(packChainWrite({ token: 1, ...change }))),
  )();
}

function extend(from: number, to: number, firstHeight?: number): void {
  const blocks = Array.from({ length: to - from + 1 }, (_, index) => block(from + index, "main", BODY_BYTES));
  write({ blocks, irreversible: irreversible(to), ...(firstHeight !== undefined && { firstHeight }) });
}

function megabytes(): number {
  connection.pragma("wal_checkpoint(TRUNCATE)");
  return Math.round(statSync(join(dir, "chain.db")).size / 1e6);
}

/** Runs the shrinker every 50 ms, for so long. @returns bytes by which one slice made the file shorter at most */
function pass(shrinker: IncrementalVacuum, ms: number): number {
  let most = 0;
  for (const end = now + ms; now < end; now += 50) {
    const before = Number(connection.pragma("page_count", { simple: true }));
    shrinker.run();
    most = Math.max(most, before - Number(connection.pragma("page_count", { simple: true })));
  }
  return most * CHAIN_WRITER_SETTINGS.pageBytes;
}

it("the room of deleted blocks goes back to the disk in small slices, and other blocks stay", () => {
  extend(1, 200);
  const shrinker = makeShrinker();
  write({ blocks: [], firstHeight: 181 });
  expect(megabytes()).toBeGreaterThanOrEqual(20);
  const most = pass(shrinker, 30_000);
  shrinker.close();
  expect(most).toBeGreaterThan(0);
  expect(most).toBeLessThan(1.1e6);
  expect(megabytes()).toBeLessThan(6);
  expect(connection.pragma("integrity_check", { simple: true })).toBe("ok");
});

it("room that new blocks take again and again stays in the file", () => {
  extend(1, 100);
  const shrinker = makeShrinker();
  // Every 5 s half of the window goes, and its place is taken by new blocks soon after.
  for (let top = 100; top < 600; top += 50) {
    write({ blocks: [], firstHeight: top - 49 });
    expect(pass(shrinker, 2_500)).toBe(0);
    extend(top + 1, top + 50);
    expect(pass(shrinker, 2_500)).toBe(0);
  }
  shrinker.close();
});

it("a file of an earlier release is rewritten once it is mostly empty, and keeps its content", async () => {
  extend(1, 100);
  connection.pragma("auto_vacuum = NONE");
  connection.exec("VACUUM");
  const rewritten = async (): Promise<boolean> => {
    connection.close();
    const { store } = await openChain(dir, CHAIN_ID);
    await store.close();
    connection = new Database(join(dir, "chain.db"));
    return connection.pragma("auto_vacuum", { simple: true }) === 2;
  };
  expect(await rewritten()).toBe(false);
  write({ blocks: [], firstHeight: 40 });
  expect(await rewritten()).toBe(false);
  write({ blocks: [], firstHeight: 91 });
  const contents = () =>
    ["meta", "record", "pointer", "blocks", "chain", "reversible", "certificates", "producers"].map((table) =>
      connection.prepare(`SELECT * FROM ${table}`).all(),
    );
  const before = contents();
  expect(await rewritten()).toBe(true);
  expect(contents()).toEqual(before);
  expect(megabytes()).toBeLessThan(3);
});
