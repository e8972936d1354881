/** Tracks a peer's chain by its messages, and by the blocks sent to it. */
import { type BlockRef, compareBlockRefs, toBlockRef } from "../../../chain/block/header.ts";
import type { BestChain } from "../bestChain.ts";
import { AnnouncedBlocks } from "./announcedBlocks.ts";
import { PeerKnownBlocks } from "./peerKnownBlocks.ts";

export class PeerChain {
  readonly known: PeerKnownBlocks;
  readonly announced: AnnouncedBlocks;
  #helloHead: BlockRef | undefined;
  /** The last streamed block and the newest announcement as they were at the peer's newest hello. */
  #beforeHello: readonly (BlockRef | undefined)[] = [];
  #view = 0;
  #lastSent: BlockRef | undefined;
  #lastReceived: BlockRef | undefined;
  #lastVoted: BlockRef | undefined;

  /** @param lacks whether this node needs a block and does not have it */
  constructor(chain: BestChain, lacks: (block: BlockRef) => boolean) {
    this.known = new PeerKnownBlocks(chain);
    this.announced = new AnnouncedBlocks(lacks);
  }

  /** The peer's head by its own messages. Blocks sent to the peer are ignored, as they may not be on its best chain. */
  get shownHead(): BlockRef | undefined {
    return [this.#lastReceived, this.announced.newest].reduce(getGreaterRef, this.#helloHead);
  }
  /**
   * The peer's head by its newest hello and later messages, because earlier ones may be of a branch that it has left. It
   * is no bound for the status: a hello lacks the blocks that still execute, and can be handled after later messages.
   */
  get headSinceHello(): BlockRef | undefined {
    return [this.#lastReceived, this.announced.newest]
      .filter((block) => !this.#beforeHello.includes(block))
      .reduce(getGreaterRef, this.#helloHead);
  }
  /** The head of the best chain that the peer is known to have. */
  get head(): BlockRef | undefined {
    return [this.shownHead, this.#lastSent, this.#lastVoted].reduce(getGreaterRef, undefined);
  }
  /** The highest view of any head in the peer's hellos. */
  get view(): number {
    return this.#view;
  }
  get lastSent(): BlockRef | undefined {
    return this.#lastSent;
  }
  get lastReceived(): BlockRef | undefined {
    return this.#lastReceived;
  }

  /** Returns the height of the highest block on the best chain that the peer is known to have. */
  getKnownHeight(): number | undefined {
    this.#refreshKnownBlocks();
    return this.known.getKnownHeight();
  }

  /** @param isNew false for a repeated hello, which may be older than the blocks that have come since */
  onHello(head: BlockRef, isNew: boolean): void {
    this.#refreshKnownBlocks();
    if (isNew) this.#beforeHello = [this.#lastReceived, this.announced.newest];
    this.#helloHead = head;
    this.#view = Math.max(this.#view, head.view);
  }

  onBlockSent(block: BlockRef): void {
    this.#lastSent = toBlockRef(block);
    this.known.addHeight(block.height);
  }

  onBlockReceived(block: BlockRef): void {
    this.#refreshKnownBlocks();
    this.#lastReceived = toBlockRef(block);
  }

  onBlockAcceptedLate(block: BlockRef): void {
    this.#refreshKnownBlocks();
    this.known.addBlock(block);
    this.#lastReceived = getGreaterRef(this.#lastReceived, toBlockRef(block));
  }

  onAnnouncement(block: BlockRef, now: number): void {
    this.#refreshKnownBlocks();
    this.announced.onAnnouncement(toBlockRef(block), now);
  }

  onVote(block: BlockRef): void {
    if (block.id === this.#lastVoted?.id) return;
    if (this.#lastVoted !== undefined) this.known.addBlock(this.#lastVoted);
    this.#lastVoted = toBlockRef(block);
  }

  onBeforePrune(node: BlockRef): void {
    this.#refreshKnownBlocks();
    this.known.onBeforePrune(node);
  }

  /** Records the blocks that the peer has named, because they may have arrived here since. */
  #refreshKnownBlocks(): void {
    const named = [this.#lastReceived, this.#helloHead, this.announced.newest, this.#lastVoted];
    for (const block of named) if (block !== undefined) this.known.addBlock(block);
  }
}

function getGreaterRef(a: BlockRef | undefined, b: BlockRef | undefined): BlockRef | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return compareBlockRefs(a, b) >= 0 ? a : b;
}
