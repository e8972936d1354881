/** The blocks that an operator wants a node to keep. */
import type { Header } from "../block/header.ts";

const DAY_MS = 86_400_000;

/** The settings `storage.keepBlocks` and `storage.keepDays`. Without both, all blocks are wanted. */
export interface Retention {
  readonly keepBlocks?: number | undefined;
  readonly keepDays?: number | undefined;
}

export type HeightAndTime = Pick<Header, "height" | "time">;

export function retainsAllBlocks({ keepBlocks, keepDays }: Retention): boolean {
  return keepBlocks === undefined && keepDays === undefined;
}

/** A block is wanted if either setting wants it, and then so are all later blocks. Age counts from the newest block. */
export function shouldRetainBlock(retention: Retention, block: HeightAndTime, newest: HeightAndTime): boolean {
  const { keepBlocks = 0, keepDays } = retention;
  if (retainsAllBlocks(retention) || newest.height - block.height < keepBlocks) return true;
  return keepDays !== undefined && newest.time - block.time <= keepDays * DAY_MS;
}

/** Estimates the number of wanted blocks from the chain's average rate. */
export function estimateRetainedBlocks(retention: Retention, newest: HeightAndTime, genesisTime: number): number {
  if (retainsAllBlocks(retention)) return newest.height;
  const { keepBlocks = 0, keepDays = 0 } = retention;
  return Math.max(keepBlocks, (newest.height * keepDays * DAY_MS) / Math.max(1, newest.time - genesisTime));
}
