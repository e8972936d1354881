import * as fc from "fast-check";
import { afterEach, beforeEach, expect, test } from "vitest";
import { ChangedKeyLog } from "../../../src/storage/derived/changedKeyLog.ts";
import type { ChangesPage, ChangesPlace } from "../../../src/storage/types.ts";
import type { Connection } from "../../../src/storage/connection.ts";
import { openDerivedWriter } from "../../../src/storage/derived/derivedFile.ts";
import {
  packDerivedWrite,
  unpackChanges,
  unpackDerivedWrite,
} from "../../../src/storage/derived/derivedWritePacking.ts";
import { STATE_FORMAT, getStateDbPath, StateTables } from "../../../src/storage/derived/stateDatabase.ts";
import { blockId, CHAIN_ID } from "../fixtures.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const COLLECTIONS = ["items", "item", "few"];
/** Other keys of the state are those of the chain, and of indexes. */
const STARTS = ["items\0", "item\0", "items.by\0", "items\0", "item\0", "\0", "items\0", "item"];

type Changes = readonly { readonly key: Buffer; readonly value: Buffer | null }[];

let dir: string;
let connection: Connection;
let keys: ChangedKeyLog;
beforeEach(() => {
  dir = scratchDirectory();
  connection = openDerivedWriter(getStateDbPath(dir), STATE_FORMAT, CHAIN_ID);
  keys = new ChangedKeyLog(connection, COLLECTIONS);
});
afterEach(() => {
  connection.close();
});

function write(height: number, changes: Changes, tables = new StateTables(connection, keys)): void {
  const run = unpackDerivedWrite(packDerivedWrite({ height, id: blockId(height), changes, blocks: [] }, []));
  connection.transaction(() => tables.write(run))();
}

/** A reader of pages, with the entries that it has, as hex. */
class Reader {
  readonly entries = new Map<string, string>();
  #place: ChangesPlace = { kind: "entries" };

  /** Reads a page. @returns the height of the state that the reader has, if it has one */
  read(): number | undefined {
    const page = keys.readPage(this.#place) as ChangesPage;
    for (const { key, value } of unpackChanges(page.changes)) {
      if (value === null) this.entries.delete(key.toString("hex"));
      else this.entries.set(key.toString("hex"), value.toString("hex"));
    }
    this.#place = page.next ?? { kind: "changes", above: page.height };
    return page.next === undefined ? page.height : undefined;
  }
}

function stored(): Map<string, string> {
  const rows = connection
    .prepare<[], { key: Buffer; value: Buffer }>("SELECT key, value FROM state ORDER BY key")
    .all();
  const ofCollections = rows.filter(({ key }) => /^items?\0/.test(key.toString()));
  return new Map(ofCollections.map(({ key, value }) => [key.toString("hex"), value.toString("hex")]));
}

const keyOf = (i: number) => Buffer.from(`${STARTS[i % STARTS.length]}${i}`);
const many = (from: number, to: number, value: string | null): Changes =>
  Array.from({ length: to - from }, (_, i) => ({
    key: keyOf(from + i),
    value: value === null ? null : Buffer.from(value),
  }));

test("A reader has the state whenever its pages end, whatever is written between them", async () => {
  const run = fc.record({
    from: fc.nat(2_500),
    count: fc.nat(1_500),
    value: fc.option(fc.constantFrom("a", "b", "c")),
    reads: fc.nat(3),
  });
  let height = 0;
  const property = fc.property(fc.array(run, { minLength: 1, maxLength: 8 }), (runs) => {
    connection.exec("DELETE FROM state");
    write(++height, many(0, 2_000, "first"));
    const reader = new Reader();
    const expectWhole = (has: number | undefined): void => {
      if (has === undefined) return;
      expect(has).toBe(height);
      expect(Object.fromEntries(reader.entries)).toEqual(Object.fromEntries(stored()));
    };
    for (const { from, count, value, reads } of runs) {
      write(++height, many(from, from + count, value));
      for (let i = 0; i < reads; i++) expectWhole(reader.read());
    }
    let last = reader.read();
    while (last === undefined) last = reader.read();
    expectWhole(last);
  });
  await fc.assert(property, { numRuns: 8 });
});

test("A page ends behind large values", () => {
  write(1, many(0, 20, "x".repeat(1024 * 1024)));
  const first = keys.readPage({ kind: "entries" }) as ChangesPage;
  expect([...unpackChanges(first.changes)]).toHaveLength(4);
  expect(first.next).toMatchObject({ kind: "entries", since: 1 });
});

test("A page of changes has long values", () => {
  const changes = many(0, 2, "x".repeat(2_000));
  write(1, []);
  write(2, changes);
  expect([...unpackChanges(keys.readPage({ kind: "changes", above: 1 })!.changes)]).toEqual(changes);
});

test("The keys of a run are known after the file was opened again", () => {
  write(1, many(0, 3, "a"));
  write(2, many(1, 3, null));
  keys = new ChangedKeyLog(connection, COLLECTIONS);
  const page = keys.readPage({ kind: "changes", above: 1 }) as ChangesPage;
  expect([...unpackChanges(page.changes)]).toEqual([{ key: keyOf(1), value: null }]);
  expect(page).toMatchObject({ height: 2, next: undefined });
});

test("After a release that notes no keys, earlier readers have to begin again", () => {
  write(1, many(0, 3, "a"));
  write(2, many(0, 3, "b"));
  write(3, many(0, 3, "c"), new StateTables(connection));
  write(4, many(0, 1, "d"));
  expect(keys.readPage({ kind: "changes", above: 2 })).toBeUndefined();
  expect(keys.readPage({ kind: "changes", above: 3 })).toMatchObject({ height: 4, next: undefined });
});

test("Old keys are deleted when there are too many, and their readers have to begin again", () => {
  keys = new ChangedKeyLog(connection, COLLECTIONS, 4_000);
  for (let height = 1; height <= 6; height++) {
    write(height, [{ key: Buffer.from(`few\0${height}`.padEnd(900)), value: null }]);
  }
  const known = [0, 1, 2, 3, 4, 5, 6].filter((above) => keys.readPage({ kind: "changes", above }) !== undefined);
  expect(known).toEqual([2, 3, 4, 5, 6]);
  expect(connection.prepare("SELECT min(height) FROM changed").pluck().get()).toBe(3);
});
