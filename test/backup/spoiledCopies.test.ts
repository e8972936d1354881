/** Directories and backups of release 0.3.0 may hold a block whose producer's signature is wrong, under a right checksum. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { expect, test, vi } from "vitest";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { flipBit } from "../fixtures/flip.ts";
import { makeChain, SMALL_CHAIN } from "../fixtures/makeChain.ts";
import { reserveAddress, reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { startIn } from "../node/filledNode.ts";

/** The folder `good` is a backup of a chain. `source` is its node, and `bad` a backup of that, after `spoil`. */
async function spoiledChain(heights: readonly number[], shape = {}) {
  const root = scratchDirectory();
  const cairn = (line: string) => answerOf(line.split(" "), root);
  await makeChain(join(root, "source"), { ...SMALL_CHAIN, reversible: 0, firstPort: await reservePorts(), ...shape });
  writeFileSync(join(root, "source", "config.toml"), "");
  await cairn("backup create source good");
  const database = new Database(join(root, "source", "chain.db"));
  for (const height of heights)
    flipBit(database, { table: "blocks", where: `height = ${height}`, column: "signature" }, true);
  const change = async (sql: string): Promise<void> => {
    database.exec(sql);
    database.close();
    expect((await cairn("backup create source bad")).status).toBe(0);
  };
  return { root, cairn, change };
}

test("A backup with spoiled copies restores, and the node replaces them by itself", { tags: ["release"] }, async () => {
  const { root, cairn, change } = await spoiledChain([5, 6, 1_050], { blocks: 1_100, transactionsPerBlock: 1 });
  await change("");
  expect(await cairn("backup verify bad")).toMatchObject({
    status: 0,
    err: expect.stringContaining("signature is wrong in 3 blocks, from height 5 on"),
  });
  const address = await reserveAddress();
  await cairn(`backup restore good peer --listen ${address}`);
  const restored = await cairn(`backup restore bad node --listen 127.0.0.1:0 --peer ${address} --json`);
  expect(JSON.parse(restored.out)).toMatchObject({ ok: true, spoiled: { blocks: 3, firstHeight: 5 } });
  const before = await cairn("inspect node verify");
  expect([before.status, before.out + before.err]).toEqual([
    1,
    expect.stringMatching(/height 5[^]*replaces such a copy/),
  ]);

  const nodes = [await startIn(join(root, "peer")), await startIn(join(root, "node"))];
  const chain = ChainReader.open(join(root, "node"));
  try {
    await vi.waitFor(() => expect(chain.readSignaturesVerifiedHeight()).toBe(1_100), 60_000);
  } finally {
    chain.close();
    for (const node of nodes) await node.stop();
  }
  expect((await cairn("inspect node verify")).status).toBe(0);
  await cairn("backup create node again");
  expect(JSON.parse((await cairn("backup verify again --json")).out)).not.toHaveProperty("spoiled");
});

test("A new chain continues from a backup with a spoiled copy", async () => {
  const { cairn, change } = await spoiledChain([19]);
  await change("");
  await cairn("backup restore bad old");
  const key = (await cairn("keys generate new.key")).out.trim();
  const lost = "--lost node0 --lost node1 --lost node2";
  const recovered = await cairn(`recover old ${lost} --producer ${key},node3,${await reserveAddress()} --confirm`);
  expect(recovered.status, recovered.err).toBe(0);
});

test("A spoiled copy that no certificate of the backup proves is refused", async () => {
  const { cairn, change } = await spoiledChain([19]);
  await change("DELETE FROM certificates WHERE height > 16");
  expect(await cairn("backup restore bad node")).toMatchObject({
    status: 1,
    err: expect.stringContaining("signature at height 19"),
  });
});
