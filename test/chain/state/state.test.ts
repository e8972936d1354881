import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { type BlockUndo, computeNextStateHash, State, type StateChange } from "../../../chain/state/state.ts";
import { concatBytes, fromTrustedHex, toHex, utf8 } from "../../../base/bytes.ts";
import { sha256, sha256Hex } from "../../../base/hash.ts";
import { MemoryState } from "../../fixtures/memoryLedger.ts";
import { rangeOf } from "../../fixtures/naiveChain.ts";
import { cases } from "../../fixtures/cases.ts";

const KEYS = ["", "a", "a\x00", "ab", "b", "c\xff"];
type Values = ReadonlyMap<string, Uint8Array>;

const OPERATIONS = [
  "begin",
  "put",
  "put",
  "put",
  "delete",
  "commit",
  "rollback",
  "end",
  "abort",
  "undo",
  "commitBlocks",
  "take",
  "write",
  "flushed",
] as const;
const operation = fc.record({ kind: fc.constantFrom(...OPERATIONS), key: fc.constantFrom(...KEYS), n: fc.nat(1_000) });

interface ModelBlock {
  readonly undo: BlockUndo;
  readonly height: number;
  /** State after the block, as a whole. */
  readonly values: Values;
}

/** Compares the state's overlay, undo and flush with complete maps after each block. */
class Comparison {
  readonly base = new MemoryState();
  // With so few keys, every deleted entry begins a gap.
  readonly state = new State(this.base, 0, 1);
  /** Executed blocks that are not irreversible, oldest first. */
  readonly above: ModelBlock[] = [];
  /** Irreversible blocks that no flush has taken. */
  unflushed: ModelBlock[] = [];
  flushing:
    | { readonly blocks: readonly ModelBlock[]; readonly changes: readonly StateChange[]; written: boolean }
    | undefined;
  bottom: Values = new Map(KEYS.map((key, i) => [key, Uint8Array.of(i)]));
  height = 0;
  open:
    | {
        values: Map<string, Uint8Array>;
        touched: Set<string>;
        transaction: { values: Map<string, Uint8Array>; touched: Set<string> };
      }
    | undefined;

  constructor() {
    this.base.apply([...this.bottom].map(([key, value]) => ({ key, value })));
  }

  get tip(): Values {
    return this.above.at(-1)?.values ?? this.bottom;
  }

  apply(kind: (typeof OPERATIONS)[number], key: string, n: number): void {
    const { state, open } = this;
    switch (kind) {
      case "begin": {
        if (open !== undefined) return;
        state.beginBlock(this.height + 1);
        this.open = {
          values: new Map(this.tip),
          touched: new Set(),
          transaction: { values: new Map(this.tip), touched: new Set() },
        };
        return;
      }
      case "put": {
        const value = n % 7 === 0 ? new Uint8Array(0) : utf8(`${n}`);
        return this.#write(key, value, () => state.put(key, value));
      }
      case "delete":
        return this.#write(key, undefined, () => state.delete(key));
      case "commit":
        if (open === undefined) return;
        state.commitTransaction();
        open.values = new Map(open.transaction.values);
        open.touched = new Set(open.transaction.touched);
        return;
      case "rollback":
        if (open === undefined) return;
        state.rollbackTransaction();
        open.transaction = { values: new Map(open.values), touched: new Set(open.touched) };
        return;
      case "end":
        this.apply("commit", key, n);
        return this.#end();
      case "abort":
        if (open === undefined) return;
        state.abortBlock();
        this.open = undefined;
        return;
      case "undo": {
        const last = open === undefined ? this.above.pop() : undefined;
        if (last === undefined) return;
        state.undoBlock(last.undo);
        this.height--;
        return;
      }
      case "commitBlocks": {
        const committed = this.above.splice(0, n % (this.above.length + 1));
        this.bottom = committed.at(-1)?.values ?? this.bottom;
        this.unflushed.push(...committed);
        return;
      }
      case "take": {
        if (this.flushing !== undefined || this.unflushed.length === 0) return;
        const blocks = this.unflushed;
        this.unflushed = [];
        const { height } = blocks.at(-1) as ModelBlock;
        const changes = state.computeNetChanges(undosOf(blocks), undosOf(this.above), height);
        this.flushing = { blocks, changes, written: false };
        return;
      }
      case "write": {
        if (this.flushing === undefined || this.flushing.written) return;
        const { changes, blocks } = this.flushing;
        expect(changes.map((change) => change.key)).toEqual(changes.map((change) => change.key).sort());
        this.base.apply(changes);
        this.flushing.written = true;
        return expect(rangeOf(this.base.entries, "", undefined, 99)).toEqual(
          rangeOf((blocks.at(-1) as ModelBlock).values, "", undefined, 99),
        );
      }
      case "flushed":
        if (!this.flushing?.written) return;
        state.onFlushed((this.flushing.blocks.at(-1) as ModelBlock).height, undosOf(this.flushing.blocks));
        this.flushing = undefined;
    }
  }

