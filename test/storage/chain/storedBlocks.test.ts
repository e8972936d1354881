import { describe, expect, it } from "vitest";
import { appendLeaf, encodeFrontier, computeFrontierRoot, hashLeaf } from "../../../chain/history/merkle.ts";
import {
  decodeStoredBlock,
  decodeStoredFrontier,
  computeGenesisFrontier,
  makeBlockLog,
} from "../../../src/storage/chain/storedBlocks.ts";
import type { StoredBlock } from "../../../chain/storedRecords.ts";
import { StorageError } from "../../../src/storage/types.ts";
import { fromTrustedHex, toHex } from "../../../base/bytes.ts";
import { makeTransaction, type NaiveBlock, naiveChild, naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const root = naiveGenesis(genesis);
const one = naiveChild(genesis, root, { transactions: [makeTransaction("put a 1", 1)] });
const two = naiveChild(genesis, one, { view: 5 });
/** Not irreversible. */
const stray = naiveChild(genesis, one, { view: 4 });

function storedOf({ block, height, id }: NaiveBlock): StoredBlock {
  const { header, headerBytes, signature, body } = block;
  return { height, id, parent: header.parent, header: headerBytes, signature, body };
}
const damagedBy = (run: () => unknown): StorageError => {
  try {
    run();
  } catch (error) {
    if (error instanceof StorageError) return error;
    throw error;
  }
  throw new Error("nothing was wrong");
};

describe("a stored block", () => {
  it("a stored block is decoded as it was", () => {
    expect(decodeStoredBlock("chain.db", storedOf(one))).toEqual(one.block);
  });

  it.each([
    ["another body", { ...storedOf(one), body: storedOf(two).body }],
    ["a damaged header", { ...storedOf(one), header: storedOf(one).header.subarray(1) }],
    ["another id", { ...storedOf(one), id: two.id }],
  ])("a stored block with %s is damaged, and named", (_, stored) => {
    expect(damagedBy(() => decodeStoredBlock("chain.db", stored))).toMatchObject({
      code: "DAMAGED",
      file: "chain.db",
      height: 1,
      id: stored.id,
    });
  });
});

describe("the block log of the sync machine", () => {
  function makeLog(change: (stored: StoredBlock) => StoredBlock | never = (stored) => stored) {
    const told: StorageError[] = [];
    const line = [one, two];
    const all = [one, two, stray];
    const found = (block: NaiveBlock | undefined): StoredBlock | undefined => block && change(storedOf(block));
    const reader = {
      file: "chain.db",
      findProducerChangeProofAbove: () => undefined,
      readFirstHeight: () => 1,
      readPrunedIdsSummary: () => undefined,
      findPrunedProducerChange: () => undefined,
      readBlockById: (id: string) => found(all.find((each) => each.id === id)),
      readBlockAt: (height: number) => found(line.find((each) => each.height === height)),
      readIdAt: (height: number) => found(line.find((each) => each.height === height))?.id,
      readIdsFrom: (height: number, count: number) =>
        line.filter((each) => each.height >= height && each.height < height + count).map((each) => storedOf(each).id),
      findHeight: (id: string) => found(line.find((each) => each.id === id))?.height,
      readRange: (from: number, limit: number) =>
        line.filter(({ height }) => height >= from && height < from + limit).flatMap((each) => found(each) ?? []),
    };
    return { log: makeBlockLog(reader, root.block, (error) => void told.push(error)), told };
  }
  const rawOf = ({ block, id, height, view }: NaiveBlock): unknown => ({
    id,
    height,
    view,
    headerBytes: block.headerBytes,
    signature: block.signature,
    body: block.body,
  });

  it("irreversible blocks are found by height, and all blocks by id", () => {
    const { log } = makeLog();
    expect(log.getBlockAt(1)).toEqual(rawOf(one));
    expect(log.getBlockAt(2)).toEqual(rawOf(two));
    expect([log.getIdAt(2), log.getHeight(two.id), log.getHeight(stray.id)]).toEqual([two.id, 2, undefined]);
    expect(log.getById(stray.id)).toEqual(rawOf(stray));
    expect([log.getBlockAt(3), log.getIdAt(3), log.getById("00")]).toEqual([undefined, undefined, undefined]);
  });

  it("block 0 is known, but not given by its id, because every node makes its own", () => {
    const { log } = makeLog();
    expect([log.getIdAt(0), log.getHeight(root.id), log.getBlockAt(0)?.id, log.getById(root.id)]).toEqual([
      root.id,
      0,
      root.id,
      undefined,
    ]);
  });

  it("a block that cannot be read counts as missing, and is reported", () => {
    const { log, told } = makeLog(() => {
      throw new StorageError("DAMAGED", "chain.db", "bit rot");
    });
    expect([log.getBlockAt(1), log.getIdAt(1), log.getHeight(one.id), log.getById(one.id)]).toEqual([
      undefined,
      undefined,
      undefined,
      undefined,
    ]);
    expect(told).toHaveLength(4);
  });

  it("a block whose header does not decode counts as missing, and is reported", () => {
    const { log, told } = makeLog((stored) => ({ ...stored, header: stored.header.subarray(1) }));
    expect([log.getBlockAt(1), log.getById(one.id)]).toEqual([undefined, undefined]);
    expect(told.map(({ code, height }) => [code, height])).toEqual([
      ["DAMAGED", 1],
      ["DAMAGED", 1],
    ]);
  });

  it("a bug is thrown, and not taken for damage", () => {
    const { log } = makeLog(() => {
      throw new TypeError("a bug");
    });
    expect(() => log.getBlockAt(1)).toThrow(TypeError);
  });
});

describe("the history tree's frontier", () => {
  it("the frontier begins with block 0, and is decoded as it was", () => {
    const frontier = appendLeaf(computeGenesisFrontier(root.block), hashLeaf(fromTrustedHex(one.id)));
    expect(toHex(computeFrontierRoot(frontier))).toBe(two.block.header.historyRoot);
    expect(decodeStoredFrontier("chain.db", encodeFrontier(frontier))).toEqual(frontier);
  });

  it("a damaged frontier is named", () => {
    expect(damagedBy(() => decodeStoredFrontier("chain.db", Uint8Array.of(1, 2, 3)))).toMatchObject({
      code: "DAMAGED",
      file: "chain.db",
    });
  });
});
