/**
 * Fills a network's directories with a long chain without running consensus, in minutes instead of hours. The chain is
 * valid: blocks and acks are signed with the producers' keys, and go through the node's real ledger and stores.
 */
import { copyFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import type { BlockNode } from "../../chain/blockNode.ts";
import { readNodeDirectory, type NodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { OfflineChainBuilder, type ChainFillerOptions } from "./offlineChainBuilder.ts";
import { makeTransaction } from "./loadClient.ts";

export interface OfflineChainOptions {
  /** Directories of all producers, in their order. */
  readonly producers: readonly string[];
  /** Directories of followers that get the same chain. */
  readonly followers: readonly string[];
  readonly blocks: number;
  readonly transactionsPerBlock: number;
  readonly transactionBytes: number;
  /** Makes a transaction for a block; the default puts a value under a new key. */
  readonly transaction?: ChainFillerOptions["makeTransaction"];
  readonly onProgress: (text: string) => void;
}

/** Time between generated blocks, ms. The genesis time must be early enough that no block's time lies in the future. */
export const BLOCK_INTERVAL_MS = 2;
/** Number of blocks that are committed and written in one batch. */
const BATCH_BLOCKS = 250;

/** Generates the chain, leaving each directory as if its node had been stopped at height `blocks`. */
export async function generateChainOffline(options: OfflineChainOptions): Promise<void> {
  const directories = options.producers.map(openDirectory);
  const [first] = directories as [NodeDirectory, ...NodeDirectory[]];
  const { blocks, transactionsPerBlock, transactionBytes: bytes, onProgress } = options;
  const builder = await OfflineChainBuilder.open({
    dir: first.dir,
    genesis: first.genesis,
    keys: directories.map(({ key }) => key),
    view: 1,
    blockIntervalMs: BLOCK_INTERVAL_MS,
    makeTransaction: options.transaction ?? ((_, time) => makeTransaction({ bytes, keys: "sequential" }, time).bytes),
  });
  const began = performance.now();
  for (let made = 0; made < blocks;) {
    const run: BlockNode[] = [];
    for (; run.length < BATCH_BLOCKS && made < blocks; made++) run.push(builder.makeBlock(transactionsPerBlock));
    await builder.commitBlocks(run, made === blocks);
    if (made % (BATCH_BLOCKS * 40) === 0)
      onProgress(
        `${made} blocks, ${Math.round((made * transactionsPerBlock * 1000) / (performance.now() - began))} tx/s`,
      );
  }
  await builder.close();
  for (const dir of [...options.producers.slice(1), ...options.followers]) copyDatabases(first.dir, dir);
}

export function copyDatabases(from: string, to: string): void {
  for (const name of ["chain.db", "state.db", "index.db"])
    if (existsSync(join(from, name))) copyFileSync(join(from, name), join(to, name));
}

export function openDirectory(dir: string): NodeDirectory {
  const read = readNodeDirectory(dir, {});
  if (!read.ok) throw new Error(read.error.messages.join("; "));
  return read.value;
}