  check(n: number): void {
    const { state, above, open } = this;
    const [start, limit] = [KEYS[n % KEYS.length] as string, n % 5];
    const end = n % 3 === 0 ? undefined : KEYS[(n >> 3) % KEYS.length];
    for (let from = 0; from <= above.length; from++) {
      const values = from === 0 ? this.bottom : (above[from - 1] as ModelBlock).values;
      const undos = undosOf(above.slice(from));
      for (const key of KEYS) expect(state.getPastValue(key, undos)).toEqual(values.get(key));
      for (const reverse of [false, true])
        expect(state.readPastRange(start, end, limit, undos, reverse)).toEqual(
          rangeOf(values, start, end, limit, reverse),
        );
    }
    const now = open?.transaction.values ?? this.tip;
    for (const key of KEYS) expect(state.get(key)).toEqual(now.get(key));
    for (const reverse of [false, true])
      expect(state.range(start, end, limit, reverse)).toEqual(rangeOf(now, start, end, limit, reverse));
    const mayBeInOverlay = new Set(
      [...above, ...this.unflushed, ...(this.flushing?.blocks ?? [])].flatMap((each) => [...each.undo.keys()]),
    );
    for (const key of open?.transaction.touched ?? []) mayBeInOverlay.add(key);
    expect(state.overlayKeys).toBeLessThanOrEqual(mayBeInOverlay.size);
  }

  #write(key: string, value: Uint8Array | undefined, write: () => void): void {
    if (this.open === undefined) {
      expect(write).toThrow("no block is open");
      return;
    }
    write();
    const { values, touched } = this.open.transaction;
    touched.add(key);
    if (value === undefined) values.delete(key);
    else values.set(key, value);
  }

  #end(): void {
    if (this.open === undefined) return;
    const { values, touched } = this.open;
    const digest = this.state.blockDigest;
    const undo = this.state.endBlock();
    expect(new Set(undo.keys())).toEqual(touched);
    expect(toHex(digest)).toBe(digestOf(touched, values));
    this.height++;
    this.above.push({ undo, height: this.height, values });
    this.open = undefined;
  }
}

function undosOf(blocks: readonly ModelBlock[]): BlockUndo[] {
  return blocks.map((each) => each.undo);
}

/**
 * State digest by the specification. For each key in order: key length, key, 0 or 1 + value length, value. Lengths are
 * big-endian in 4 bytes.
 */
function digestOf(touched: ReadonlySet<string>, values: Values): string {
  const uint32 = (value: number): Uint8Array => Uint8Array.of(value >>> 24, value >>> 16, value >>> 8, value);
  const parts = [...touched].sort().flatMap((key) => {
    const value = values.get(key);
    const tail = value === undefined ? [uint32(0)] : [uint32(value.length + 1), value];
    return [uint32(key.length), Uint8Array.from(key, (c) => c.charCodeAt(0)), ...tail];
  });
  return toHex(sha256(concatBytes(...parts)));
}

