/**
 * Estimates the time to catch up by replaying blocks and by installing a snapshot, in ms on an ordinary machine. Only
 * the rough proportions matter.
 */
import type { BlockNode } from "../../../chain/blockNode.ts";
import { estimateRetainedBlocks, type HeightAndTime } from "../../../chain/history/retention.ts";
import type { RetainedHistory } from "../context.ts";

/** Estimated time to fetch and install one part of a snapshot, ms. */
export const PART_COST_MS = 50;
/** Estimated time to backfill one block, ms. */
const BACKFILL_COST_MS = 0.2;
/** Estimated time to fetch, verify and store an empty block, ms. */
const BLOCK_COST_MS = 0.5;
/** Assumed execution time of a block until it has been measured, ms. */
const ASSUMED_EXECUTION_MS = 0.5;
const TRANSACTION_COST_MS = 0.02;
const BYTES_PER_MS = 50_000;
const STEPS_PER_MS = 80_000;

/** Estimates the time to replay an executed block, ms. All nodes get the same result. */
export function estimateReplayMs({ block, execution }: Pick<BlockNode, "block" | "execution">): number {
  const stepsMs = (execution?.steps ?? 0) / STEPS_PER_MS;
  return BLOCK_COST_MS + TRANSACTION_COST_MS * block.transactions.count + block.body.length / BYTES_PER_MS + stepsMs;
}

/**
 * Estimates the time to backfill the blocks from this node's oldest block up to a snapshot, limited by its retention
 * settings, ms.
 */
export function estimateBackfillMs(kept: RetainedHistory, snapshot: HeightAndTime, genesisTime: number): number {
  return (
    BACKFILL_COST_MS * Math.min(snapshot.height - kept.firstHeight, estimateRetainedBlocks(kept, snapshot, genesisTime))
  );
}

/**
 * Maximum time counted between two samples, ms. A longer gap is a migration or a suspended process, and would skew the
 * estimate.
 */
const SAMPLE_MAX_MS = 500;
/** Replay time after which the measured speed is trusted, ms. Beyond ten times as much, older samples decay. */
const MEASURED_MIN_MS = 2_000;
const MEASURED_BLOCKS_MIN = 8;

/**
 * Measures the replay time per block. Only time with blocks to execute counts, so a slow peer cannot make replay look
 * expensive.
 */
export class ReplaySpeedMeter {
  #last: { readonly now: number; readonly height: number; readonly isBusy: boolean } | undefined;
  #ms = 0;
  #blocks = 0;

  get blockMs(): number {
    const isKnown = this.#ms >= MEASURED_MIN_MS && this.#blocks >= MEASURED_BLOCKS_MIN;
    return BLOCK_COST_MS + (isKnown ? this.#ms / this.#blocks : ASSUMED_EXECUTION_MS);
  }

  /** @param height of the last executed block @param isBusy whether committed blocks wait for their execution */
  sample(now: number, height: number, isBusy: boolean): void {
    const last = this.#last;
    this.#last = { now, height, isBusy };
    if (last === undefined) return;
    if (last.isBusy) this.#ms += Math.min(SAMPLE_MAX_MS, now - last.now);
    this.#blocks += Math.max(0, height - last.height);
    if (this.#ms < 10 * MEASURED_MIN_MS || this.#blocks < 2 * MEASURED_BLOCKS_MIN) return;
    this.#ms /= 2;
    this.#blocks /= 2;
  }
}
