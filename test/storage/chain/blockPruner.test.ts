/** Answers of a node that has deleted the older half of its blocks. */
import Database from "better-sqlite3";
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { toHex } from "../../../base/bytes.ts";
import { openChainSource } from "../../../src/cli/inspect/openChainSource.ts";
import { verifyNode } from "../../inspect/verifyNode.ts";
import type { RunningNode } from "../../../src/node/apiTypes.ts";
import { computeRowChecksum } from "../../../src/storage/chain/chainChecksum.ts";
import { ChainReader } from "../../../src/storage/chain/chainReader.ts";
import type { StoredDeletedIds } from "../../../src/storage/types.ts";
import { decodeStoredBlock } from "../../../src/storage/chain/storedBlocks.ts";
import { deleteBlocks } from "../../fixtures/deleteBlocks.ts";
import { fillNode, startIn } from "../../node/filledNode.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const BLOCKS = 240;
/** Nodes keep the blocks of the last minute, which are half a second apart. */
const FIRST = 119;
const dir = join(scratchDirectory(), "node");
let node: RunningNode;
let ids: Record<"deleted" | "kept", string>;

beforeAll(async () => {
  await fillNode(dir, BLOCKS, { "p2p.listen": "127.0.0.1:0" });
  const chain = ChainReader.open(dir);
  const idAt = (height: number) =>
    toHex(decodeStoredBlock(chain.file, chain.readBlockAt(height)!).transactionIds.subarray(0, 32));
  ids = { deleted: idAt(5), kept: idAt(200) };
  chain.close();
  cpSync(dir, join(dir, "..", "other"), { recursive: true });
  deleteBlocks(dir, FIRST);
  cpSync(dir, join(dir, "..", "damaged"), { recursive: true });
  node = await startIn(dir);
});
afterAll(() => node.stop());

it("a node tells its first block, and proves the blocks that it has", async () => {
  expect([node.api.status().firstHeight, node.api.firstHeight()]).toEqual([FIRST, FIRST]);
  expect([node.api.block("118"), node.api.blocks(118, 5)]).toEqual([undefined, []]);
  expect(await node.api.blockProof(node.api.block("119") as never)).toMatchObject({ proof: { height: 119 } });
  expect(await verifyNode(dir)).toMatchObject({ ok: true });
});

it("cairn inspect names the first block, and says so when an older one is asked for", async () => {
  using source = openChainSource(dir);
  const gone = (height: number) => `block ${height} is not kept here any more; the first is ${FIRST}. Ask another node`;
  await expect(source.findBlock("5")).rejects.toThrow(gone(5));
  await expect(source.listBlocks(1, 5).next()).rejects.toThrow(gone(1));
  await expect(source.exportBlocks(0, 5).next()).rejects.toThrow(gone(0));
  expect([await source.getFirstHeight(), await source.findBlock("9999")]).toEqual([FIRST, undefined]);
  expect(await source.findBlock("0")).toMatchObject({ height: 0 });
});

it("a transaction of a deleted block may be in the chain, and one that never came is provably absent", async () => {
  expect(await node.api.transaction(ids.kept)).toMatchObject({ status: "irreversible", place: { height: 200 } });
  expect(await node.api.transaction(ids.deleted)).toEqual({ status: "unknown", keptFrom: FIRST });
  // The lone producer adds a block when it has elected itself.
  const { height } = node.api.status().irreversible;
  expect(await node.api.transaction("ab".repeat(32))).toMatchObject({ absentThrough: { height } });
});

it("a node without the first blocks tells which transactions are absent, also after it has deleted more", async () => {
  const other = join(dir, "..", "other");
  const first = 50;
  deleteBlocks(other, first);
  rmSync(join(other, "index.db"));
  const joined = await startIn(other); // its index begins where its blocks do, as after a snapshot
  const readTime = ({ api }: RunningNode, height: number) => api.blocks(height, 1)[0]!.block.header.time;
  const from = readTime(joined, first) + joined.api.genesis.limits.expiryAheadMs;
  // The lone producer adds a block after each start, which moves the end of the range.
  const expectAbsence = async (running: RunningNode): Promise<void> => {
    const { height } = running.api.status().irreversible;
    expect(height).toBeGreaterThan(BLOCKS);
    const absentIfExpired = { from, to: readTime(running, height) };
    expect(await running.api.transaction("ab".repeat(32))).toEqual({ status: "unknown", absentIfExpired });
  };
  await vi.waitFor(() => expectAbsence(joined), 60_000);
  await joined.stop();
  deleteBlocks(other, FIRST);
  const later = await startIn(other);
  await vi.waitFor(() => expectAbsence(later), 60_000);
  await later.stop();
});

it("the summary of deleted blocks is verified", async () => {
  const damaged = join(dir, "..", "damaged");
  const database = new Database(join(damaged, "chain.db"));
  const { height, frontier, path } = database.prepare("SELECT * FROM deleted").get() as StoredDeletedIds;
  const changed = Buffer.from(frontier);
  changed[changed.length - 1]! ^= 1;
  database.prepare("UPDATE deleted SET frontier = ?, crc = ?").run(changed, computeRowChecksum(height, changed, path));
  database.close();
  const report = await verifyNode(damaged);
  expect(report).toMatchObject({ ok: false, fault: { kind: "history root", height: FIRST } });
});
