import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  CHUNK_LEAVES,
  extendPrunedIdsSummary,
  HistoryTree,
  EMPTY_PRUNED_SUMMARY,
} from "../../../chain/history/historyTree.ts";
import {
  appendLeaf,
  EMPTY_FRONTIER,
  type Frontier,
  computeFrontierRoot,
  buildInclusionProof,
  hashLeaf,
  verifyInclusion,
} from "../../../chain/history/merkle.ts";
import { fromTrustedHex, utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { cases } from "../../fixtures/cases.ts";

const COUNT = 9 * CHUNK_LEAVES + 77;
const ids = Array.from({ length: COUNT }, (_, height) => sha256Hex(utf8(`block ${height}`)));
const leaves = new Uint8Array(32 * COUNT);
ids.forEach((id, height) => leaves.set(hashLeaf(fromTrustedHex(id)), 32 * height));
const frontiers: Frontier[] = [EMPTY_FRONTIER];
for (const id of ids) frontiers.push(appendLeaf(frontiers.at(-1) as Frontier, hashLeaf(fromTrustedHex(id))));
const idsFrom = (height: number, count: number): string[] => ids.slice(height, height + count);

const sizes = fc.oneof(
  fc.integer({ min: 1, max: COUNT }),
  fc.integer({ min: 1, max: 9 }).map((chunks) => chunks * CHUNK_LEAVES),
  fc.integer({ min: 1, max: 9 }).map((chunks) => chunks * CHUNK_LEAVES + 1),
);

describe("proofs of the history tree", () => {
  it("Proofs equal those of the whole tree, for any block and any later size", async () => {
    const place = sizes.chain((size) => fc.tuple(fc.integer({ min: 0, max: size - 1 }), fc.constant(size)));
    const shared = new HistoryTree(idsFrom); // has taken in more than the size asked for
    shared.extend(COUNT, Infinity);
    await fc.assert(
      fc.property(place, ([height, size]) => {
        const expected = buildInclusionProof(leaves.subarray(0, 32 * size), height);
        expect(shared.proveInclusion(height, size)).toEqual(expected);
        expect(new HistoryTree(idsFrom).proveInclusion(height, size)).toEqual(expected);
        const root = computeFrontierRoot(frontiers[size] as Frontier);
        const leaf = leaves.subarray(32 * height, 32 * height + 32);
        expect(verifyInclusion(leaf, height, size, expected, root)).toBe(true);
      }),
      { numRuns: cases(50) },
    );
  });

  it("A proof reads at most two chunks of ids after the tree was read", () => {
    let reads = 0;
    const tree = new HistoryTree((height, count) => {
      reads += count;
      return idsFrom(height, count);
    });
    tree.extend(COUNT, Infinity);
    for (const [height, size] of [
      [3, COUNT],
      [1000, COUNT - 5],
      [COUNT - 1, COUNT],
      [0, 1],
    ] as const) {
      reads = 0;
      expect(tree.proveInclusion(height, size)).toBeDefined();
      expect(reads).toBeLessThanOrEqual(2 * CHUNK_LEAVES);
    }
  });

  it("Proofs of consecutive blocks read each id once", { tags: ["slow"] }, () => {
    const read: number[] = [];
    const tree = new HistoryTree((height, count) => {
      const found = idsFrom(height, count);
      read.push(...found.keys().map((index) => height + index));
      return found;
    });
    tree.extend(COUNT, Infinity);
    read.length = 0;
    for (let height = 0; height < COUNT - 1; height += Math.ceil(COUNT / cases(COUNT / 40))) {
      for (const size of [COUNT - 1, COUNT]) {
        expect(tree.proveInclusion(height, size)).toEqual(new HistoryTree(idsFrom).proveInclusion(height, size));
      }
    }
    expect(new Set(read).size).toBe(read.length);
  });

  it("There is no proof for a block that is missing or not below the size", () => {
    const tree = new HistoryTree((height, count) =>
      idsFrom(height, height > 300 ? count : Math.min(count, 300 - height)),
    );
    expect(tree.proveInclusion(5, 5)).toBeUndefined();
    expect(tree.proveInclusion(-1, 5)).toBeUndefined();
    expect(tree.proveInclusion(3, 256)).toBeDefined();
    expect(tree.proveInclusion(3, 400)).toBeUndefined();
    expect(tree.proveInclusion(3, 600)).toBeUndefined();
    expect(tree.proveInclusion(300, 700)).toBeUndefined();
  });
});

describe("the history tree of a node that deletes old blocks", () => {
  const all = ids.map(fromTrustedHex);
  const deleted = [EMPTY_PRUNED_SUMMARY];
  for (const id of all) deleted.push(extendPrunedIdsSummary(deleted.at(-1)!, [id]));

  /** History tree that holds the ids from height `first()` on, and the summary of the deleted ones below. */
  const deletedBelow = (first: () => number) =>
    new HistoryTree(
      (height, count) => (height < first() ? [] : idsFrom(height, count)),
      () => deleted[first()],
    );

  it("The summary is the same whether blocks are deleted one by one or together", () => {
    expect(extendPrunedIdsSummary(EMPTY_PRUNED_SUMMARY, all.slice(0, 1_000))).toEqual(deleted[1_000]);
    expect(deleted[1_000]!.frontier).toEqual(frontiers[1_000]);
  });

  it("All kept blocks can be proven, however often blocks are deleted", { tags: ["slow"] }, async () => {
    const places = sizes.chain((size) =>
      fc
        .integer({ min: 0, max: size - 1 })
        .chain((height) => fc.tuple(fc.nat(height), fc.constant(height), fc.constant(size))),
    );
    let moving = 0;
    const shared = deletedBelow(() => moving);
    await fc.assert(
      fc.property(places, ([first, height, size]) => {
        const tree = deletedBelow(() => first);
        const expected = new HistoryTree(idsFrom);
        expect(tree.proveInclusion(height, size)).toEqual(expected.proveInclusion(height, size));
        expect(tree.proveConsistency(height, size)).toEqual(expected.proveConsistency(height, size));
        expect(tree.computeFrontier(size)).toEqual(frontiers[size]);
        // Nodes that know only the genesis ask for a proof of block 0.
        expect(tree.proveInclusion(0, size)).toEqual(expected.proveInclusion(0, size));
        if (first < moving) return;
        moving = first;
        expect(shared.proveInclusion(height, size)).toEqual(expected.proveInclusion(height, size));
      }),
      { numRuns: cases(100) },
    );
    let first = 0;
    const goingOn = deletedBelow(() => first);
    for (; first < COUNT - 1; first += 37)
      expect(goingOn.proveInclusion(first, COUNT)).toEqual(new HistoryTree(idsFrom).proveInclusion(first, COUNT));
  });

  it("The tree continues after blocks were deleted that it had read in part", () => {
    let first = 0;
    const tree = deletedBelow(() => first);
    tree.proveInclusion(300, 310);
    first = 320;
    expect(tree.proveInclusion(330, 400)).toEqual(new HistoryTree(idsFrom).proveInclusion(330, 400));
  });

  it("Deleted blocks cannot be proven, and nothing can if their summary is missing", () => {
    const tree = deletedBelow(() => 700);
    expect([tree.proveInclusion(699, COUNT), tree.proveConsistency(699, COUNT), tree.computeFrontier(699)]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    const unknown = new HistoryTree(
      (height, count) => (height < 700 ? [] : idsFrom(height, count)),
      () => undefined,
    );
    expect(unknown.proveInclusion(800, COUNT)).toBeUndefined();
  });
});

describe("the history tree", () => {
  it("The tree can be read in steps", () => {
    const tree = new HistoryTree(idsFrom);
    expect(tree.extend(COUNT, 4)).toBe(false);
    expect(tree.size).toBe(4 * CHUNK_LEAVES);
    expect(tree.extend(COUNT, 5)).toBe(true);
    expect(tree.size).toBe(9 * CHUNK_LEAVES);
  });

  it("Its frontier equals that of an append-only tree of the same ids", () => {
    for (const size of [0, 1, 2, 255, 256, 257, 511, 512, 768, 1000, COUNT]) {
      expect(new HistoryTree(idsFrom).computeFrontier(size)).toEqual(frontiers[size]);
    }
  });
});
