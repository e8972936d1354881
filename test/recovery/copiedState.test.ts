/** A copy of a chain that takes over a restored state.db gets the entries and the tree of a newly built one. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { State } from "../../chain/state/state.ts";
import { TreeRowStream, type WriteTreeRows } from "../../chain/state/tree/treeStore.ts";
import { changeTemporaryState, takeOverTemporaryState } from "../../src/recovery/copiedState.ts";
import { StateDbBuilder } from "../../src/snapshot/buildDatabases.ts";
import { getStateDbPath, StateReader, toCoreStateReader } from "../../src/storage/derived/stateDatabase.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const [REAL, COPY, BLOCK] = ["aa".repeat(32), "bb".repeat(32), "cc".repeat(32)];

const toEntries = (values: Record<string, string>) =>
  Object.keys(values)
    .sort()
    .map((key) => ({ key: Buffer.from(key), value: Buffer.from(values[key]) }));

function hashTree(values: Record<string, string>, write?: WriteTreeRows): string | undefined {
  const tree = new TreeRowStream(write);
  tree.add(toEntries(values));
  return tree.end();
}

function open(dir: string, chainId: string): StateReader {
  const reader = StateReader.open(dir, chainId);
  onTestFinished(() => reader.close());
  return reader;
}

test.each([
  ["a stored tree", 3_000, true],
  ["too few entries for a stored tree", 10, false],
])("A state with %s is taken over at block 0, with its changes", (_, count, hasTree) => {
  const [dir, base] = ["restored", "base"].map((name) => join(scratchDirectory(), name));
  for (const each of [dir, base]) mkdirSync(each);
  const rows = Object.fromEntries(Array.from({ length: count }, (_, at) => [`row${at}`, `${at}`]));
  const builder = new StateDbBuilder(getStateDbPath(dir), REAL);
  builder.insertEntries(toEntries({ "": "producers", ...rows }));
  const stateHash = hashTree({ "": "producers", ...rows }, (each) => builder.insertTreeRows(each));
  builder.insertReceipts(7, Buffer.from("receipts"));
  builder.finishAt({ height: 7, id: REAL });

  const chain = { dir, genesis: { chainId: REAL }, state: open(dir, REAL), height: 7, id: REAL, stateHash };
  chain.state.beginRead();
  const changed = { key: "new", row5: "changed" };
  const changes = Object.entries(changed).map(([key, value]) => ({ key, value: Buffer.from(value) }));
  changeTemporaryState(chain, changes, Buffer.from("outcomes"));
  expect(String(chain.state.get(Buffer.alloc(0)))).toBe("outcomes");
  takeOverTemporaryState(chain, base, COPY, BLOCK);

  const copy = open(base, COPY);
  expect([copy.readAppliedBlock(), copy.readReceipts(7)]).toEqual([{ height: 0, id: BLOCK }, undefined]);
  expect(copy.range(Buffer.alloc(0), undefined, 9_999)).toEqual(toEntries({ ...rows, ...changed }));
  const state = new State(toCoreStateReader(copy), 0);
  state.openInitialTree();
  expect(state.tree.isComplete && state.tree.stateHash).toBe(hasTree && hashTree({ ...rows, ...changed }));
});
