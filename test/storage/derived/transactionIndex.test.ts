import * as fc from "fast-check";
import { afterEach, beforeEach, expect, test } from "vitest";
import { openDerivedWriter } from "../../../src/storage/derived/derivedFile.ts";
import { decodePosition, sortEntries, WORDS_PER_ENTRY } from "../../../src/storage/derived/indexEntries.ts";
import { INDEX_FORMAT, getIndexDbPath } from "../../../src/storage/derived/indexSegments.ts";
import { FLUSH_ENTRIES, TransactionIndex } from "../../../src/storage/derived/transactionIndex.ts";
import type { Connection } from "../../../src/storage/connection.ts";
import { CHAIN_ID } from "../fixtures.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { createSeededBytes } from "../../fixtures/seed.ts";

let randomBytes: (length: number) => Buffer;
let dir: string;
let connection: Connection;
let index: TransactionIndex;

beforeEach(() => {
  randomBytes = createSeededBytes();
  dir = scratchDirectory();
  open();
});
afterEach(() => {
  connection.close();
});

function open(): void {
  connection = openDerivedWriter(getIndexDbPath(dir), INDEX_FORMAT, CHAIN_ID);
  index = new TransactionIndex(connection);
}

/** Opens the index as after a crash: entries in memory and any merge under way are gone. */
function crashAndReopen(): void {
  connection.close();
  open();
}

function finishUpkeep(): void {
  while (index.runMaintenance(true));
}

/** Adds blocks of random ids to the index, and remembers them. */
class Model {
  readonly #blocks: Buffer[] = [];
  height = 0;
  size = 0;

  addBlock(count: number): void {
    const ids = randomBytes(32 * count);
    this.height = this.#blocks.push(ids);
    this.size += count;
    index.add([{ height: this.height, transactionIds: ids }]);
  }

  /** Looks up every `step`th id. */
  expectAllFound(step: number): void {
    let at = 0;
    for (const [below, ids] of this.#blocks.entries()) {
      for (; at < ids.length / 32; at += step)
        expect(index.lookup(ids.toString("hex", at * 32, at * 32 + 32))).toEqual([{ height: below + 1, index: at }]);
      at -= ids.length / 32;
    }
  }
}

test(
  "each of 300,000 random ids is found, during merges, after them and after reopening",
  { tags: ["release"] },
  () => {
    const model = new Model();
    while (model.size < 300_000) {
      model.addBlock(997);
      if (model.height % 7 === 0) index.flush();
      index.runMaintenance(true);
      if (model.height % 60 === 0) model.expectAllFound(1_009);
    }
    model.expectAllFound(101);
    finishUpkeep();
    model.expectAllFound(101);
    expect(index.segmentCount).toBeLessThan(25);
    index.close();
    open();
    expect(index.height).toBe(model.height);
    model.expectAllFound(101);
    for (let i = 0; i < 1_000; i++) expect(index.lookup(randomBytes(32).toString("hex"))).toEqual([]);
  },
);

test("a crash while flushing or merging loses no entry up to the height of the reopened index", () => {
  const model = new Model();
  let merged = 0;
  for (let round = 0; round < 120; round++) {
    model.addBlock(50 + (round % 5) * 700);
    index.flush();
    for (let slice = 0; slice < round % 11; slice++) merged += index.runMaintenance(true) ? 1 : 0;
    if (round % 3 === 0) crashAndReopen();
    expect(index.height).toBe(model.height);
    if (round % 10 === 0) model.expectAllFound(337);
  }
  expect(merged).toBeGreaterThan(50);
  finishUpkeep();
  model.expectAllFound(97);
  expect(segmentStatuses()).toEqual(["live"]);
});

function segmentStatuses(): unknown[] {
  return connection.prepare("SELECT DISTINCT status FROM segments").pluck().all();
}

test("after a crash the index has the height of the last flush", () => {
  const model = new Model();
  model.addBlock(10);
  index.flush();
  model.addBlock(10);
  expect(index.height).toBe(2);
  crashAndReopen();
  expect(index.height).toBe(1);
});

test("blocks without transactions raise the height", () => {
  index.add([{ height: 1, transactionIds: new Uint8Array(0) }]);
  index.flush();
  crashAndReopen();
  expect(index.height).toBe(1);
  expect(index.segmentCount).toBe(0);
});

test("ids with the same first eight bytes are all found, newest first, in memory and segments", () => {
  const same = (rest: number) => Buffer.concat([Buffer.alloc(8, 0xfe), Buffer.alloc(24, rest)]);
  for (let height = 1; height <= 5; height++) {
    index.add([{ height, transactionIds: Buffer.concat([same(height), randomBytes(64), same(height + 100)]) }]);
    if (height % 2 === 0) index.flush();
  }
  const heights = [5, 4, 3, 2, 1].flatMap((height) => [
    { height, index: 3 },
    { height, index: 0 },
  ]);
  expect(index.lookup(same(0).toString("hex"))).toEqual(heights);
});

