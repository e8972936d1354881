/** Sends blocks and announcements to one peer, within a budget of bytes that its link has not sent yet. */
import { type BlockRef, toBlockRef } from "../../../chain/block/header.ts";
import type { BestChain, RawBlock } from "../bestChain.ts";
import { ANNOUNCED_BLOCKS_MAX, SEND_BUDGET_BYTES } from "../constants.ts";

export interface BlockOutput {
  /**
   * @returns number of bytes sent; undefined if the stored block's signature is corrupt, so that no peer would accept
   * it
   */
  sendBlock(block: RawBlock, requested: boolean): number | undefined;
  announce(block: BlockRef): void;
}

export class BlockSender {
  readonly #chain: BestChain;
  readonly #out: BlockOutput;
  /** Ids of blocks that the peer has requested, queued until the budget allows. */
  readonly #requests = new Set<string>();
  #budgetBytes = SEND_BUDGET_BYTES;
  #lastAnnounced: string | undefined;

  constructor(chain: BestChain, out: BlockOutput) {
    this.#chain = chain;
    this.#out = out;
  }

  get budgetBytes(): number {
    return this.#budgetBytes;
  }
  /** Id of the last block that was announced. */
  get lastAnnounced(): string | undefined {
    return this.#lastAnnounced;
  }

  /** Sends the next block of the stream. @returns false if the stored block's signature is corrupt */
  stream(block: RawBlock): boolean {
    const bytes = this.#out.sendBlock(block, false);
    this.#budgetBytes -= bytes ?? 0;
    return bytes !== undefined;
  }

  /** Announces a block, unless it is the one that was announced last. */
  announce(block: BlockRef): void {
    if (block.id === this.#lastAnnounced) return;
    this.#lastAnnounced = block.id;
    this.#out.announce(toBlockRef(block));
  }

  /** Queues a block request and serves it when the budget allows. Drops the request if the queue is full. */
  onBlockRequest(id: string): void {
    if (this.#requests.size < ANNOUNCED_BLOCKS_MAX) this.#requests.add(id);
    this.#answerRequests();
  }

  /** Adds bytes that the link has sent back to the budget. */
  onDrained(bytes: number): void {
    this.#budgetBytes = Math.min(SEND_BUDGET_BYTES, this.#budgetBytes + bytes);
    this.#answerRequests();
  }

  #answerRequests(): void {
    for (const id of this.#requests) {
      // The budget is checked first, so that a peer that stops reading cannot cause disk reads.
      if (this.#budgetBytes <= 0) return;
      this.#requests.delete(id);
      const block = this.#chain.getById(id);
      if (block !== undefined) this.#budgetBytes -= this.#out.sendBlock(block, true) ?? 0;
    }
  }
}
