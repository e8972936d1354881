/**
 * Blocks that a peer is known to have, with all their ancestors. Blocks of all branches are remembered, so that nothing
 * is sent twice when the head returns to an earlier branch.
 */
import type { BlockRef } from "../../../chain/block/header.ts";
import type { BestChain } from "../bestChain.ts";

export class PeerKnownBlocks {
  readonly #chain: BestChain;
  /** Height up to which the peer has this node's irreversible chain; undefined if it is not known to have any of it. */
  #sharedHeight: number | undefined;
  /** Blocks in the fork database that the peer has, the latest one at the end. None is an ancestor of another. */
  #tips: readonly BlockRef[] = [];

  constructor(chain: BestChain) {
    this.#chain = chain;
  }

  get sharedHeight(): number | undefined {
    return this.#sharedHeight;
  }
  get tips(): readonly BlockRef[] {
    return this.#tips;
  }

  /** Records that the peer has a block. A block that is not stored locally is ignored. */
  addBlock(block: BlockRef): void {
    if (this.#chain.isReversible(block)) return this.#addTip(block);
    // Search the block log, which is slow, only if the result can raise the shared height.
    if (block.height <= (this.#sharedHeight ?? -1) || block.height > this.#chain.irreversibleHeight) return;
    const height = this.#chain.findCommonHeight(block.id);
    if (height !== undefined) this.#raiseSharedHeight(height);
  }

  /** Notes that the peer has this node's best chain up to a height. */
  addHeight(height: number): void {
    if (height <= this.#chain.irreversibleHeight) return this.#raiseSharedHeight(height);
    const block = this.#chain.getRefAt(height);
    if (block !== undefined) this.#addTip(block);
  }

  /** Height of the highest block on this node's best chain that the peer is known to have. */
  getKnownHeight(): number | undefined {
    let known = this.#sharedHeight;
    for (let i = this.#tips.length - 1; i >= 0; i--) {
      const tip = this.#tips[i] as BlockRef;
      // A block that is not above the height found so far cannot raise it.
      if (known !== undefined && tip.height <= known) continue;
      const height = this.#chain.findCommonHeight(tip.id);
      if (height !== undefined && (known === undefined || height > known)) known = height;
    }
    return known;
  }

  /**
   * Called before `node` becomes the oldest block in memory. Converts the peer's tips on branches that are about to be
   * pruned into a shared height.
   */
  onBeforePrune(node: BlockRef): void {
    const known = this.getKnownHeight();
    if (known !== undefined) this.#raiseSharedHeight(Math.min(known, node.height));
    this.#tips = this.#tips.filter((tip) => tip.height > node.height && this.#chain.isAncestor(node, tip));
  }

  #raiseSharedHeight(height: number): void {
    if (this.#sharedHeight === undefined || height > this.#sharedHeight) this.#sharedHeight = height;
  }

  #addTip(block: BlockRef): void {
    if (this.#tips.some((tip) => this.#chain.isAncestor(block, tip))) return;
    const { view, height, id } = block;
    this.#tips = [...this.#tips.filter((tip) => !this.#chain.isAncestor(tip, block)), { view, height, id }];
  }
}
