import { expect, onTestFinished, test } from "vitest";
import { sha256 } from "../../../base/hash.ts";
import { openDerivedWriter } from "../../../src/storage/derived/derivedFile.ts";
import { packDerivedWrite, unpackDerivedWrite } from "../../../src/storage/derived/derivedWritePacking.ts";
import { getStateDbPath, STATE_FORMAT, StateReader, StateTables } from "../../../src/storage/derived/stateDatabase.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { blockId, CHAIN_ID } from "../fixtures.ts";

const KEYS = Array.from({ length: 400 }, (_, i) => Buffer.from(sha256(Buffer.from(String(i)))));

function openState(dir = scratchDirectory()) {
  const connection = openDerivedWriter(getStateDbPath(dir), STATE_FORMAT, CHAIN_ID);
  const tables = new StateTables(connection);
  const reader = StateReader.open(dir);
  onTestFinished(() => {
    reader.close();
    connection.close();
  });
  const writeAll = connection.transaction((value: Buffer | null) => {
    const changes = KEYS.map((key) => ({ key, value }));
    tables.write(unpackDerivedWrite(packDerivedWrite({ height: 1, id: blockId(1), changes, blocks: [] }, [])));
  });
  const ask = (sql: string) => connection.prepare(sql).pluck().get() as number;
  return { connection, reader, writeAll, ask, readFormat: () => ask("SELECT value FROM meta WHERE key = 'format'") };
}

test.each([200, 965, 966, 967, 1_100, 1_400, 2_050, 4_070, 5_200, 16_000])(
  "An entry with a value of %i bytes takes at most about twice its size",
  (bytes) => {
    const { writeAll, ask } = openState();
    const empty = ask("PRAGMA page_count");
    writeAll(Buffer.alloc(bytes));
    expect((4_096 * (ask("PRAGMA page_count") - empty)) / KEYS.length).toBeLessThan(2.1 * bytes);
  },
);

test("A long value leaves no row behind when it is replaced or deleted", () => {
  const { writeAll, ask, reader } = openState();
  for (const bytes of [2_000, 3_000, 10, 2_000, undefined, undefined, 2_000, 0]) {
    const value = bytes === undefined ? undefined : Buffer.alloc(bytes, "1");
    writeAll(value ?? null);
    expect(reader.get(KEYS[7]!)).toEqual(value);
    expect(ask("SELECT count(*) FROM long_values")).toBe((bytes ?? 0) >= 2_000 ? KEYS.length : 0);
  }
});

test("A new file has format 2", () => {
  expect(openState().readFormat()).toBe(2);
});

test.each([
  ["without the table of long values", "DROP TABLE long_values;"],
  ["with an empty table of long values", ""],
])("A file of format 1 %s is read as it is, and a writer raises it to format 2", (_, change) => {
  const dir = scratchDirectory();
  const [key, value] = [Buffer.from("old"), Buffer.alloc(2_000, "1")];
  const old = openDerivedWriter(getStateDbPath(dir), STATE_FORMAT, CHAIN_ID);
  old.exec(`${change} UPDATE meta SET value = 1 WHERE key = 'format'`);
  old.prepare("INSERT INTO state VALUES (?, ?)").run(key, value);
  old.close();
  const before = StateReader.open(dir);
  expect(before.get(key)).toEqual(value);
  before.close();

  const { writeAll, readFormat, reader, ask } = openState(dir);
  writeAll(value);
  expect([readFormat(), ask("SELECT count(*) FROM long_values")]).toEqual([2, KEYS.length]);
  expect([reader.get(key), reader.get(KEYS[0]!)]).toEqual([value, value]);
});

test("A lost long value is damage, and no absent entry", () => {
  const { connection, writeAll, reader } = openState();
  writeAll(Buffer.alloc(2_000));
  connection.exec("DELETE FROM long_values WHERE id = 1");
  const key = KEYS[0]!;
  for (const read of [
    () => reader.get(key),
    () => reader.range(key, undefined, 20),
    () => reader.readRangeAsString(key, 20),
    () => [...reader.readEncodedEntries()],
  ])
    expect(read).toThrow(/state.db is damaged.*a long value is missing/);
});
