import { randomBytes } from "node:crypto";
import { join } from "node:path";
import Database from "better-sqlite3";
import { expect, test } from "vitest";
import { SNAPSHOT_PART_BYTES } from "../../chain/snapshot.ts";
import { makeSnapshot } from "../../src/snapshot/makeSnapshot.ts";
import { freeBytes } from "../../src/system/freeBytes.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { chainOf, fillNode } from "../node/filledNode.ts";
import { TreeRowStream } from "../../chain/state/tree/treeStore.ts";
import { collectGarbage } from "../fixtures/garbage.ts";

test("A snapshot of 24 parts holds the buffers of only a few at a time", async () => {
  const dir = join(scratchDirectory(), "node");
  await fillNode(dir, 1);
  const database = new Database(join(dir, "state.db"));
  const insert = database.prepare("INSERT INTO state VALUES (?, ?)");
  const values = randomBytes(24 * SNAPSHOT_PART_BYTES);
  database.transaction(() => {
    for (let at = 0; at < values.length; at += 256)
      insert.run(Buffer.from(`x${1e9 + at}`), values.subarray(at, at + 256));
  })();
  database.close();

  // A garbage collection can lower the figure at any time, so the growth counts from the lowest one so far.
  let [least, growth] = [Number.POSITIVE_INFINITY, 0];
  const root = makeSnapshot({ ...chainOf(dir), height: 1, file: join(dir, "made") }, undefined, () => {
    const { arrayBuffers } = process.memoryUsage();
    least = Math.min(least, arrayBuffers);
    growth = Math.max(growth, arrayBuffers - least);
    return true;
  });
  expect(root.parts).toBeGreaterThanOrEqual(24);
  expect(growth).toBeLessThan(4 * SNAPSHOT_PART_BYTES);
});

test("Freeing a small buffer leaves its neighbours in Node's pool intact", () => {
  const [before, freed, after] = ["a", "b", "c"].map((text) => Buffer.from(text));
  freeBytes(freed);
  expect(before.toString() + after.toString()).toBe("ac");
});

test("The memory for checking a state does not grow with its entries", async () => {
  const tree = new TreeRowStream(() => undefined);
  let count = 0;
  const addParts = async (parts: number): Promise<number> => {
    const makeEntry = () => ({ key: Buffer.from(String(1e9 + count++)), value: Buffer.of(1) });
    for (let part = 0; part < parts; part++) tree.add(Array.from({ length: 1_000 }, makeEntry));
    await collectGarbage();
    return process.memoryUsage().heapUsed;
  };
  const before = await addParts(20);
  expect(((await addParts(200)) - before) / 200_000).toBeLessThan(3);
});
