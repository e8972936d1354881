import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, it } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import type { Ledger } from "../../../chain/ledger.ts";
import { State } from "../../../chain/state/state.ts";
import { growTree } from "../../../chain/state/stateRoot.ts";
import { keepTree, keptTree } from "../../../src/node/disk/treeFile.ts";
import { MemoryState } from "../../fixtures/memoryLedger.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const dir = scratchDirectory();
afterEach(() => rmSync(join(dir, "state.tree"), { force: true }));

/** A ledger whose state has 1,000 entries after block 7. */
function makeLedger(): { readonly ledger: Ledger; readonly state: State } {
  const base = new MemoryState();
  base.apply(Array.from({ length: 1_000 }, (_, i) => ({ key: `k${i}`, value: utf8("1") })));
  const state = new State(base, 7);
  while (!growTree(state));
  const provableState = (height: number) => (height === 7 ? { tree: state.tree } : undefined);
  return { ledger: { provableState } as unknown as Ledger, state };
}

it("The tree that a node keeps when it stops is there at the next start", () => {
  const { ledger, state } = makeLedger();
  keepTree(dir, ledger, 7, 1_000);
  expect(keptTree(dir)).toEqual(Buffer.from(state.tree.pack()));
});

it("A small tree is not kept, nor one of another height", () => {
  const { ledger } = makeLedger();
  keepTree(dir, ledger, 7, 1_002);
  keepTree(dir, ledger, 6, 1);
  expect(keptTree(dir)).toBeUndefined();
});

it("A damaged file is ignored", () => {
  keepTree(dir, makeLedger().ledger, 7, 1);
  const file = join(dir, "state.tree");
  const bytes = readFileSync(file);
  bytes[1_000] = (bytes[1_000] as number) ^ 1;
  writeFileSync(file, bytes);
  expect(keptTree(dir)).toBeUndefined();
  writeFileSync(file, bytes.subarray(0, 40));
  expect(keptTree(dir)).toBeUndefined();
});
