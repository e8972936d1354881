/**
 * Decides which irreversible blocks a node deletes when its operator wants to retain only the newest ones.
 * {@link computeRetainHeight} combines all reasons to retain old blocks.
 */
import {
  type HeightAndTime,
  type Retention,
  shouldRetainBlock,
  toRetentionOrigin,
} from "../../chain/history/retention.ts";
import { findDedupExtensionAt } from "../../chain/producers/producerSets.ts";

export interface RetentionNeeds {
  /**
   * Height of the newest block whose transactions have expired. Later blocks are retained to detect duplicate
   * transactions.
   */
  readonly expired: number;
  /** Lowest height that sync and the engine may still read (`Replica.lowestAsked`). */
  readonly asked: number;
  /**
   * First block needed by this node's quorum-signed snapshot; undefined without one. Retained because a lagging peer
   * resumes from that snapshot, or else needs all blocks [T5].
   */
  readonly proven: number | undefined;
}

/**
 * Returns the lowest height that must not be pruned.
 * @param wanted the lowest height that the operator wants to retain; never above the stored state, because a restart
 * replays the blocks above it
 */
export function computeRetainHeight(wanted: number, { expired, asked, proven = 0 }: RetentionNeeds): number {
  return Math.min(wanted, expired, asked, proven);
}

/** Returns the timestamp of a stored irreversible block. */
export type BlockTimeLookup = (height: number) => number | undefined;

/** Finds the newest block up to `high` that has left the duplicate window at `time`; `low` if there is none. */
export function findLastBlockOutsideDedupWindow(
  getBlockTime: BlockTimeLookup,
  longerMs: (height: number) => number,
  time: number,
  low: number,
  high: number,
): number {
  return findLastMatchingHeight(low, high, (height) => (getBlockTime(height) ?? time) + longerMs(height) < time);
}

/** Binary-searches for the last height up to `high` that satisfies `isOld`; `low` if no later height does. */
function findLastMatchingHeight(low: number, high: number, isOld: (height: number) => boolean): number {
  let [from, to] = [low, high];
  while (from < to) {
    const middle = Math.ceil((from + to) / 2);
    if (isOld(middle)) from = middle;
    else to = middle - 1;
  }
  return from;
}

export interface PruningHost extends Retention {
  readonly expiryAheadMs: number;
  readonly getBlockTime: BlockTimeLookup;
  /** Reads the stored history of producer sets, whose limits determine how long each block is needed. */
  readonly readProducerSets: () => Parameters<typeof findDedupExtensionAt>[0];
  /** Returns the height of the oldest stored block. */
  readonly getFirstHeight: () => number;
  /** See {@link RetentionNeeds}. */
  readonly getLowestRequestedHeight: () => number;
  readonly getLowestProvenHeight: () => number | undefined;
}

export class Pruning {
  readonly #host: PruningHost;
  readonly #stepBlocks: number;
  /** Height of the first block to retain. The field `#first` is the height of the oldest stored block. */
  #target = 0;
  #first = 0;
  #deletedBelow: number | undefined;
  #newest: HeightAndTime | undefined;

  /** @param stepBlocks maximum number of blocks that one write deletes */
  constructor(host: PruningHost, stepBlocks: number) {
    this.#host = host;
    this.#stepBlocks = stepBlocks;
  }

  /**
   * Recomputes the height below which blocks may be deleted.
   * @param applied height of the durable state
   * @param wallTime this machine's clock, ms since the epoch
   */
  updatePruneHeight(applied: number, wallTime: number): void {
    const { expiryAheadMs, getBlockTime, getFirstHeight, getLowestRequestedHeight, getLowestProvenHeight } = this.#host;
    const newest = getBlockTime(applied);
    if (newest === undefined) return;
    this.#first = getFirstHeight();
    const sets = this.#host.readProducerSets();
    const expired = findLastBlockOutsideDedupWindow(
      getBlockTime,
      (height) => findDedupExtensionAt(sets, height),
      newest - expiryAheadMs,
      this.#first,
      applied,
    );
    this.#newest = toRetentionOrigin({ height: applied, time: newest }, wallTime);
    const isOld = (height: number): boolean => !this.shouldRetain({ height, time: getBlockTime(height) ?? newest });
    // With `keepDays`, also retain the last block before the retention period. From its timestamp the backfill can tell
    // that no wanted block is missing.
    const wanted =
      findLastMatchingHeight(this.#first - 1, applied, isOld) + (this.#host.keepDays === undefined ? 1 : 0);
    this.#target = computeRetainHeight(wanted, {
      expired,
      asked: getLowestRequestedHeight(),
      proven: getLowestProvenHeight(),
    });
  }

  /** Returns the height below which the next write deletes blocks; undefined if it deletes none. */
  planNextPrune(): number | undefined {
    if (this.#target <= this.#first) return undefined;
    return (this.#deletedBelow = this.#first = Math.min(this.#target, this.#first + this.#stepBlocks));
  }

  /**
   * Whether the operator's retention settings cover a block. Only these settings decide which archived blocks are
   * retained.
   */
  shouldRetain(block: HeightAndTime): boolean {
    return this.#newest === undefined || shouldRetainBlock(this.#host, block, this.#newest);
  }

  /** Height below which this process has deleted the blocks; undefined: it has deleted none. */
  get first(): number | undefined {
    return this.#deletedBelow;
  }
}
