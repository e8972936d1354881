/**
 * Re-executes a chain's submitted transactions with changed application code. Scheduled calls are not copied, because
 * the new code schedules its own, which may differ in content, in time, or in how a job is split into calls.
 */
import type { Block } from "../../chain/block/block.ts";
import { listElements } from "../../chain/block/byteList.ts";
import { getScheduledTime } from "../../chain/block/scheduledCall.ts";
import { decodeTransaction } from "../../chain/block/transaction.ts";
import type { TransactionRefusal } from "../../chain/execution/execution.ts";
import { isFailureReceipt } from "../../chain/execution/failureReceipt.ts";
import type { BlockNode, Execution } from "../../chain/blockNode.ts";
import { CALL_BLOCKS_MAX } from "../../src/node/devClock.ts";
import type { OfflineChainBuilder } from "./offlineChainBuilder.ts";

/** Number of blocks that are written together. */
const BATCH_BLOCKS = 250;
/** Refusals after which a transaction is tried again in the next block. */
const BLOCK_FULL_REFUSALS: readonly TransactionRefusal["code"][] = [
  "BLOCK_FULL",
  "DUPLICATE_WINDOW_FULL",
  "CALL_LEFT_OUT",
];

export class BlockReplay {
  readonly submitted = { count: 0, failed: 0 };
  readonly calls = { count: 0, failed: 0 };
  readonly #builder: OfflineChainBuilder;
  /** The blocks that are not written yet. */
  #unwrittenBlocks: BlockNode[] = [];
  #addedBlocks = 0;

  constructor(builder: OfflineChainBuilder) {
    this.#builder = builder;
  }

  /**
   * Replays one old block as one or more new blocks. The chain must not get shorter, because a client rejects a chain
   * below the height of its last write.
   */
  async replayBlock({ header, transactions }: Block): Promise<void> {
    const all = [...listElements(transactions)];
    const times = all.map(findScheduledTime);
    // Add extra blocks only for scheduled calls that are due before the old block and before the calls in it. Unchanged
    // code then reproduces the same block heights and times.
    await this.#runScheduledCallsBefore(
      times.reduce<number>((first, time = first) => Math.min(first, time), header.time),
    );
    let waiting = all.filter((_, index) => times[index] === undefined);
    do waiting = await this.#addBlock(header.time, waiting);
    while (waiting.length > 0);
  }

  async end(): Promise<void> {
    if (this.#unwrittenBlocks.length > 0) await this.#builder.commitBlocks(this.#unwrittenBlocks, true);
  }

  async #runScheduledCallsBefore(time: number): Promise<void> {
    for (; this.#addedBlocks < CALL_BLOCKS_MAX; this.#addedBlocks++) {
      const { head, state } = this.#builder.ledger;
      const nextCallTime = state.findNextCallTime();
      if (isChangingProducers(head) || Math.max(nextCallTime, head.block.header.time + 1) >= time) return;
      await this.#addBlock(nextCallTime, []);
    }
  }

  /**
   * Builds the next block.
   * @returns the transactions that did not fit into it
   */
  async #addBlock(time: number, submitted: readonly Uint8Array[]): Promise<Uint8Array[]> {
    const { head } = this.#builder.ledger;
    // Commit at once during an upgrade: it completes only when irreversible, and later transactions need the new
    // version.
    if (this.#unwrittenBlocks.length === BATCH_BLOCKS || isChangingProducers(head))
      await this.#builder.commitBlocks(this.#unwrittenBlocks.splice(0), false);
    let taken = 0;
    const node = this.#builder.buildBlock(Math.max(time, head.block.header.time + 1), (push) => {
      for (const bytes of submitted) {
        if (!push(bytes, BLOCK_FULL_REFUSALS)) return;
        taken++;
      }
    });
    this.#unwrittenBlocks.push(node);
    const receipts = [...listElements((node.execution as Execution).receipts)];
    for (const [index, receipt] of receipts.entries()) {
      const counts = index < receipts.length - taken ? this.calls : this.submitted;
      counts.count++;
      if (isFailureReceipt(receipt)) counts.failed++;
    }
    return submitted.slice(taken);
  }
}

function isChangingProducers({ setsAfter }: BlockNode): boolean {
  return setsAfter.next !== undefined;
}

function findScheduledTime(bytes: Uint8Array): number | undefined {
  const decoded = decodeTransaction(bytes);
  return decoded.ok ? getScheduledTime(decoded.value) : undefined;
}
