import { mkdtempSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { LOST_BLOCKS_FILE, LOST_FILE_MAX_BYTES, DiscardedBlockLog } from "../../../src/node/reads/discardedBlockLog.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const scratch = scratchDirectory();
const idOf = (name: string): string => sha256Hex(utf8(name));
const CHAIN = idOf("chain");

/** @param count number of transactions, each of 200 bytes */
function child(parent: BlockNode | undefined, name: string, more: Partial<BlockNode> = {}, count = 2): BlockNode {
  const height = (parent?.height ?? -1) + 1;
  const header = { parent: parent?.id ?? CHAIN, producer: idOf("producer"), time: height };
  const offsets = Uint32Array.from({ length: 2 * count }, (_, at) => 200 * (at % 2));
  const transactions = { count, offsets, buffer: new Uint8Array(200) };
  const block = { header, transactions, transactionIds: new Uint8Array(32 * count) };
  const node = { id: idOf(name), height, view: 1, parent, children: new Set(), block, ...more };
  parent?.children.add(node as never);
  return node as never;
}

function open(dir = mkdtempSync(join(scratch, "node-"))) {
  const warnings: string[] = [];
  return { dir, warnings, lost: new DiscardedBlockLog(dir, CHAIN, 0, (message) => warnings.push(message)) };
}

test("A branch is listed once when the other one is irreversible, its newest block first", async () => {
  const root = child(undefined, "root");
  const { lost, dir } = open();
  const first = child(root, "a1");
  child(child(child(root, "b1"), "b2"), "b3");
  const second = child(first, "a2");
  child(second, "c3");
  lost.onIrreversible(second);
  lost.onIrreversible(child(second, "a3"));
  await lost.written;
  // A node that was killed hears of the same irreversible blocks again.
  const { lost: restarted } = open(dir);
  expect(restarted.all).toEqual(lost.all);
  expect(lost.all.map(({ block }) => block.id)).toEqual(["c3", "b3", "b2", "b1"].map(idOf));
  restarted.onIrreversible(second);
  expect(restarted.all).toHaveLength(4);
  await restarted.written;
});

test.each([
  ["laterView", { view: 1 }],
  ["sameView", { view: 2 }],
  ["earlierView", { view: 3 }],
  ["rejected", { invalid: { code: "OPERATOR_REJECTED", detail: "" } }],
  ["refused", { invalid: { code: "GIVEN_UP", detail: "" } }],
  ["invalid", { invalid: { code: "EXECUTION_DIFFERS", detail: "" } }],
])("All blocks of a branch have the reason of its first block: %s", async (reason, first) => {
  const root = child(undefined, "root");
  const { lost } = open();
  child(child(root, "b1", first), "b2", { view: 9 });
  lost.onIrreversible(child(root, "a1", { view: 2 }));
  const why = { block: { reason, winner: { id: idOf("a1") } } };
  expect(lost.all).toMatchObject([why, why]);
  await lost.written;
});

test.each([
  [150, 2],
  [20, 1_500],
])("The file keeps the newest blocks within its bounds: %i blocks of %i transactions", async (blocks, count) => {
  const { lost, dir } = open();
  let node = child(undefined, "root");
  for (let i = 1; i <= blocks; i++) {
    child(node, `lost ${i}`, {}, count);
    node = child(node, `won ${i}`);
  }
  lost.onIrreversible(node);
  await lost.written;
  const { all } = open(dir).lost;
  expect(all[0]).toMatchObject({ block: { height: blocks }, transactions: { length: Math.min(count, 1_000) } });
  expect(all.length).toBeLessThanOrEqual(Math.min(100, blocks - 1));
  expect(statSync(join(dir, LOST_BLOCKS_FILE)).size).toBeLessThanOrEqual(LOST_FILE_MAX_BYTES);
});

test("A damaged file is reported, and does not stop the node", () => {
  const { dir } = open();
  writeFileSync(join(dir, LOST_BLOCKS_FILE), '{"blocks":[1]}');
  const { lost, warnings } = open(dir);
  expect([lost.all, warnings]).toEqual([[], [expect.stringContaining("is damaged")]]);
});
