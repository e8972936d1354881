import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { concatBytes, toHex, utf8 } from "../../../../base/bytes.ts";
import { sha256Hex } from "../../../../base/hash.ts";
import type { StateView } from "../../../../chain/execution/application.ts";
import {
  toSuccessorKey,
  decodeStateProofTree,
  getProvenRange,
  type DecodedStateProof,
} from "../../../../chain/state/tree/stateProofTree.ts";
import { LeafCache, StateReadError } from "../../../../chain/state/tree/leafCache.ts";
import { StateTree } from "../../../../chain/state/tree/stateTree.ts";
import { MemoryState } from "../../../fixtures/memoryLedger.ts";
import { naiveStateHash } from "../../../fixtures/naiveTree.ts";
import { cases } from "../../../fixtures/cases.ts";

type Changes = ReadonlyMap<string, Uint8Array | null>;

/** A state with its tree. */
class Model {
  readonly state = new MemoryState();
  tree: StateTree;

  /** @param bytesMax memory for leaves */
  constructor(bytesMax?: number) {
    this.tree = StateTree.createEmpty(new LeafCache(bytesMax));
  }

  change(changes: Changes): void {
    this.tree = this.tree.withChanges(changes, (...bounds) => this.state.range(...bounds));
    this.state.apply([...changes].map(([key, value]) => ({ key, value })));
  }

  /** Proves a range. */
  prove(start: string, end: string | undefined): Uint8Array {
    return this.tree.prove(start, end, this.state);
  }
}

function modelOf(keys: readonly string[], bytesMax?: number): Model {
  const model = new Model(bytesMax);
  model.change(new Map(keys.map((key) => [key, utf8(`value of ${key}`)])));
  return model;
}
const manyKeys = (count: number): string[] => Array.from({ length: count }, (_, i) => `key ${i}`);

function read(proof: Uint8Array): DecodedStateProof {
  const shown = decodeStateProofTree(proof);
  if (shown === undefined) throw new Error("the proof cannot be read");
  return shown;
}

/** Hash of a value; null: there is no such key; undefined: the proof does not say. */
function hashIn(shown: DecodedStateProof, key: string): string | null | undefined {
  const found = getProvenRange(shown, key, toSuccessorKey(key));
  const [entry] = found ?? [];
  return found && (entry === undefined ? null : toHex(entry.valueHash));
}

const VERIFIER = fileURLToPath(new URL("../../../../tools/proofs", import.meta.url));
const READ_TREE = `
import json, sys
sys.dont_write_bytecode = True
sys.path.insert(0, sys.argv[1])
from check_proof import read_tree, sha256
root, shown = read_tree(sys.stdin.buffer.read())
print(json.dumps([sha256(b"\\x02" + root).hex(), *(len(key) for key, _ in shown)]))`;
const hasPython = spawnSync("python3", ["--version"]).status === 0;

/** State hash and lengths of keys that the verifier in Python finds in a proof. */
function readByPython(proof: Uint8Array): unknown {
  const { stdout, stderr } = spawnSync("python3", ["-c", READ_TREE, VERIFIER], { input: proof, encoding: "utf8" });
  return stdout === "" ? stderr : JSON.parse(stdout);
}

/** Keys of which many begin alike, end where others go on, or have the highest bytes. */
const KEY = fc.oneof(
  fc.nat(400).map((n) => (n === 0 ? "" : `k${n}`)),
  fc.array(fc.constantFrom("\0", "\x01", "a", "b", "\xfe", "\xff"), { maxLength: 6 }).map((all) => all.join("")),
);

