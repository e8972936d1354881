/** An import stores its blocks before its checkpoint, so a run that goes on can meet blocks that it has stored already. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { EMPTY_FRONTIER } from "../../chain/history/merkle.ts";
import { RestoredChainWriter } from "../../src/backup/restoredChainWriter.ts";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { createChainDatabase } from "../../src/storage/chain/chainSchema.ts";
import { CHAIN_ID, naiveChild, naiveGenesis, testGenesis } from "../fixtures/naiveChain.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const root = scratchDirectory();
const genesis = testGenesis();
const chain = [naiveGenesis(genesis)];
for (let height = 1; height <= 5; height++) chain.push(naiveChild(genesis, chain[height - 1]));

function write(writer: RestoredChainWriter, blocks: typeof chain): void {
  for (const { block } of blocks) writer.writeIrreversible({ block, frontier: EMPTY_FRONTIER });
}

/** Returns the writer of a second run. The first has committed the blocks 1 to 3, and was interrupted after block 4. */
function resume(name: string): RestoredChainWriter {
  const dir = join(root, name);
  mkdirSync(dir);
  createChainDatabase(dir, { chainId: CHAIN_ID, record: Uint8Array.of(1) });
  const first = new RestoredChainWriter(dir, true);
  write(first, chain.slice(1, 4));
  first.commit();
  write(first, [chain[4]]);
  first.close();
  const second = new RestoredChainWriter(dir, true);
  onTestFinished(() => second.close());
  return second;
}

test("A run that goes on from an earlier checkpoint stores each block once", () => {
  const writer = resume("same");
  write(writer, chain.slice(2));
  writer.finish(5, [], []);
  const reader = ChainReader.open(join(root, "same"));
  onTestFinished(() => reader.close());
  expect(reader.readRange(1, 9).map(({ id }) => id)).toEqual(chain.slice(1).map(({ id }) => id));
});

test("A run with another block at the stored height is refused", () => {
  const other = naiveChild(genesis, chain[2], { time: chain[3].block.header.time + 1 });
  expect(() => write(resume("other"), [chain[2], other])).toThrow("it has another block 3");
});

test("A run that ends below the stored blocks is refused", () => {
  expect(() => resume("shorter").finish(2, [], [])).toThrow("it has blocks above 2");
});
