import { expect, test } from "vitest";
import type { BlockNode } from "../../../chain/forkDatabase.ts";
import { LostBlocks } from "../../../src/node/reads/nodeReads.ts";

function child(parent: BlockNode | undefined, id: string): BlockNode {
  const height = (parent?.height ?? -1) + 1;
  const header = { parent: parent?.id ?? "", producer: "p", time: height };
  const node = { id, height, view: 1, parent, children: new Set(), block: { header, transactions: { count: 2 } } };
  parent?.children.add(node as never);
  return node as never;
}

test("a branch is listed once when the other one is irreversible, its newest block first", () => {
  const root = child(undefined, "root");
  const lost = new LostBlocks(0);
  const first = child(root, "a1");
  child(child(child(root, "b1"), "b2"), "b3");
  const second = child(first, "a2");
  child(second, "c3");
  lost.irreversible(second);
  expect(lost.all.map(({ id }) => id)).toEqual(["b3", "b2", "b1"]);
  expect(lost.all[2]).toEqual({
    height: 1,
    id: "b1",
    parent: "root",
    view: 1,
    producer: "p",
    time: 1,
    transactions: 2,
  });
  lost.irreversible(child(second, "a3"));
  expect(lost.all.map(({ id }) => id)).toEqual(["c3", "b3", "b2", "b1"]);
});

test("the last hundred lost blocks are kept", () => {
  const lost = new LostBlocks(0);
  let node = child(undefined, "root");
  for (let i = 1; i <= 150; i++) {
    child(node, `lost ${i}`);
    node = child(node, `won ${i}`);
    lost.irreversible(node);
  }
  expect([lost.all.length, lost.all[0]?.id, lost.all.at(-1)?.id]).toEqual([100, "lost 150", "lost 51"]);
});
