/** Decides which blocks a node retains, from the operator's storage settings. */
import type { Header } from "../block/header.ts";

const DAY_MS = 86_400_000;

/** The settings `storage.keepBlocks` and `storage.keepDays`. If neither is set, all blocks are retained. */
export interface Retention {
  readonly keepBlocks?: number | undefined;
  readonly keepDays?: number | undefined;
}

export type HeightAndTime = Pick<Header, "height" | "time">;

export function retainsAllBlocks({ keepBlocks, keepDays }: Retention): boolean {
  return keepBlocks === undefined && keepDays === undefined;
}

/**
 * Returns the point from which the age of blocks is measured: the newest block, or this machine's clock if that is
 * earlier. So a block is old only if the chain and the clock agree.
 */
export function toRetentionOrigin({ height, time }: HeightAndTime, wallTime: number): HeightAndTime {
  return { height, time: Math.min(time, wallTime) };
}

/**
 * Whether either setting retains the block, and therefore all later blocks.
 * @param newest see {@link toRetentionOrigin}
 */
export function shouldRetainBlock(retention: Retention, block: HeightAndTime, newest: HeightAndTime): boolean {
  const { keepBlocks = 0, keepDays } = retention;
  if (retainsAllBlocks(retention) || newest.height - block.height < keepBlocks) return true;
  return keepDays !== undefined && newest.time - block.time <= keepDays * DAY_MS;
}

/** Estimates the number of retained blocks from the chain's average block rate. */
export function estimateRetainedBlocks(retention: Retention, newest: HeightAndTime, genesisTime: number): number {
  if (retainsAllBlocks(retention)) return newest.height;
  const { keepBlocks = 0, keepDays = 0 } = retention;
  return Math.max(keepBlocks, (newest.height * keepDays * DAY_MS) / Math.max(1, newest.time - genesisTime));
}
