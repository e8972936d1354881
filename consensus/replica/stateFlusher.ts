/**
 * Decides when the changes of irreversible blocks are written to the state database: after a short delay, or at once if
 * there are many. A write per small block would cost more than the block.
 *
 * A flush ends at a block whose snapshot is due (docs/design/protocol.md, section 8), so that the snapshot writer sees
 * exactly that block's state.
 */
import type { BlockNode, Execution } from "../../chain/blockNode.ts";
import type { Ledger } from "../../chain/ledger.ts";
import type { SnapshotRootSignatures } from "../sync/catchUp/snapshotRootSignatures.ts";
import type { StateFlush } from "./types.ts";

/** Time for which irreversible blocks are batched before they are written to the state database, ms. */
const FLUSH_DELAY_MS = 100;
/** Number of unflushed transactions at which irreversible blocks are written to the state database without delay. */
export const FLUSH_TRANSACTIONS = 5_000;

export class StateFlusher {
  readonly #ledger: Ledger;
  readonly #snapshotRoots: Pick<SnapshotRootSignatures, "isSnapshotDue">;
  #delayMs = FLUSH_DELAY_MS;
  #dueAt = Number.POSITIVE_INFINITY;

  constructor(ledger: Ledger, snapshotRoots: Pick<SnapshotRootSignatures, "isSnapshotDue">) {
    this.#ledger = ledger;
    this.#snapshotRoots = snapshotRoots;
  }

  /** Time of the next flush, ms; Infinity while one is under way. */
  get deadline(): number {
    return this.#ledger.unflushed.isFlushing ? Number.POSITIVE_INFINITY : this.#dueAt;
  }

  /** Schedules a flush if the ledger has unwritten changes. */
  onStateChanged(now: number): void {
    if (this.#ledger.unflushed.hasWaiting) this.#dueAt = Math.min(this.#dueAt, now + this.#delayMs);
  }

  /** Removes the flush delay, because the node is about to stop. */
  onStopping(now: number): void {
    this.#delayMs = 0;
    this.#dueAt = Math.min(this.#dueAt, now);
  }

  /** Returns the next batch of state changes to write, if one is due. */
  pollFlush(now: number): StateFlush | undefined {
    if (now < this.#dueAt && this.#ledger.unflushed.transactions < FLUSH_TRANSACTIONS) return undefined;
    const flush = this.#ledger.beginFlush((node) => this.#snapshotRoots.isSnapshotDue(node));
    if (flush === undefined) return undefined;
    this.#dueAt = Number.POSITIVE_INFINITY;
    const last = flush.nodes.at(-1) as BlockNode;
    return {
      height: last.height,
      id: last.id,
      ...(this.#snapshotRoots.isSnapshotDue(last) && { isSnapshotDue: true as const }),
      changes: flush.changes,
      tree: flush.tree,
      blocks: flush.nodes.map((node) => ({
        height: node.height,
        receipts: (node.execution as Execution).receipts.buffer,
        transactionIds: node.block.transactionIds,
      })),
    };
  }
}
