/** The history tree over a chain.db whose first block moves, and the stored roots that spare it reading all ids. */
import { expect, test, vi } from "vitest";
import { concatBytes, fromTrustedHex, toHex } from "../../../base/bytes.ts";
import { appendLeaf, EMPTY_FRONTIER, buildInclusionProof, hashLeaf } from "../../../chain/history/merkle.ts";
import { packChainWrite, unpackChainWrite } from "../../../src/storage/chain/chainWritePacking.ts";
import { ChainReader } from "../../../src/storage/chain/chainReader.ts";
import { CHAIN_WRITER_SETTINGS, getChainDbPath, createChainDatabase } from "../../../src/storage/chain/chainSchema.ts";
import { ChainTables } from "../../../src/storage/chain/chainTables.ts";
import { HistoryRootCache } from "../../../src/storage/chain/historyRootCache.ts";
import { makeHistoryTree } from "../../../src/storage/chain/storedBlocks.ts";
import { openWriter } from "../../../src/storage/connection.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { block, CHAIN_ID } from "../fixtures.ts";

const SIZE = 8_500;
const blocks = Array.from({ length: SIZE + 1 }, (_, height) => block(height, "main", 1));
const leaves = blocks.slice(0, SIZE).map(({ id }) => hashLeaf(fromTrustedHex(id)));
const prove = (height: number) =>
  buildInclusionProof(concatBytes(...leaves), height)
    .map(toHex)
    .join();
const packed = (write) => unpackChainWrite(packChainWrite({ token: 0, blocks: [], ...write }));

test("Proofs follow the backfill, and read few ids once the roots are stored", ({ onTestFinished }) => {
  const dir = scratchDirectory();
  const irreversible = { ...blocks[SIZE], certificate: new Uint8Array(0), frontier: new Uint8Array(0) };
  createChainDatabase(dir, { chainId: CHAIN_ID, blocks: blocks.slice(1), irreversible });
  const [connection, reader] = [openWriter(getChainDbPath(dir), CHAIN_WRITER_SETTINGS), ChainReader.open(dir)];
  onTestFinished(() => {
    reader.close();
    connection.close();
  });
  const [tables, roots] = [new ChainTables(connection), new HistoryRootCache(connection)];
  const addEarlier = connection.transaction((from, first) =>
    tables.addBackfilledBlocks(
      packed({ blocks: blocks.slice(from, first) }),
      leaves.slice(0, from).reduce(appendLeaf, EMPTY_FRONTIER),
    ),
  );
  tables.write(packed({ firstHeight: 8_300 }));
  expect(() => addEarlier(8_000, 8_299)).toThrow("not the parent");
  const tree = makeHistoryTree(reader, blocks[0]);
  for (const from of [8_192, 4_300, 255, 1]) {
    expect(tree.proveInclusion(from, SIZE)).toBeUndefined();
    addEarlier(from, reader.readFirstHeight());
    while (roots.fillMissingRoots());
    for (const height of [from, 0]) expect(tree.proveInclusion(height, SIZE)?.map(toHex).join()).toBe(prove(height));
  }
  connection.exec("UPDATE chunks SET root = zeroblob(32) WHERE number = 9");
  const reads = vi.spyOn(reader, "readIdsFrom");
  expect(makeHistoryTree(reader, blocks[0]).proveInclusion(5_000, SIZE)?.map(toHex).join()).toBe(prove(5_000));
  expect(reads.mock.calls.map(([height]) => Math.floor(height / 256))).toEqual([0, 9, 19, 33]);
});
