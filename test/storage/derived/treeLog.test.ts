import { statSync } from "node:fs";
import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import type { TreeRow } from "../../../chain/state/tree/treeStore.ts";
import { openWriter } from "../../../src/storage/connection.ts";
import { packTreeRows, unpackDerivedWrite } from "../../../src/storage/derived/derivedWritePacking.ts";
import { STATE_FORMAT, getStateDbPath } from "../../../src/storage/derived/stateDatabase.ts";
import { createTreeLogReader, createTreeLogWriter } from "../../../src/storage/derived/treeLog.ts";
import { applyStateTreeRows } from "../../../tools/sim/world/disk.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const makeRows = (count: number, version: number, findId = (index: number) => index): TreeRow[] =>
  Array.from({ length: count }, (_, index) => ({ id: findId(index), content: String(version).padEnd(170) }));

function openTree() {
  const connection = openWriter(getStateDbPath(scratchDirectory()), STATE_FORMAT.writer);
  onTestFinished(() => void connection.close());
  const writePacked = createTreeLogWriter(connection);
  const write = connection.transaction((rows: TreeRow[]) =>
    writePacked(unpackDerivedWrite(packTreeRows(0, rows)).tree),
  );
  return { connection, write, read: createTreeLogReader(connection) };
}

test("A start finds the newest version of each row, in the log or in the table", async () => {
  const { write, read } = openTree();
  const model = new Map<number, string>();
  const ids = [0, -2, -1, 1, 2, 3];
  const row = fc.record({ id: fc.constantFrom(...ids), content: fc.option(fc.string({ minLength: 40 })) });
  const property = fc.property(fc.array(row, { minLength: 1, maxLength: 5 }), (rows) => {
    write(rows);
    applyStateTreeRows(model, rows);
    expect(ids.map(read)).toEqual(ids.map((id) => model.get(id)));
  });
  await fc.assert(property, { numRuns: 500 });
});

test("A scattered row costs less than a quarter of a page, and the log stays bounded", () => {
  const { connection, write } = openTree();
  write(makeRows(5_000, 0));
  connection.pragma("wal_checkpoint(TRUNCATE)");
  for (let flush = 1; flush <= 300; flush++) write(makeRows(50, flush, (index) => (100 * index + flush) % 5_000));
  expect(statSync(`${connection.name}-wal`).size / (300 * 50)).toBeLessThan(1_024);
  expect(connection.prepare("SELECT total(length(content)) FROM tree_log").pluck().get()).toBeLessThan(2e6);
});

test("A damaged record of the log is skipped", () => {
  const { connection, write, read } = openTree();
  write(makeRows(100, 1));
  write(makeRows(2, 2));
  connection.exec("UPDATE tree_log SET content = substr(content, 2)");
  write(makeRows(1, 3));
  expect([0, 1].map((id) => Number(read(id)))).toEqual([3, 1]);
});

test("Damage of the log never brings back a row of a replaced tree", () => {
  const { connection, write, read } = openTree();
  write([{ id: -1, content: "old key" }, ...makeRows(100, 1)]);
  write([{ id: 0, content: null }, { id: -1, content: "new key" }, ...makeRows(100, 2)]);
  connection.exec("UPDATE tree_log SET crc = crc + 1");
  write(makeRows(2, 3));
  expect(read(-1)).toBe("new key");
});
