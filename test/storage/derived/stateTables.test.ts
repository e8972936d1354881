import * as fc from "fast-check";
import { beforeEach, expect, test, vi } from "vitest";
import { openDerivedWriter } from "../../../src/storage/derived/derivedFile.ts";
import { packDerivedWrite, unpackDerivedWrite } from "../../../src/storage/derived/derivedWritePacking.ts";
import { StateReader, STATE_FORMAT, getStateDbPath, StateTables } from "../../../src/storage/derived/stateDatabase.ts";
import { blockId, CHAIN_ID } from "../fixtures.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { createEntryWriter } from "../../../src/storage/derived/longValues.ts";

let dir: string;
beforeEach(() => void (dir = scratchDirectory()));

/** Short keys over few bytes, so that they are often equal, prefixes of one another, or neighbours. */
const key = fc
  .uint8Array({ maxLength: 4 })
  .map((bytes) => Buffer.from(bytes.map((byte) => [0, 1, 127, 128, 255][byte % 5]!)));
const value = fc.option(
  fc.oneof(
    { weight: 40, arbitrary: fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes)) },
    // Longer values are read in another way.
    { weight: 2, arbitrary: fc.integer({ min: 990, max: 1_000 }).map((length) => Buffer.alloc(length, length)) },
    { weight: 1, arbitrary: fc.integer({ min: 4_090, max: 4_100 }).map((length) => Buffer.alloc(length, 32)) },
  ),
);
const runs = fc.array(fc.array(fc.record({ key, value }), { maxLength: 30 }), { minLength: 1, maxLength: 5 });
const query = fc.record({
  start: key,
  end: fc.option(key, { nil: undefined }),
  limit: fc.nat(24),
  reverse: fc.boolean(),
});

interface Query {
  readonly start: Buffer;
  readonly end: Buffer | undefined;
  readonly limit: number;
  readonly reverse: boolean;
}

/** The range as the contract words it, on a map from key in hex to value. */
function modelRange(model: ReadonlyMap<string, Buffer>, { start, end, limit, reverse }: Query) {
  const entries = [...model].map(([hex, found]) => ({ key: Buffer.from(hex, "hex"), value: found }));
  const inside = entries.filter(
    (entry) => entry.key.compare(start) >= 0 && (end === undefined || entry.key.compare(end) < 0),
  );
  inside.sort((a, b) => (reverse ? b.key.compare(a.key) : a.key.compare(b.key)));
  return inside.slice(0, limit);
}

function encodedEntry({ key, value }: { key: Buffer; value: Buffer }): Buffer[] {
  const lengths = Buffer.alloc(8);
  lengths.writeUInt32BE(key.length);
  lengths.writeUInt32BE(value.length, 4);
  return [lengths, key, value];
}

test("Reads answer as a sorted map would, after any changes", async () => {
  const connection = openDerivedWriter(getStateDbPath(dir), STATE_FORMAT, CHAIN_ID);
  const tables = new StateTables(connection);
  const reader = StateReader.open(dir);
  const property = fc.property(runs, fc.array(query, { minLength: 5, maxLength: 10 }), (batches, queries) => {
    connection.exec("DELETE FROM state");
    const model = new Map<string, Buffer>();
    for (const [height, changes] of batches.entries()) {
      const write = { height, id: blockId(height), changes, blocks: [] };
      connection.transaction(() => tables.write(unpackDerivedWrite(packDerivedWrite(write, []))))();
      for (const change of changes) {
        if (change.value === null) model.delete(change.key.toString("hex"));
        else model.set(change.key.toString("hex"), change.value);
      }
    }
    const entries = modelRange(model, { start: Buffer.alloc(0), end: undefined, limit: 1_000, reverse: false });
    expect(Buffer.concat([...reader.readEncodedEntries()])).toEqual(Buffer.concat(entries.flatMap(encodedEntry)));
    for (const { start, end, limit, reverse } of queries) {
      expect(reader.get(start)).toEqual(model.get(start.toString("hex")));
      expect(reader.range(start, end, limit, reverse)).toEqual(modelRange(model, { start, end, limit, reverse }));
    }
  });
  await fc.assert(property, { numRuns: 200 });
  reader.close();
  connection.close();
});

test("A snapshot reads the large values a few at a time", () => {
  const connection = openDerivedWriter(getStateDbPath(dir), STATE_FORMAT, CHAIN_ID);
  const put = createEntryWriter(connection);
  for (let i = 0; i < 12; i++) put(Buffer.of(i), Buffer.alloc(3 * 1024 * 1024, i));
  const reader = StateReader.open(dir);
  const runs = [...reader.readEncodedEntries()].map(({ length }) => length);
  expect(Math.max(...runs)).toBeLessThan(8 * 1024 * 1024);
  expect(runs.reduce((sum, each) => sum + each, 0)).toBe(12 * (8 + 1 + 3 * 1024 * 1024));
  reader.close();
  connection.close();
});

test("new keys are inserted many at a time, and existing keys among them get their values", () => {
  const connection = openDerivedWriter(getStateDbPath(dir), STATE_FORMAT, CHAIN_ID);
  const tables = new StateTables(connection);
  const run = vi.spyOn(Object.getPrototypeOf(connection.prepare("SELECT 1")) as { run(): unknown }, "run");
  const countCalls = connection.transaction((height: number, step: number) => {
    const changes = Array.from({ length: 1_600 / step }, (_, i) => ({ key: `k${i * step}`, value: Buffer.of(height) }));
    run.mockClear();
    tables.write(unpackDerivedWrite(packDerivedWrite({ height, id: blockId(height), changes, blocks: [] }, [])));
    return run.mock.calls.length;
  });
  expect(countCalls(1, 2)).toBeLessThan(60);
  expect(countCalls(2, 1)).toBeLessThan(1_610);
  expect(connection.prepare("SELECT count(*) FROM state WHERE value = x'02'").pluck().get()).toBe(1_600);
  run.mockRestore();
  connection.close();
});
