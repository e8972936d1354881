/** The backfill of a simulated node: which block it wants, and the two writes of a page, between which it can crash. */
import type { OpenedPage } from "../../../chain/history/historyPage.ts";
import { wantsBlock } from "../../../chain/history/retention.ts";
import type { HistoryStore, TrustedRef } from "../../../consensus/replica/start.ts";
import type { ChainDisk, StateDisk } from "./disk.ts";

interface HistoryHost {
  readonly disk: ChainDisk;
  readonly stateDisk: StateDisk;
  /** Number of blocks that the node retains. Undefined: all. */
  readonly keepBlocks: number | undefined;
  readonly areReadsFailing: () => boolean;
  /** Calls `run` when the disk has written, unless the process crashes before. */
  readonly write: (run: () => void) => void;
  readonly onStored: () => void;
}

export class SimulatedHistory implements HistoryStore {
  readonly #host: HistoryHost;
  #isWriting = false;

  constructor(host: HistoryHost) {
    this.#host = host;
  }

  /** Height from which on the node has every block with its receipts. */
  get firstWhole(): number {
    return Math.max(this.#host.disk.firstHeight, this.#host.stateDisk.firstReceiptHeight);
  }

  get isComplete(): boolean {
    const { firstWhole } = this;
    if (firstWhole <= 1) return true;
    const newest = { height: this.#host.disk.irreversibleHeight, time: 0 };
    return !wantsBlock(this.#host, { height: firstWhole - 1, time: 0 }, newest);
  }

  findWanted(): TrustedRef | undefined {
    if (this.#isWriting || this.isComplete) return undefined;
    const { disk } = this.#host;
    const height = this.firstWhole - 1;
    return { height, id: height < disk.firstHeight ? disk.blockAt(height + 1).header.parent : disk.blockAt(height).id };
  }

  readReceipts(height: number): Uint8Array | undefined {
    return this.#host.areReadsFailing() ? undefined : this.#host.stateDisk.readReceipts(height);
  }

  keep(page: OpenedPage): void {
    const { disk, stateDisk, write, onStored } = this.#host;
    this.#isWriting = true;
    write(() => {
      stateDisk.addEarlier(page);
      write(() => {
        disk.addEarlier(page);
        this.#isWriting = false;
        onStored();
      });
    });
  }
}
