import { expect, test } from "vitest";
import { listDifferences, type StoppedNode, TransactionIds } from "../../tools/network/compareStoppedNodes.ts";

function stopped(
  name: string,
  blockIds: readonly string[],
  transactions: readonly string[] = ["t"],
  state = { height: blockIds.length, digest: `d${blockIds.length}` },
): StoppedNode {
  return { name, blockIds, transactions: { size: transactions.length }, state };
}

test("equal nodes do not differ", () => {
  expect(listDifferences([stopped("a", ["1", "2"]), stopped("b", ["1", "2"])])).toEqual([]);
});

test("a chain may end earlier than another by blocks without transactions", () => {
  expect(listDifferences([stopped("a", ["1", "2"]), stopped("b", ["1", "2", "3"]), stopped("c", ["1"])])).toEqual([]);
});

test("a chain that ends before a transaction that another one has committed is named", () => {
  const faults = listDifferences([stopped("a", ["1"], ["t"]), stopped("b", ["1", "2"], ["t", "u"])]);
  expect(faults).toEqual(["a: ends at block 1 with 1 transactions, 2 committed"]);
});

test("chains that part are named, whichever is longer", () => {
  const longer = stopped("a", ["1", "2", "3"]);
  const other = stopped("b", ["1", "x"]);
  expect(listDifferences([longer, other])).toEqual(["b: parts from a at block 2"]);
  expect(listDifferences([other, longer])).toEqual(["b: parts from a at block 2"]);
});

test("states of one block that differ are named, and a state that is not of its chain's end", () => {
  const one = stopped("a", ["1"]);
  expect(listDifferences([one, stopped("b", ["1"], ["t"], { height: 1, digest: "x" })])).toEqual([
    "b: another state at block 1 than a",
  ]);
  expect(listDifferences([one, stopped("b", ["1"], ["t"], { height: 0, digest: "d0" })])).toEqual([
    "b: state of block 0, chain of 1",
  ]);
});

test("ids of transactions are counted once, and found by their text", () => {
  const ids = ["11", "22", "33", "22", "22"].map((pair) => Buffer.from(pair.repeat(32), "hex"));
  const transactions = new TransactionIds([Buffer.concat(ids.slice(0, 2)), Buffer.concat(ids.slice(2))]);
  expect([transactions.size, transactions.repeated]).toEqual([3, 1]);
  expect(["11", "22", "33", "44", "00"].filter((pair) => transactions.has(pair.repeat(32)))).toEqual([
    "11",
    "22",
    "33",
  ]);
});
