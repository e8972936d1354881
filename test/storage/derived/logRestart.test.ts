import { statSync } from "node:fs";
import { expect, test, vi } from "vitest";
import { restartLongLog } from "../../../src/storage/connection.ts";
import { openDerivedWriter } from "../../../src/storage/derived/derivedFile.ts";
import { getStateDbPath, STATE_FORMAT, StateReader } from "../../../src/storage/derived/stateDatabase.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { blockId, CHAIN_ID, openDerived } from "../fixtures.ts";

const MIB = 2 ** 20;

test("The log of state.db begins anew although every checkpoint after a commit meets a reader", async () => {
  const dir = scratchDirectory();
  const { store } = await openDerived(dir);
  const reader = StateReader.open(dir);
  let height = 0;
  const write = async (bytes: number): Promise<void> => {
    const changes = [{ key: "k", value: Buffer.alloc(bytes, ++height) }];
    store.apply({ height, id: blockId(height), changes, blocks: [] });
    await store.flushIndex(); // The answer follows the commit and its checkpoint.
  };
  try {
    for (let turn = 0; turn < 12; turn++) {
      reader.beginRead();
      await write(10 * MIB);
      reader.endRead();
      await write(1);
      expect(statSync(`${reader.file}-wal`).size).toBeLessThan(100 * MIB);
    }
  } finally {
    reader.close();
    await store.close();
  }
});

test("A writer waits for a reader of the newest commit, but not again while that reader stays", () => {
  const dir = scratchDirectory();
  const connection = openDerivedWriter(getStateDbPath(dir), STATE_FORMAT, CHAIN_ID);
  const reader = StateReader.open(dir);
  const pragma = vi.spyOn(connection, "pragma");
  const waits = (): boolean => {
    pragma.mockClear();
    restartLongLog(connection, 1);
    connection.exec("UPDATE meta SET value = value + 1 WHERE key = 'syncs'");
    return pragma.mock.calls.some(([sql]) => sql.includes("RESTART"));
  };
  reader.beginRead();
  expect([waits(), waits(), waits()]).toEqual([true, false, false]);
  reader.close();
  connection.close();
});
