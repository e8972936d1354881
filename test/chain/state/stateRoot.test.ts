import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { type BlockUndo, computeNextStateHash, State } from "../../../chain/state/state.ts";
import { LeafCache } from "../../../chain/state/tree/leafCache.ts";
import { buildTreeForTimeSlice, StateRootBuilder, TREE_RULES } from "../../../chain/state/stateRoot.ts";
import { MemoryState } from "../../fixtures/memoryLedger.ts";
import { cases } from "../../fixtures/cases.ts";
import { rangeOf } from "../../fixtures/naiveChain.ts";
import { naiveStateHash } from "../../fixtures/naiveTree.ts";

const PARENT = "ab".repeat(32);
type Writes = Readonly<Record<string, string | null>>;

/** Executes a block. @returns its state hash, what undoes it, and the number of steps before its transactions */
function execute(state: State, height: number, writes: Writes, rules = TREE_RULES) {
  state.beginBlock(height);
  const root = new StateRootBuilder(state, rules);
  let steps = 1;
  while (!root.advanceTreeBuild()) steps++;
  for (const [key, value] of Object.entries(writes)) {
    if (value === null) state.delete(key);
    else state.put(key, utf8(value));
  }
  state.commitTransaction();
  return { steps, ...root.end(PARENT) };
}

/** Hash of all that a state has, by the book. */
function hashOf(state: State): string {
  const entries = state.range("", undefined, Number.POSITIVE_INFINITY);
  return naiveStateHash(new Map(entries.map(({ key, value }) => [key, value])));
}

function filled(count: number): State {
  const base = new MemoryState();
  base.apply(Array.from({ length: count }, (_, i) => ({ key: `k${i}`, value: utf8(`${i}`) })));
  return new State(base, 0);
}