describe("the tree over the state", () => {
  it.each([0, 10_000, undefined])(
    "The tree depends on nothing but the entries, also if it has memory for %s bytes of them",
    async (bytesMax) => {
      const change = fc.tuple(KEY, fc.option(fc.nat(3).map((n) => utf8(`${n}`))));
      const blocks = fc.array(fc.array(change, { maxLength: 90 }), { maxLength: 12 });
      await fc.assert(
        fc.property(blocks, (all) => {
          const model = new Model(bytesMax);
          const before: { readonly tree: StateTree; readonly stateHash: string; readonly state: MemoryState }[] = [];
          for (const changes of all) {
            model.change(new Map(changes));
            const { tree, state } = model;
            expect(tree.stateHash).toBe(naiveStateHash(state.entries));
            expect(tree.size).toBe(new Set(["", ...state.entries.keys()]).size);
            const copy = new MemoryState();
            copy.apply([...state.entries].map(([key, value]) => ({ key, value })));
            before.push({ tree, stateHash: tree.stateHash, state: copy });
          }
          // After a fork switch, other blocks follow an earlier one.
          for (const { tree, stateHash, state } of before) {
            expect(tree.stateHash).toBe(stateHash);
            const changes = new Map(all.at(-1));
            const changed = tree.withChanges(changes, (...bounds) => state.range(...bounds));
            state.apply([...changes].map(([key, value]) => ({ key, value })));
            expect(changed.stateHash).toBe(naiveStateHash(state.entries));
          }
        }),
        { numRuns: cases(60) },
      );
    },
  );

  it("A tree grows over a state that changes meanwhile", () => {
    const model = modelOf(manyKeys(1_000));
    const range: StateView["range"] = (...bounds) => model.state.range(...bounds);
    let tree = StateTree.createIncomplete(new LeafCache(0));
    for (let i = 0; !tree.isComplete; i++) {
      tree = tree.withMoreEntriesIndexed(100, range);
      const changes = new Map(
        [`key ${i}`, `key ${i}.`, `key ${999 - i}`].map((key) => [key, null as Uint8Array | null]),
      );
      changes.set(`key ${i}.`, utf8("new"));
      tree = tree.withChanges(changes, range);
      model.change(changes);
    }
    expect(tree.stateHash).toBe(model.tree.stateHash);
  });

  it.each([0, 1, 40, 41])("A tree grows over %i entries in steps of 20", (count) => {
    const model = modelOf(manyKeys(count));
    let tree = StateTree.createIncomplete();
    while (!tree.isComplete) tree = tree.withMoreEntriesIndexed(20, (...bounds) => model.state.range(...bounds));
    expect(tree.stateHash).toBe(model.tree.stateHash);
  });

  it("Deleting thousands of keys in any order leads back to the tree without them", () => {
    const keys = manyKeys(3_000);
    const model = modelOf(keys, 0);
    const gone = keys
      .filter((_, i) => i % 10 !== 0)
      .toSorted((a, b) => (sha256Hex(utf8(a)) < sha256Hex(utf8(b)) ? -1 : 1));
    for (let i = 0; i < gone.length; i += 300) model.change(new Map(gone.slice(i, i + 300).map((key) => [key, null])));
    expect(model.tree.stateHash).toBe(modelOf(keys.filter((_, i) => i % 10 === 0)).tree.stateHash);
  });

  it("Long keys that somebody has chosen to make a deep tree can be written and proven", { tags: ["slow"] }, () => {
    const long = "\x55".repeat(1_024);
    const keys = Array.from({ length: 4_096 }, (_, depth) => {
      const at = depth >> 2;
      return long.slice(0, at) + String.fromCharCode(0x55 ^ (0x80 >> (2 * (depth & 3))));
    });
    const model = modelOf([...keys, long], 0);
    model.change(new Map([[long, utf8("new")]]));
    expect(hashIn(read(model.prove(long, toSuccessorKey(long))), long)).toBe(sha256Hex(utf8("new")));
    model.change(new Map(keys.map((key) => [key, null])));
    expect(model.tree.size).toBe(2);
  });

  it("Keys of applications can have more than 65,535 bytes", () => {
    const [first, second] = ["a".repeat(65_536 + 20), "b".repeat(65_536 + 20)];
    const model = modelOf([first, second]);
    for (const key of ["b", "c"]) model.change(new Map([[key, utf8("new")]]));
    expect(model.tree.stateHash).toBe(naiveStateHash(model.state.entries));
    model.change(new Map(manyKeys(50).map((key) => [`${second}${key}`, utf8("new")])));
    const key = `${second}key 7`;
    expect(hashIn(read(model.prove(key, toSuccessorKey(key))), key)).toBe(sha256Hex(utf8("new")));
  });

  it("Entries that the state database has lost or changed are noticed when the tree reads them", () => {
    const model = modelOf(manyKeys(1_000), 0);
    model.state.apply([{ key: "key 500", value: utf8("other") }]);
    expect(() => model.change(new Map([["key 501", utf8("new")]]))).toThrow(StateReadError);
    model.state.apply([{ key: "key 500", value: null }]);
    expect(() => model.change(new Map([["key 501", utf8("new")]]))).toThrow(
      /rules 4 or earlier, keep state.db.*delete state.db/,
    );
  });
});

