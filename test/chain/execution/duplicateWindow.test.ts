import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { DuplicateIdError, DuplicateWindow } from "../../../chain/execution/duplicateWindow.ts";
import { concatBytes, toHex } from "../../../base/bytes.ts";
import { sha256 } from "../../../base/hash.ts";
import { cases } from "../../fixtures/cases.ts";

const SEEDS = [0, 1, -1, 123_456_789, 2 ** 53 - 1, 0x9e3779b97f4a];

/** Id number `n`. It looks like a hash, or, if `crowded`, shares its first 8 bytes with many others. */
function idOf(n: number, crowded = false): Uint8Array {
  const id = sha256(Uint8Array.of(n, n >> 8, n >> 16, n >> 24));
  if (crowded) id.fill(n % 3, 0, 8);
  return id;
}
function idsOf(from: number, count: number, crowded = false): Uint8Array {
  return concatBytes(...Array.from({ length: count }, (_, i) => idOf(from + i, crowded)));
}

/** Slow and obvious model of the window: a list of blocks. */
class Model {
  blocks: { height: number; time: number; ids: string[] }[] = [];
  get size(): number {
    return this.blocks.reduce((sum, block) => sum + block.ids.length, 0);
  }
  has(id: string): boolean {
    return this.blocks.some((block) => block.ids.includes(id));
  }
  countSince(time: number): number {
    return this.blocks.reduce((sum, block) => sum + (block.time >= time ? block.ids.length : 0), 0);
  }
  expireBelow(time: number, maxHeight: number): void {
    while (this.blocks[0] !== undefined && this.blocks[0].time < time && this.blocks[0].height <= maxHeight) {
      this.blocks.shift();
    }
  }
}

type Command =
  | { readonly kind: "push"; readonly count: number; readonly step: number; readonly oneByOne: boolean }
  | { readonly kind: "pushDuplicate"; readonly count: number; readonly of: number }
  | { readonly kind: "pop" }
  | { readonly kind: "expire"; readonly part: number; readonly keep: number };

const command: fc.Arbitrary<Command> = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("push" as const),
      count: fc.oneof(fc.nat(5), fc.nat(700)),
      step: fc.integer({ min: 1, max: 50 }),
      oneByOne: fc.boolean(),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant("pushDuplicate" as const), count: fc.nat(30), of: fc.nat() }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("pop" as const) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("expire" as const),
      part: fc.double({ min: 0, max: 1.1, noNaN: true }),
      keep: fc.nat(3),
    }),
  },
);

/** Runs commands on the window and on the model, and compares all answers after each command. */
function runAgainstModel(commands: readonly Command[], seed: number, crowded: boolean): void {
  const window = new DuplicateWindow(seed);
  const model = new Model();
  let height = 0;
  let time = 0;
  let nextId = 0;
  for (const step of commands) {
    switch (step.kind) {
      case "push": {
        const ids = idsOf(nextId, step.count, crowded);
        height++;
        time += step.step;
        if (step.oneByOne) {
          window.beginBlock(height, time);
          for (let i = 0; i < step.count; i++) expect(window.add(ids, 32 * i)).toBe(true);
        } else window.push({ height, time, ids });
        const list = Array.from({ length: step.count }, (_, i) => toHex(idOf(nextId + i, crowded)));
        model.blocks.push({ height, time, ids: list });
        nextId += step.count;
        break;
      }
      case "pushDuplicate": {
        if (nextId === 0) break;
        const old = step.of % nextId;
        const ids = concatBytes(idsOf(nextId, step.count, crowded), idOf(old, crowded), idOf(nextId + 999, crowded));
        if (model.has(toHex(idOf(old, crowded)))) {
          expect(window.tryPush({ height: height + 1, time: time + 1, ids })).toBe(step.count);
        }
        break;
      }
      case "pop": {
        const expected = model.blocks.pop();
        if (expected === undefined) {
          expect(() => window.pop()).toThrow(RangeError);
          break;
        }
        const { height: popped, ids } = window.pop();
        expect(popped).toBe(expected.height);
        expect(toHex(ids)).toBe(expected.ids.join(""));
        height = popped - 1;
        time = model.blocks.at(-1)?.time ?? time;
        break;
      }
      case "expire": {
        const limit = Math.floor(time * step.part);
        window.expireBelow(limit, height - step.keep);
        model.expireBelow(limit, height - step.keep);
        break;
      }
    }
    compare(window, model, nextId, time, crowded);
  }
}

function compare(window: DuplicateWindow, model: Model, nextId: number, time: number, crowded: boolean): void {
  expect(window.size).toBe(model.size);
  expect(window.blockCount).toBe(model.blocks.length);
  for (const at of [0, time / 2, time - 1, time, time + 1]) expect(window.countSince(at)).toBe(model.countSince(at));
  const where = new Map<string, string>();
  for (const block of model.blocks) {
    for (const [index, id] of block.ids.entries()) where.set(id, `${block.height}:${index}`);
  }
  for (let n = 0; n < nextId + 3; n++) {
    const id = idOf(n, crowded);
    const found = window.find(id, 0);
    const expected = where.get(toHex(id));
    if ((found === undefined ? undefined : `${found.height}:${found.index}`) !== expected) {
      throw new Error(`id ${n}: found ${JSON.stringify(found)}, expected ${expected}`);
    }
    if (window.has(id, 0) !== (expected !== undefined)) throw new Error(`has(${n}) disagrees with find`);
  }
}

