/**
 * The node resources that simulated backfill (downloading old blocks) uses. Backfill stores each page of blocks in two
 * writes, so that a crash can fall between them.
 */
import type { VerifiedHistoryPage } from "../../../chain/history/historyPage.ts";
import { shouldRetainBlock } from "../../../chain/history/retention.ts";
import type { HistoryStore, TrustedRef } from "../../../consensus/sync/context.ts";
import type { ChainDisk, StateDisk } from "./disk.ts";

interface HistoryHost {
  readonly disk: ChainDisk;
  readonly stateDisk: StateDisk;
  /** Number of blocks that the node retains. Undefined: all. */
  readonly keepBlocks: number | undefined;
  readonly areReadsFailing: () => boolean;
  /** Calls `run` when a disk write has completed, unless the process crashes first. */
  readonly scheduleWrite: (run: () => void) => void;
  readonly onStored: () => void;
}

export class SimulatedBackfill implements HistoryStore {
  readonly #host: HistoryHost;
  #isWriting = false;

  constructor(host: HistoryHost) {
    this.#host = host;
  }

  /** Lowest height from which the node has every block with its receipts. */
  get firstCompleteHeight(): number {
    return Math.max(this.#host.disk.firstHeight, this.#host.stateDisk.firstReceiptHeight);
  }

  get isComplete(): boolean {
    const { firstCompleteHeight } = this;
    return firstCompleteHeight <= 1 || !this.wantsBlock({ height: firstCompleteHeight - 1 });
  }

  wantsBlock({ height }: { readonly height: number }): boolean {
    return shouldRetainBlock(this.#host, { height, time: 0 }, { height: this.#host.disk.irreversibleHeight, time: 0 });
  }

  findNewestMissingBlock(): TrustedRef | undefined {
    if (this.#isWriting || this.isComplete) return undefined;
    const { disk } = this.#host;
    const height = this.firstCompleteHeight - 1;
    return {
      height,
      id: height < disk.firstHeight ? disk.readBlock(height + 1).header.parent : disk.readBlock(height).id,
    };
  }

  readReceipts(height: number): Uint8Array | undefined {
    return this.#host.areReadsFailing() ? undefined : this.#host.stateDisk.readReceipts(height);
  }

  storePage(page: VerifiedHistoryPage): void {
    const { disk, stateDisk, scheduleWrite, onStored } = this.#host;
    this.#isWriting = true;
    scheduleWrite(() => {
      stateDisk.addHistoryPage(page);
      scheduleWrite(() => {
        disk.addHistoryPage(page);
        this.#isWriting = false;
        onStored();
      });
    });
  }
}