describe("state", () => {
  it("Reads, ranges, digests and flushes equal those of whole copies, whatever is undone, redone or flushed", async () => {
    await fc.assert(
      fc.property(fc.array(operation, { minLength: 20, maxLength: 120 }), (operations) => {
        const comparison = new Comparison();
        for (const { kind, key, n } of operations) {
          comparison.apply(kind, key, n);
          comparison.check(n);
        }
      }),
      { numRuns: cases(300) },
    );
  });

  it("Ranges equal those of whole copies when thousands of keys are written, deleted, undone and flushed", async () => {
    const block = fc.record({
      kind: fc.constantFrom("put", "delete", "delete"),
      first: fc.nat(2_000),
      step: fc.integer({ min: 1, max: 3 }),
      count: fc.nat(1_000),
      fate: fc.constantFrom("keep", "undo", "flush"),
      limit: fc.constantFrom(1, 16, 1_000),
    });
    const keyOf = (n: number): string => String(n).padStart(5, "0");
    await fc.assert(
      fc.property(fc.array(block, { minLength: 1, maxLength: 10 }), (blocks) => {
        const base = new MemoryState();
        base.apply(Array.from({ length: 2_000 }, (_, n) => ({ key: keyOf(2 * n), value: utf8("base") })));
        const state = new State(base, 0);
        let values = new Map(base.entries);
        let unflushed: BlockUndo[] = [];
        for (const [index, { kind, first, step, count, fate, limit }] of blocks.entries()) {
          const before = new Map(values);
          state.beginBlock(index + 1);
          for (let n = first; n < first + count * step; n += step) {
            if (kind === "put") values.set(keyOf(n), utf8(`${index}`));
            else values.delete(keyOf(n));
            if (kind === "put") state.put(keyOf(n), utf8(`${index}`));
            else state.delete(keyOf(n));
          }
          state.commitTransaction();
          const undo = state.endBlock();
          const start = keyOf(first + 1);
          expect(state.range(start, undefined, limit)).toEqual(rangeOf(values, start, undefined, limit));
          for (const reverse of [false, true])
            expect(state.readPastRange(start, "02500", limit, [undo], reverse)).toEqual(
              rangeOf(before, start, "02500", limit, reverse),
            );
          if (fate === "undo") {
            state.undoBlock(undo);
            values = before;
          } else unflushed.push(undo);
          if (fate === "flush") {
            base.apply(state.computeNetChanges(unflushed, [], index + 1));
            state.onFlushed(index + 1, unflushed);
            unflushed = [];
          }
          for (const reverse of [false, true])
            expect(state.range(start, undefined, limit, reverse)).toEqual(
              rangeOf(values, start, undefined, limit, reverse),
            );
        }
      }),
      { numRuns: cases(40) },
    );
  });

  it("The cost of a range depends on its result, not on the unflushed keys", () => {
    const base = new MemoryState();
    const state = new State(base, 0);
    const keys = Array.from({ length: 5_000 }, (_, n) => `key ${n}`);
    base.apply(keys.map((key) => ({ key: `${key} in the base`, value: utf8("x") })));
    state.beginBlock(1);
    for (const key of keys) state.put(key, utf8("x"));
    state.commitTransaction();
    state.endBlock();
    const rows = vi.spyOn(base, "range");
    const looked = vi.fn();
    const undo = new (class extends Map<string, undefined> {
      override get = looked;
      treeBefore = state.tree;
    })();
    expect(state.readPastRange("key 2", undefined, 16, [undo])).toHaveLength(16);
    expect(rows.mock.results.flatMap(({ value }) => value as unknown[]).length).toBeLessThanOrEqual(16);
    expect(looked.mock.calls.length).toBeLessThanOrEqual(16);
  });

  it.each([false, true])("Entries that were taken before are not crossed again; from the end: %s", (reverse) => {
    const base = new MemoryState();
    const state = new State(base, 0);
    const keys = Array.from({ length: 1_000 }, (_, n) => `key ${String(n).padStart(4, "0")}`);
    base.apply(keys.map((key) => ({ key, value: utf8("x") })));
    const rows = vi.spyOn(base, "range");
    state.beginBlock(1);
    for (const key of reverse ? keys.toReversed() : keys) {
      expect(state.range("key", "kez", 1, reverse).map((entry) => entry.key)).toEqual([key]);
      state.delete(key);
    }
    expect(state.range("key", "kez", 1, reverse)).toEqual([]);
    const read = rows.mock.results.reduce((sum, { value }) => sum + (value as unknown[]).length, 0);
    expect(read).toBeLessThan(40 * keys.length);
  });

  it.each([
    ["at the tip", false],
    ["at the tip", true],
    ["below the tip", false],
    ["below the tip", true],
  ])(
    "Deleted entries between results are crossed once, in any number of places: %s, from the end: %s",
    (at, reverse) => {
      const base = new MemoryState();
      const state = new State(base, 0);
      const keys = Array.from({ length: 40_000 }, (_, n) => `key ${String(n).padStart(5, "0")}`);
      const kept = keys.filter((_, n) => n % 400 === 200);
      base.apply(keys.map((key) => ({ key, value: utf8("x") })));
      state.beginBlock(1);
      for (const [n, key] of keys.entries()) if (n % 400 !== 200) state.delete(key);
      state.commitTransaction();
      state.endBlock();
      const read = () =>
        at === "at the tip"
          ? state.range("k", undefined, 200, reverse)
          : state.readPastRange("k", undefined, 200, [], reverse);
      const expected = reverse ? kept.toReversed() : kept;
      expect(read().map(({ key }) => key)).toEqual(expected);
      const rows = vi.spyOn(base, "range");
      expect(read().map(({ key }) => key)).toEqual(expected);
      expect(rows.mock.results.flatMap(({ value }) => value as unknown[]).length).toBeLessThan(keys.length / 5);
    },
  );

  it("Rows that are read one after the other cost one read for many", () => {
    const base = new MemoryState();
    const state = new State(base, 0);
    const keys = Array.from({ length: 1_000 }, (_, n) => `key ${String(n).padStart(4, "0")}`);
    base.apply(keys.map((key) => ({ key, value: utf8("x") })));
    const reads = vi.spyOn(base, "range");
    state.beginBlock(1);
    let start = "key";
    for (const key of keys) {
      expect(state.range(start, "kez", 1).map((entry) => entry.key)).toEqual([key]);
      state.put(key, utf8("y"));
      start = `${key}\0`;
    }
    expect(reads.mock.calls.length).toBeLessThan(40);
  });

  it("A deleted key and an empty value are different changes", () => {
    const digest = (change: (state: State) => void): string => {
      const state = new State(new MemoryState(), 0);
      state.beginBlock(1);
      change(state);
      state.commitTransaction();
      return toHex(state.blockDigest);
    };
    const digests = [
      digest((state) => state.delete("k")),
      digest((state) => state.put("k", new Uint8Array(0))),
      digest((state) => state.put("k\0", new Uint8Array(0))),
      digest(() => undefined),
    ];
    expect(new Set(digests).size).toBe(digests.length);
  });

  it("A change that a later transaction reverts is still a change, and one of a failed transaction is not", () => {
    const state = new State(new MemoryState(), 0);
    state.beginBlock(1);
    state.put("kept", utf8("1"));
    state.commitTransaction();
    state.delete("kept");
    state.commitTransaction();
    state.put("failed", utf8("1"));
    state.rollbackTransaction();
    expect([...state.endBlock().keys()]).toEqual(["kept"]);
  });

  it("A flushed key needs no memory, unless a later block wrote it", () => {
    const state = new State(new MemoryState(), 0);
    const undos = [1, 2].map((height) => {
      state.beginBlock(height);
      state.put("both", utf8(`${height}`));
      state.put(`only ${height}`, utf8("x"));
      state.commitTransaction();
      return state.endBlock();
    });
    expect(state.overlayKeys).toBe(3);
    state.onFlushed(1, undos.slice(0, 1));
    expect(state.overlayKeys).toBe(2);
    state.onFlushed(2, undos.slice(1));
    expect(state.overlayKeys).toBe(0);
  });

  it("A key needs no memory after undoing restored its flushed value", () => {
    const base = new MemoryState();
    const state = new State(base, 0);
    const undos = [1, 2].map((height) => {
      state.beginBlock(height);
      state.put("key", utf8(`${height}`));
      state.commitTransaction();
      return state.endBlock();
    });
    base.apply(state.computeNetChanges(undos.slice(0, 1), undos.slice(1), 1));
    state.onFlushed(1, undos.slice(0, 1));
    state.undoBlock(undos[1] as BlockUndo);
    expect([state.get("key"), state.overlayKeys]).toEqual([utf8("1"), 0]);
  });

  it("A key needs no memory after a rollback restored its flushed value", () => {
    const base = new MemoryState();
    const state = new State(base, 0);
    state.beginBlock(1);
    state.put("key", utf8("1"));
    state.commitTransaction();
    const undos = [state.endBlock()];
    base.apply(state.computeNetChanges(undos, [], 1));
    state.beginBlock(2);
    state.put("key", utf8("2"));
    state.onFlushed(1, undos);
    state.abortBlock();
    expect([state.get("key"), state.overlayKeys]).toEqual([utf8("1"), 0]);
  });

  it("A block cannot end within a transaction, and only one block can be open", () => {
    const state = new State(new MemoryState(), 0);
    state.beginBlock(1);
    expect(() => state.beginBlock(2)).toThrow();
    state.put("k", utf8("v"));
    expect(() => state.endBlock()).toThrow();
  });

  it("The stateHash is SHA-256 of the parent's stateHash and the digest of the changes", () => {
    const parent = sha256Hex(utf8("parent"));
    const digest = sha256(utf8("changes"));
    expect(computeNextStateHash(parent, digest)).toBe(sha256Hex(concatBytes(fromTrustedHex(parent), digest)));
  });
});