describe("the duplicate window", () => {
  it.each(SEEDS)(
    "The window equals a plain list of blocks after any pushes, pops and expiries (seed %d)",
    async (seed) => {
      await fc.assert(
        fc.property(fc.array(command, { maxLength: 25 }), (commands) => runAgainstModel(commands, seed, false)),
        { numRuns: cases(25) },
      );
    },
  );

  it.each(SEEDS)("The window equals a plain list even if all ids have the same slot (seed %d)", async (seed) => {
    const few = fc.array(command, { maxLength: 15 }).map((commands) => {
      return commands.map((step) => (step.kind === "push" ? { ...step, count: step.count % 120 } : step));
    });
    await fc.assert(
      fc.property(few, (commands) => runAgainstModel(commands, seed, true)),
      { numRuns: cases(25) },
    );
  });

  it.each([1, 2, 3])("The window equals a plain list even if the ring wraps around (seed %d)", async (seed) => {
    // The ring starts with 1,024 places. Adding and expiring blocks in turn moves its start around; then it shrinks or
    // grows.
    const move = fc.array(fc.integer({ min: 100, max: 450 }), { minLength: 3, maxLength: 12 });
    await fc.assert(
      fc.property(move, fc.nat(2), fc.nat(700), (counts, pops, last) => {
        const commands: Command[] = counts.flatMap((count) => [
          { kind: "push", count, step: 10, oneByOne: count % 2 === 0 },
          { kind: "expire", part: 1, keep: 1 },
        ]);
        for (let i = 0; i < pops; i++) commands.push({ kind: "pop" });
        commands.push({ kind: "push", count: last, step: 1, oneByOne: false }, { kind: "pop" });
        commands.push({ kind: "push", count: 1_100, step: 1, oneByOne: true }, { kind: "pop" }, { kind: "pop" });
        runAgainstModel(commands, seed, false);
      }),
      { numRuns: cases(15) },
    );
  });

  it("An id is found anywhere in a buffer, and an id that differs in one byte is not", () => {
    const window = new DuplicateWindow(7);
    const ids = idsOf(0, 5);
    window.push({ height: 10, time: 100, ids });
    const shifted = concatBytes(Uint8Array.of(1, 2, 3), ids);
    expect(window.find(shifted, 3 + 32 * 4)).toEqual({ height: 10, index: 4 });
    for (let i = 0; i < 32; i++) {
      const other = idOf(2);
      other[i] = (other[i] as number) ^ 1;
      expect(window.has(other, 0)).toBe(false);
    }
  });

  it("The window copies the ids that are pushed and those that it returns", () => {
    const window = new DuplicateWindow(7);
    const ids = idsOf(0, 3);
    window.push({ height: 1, time: 1, ids });
    ids.fill(0);
    expect(window.has(idOf(1), 0)).toBe(true);
    const popped = window.pop().ids;
    window.push({ height: 1, time: 1, ids: idsOf(10, 3) });
    expect(toHex(popped)).toBe(toHex(idsOf(0, 3)));
  });

  it("A block with a duplicate id is refused with its index, and the window is unchanged", () => {
    const window = new DuplicateWindow(7);
    window.push({ height: 1, time: 1, ids: idsOf(0, 4) });
    const twice = concatBytes(idOf(10), idOf(11), idOf(10), idOf(12));
    const again = concatBytes(idOf(10), idOf(3));
    expect(window.tryPush({ height: 2, time: 2, ids: twice })).toBe(2);
    expect(window.tryPush({ height: 2, time: 2, ids: again })).toBe(1);
    expect(() => window.push({ height: 2, time: 2, ids: again })).toThrow(DuplicateIdError);
    expect(window.size).toBe(4);
    expect(window.blockCount).toBe(1);
    for (const n of [10, 11, 12]) expect(window.has(idOf(n), 0)).toBe(false);
    for (let n = 0; n < 4; n++) expect(window.find(idOf(n), 0)).toEqual({ height: 1, index: n });
    window.push({ height: 2, time: 2, ids: idsOf(10, 3) });
    expect(window.find(idOf(12), 0)).toEqual({ height: 2, index: 2 });
  });

  it("A block that is filled id by id refuses duplicates and continues", () => {
    const window = new DuplicateWindow(7);
    window.push({ height: 1, time: 1, ids: idsOf(0, 2) });
    window.beginBlock(2, 5);
    expect(window.add(idOf(5), 0)).toBe(true);
    expect(window.add(idOf(1), 0)).toBe(false);
    expect(window.add(idOf(5), 0)).toBe(false);
    expect(window.add(idOf(6), 0)).toBe(true);
    expect(window.countSince(2)).toBe(2);
    expect(window.find(idOf(6), 0)).toEqual({ height: 2, index: 1 });
    expect(() => window.add(new Uint8Array(40), 9)).toThrow(RangeError);
    expect(window.pop()).toEqual({ height: 2, ids: concatBytes(idOf(5), idOf(6)) });
    expect(window.size).toBe(2);
    expect(() => new DuplicateWindow(7).add(idOf(0), 0)).toThrow(RangeError);
  });

  it("A block that does not follow the newest one in height and time is refused", () => {
    const window = new DuplicateWindow(7);
    window.push({ height: 5, time: 50, ids: idsOf(0, 1) });
    for (const [height, time] of [
      [5, 60],
      [7, 60],
      [4, 40],
      [6, 50],
      [6, 49],
      [6, Number.NaN],
    ] as const) {
      expect(() => window.push({ height, time, ids: idsOf(1, 1) })).toThrow(RangeError);
      expect(() => window.beginBlock(height, time)).toThrow(RangeError);
    }
    expect(() => window.push({ height: 6, time: 60, ids: new Uint8Array(31) })).toThrow(RangeError);
    window.push({ height: 6, time: 51, ids: idsOf(1, 1) });
    expect(window.size).toBe(2);
  });

  it("Blocks expire only if they are old and below the height that may still be undone", () => {
    const window = new DuplicateWindow(7);
    for (let height = 1; height <= 9; height++) window.push({ height, time: height * 10, ids: idsOf(10 * height, 2) });
    window.expireBelow(50, 3);
    expect(window.has(idOf(30), 0)).toBe(false);
    expect(window.find(idOf(40), 0)).toEqual({ height: 4, index: 0 });
    window.expireBelow(50, 9);
    expect(window.has(idOf(41), 0)).toBe(false);
    expect(window.find(idOf(50), 0)).toEqual({ height: 5, index: 0 });
    expect(window.size).toBe(10);
    window.expireBelow(1000, 9);
    expect([window.size, window.blockCount, window.countSince(0)]).toEqual([0, 0, 0]);
    window.push({ height: 10, time: 100, ids: idsOf(10, 2) });
    expect(window.find(idOf(11), 0)).toEqual({ height: 10, index: 1 });
  });

  it(
    "The window finds 300,000 ids, with 40 to 80 bytes for each, and frees the memory again",
    { tags: ["slow"] },
    () => {
      const total = 300_000;
      const perBlock = 1_000;
      const all = new Uint8Array(32 * total);
      for (let n = 0; n < total; n++) all.set(idOf(n), 32 * n);
      const window = new DuplicateWindow(99);
      const empty = window.bytes;
      for (let block = 0; block < total / perBlock; block++) {
        const ids = all.subarray(32 * block * perBlock, 32 * (block + 1) * perBlock);
        window.push({ height: block + 1, time: 10 * block, ids });
      }
      expect(window.size).toBe(total);
      expect(window.bytes / total).toBeGreaterThanOrEqual(40);
      expect(window.bytes / total).toBeLessThanOrEqual(80);
      let wrong = 0;
      for (let n = 0; n < total; n++) {
        const found = window.find(all, 32 * n);
        if (found?.height !== 1 + Math.floor(n / perBlock) || found.index !== n % perBlock) wrong++;
      }
      expect(wrong).toBe(0);
      expect(window.countSince(10 * 100)).toBe(total - 100 * perBlock);
      for (let height = 1; height <= 300; height++) window.expireBelow(10 * height, height);
      expect(window.size).toBe(0);
      expect(window.bytes).toBeLessThanOrEqual(4 * empty);
    },
  );

  it("Memory and answers stay the same in a long run with one block in and one out", () => {
    const window = new DuplicateWindow(3);
    const kept = 40;
    let bytes = 0;
    for (let height = 1; height <= 3_000; height++) {
      window.push({ height, time: height, ids: idsOf(20 * height, 20) });
      window.expireBelow(height - kept + 1, height);
      if (height === 100) bytes = window.bytes;
    }
    expect(window.bytes).toBe(bytes);
    expect(window.size).toBe(20 * kept);
    for (let height = 2_961; height <= 3_000; height++) {
      for (let i = 0; i < 20; i++) expect(window.find(idOf(20 * height + i), 0)).toEqual({ height, index: i });
    }
    expect(window.has(idOf(20 * 2_960), 0)).toBe(false);
  });

  it("Ids that share their first 4 bytes are found as fast as others", () => {
    const count = 20_000;
    const ground = idsOf(0, count);
    for (let n = 0; n < count; n++) ground.fill(0xab, 32 * n, 32 * n + 4);
    const window = new DuplicateWindow(5);
    window.push({ height: 1, time: 1, ids: ground });
    // Without mixing, each id would be compared with all earlier ones: the run would have all 20,000.
    expect(window.longestRun).toBeLessThan(100);
    expect(window.size).toBe(count);
  });
});