test("thousands of entries with one prefix, more than a page has, are all found", () => {
  const ids = Buffer.concat(
    Array.from({ length: 3_000 }, () => Buffer.concat([Buffer.alloc(8, 0x77), randomBytes(24)])),
  );
  index.add([{ height: 1, transactionIds: Buffer.concat([randomBytes(32 * 2_000), ids, randomBytes(32 * 2_000)]) }]);
  index.flush();
  expect(index.lookup("77".repeat(32))).toHaveLength(3_000);
});

test("large heights and indexes are stored exactly", () => {
  const height = 2 ** 39 + 12_345;
  const ids = randomBytes(32 * 20_000);
  index.add([{ height, transactionIds: ids }]);
  expect(index.lookup(ids.toString("hex", 32 * 19_999))).toEqual([{ height, index: 19_999 }]);
});

test("waiting entries and segments stay bounded when flushes come faster than upkeep", () => {
  const model = new Model();
  for (let round = 0; round < 400; round++) {
    index.compactToLimits();
    model.addBlock(FLUSH_ENTRIES / 256);
    if (round % 2 === 0) index.flush();
    expect(index.pendingEntries).toBeLessThanOrEqual(FLUSH_ENTRIES);
    expect(index.segmentCount).toBeLessThan(60);
  }
  model.expectAllFound(997);
});

test("merging rewrites an entry once a level", () => {
  const model = new Model();
  for (let segment = 0; segment < 9; segment++) {
    model.addBlock(FLUSH_ENTRIES);
    index.compactToLimits();
  }
  expect(index.segmentCount).toBe(9);
  finishUpkeep();
  expect(index.segmentCount).toBe(2);
  model.expectAllFound(5_003);
});

test("entries are sorted by prefix, and equal ones keep their order", async () => {
  const entry = fc.tuple(fc.constantFrom(0, 1, 255, 256, 2 ** 31, 2 ** 32 - 1), fc.constantFrom(0, 5, 2 ** 32 - 1));
  await fc.assert(
    fc.property(fc.array(entry, { maxLength: 60 }), (entries) => {
      const words = Uint32Array.from(entries.flatMap(([high, low], at) => [high, low, 0, at]));
      const sorted = sortEntries(words);
      const expected = entries
        .map(([high, low], at) => ({ high, low, at }))
        .sort((a, b) => a.high - b.high || a.low - b.low);
      const found = expected.map((_, at) => ({
        high: sorted[at * WORDS_PER_ENTRY],
        low: sorted[at * WORDS_PER_ENTRY + 1],
        at: decodePosition(sorted, at).index,
      }));
      expect(found).toEqual(expected);
    }),
  );
});

/** Writes a segment of three pages. */
function flushBlock(model = new Model()): Model {
  model.addBlock(1_200);
  index.flush();
  return model;
}

function flipBit(table: string, column: string, byte: number): void {
  const row = `rowid = (SELECT min(rowid) FROM ${table})`;
  const value = connection.prepare<[], Buffer>(`SELECT ${column} FROM ${table} WHERE ${row}`).pluck().get()!;
  value[byte]! ^= 0x80;
  connection.prepare(`UPDATE ${table} SET ${column} = ? WHERE ${row}`).run(value);
}

test.each([
  ["an id", "pages", "entries", 16 * 5 + 4],
  ["a position", "pages", "entries", 16 * 5 + 12],
  ["the first fence", "segments", "fences", 3],
  ["a later fence", "segments", "fences", 7],
])("damage to %s fails a lookup, which must not miss its transaction", (_, table, column, byte) => {
  const model = flushBlock();
  flipBit(table, column, byte);
  crashAndReopen();
  expect(() => model.expectAllFound(1)).toThrow("has a wrong checksum");
});

test("a segment whose status is damaged is still searched", () => {
  const model = flushBlock();
  connection.exec("PRAGMA ignore_check_constraints = ON; UPDATE segments SET status = 'lave'");
  crashAndReopen();
  model.expectAllFound(1);
});

test("a merge gives a damaged page no new checksum", () => {
  const model = new Model();
  while (model.height < 8) flushBlock(model);
  flipBit("pages", "entries", 16 * 5 + 4);
  expect(finishUpkeep).toThrow("has a wrong checksum");
});

test("an index without checksums gets them when it is opened", () => {
  const model = flushBlock();
  connection.exec("ALTER TABLE segments DROP COLUMN checksums");
  crashAndReopen();
  model.expectAllFound(1);
  flipBit("pages", "entries", 16 * 5 + 4);
  expect(() => model.expectAllFound(1)).toThrow("has a wrong checksum");
});