describe("the state hash from version 3 of the rules on", () => {
  it("The first block reads the state in steps, and its hash covers all entries", () => {
    const state = filled(1_000);
    const first = execute(state, 1, { k5: "new", k6: null, x: "y" });
    expect(first.steps).toBeGreaterThan(3);
    expect(first.stateHash).toBe(hashOf(state));
    const second = execute(state, 2, { k7: "new" });
    expect([second.steps, second.stateHash]).toEqual([1, hashOf(state)]);
  });

  it("By earlier rules the hash is a chain of digests, and nothing is read for a tree", () => {
    const state = filled(3);
    const { stateHash } = execute(state, 1, { a: "b" }, TREE_RULES - 1);
    const digest = filled(3);
    digest.beginBlock(1);
    digest.put("a", utf8("b"));
    digest.commitTransaction();
    expect(stateHash).toBe(computeNextStateHash(PARENT, digest.blockDigest));
    expect(state.tree.size).toBe(1);
  });

  it("The tree takes in few entries at a time if their values are long", () => {
    const base = new MemoryState();
    base.apply(Array.from({ length: 100 }, (_, i) => ({ key: `k${i}`, value: new Uint8Array(256 * 1024) })));
    const read: number[] = [];
    const range: State["range"] = (...bounds) => {
      const entries = base.range(...bounds);
      read.push(entries.length);
      return entries;
    };
    const state = new State({ get: (key) => base.get(key), range }, 0);
    while (!buildTreeForTimeSlice(state));
    expect(Math.max(...read.slice(1))).toBeLessThanOrEqual(4);
    expect(state.tree.stateHash).toBe(hashOf(state));
  });

  it("A tree that grows under earlier rules is there when these begin", () => {
    const state = filled(1_000);
    for (let height = 1; !buildTreeForTimeSlice(state); height++)
      execute(state, height, { [`k${height}`]: null }, TREE_RULES - 1);
    expect(execute(state, 9, { a: "b" })).toMatchObject({ steps: 1, stateHash: hashOf(state) });
  });

  it("A fork switch takes the earlier tree again, also to a branch with earlier rules", () => {
    const state = filled(300);
    const undos: BlockUndo[] = [execute(state, 1, { a: "1" }).undo];
    const before = state.tree.stateHash;
    undos.push(execute(state, 2, { a: "2", k1: null }).undo);
    expect(state.getPastTree(undos.slice(1)).stateHash).toBe(before);
    state.undoBlock(undos.pop() as BlockUndo);
    expect([state.tree.stateHash, hashOf(state)]).toEqual([before, before]);
    expect(execute(state, 2, { a: "3" }).stateHash).toBe(hashOf(state));

    const old = execute(state, 3, { a: "4" }, TREE_RULES - 1);
    const next = execute(state, 4, { b: "5" });
    expect(next.stateHash).toBe(hashOf(state));
    state.undoBlock(next.undo);
    state.undoBlock(old.undo);
    expect(state.tree.stateHash).toBe(hashOf(state));
  });

  it("A block goes on reading the state where an aborted one ended", () => {
    const state = filled(1_000);
    state.beginBlock(1);
    const root = new StateRootBuilder(state, TREE_RULES);
    expect([root.advanceTreeBuild(), root.advanceTreeBuild(), root.advanceTreeBuild()]).toEqual([false, false, false]);
    state.abortBlock();
    const { steps } = execute(filled(1_000), 1, {});
    expect(execute(state, 1, { a: "b" })).toMatchObject({ steps: steps - 3, stateHash: hashOf(state) });
  });

  it("The entries of a leaf that a block has emptied are back when the block is undone", () => {
    const state = filled(40);
    execute(state, 1, { "\xf0a": "alone" });
    state.undoBlock(execute(state, 2, { "\xf0a": null }).undo);
    expect(execute(state, 2, { "\xf0b": "next" }).stateHash).toBe(hashOf(state));

    const flushed = new MemoryState();
    flushed.apply(state.range("", undefined, 100));
    const again = new State(flushed, 2);
    again.undoBlock(execute(again, 3, { "\xf0a": null, "\xf0b": null }).undo);
    expect([again.get("\xf0a"), again.range("\xf0a", "\xf0c", 9).length]).toEqual([utf8("alone"), 2]);
  });

  it("A block is undone completely, even if leaves were dropped while it was executed", () => {
    const base = new MemoryState();
    base.apply(Array.from({ length: 200 }, (_, i) => ({ key: `k${i}`, value: utf8(`${i}`) })));
    const leaves = new LeafCache(200_000);
    const state = new State(base, 0, undefined, leaves);
    while (!buildTreeForTimeSlice(state));
    state.beginBlock(1);
    state.commitTransaction();
    leaves.clear();
    state.tree.prove("k10", "k11", base);
    // A long key between two changes of a leaf fills half of the memory, so that the leaf is old at the second change.
    state.delete("k10");
    state.put("\xf0".repeat(120_000), utf8("long"));
    state.delete("k100");
    state.commitTransaction();
    state.undoBlock(state.endBlock());
    expect(state.get("k10")).toEqual(utf8("10"));
    expect(execute(state, 1, { k101: "new" }).stateHash).toBe(hashOf(state));
  });

  it("Absent keys and empty ranges are known without a read of the database", () => {
    const base = new MemoryState();
    base.apply(Array.from({ length: 1_000 }, (_, i) => ({ key: `k${i}.`, value: utf8(`${i}`) })));
    const state = new State(base, 0);
    execute(state, 1, {});
    const reads = [vi.spyOn(base, "get"), vi.spyOn(base, "range")];
    for (const key of ["a", "k5", "k5.0", "k500", "k1000.", "z"]) expect(state.get(key)).toBeUndefined();
    for (const key of ["a", "k1000", "k77x", "z"]) expect(state.range(key, `${key}\xff`, 16)).toEqual([]);
    expect(reads.map(({ mock }) => mock.calls.length)).toEqual([0, 0]);
  });

  it.each([3_000, undefined])(
    "Reads that ask the tree equal those of a plain map; memory for leaves: %s",
    async (bytes) => {
      const part = fc.constantFrom("\0", "a", "b", "d", "\xff", "long part");
      const key = fc.array(part, { maxLength: 4 }).map((parts) => parts.join(""));
      const block = fc.record({
        writes: fc.array(fc.tuple(key, fc.constantFrom("1", "true", "", null)), { maxLength: 150, size: "max" }),
        fate: fc.constantFrom("keep", "undo", "flush"),
        asked: fc.array(fc.tuple(key, key), { minLength: 20, maxLength: 20 }),
      });
      await fc.assert(
        fc.property(fc.array(block, { minLength: 3, maxLength: 6 }), (blocks) => {
          const base = new MemoryState();
          const state = new State(base, 0, undefined, new LeafCache(bytes));
          let values = new Map<string, Uint8Array>();
          const unflushed: BlockUndo[] = [];
          for (const [index, { writes, fate, asked }] of blocks.entries()) {
            const compare = (): void => {
              const ranges = asked.flatMap(([a, b]): [string, string][] => [
                [a, b],
                [a, a + b],
                [a, `${a}\xff`],
              ]);
              expect(asked.map(([a]) => state.get(a))).toEqual(asked.map(([a]) => values.get(a)));
              expect(ranges.map(([from, to], i) => state.range(from, to, 1, i % 2 === 0)[0]?.key)).toEqual(
                ranges.map(([from, to], i) => rangeOf(values, from, to, 1, i % 2 === 0)[0]?.key),
              );
            };
            const before = new Map(values);
            state.beginBlock(index + 1);
            while (!buildTreeForTimeSlice(state));
            for (const [name, value] of writes) {
              if (value === null) values.delete(name);
              else values.set(name, utf8(value));
              if (value === null) state.delete(name);
              else state.put(name, utf8(value));
            }
            state.commitTransaction();
            compare();
            const undo = state.endBlock();
            expect(state.tree.stateHash).toBe(naiveStateHash(values));
            if (fate === "undo") {
              state.undoBlock(undo);
              values = before;
            } else unflushed.push(undo);
            if (fate === "flush") {
              base.apply(state.computeNetChanges(unflushed, [], index + 1));
              state.onFlushed(index + 1, unflushed.splice(0));
            }
            compare();
          }
        }),
        { numRuns: cases(25) },
      );
    },
  );

  it("Transactions read what the tree needs for them, and the end of the block reads nothing", () => {
    const base = new MemoryState();
    base.apply(Array.from({ length: 3_000 }, (_, i) => ({ key: `k${i}`, value: utf8(`${i}`) })));
    let reads = 0;
    const range: State["range"] = (...bounds) => {
      reads++;
      return base.range(...bounds);
    };
    const state = new State({ get: (key) => base.get(key), range }, 0, undefined, new LeafCache(0));
    while (!buildTreeForTimeSlice(state));
    reads = 0;
    state.beginBlock(1);
    const readsOf = [1, 1_000, 2_000].map((n) => {
      const before = reads;
      state.put(`k${n}`, utf8("new"));
      state.commitTransaction();
      return reads - before;
    });
    const before = reads;
    state.endBlock();
    expect([readsOf, reads - before]).toEqual([[1, 1, 1], 0]);
    expect(state.tree.stateHash).toBe(hashOf(state));
  });

  /** An event of a state: a block with some writes, a fork switch, a flush, a restart. */
  const EVENT = fc.oneof(
    { weight: 6, arbitrary: fc.array(fc.tuple(fc.nat(300), fc.option(fc.nat(9), { freq: 2 })), { maxLength: 60 }) },
    { weight: 2, arbitrary: fc.constant("undo" as const) },
    { weight: 2, arbitrary: fc.constant("flush" as const) },
    { weight: 1, arbitrary: fc.constant("restart" as const) },
  );

  /** A third of the keys are few and far from the others, so that blocks empty whole leaves. */
  const keyOf = (key: number): string => (key % 3 === 0 ? `${"0Az\xf0"[key % 4]}${(key % 5) % 2}` : `k${key}`);

  it.each([0, 4_000, 1e7])(
    "With %d bytes for leaves, the state equals a Map through forks, flushes and restarts",
    async (bytes) => {
      await fc.assert(
        fc.property(fc.array(EVENT, { maxLength: 40, size: "max" }), (events) => {
          const base = new MemoryState();
          const models = [new Map(Array.from({ length: 40 }, (_, i) => [`k${i}`, utf8("first")]))];
          base.apply([...models[0]].map(([key, value]) => ({ key, value })));
          const start = (): State => new State(base, flushed, undefined, new LeafCache(bytes));
          let flushed = 0;
          let state = start();
          let undos: BlockUndo[] = [];
          for (const event of events) {
            if (event === "undo") {
              const undo = undos.pop();
              if (undo === undefined) continue;
              state.undoBlock(undo);
              models.pop();
            } else if (event === "flush") {
              // The newest blocks may still be undone.
              const done = undos.slice(0, -2);
              base.apply(state.computeNetChanges(done, undos.slice(done.length), flushed + done.length));
              state.onFlushed((flushed += done.length), done);
              undos = undos.slice(done.length);
            } else if (event === "restart") {
              models.length -= undos.length;
              undos = [];
              state = start();
            } else {
              const writes = event.map(([key, value]) => [keyOf(key), value === null ? null : `${value}`]);
              const { undo, stateHash } = execute(state, models.length, Object.fromEntries(writes) as Writes);
              const model = new Map(models.at(-1));
              for (const [key, value] of writes) {
                if (value === null) model.delete(key);
                else model.set(key, utf8(value));
              }
              expect(stateHash).toBe(naiveStateHash(model));
              undos.push(undo);
              models.push(model);
            }
            while (!buildTreeForTimeSlice(state));
            const hashes = models.slice(-undos.length - 1).map(naiveStateHash);
            expect(state.tree.stateHash).toBe(hashes.at(-1));
            const entries = state.range("", undefined, Number.POSITIVE_INFINITY);
            expect(new Map(entries.map(({ key, value }) => [key, value]))).toEqual(models.at(-1));
            for (const [key, value] of models.at(-1)) expect(state.get(key)).toEqual(value);
            undos.forEach((_, index) =>
              expect(state.getPastTree(undos.slice(index)).stateHash).toBe(hashes.at(index - undos.length - 1)),
            );
          }
        }),
        { numRuns: cases(20) },
      );
    },
  );
});

it("A past state has the keys that a later block has deleted from the tree", () => {
  const state = filled(50);
  execute(state, 1, { other: "1" });
  const { undo } = execute(state, 2, { k5: null });
  expect([state.get("k5"), state.getPastValue("k5", [undo])]).toEqual([undefined, utf8("5")]);
});
