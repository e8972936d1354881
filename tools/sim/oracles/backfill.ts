/**
 * Oracle 12: backfill, the download of blocks below a snapshot, stores only committed blocks and their true receipts.
 */
import { equalBytes, fromTrustedHex } from "../../../base/bytes.ts";
import { type Block, toBlockSignatureClaim } from "../../../chain/block/block.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import type { VerifiedHistoryPage } from "../../../chain/history/historyPage.ts";
import { appendLeaf, EMPTY_FRONTIER, encodeFrontier, type Frontier, hashLeaf } from "../../../chain/history/merkle.ts";
import type { StateFlush } from "../../../consensus/replica/types.ts";
import { RuleBroken } from "../violation.ts";

/**
 * Compares downloaded pages of old blocks with the committed blocks, and with the receipts that their execution
 * produced.
 */
export class BackfillOracle {
  readonly #genesis: Block;
  readonly #verify: (claim: SignatureClaim) => boolean;
  readonly #receipts = new Map<number, Uint8Array>();
  /** The Merkle frontier of the block ids below each height, computed on demand. */
  readonly #frontiers: Frontier[] = [EMPTY_FRONTIER];

  constructor(genesis: Block, verify: (claim: SignatureClaim) => boolean) {
    this.#genesis = genesis;
    this.#verify = verify;
  }

  onFlush({ blocks }: StateFlush): void {
    for (const { height, receipts } of blocks) this.#receipts.set(height, receipts);
  }

  /**
   * Checks a page of old blocks that a node stores: their ids, bodies, signatures and receipts, and the Merkle
   * frontier.
   * @param committed the committed blocks from height 1 on
   */
  checkPage(node: number, { frontier, entries }: VerifiedHistoryPage, committed: readonly Block[]): void {
    const fail = (what: string): never => {
      throw new RuleBroken("snapshots", "a node copies only true history", `node ${node} stores ${what}`, [node]);
    };
    for (const [index, { block, receipts }] of entries.entries()) {
      const height = frontier.size + index;
      const [right, executed = receipts] = [committed[height - 1], this.#receipts.get(height)];
      if (block.id !== right?.id || !equalBytes(block.body, right.body)) fail(`another block ${height}`);
      if (!this.#verify(toBlockSignatureClaim(this.#genesis.header.parent, block)))
        fail(`a spoiled copy of block ${height}`);
      if (!receipts || !executed || !equalBytes(receipts, executed)) fail(`other receipts of block ${height}`);
    }
    for (let height = this.#frontiers.length - 1; height < frontier.size; height++) {
      const { id } = committed[height - 1] ?? this.#genesis;
      this.#frontiers.push(appendLeaf(this.#frontiers[height] as Frontier, hashLeaf(fromTrustedHex(id))));
    }
    if (!equalBytes(encodeFrontier(frontier), encodeFrontier(this.#frontiers[frontier.size] as Frontier)))
      fail(`another history below block ${frontier.size}`);
  }
}