describe("proofs of the state", () => {
  describe("Keys of more than 65,535 bytes", () => {
    const long = ["a".repeat(65_535), "a".repeat(65_536), "a".repeat(200_000)];
    const { tree, state } = modelOf([...long, "c"]);

    it.each([...long, "b"])("A proof shows them, also as neighbours of a missing key", (key) => {
      const shown = read(tree.prove(key, toSuccessorKey(key), state));
      const value = state.get(key);
      expect(shown.stateHash).toBe(tree.stateHash);
      expect(hashIn(shown, key)).toBe(value === undefined ? null : sha256Hex(value));
    });

    it.skipIf(!hasPython)("The verifier in Python reads them, too", () =>
      expect(readByPython(tree.prove("", undefined, state))).toEqual([tree.stateHash, 0, 65_535, 65_536, 200_000, 1]),
    );
  });

  const model = modelOf(manyKeys(2_000));
  const { tree, state } = model;
  const sorted = [...state.entries.keys()].sort();

  it("A proof shows the value of a key, or that there is no such key", () => {
    const keys = ["", "a", "key 0", "key 1", "key 1999", "key 2000", "key 5x", "z"];
    for (const key of keys) {
      const shown = read(model.prove(key, toSuccessorKey(key)));
      const value = state.get(key);
      const wanted = key === "" ? sha256Hex(utf8("")) : value === undefined ? null : sha256Hex(value);
      expect([shown.stateHash, hashIn(shown, key)], key).toEqual([tree.stateHash, wanted]);
    }
  });

  it("A proof of a range shows all of its entries, and at most one more at each end", async () => {
    const bound = fc.oneof(
      fc.nat(2_100).map((n) => `key ${n}`),
      KEY,
    );
    await fc.assert(
      fc.property(bound, fc.option(bound, { nil: undefined }), (start, end) => {
        const shown = read(model.prove(start, end));
        expect(shown.stateHash).toBe(tree.stateHash);
        const wanted = sorted.filter((key) => key >= start && (end === undefined || key < end));
        const found = getProvenRange(shown, start, end)?.map(({ key }) => key);
        expect(found?.filter((key) => key !== "")).toEqual(wanted);
        expect(shown.entries.filter((entry) => entry !== undefined).length).toBeLessThanOrEqual(wanted.length + 2);
      }),
      { numRuns: cases(100) },
    );
  });

  it("A proof says nothing about keys that it may leave out", () => {
    const shown = read(model.prove("key 77", toSuccessorKey("key 77")));
    for (const key of sorted.filter((each) => each !== "key 77")) expect(hashIn(shown, key)).toBeUndefined();
    expect(getProvenRange(shown, "key 77", undefined)).toBeUndefined();
    expect(getProvenRange(shown, "", "key 77")).toBeUndefined();
    const page = read(model.prove("key 3", "key 4"));
    expect(getProvenRange(page, "key 3", "key 5")).toBeUndefined();
  });

  it("A proof with any changed byte has another state hash or cannot be read", () => {
    const proof = model.prove("key 5x", toSuccessorKey("key 5x"));
    for (let at = 0; at < proof.length; at++) {
      const changedProof = Uint8Array.from(proof);
      changedProof[at] = (changedProof[at] as number) ^ (1 << (at % 8));
      expect(decodeStateProofTree(changedProof)?.stateHash).not.toBe(tree.stateHash);
    }
    expect(decodeStateProofTree(concatBytes(proof, Uint8Array.of(0)))).toBeUndefined();
    expect(decodeStateProofTree(proof.subarray(0, -1))).toBeUndefined();
  });

  it("Nested nodes cannot exhaust the memory of whoever reads them", () => {
    const nested = new Uint8Array(100_000).map((_, i) => (i % 2 === 0 ? 1 : 2));
    expect(decodeStateProofTree(nested)).toBeUndefined();
  });
});
