/**
 * Block sync with one peer (docs/design/protocol.md, section 3). The two nodes exchange Hello messages to find the
 * nearest common ancestor of their chains. The node with the better chain streams it to the other, and then pushes new
 * blocks. In field names, "mine" refers to this node and "theirs" to the peer.
 *
 * Which side streams is decided only by a matched pair of Hellos: this node's newest, and one from the peer that echoes
 * its sequence number [H1]. The blocks to send follow from those that the peer is known to have [H3], so fork switches
 * need no special case.
 *
 * Over a backup link, outside the broadcast tree, blocks are only announced. If no other link delivers an announced
 * block, a graft message requests it and makes the link active (as in Plumtree, "Epidemic Broadcast Trees").
 */
import { invariant } from "../../../base/invariant.ts";
import { type BlockRef, compareViewAndHeight, compareBlockRefs, toBlockRef } from "../../../chain/block/header.ts";
import type { Hello } from "../streamMessages.ts";
import type { BestChain, RawBlock } from "../bestChain.ts";
import { AnnouncedBlocks } from "./announcedBlocks.ts";
import {
  ANNOUNCED_BLOCKS_MAX,
  IDLE_HELLO_MS,
  PUSH_BLOCKS_MAX,
  SEARCH_STALL_MS,
  SEND_BUDGET_BYTES,
} from "../constants.ts";
import { UNCOMMITTED_VIEWS_MAX } from "../../constants.ts";
import {
  type Interval,
  isAncestorPinpointed,
  findForkInterval,
  type LocatorEntry,
  makeLocator,
  narrowLocator,
} from "./locator.ts";
import { PeerKnownBlocks } from "./peerKnownBlocks.ts";

export type SyncPhase =
  /** The two nodes have not yet exchanged a matched pair of Hello messages. */
  | "start"
  /** The peer's chain is better, so this node waits for the peer to stream its blocks. */
  | "initLow"
  /** This node's chain is better. The search for the common ancestor continues. */
  | "initHigh"
  /** This node streams the blocks that the peer lacks, or the peer pulls them. */
  | "syncing"
  /** The peer has all blocks, or receives them from other nodes. New blocks are pushed or announced. */
  | "idle";

/** The complete state of a connection, for tests. */
export interface ConnectionState {
  readonly phase: SyncPhase;
  /** The newest Hello message that this node has sent. The field `theirs` is the peer's newest. */
  readonly mine: Hello | undefined;
  readonly theirs: Hello | undefined;
  readonly lastSent: BlockRef | undefined;
  readonly lastReceived: BlockRef | undefined;
  /**
   * Id of the newest block that this node has announced. The field `theirAnnounced` is the peer's newest announcement.
   */
  readonly announced: string | undefined;
  readonly theirAnnounced: BlockRef | undefined;
  /** A block that the peer has announced and this node still lacks. */
  readonly missing: BlockRef | undefined;
  /** Blocks that the peer is known to have: the irreversible chain up to a height, and some blocks above it. */
  readonly sharedHeight: number | undefined;
  readonly tips: readonly BlockRef[];
  readonly budgetBytes: number;
  readonly hasMore: boolean;
  readonly isPulled: boolean;
  readonly progressAt: number;
}

/** The callbacks by which a sync connection sends messages and queries the node. */
export interface ConnectionOutput {
  sendHello(hello: Hello): void;
  /**
   * @returns number of bytes sent; undefined if the stored block's signature is corrupt, so that no peer would accept
   * it
   */
  sendBlock(block: RawBlock, requested: boolean): number | undefined;
  announce(block: BlockRef): void;
  /** Returns the certificate that this node's hellos carry. */
  getNewestCertificate(): Uint8Array | undefined;
  /** Whether blocks are streamed over this link. Otherwise they are announced. */
  isStreamingLink(): boolean;
  /** Whether a block is in the ledger or on its way there. */
  isBlockKnown(id: string): boolean;
  /** Whether this node would drop the stream of a peer that has more irreversible blocks. */
  wouldDropStreamedBlocks(): boolean;
  /** Reports that this node and the peer have different irreversible blocks at the same height. */
  onFinalityConflict(height: number, theirs: string, mine: string): void;
}

export class SyncConnection {
  readonly #chain: BestChain;
  readonly #out: ConnectionOutput;
  #phase: SyncPhase = "start";
  #mine: Hello | undefined;
  #theirs: Hello | undefined;
  /** The last head that each side has shown as irreversible, with its certificate. */
  readonly #provenHeads: { mine?: string | undefined; theirs?: string | undefined } = {};
  #peerView = 0;
  #lastSent: BlockRef | undefined;
  #lastReceived: BlockRef | undefined;
  /** The last block that this node announced. */
  #lastAnnounced: string | undefined;
  /** The block for which the peer has last voted. */
  #peerVotedBlock: BlockRef | undefined;
  readonly #announced: AnnouncedBlocks;
  readonly #known: PeerKnownBlocks;
  /** Ids of blocks that the peer has requested, queued until the send budget allows. */
  readonly #pendingRequests = new Set<string>();
  #budgetBytes = SEND_BUDGET_BYTES;
  #hasMore = false;
  /** Whether the peer is so far behind that it pulls ranges, so that nothing is streamed to it. */
  #isPeerPulling = false;
  /**
   * Whether this node's last Hello showed it far behind the peer. The peer then streams nothing until a newer Hello.
   */
  #isPulling = false;
  /**
   * Whether this node delays acknowledging (echoing) the peer's newest Hello, to keep the peer from streaming blocks
   * that would be dropped.
   */
  #withholdsEcho = false;
  #progressAt: number;

  constructor(chain: BestChain, out: ConnectionOutput, now: number) {
    this.#chain = chain;
    this.#known = new PeerKnownBlocks(chain);
    this.#out = out;
    this.#progressAt = now;
    this.#announced = new AnnouncedBlocks((block) => this.#lacksBlock(block));
  }

  get phase(): SyncPhase {
    return this.#phase;
  }
  get state(): ConnectionState {
    return {
      phase: this.#phase,
      mine: this.#mine,
      theirs: this.#theirs,
      lastSent: this.#lastSent,
      lastReceived: this.#lastReceived,
      announced: this.#lastAnnounced,
      theirAnnounced: this.#announced.newest,
      missing: this.#announced.missing,
      sharedHeight: this.#known.sharedHeight,
      tips: this.#known.tips,
      budgetBytes: this.#budgetBytes,
      hasMore: this.#hasMore,
      isPulled: this.#isPeerPulling,
      progressAt: this.#progressAt,
    };
  }
  /** Height up to which the peer has blocks, as far as known; undefined before its first hello. */
  get peerHeight(): number | undefined {
    const certified = this.#theirs?.certified;
    return certified && Math.max(certified.height, this.peerHead?.height ?? 0);
  }
  /** Head of the best chain that the peer is known to have. */
  get peerHead(): BlockRef | undefined {
    return [this.#getPeerHead(), this.#lastSent, this.#peerVotedBlock].reduce(getGreaterRef, undefined);
  }
  /**
   * Highest view of any head in the peer's Hello messages. Blocks sent to the peer are ignored, as they may not have
   * arrived.
   */
  get peerView(): number {
    return this.#peerView;
  }
  /** The last block that the peer streamed, whether it was accepted or dropped. */
  get lastReceived(): BlockRef | undefined {
    return this.#lastReceived;
  }
  /** Certified block in the peer's last hello. */
  get peerCertified(): BlockRef | undefined {
    return this.#theirs?.certified;
  }
  /** The peer's irreversible height according to its last Hello. */
  get peerIrreversible(): number {
    return this.#theirs === undefined ? 0 : this.#chain.getPeerIrreversibleHeight(this.#theirs);
  }
  /** Whether the peer's chain is so far ahead that this node pulls it in ranges. */
  get isFarAhead(): boolean {
    const certified = this.#theirs?.certified;
    return this.#phase === "initLow" && certified !== undefined && this.#chain.isPeerFarAhead(certified);
  }
  get deadline(): number {
    // While the peer is far ahead, its blocks come by range sync, so no timeout applies to announced blocks.
    return this.isFarAhead ? this.#getStallDeadline() : Math.min(this.#getStallDeadline(), this.#announced.deadline);
  }

  #getStallDeadline(): number {
    return this.#progressAt + (this.#isIdleOrSyncing() ? IDLE_HELLO_MS : SEARCH_STALL_MS);
  }

  #isIdleOrSyncing(): boolean {
    return this.#phase === "idle" || this.#phase === "syncing";
  }

  open(): void {
    this.#sendHello();
  }

  /** Sends a new hello after a time without progress. @returns a block that the peer should have sent by now */
  tick(now: number): BlockRef | undefined {
    if (now < this.#getStallDeadline()) return undefined;
    this.#progressAt = now;
    this.#sendHello();
    // Request no block while this node refuses the peer's stream: the block would be dropped, and would delay range
    // sync on that connection.
    return this.#phase === "initLow" && !this.isFarAhead && !this.#withholdsEcho ? this.#getPeerHead() : undefined;
  }

  /**
   * Sends a new hello after range sync, so that the peer streams the remaining blocks and shows its certificate.
   * @returns the last streamed block if this node dropped it, because the peer does not stream it again
   */
  onPullFinished(now: number): BlockRef | undefined {
    const last = this.#lastReceived;
    const dropped = last !== undefined && this.#lacksBlock(last) ? last : undefined;
    if ((this.#phase !== "initLow" && dropped === undefined) || this.#withholdsEcho) return undefined;
    this.#progressAt = now;
    this.#sendHello();
    return dropped;
  }

  /** Acknowledges the peer's Hello once this node accepts streamed blocks again, so that the peer starts streaming. */
  openStream(now: number): void {
    if (!this.#withholdsEcho || this.#out.wouldDropStreamedBlocks()) return;
    this.#withholdsEcho = false;
    this.#progressAt = now;
    this.#sendHello();
  }

  /** Handles a hello whose certificate was already verified and applied [H2]. */
  onHello(hello: Hello, now: number): void {
    const before = this.#theirs;
    if (before !== undefined && hello.seq < before.seq) return;
    const conflicting = this.#chain.findConflictingId(hello);
    if (conflicting !== undefined)
      return this.#out.onFinalityConflict(hello.certified.height, hello.certified.id, conflicting);
    this.#refreshPeerKnownBlocks();
    this.#theirs = hello;
    this.#provenHeads.theirs = this.#findProvenHead(hello) ?? this.#provenHeads.theirs;
    this.#peerView = Math.max(this.#peerView, hello.head.view);
    this.#progressAt = now;
    if (before === undefined || hello.seq > before.seq) {
      // Once this node delays acknowledging the peer's Hello, only `openStream` ends the delay, because this step may
      // still start a range sync.
      const wantsNoStream = this.#withholdsEcho || this.#out.wouldDropStreamedBlocks();
      this.#withholdsEcho = this.#chain.hasPeerFinalizedMore(hello) && wantsNoStream;
      this.#answerHello(hello, before);
    }
    if (hello.echo === this.#mine?.seq) this.#choosePhase(this.#mine, hello);
  }

  /** Reports a streamed block. The peer has it and all its ancestors. */
  onBlock(block: BlockRef, now: number): void {
    this.#refreshPeerKnownBlocks();
    this.#lastReceived = toBlockRef(block);
    this.#progressAt = now;
  }

  /**
   * Reports that a block which the peer sent earlier has now been accepted. The peer may have streamed later blocks
   * since.
   */
  onBlockAcceptedLate(block: BlockRef, now: number): void {
    this.#refreshPeerKnownBlocks();
    this.#known.addBlock(block);
    this.#lastReceived = getGreaterRef(this.#lastReceived, toBlockRef(block));
    this.#progressAt = now;
  }

  /**
   * Reports a block announcement. The peer has the block and its ancestors, and streams them if this node asks (a
   * Plumtree graft).
   */
  onAnnouncement(block: BlockRef, now: number): void {
    this.#refreshPeerKnownBlocks();
    this.#announced.onAnnouncement(toBlockRef(block), now);
    if (this.#isIdleOrSyncing()) this.#progressAt = now;
  }

  /** Reports the peer's vote for a block. The peer has the block and its ancestors. */
  onVote(block: BlockRef): void {
    if (block.id === this.#peerVotedBlock?.id) return;
    if (this.#peerVotedBlock !== undefined) this.#known.addBlock(this.#peerVotedBlock);
    this.#peerVotedBlock = toBlockRef(block);
  }

  /** Returns the announced block that has not arrived in time and must be requested, if any. */
  findOverdueBlock(now: number): BlockRef | undefined {
    return this.isFarAhead ? undefined : this.#announced.findOverdue(now);
  }

  /** Reports that the overdue block was requested: from this peer if `here` is true, otherwise from another peer. */
  onOverdueBlockRequested(now: number, here: boolean): void {
    this.#announced.onRequested(now, here);
  }
  /** Number of requests to this peer for the overdue block. */
  get requestCount(): number {
    return this.#announced.requestCount;
  }

  /** Reports that this node's head has moved. */
  onHeadMoved(now: number): void {
    this.#announced.updateMissing(now);
    // While the connection is not idle or streaming, a head change caused by other peers must not reset its stall
    // timer.
    if (this.#isIdleOrSyncing()) this.#progressAt = now;
    if (this.#mine === undefined) return;
    if (!this.#chain.extendsBlock(this.#mine.head)) this.#sendHello();
    else if (this.#phase === "initLow") this.#endWaitIfCaughtUp();
    else if (this.#isHeadAwaited) this.#sendHello();
    this.pushBlocks();
  }

  /**
   * Called before `node` becomes the oldest block in memory. Records which blocks the peer has before other branches
   * are pruned.
   */
  onBeforePrune(node: BlockRef): void {
    this.#refreshPeerKnownBlocks();
    this.#known.onBeforePrune(node);
  }

  /** Queues a block request and serves it when the send budget allows. Drops the request if the queue is full. */
  onBlockRequest(id: string): void {
    if (this.#pendingRequests.size < ANNOUNCED_BLOCKS_MAX) this.#pendingRequests.add(id);
    this.#answerRequests();
  }

  #answerRequests(): void {
    for (const id of this.#pendingRequests) {
      // Check the send budget first, so that a peer that stops reading cannot cause disk reads.
      if (this.#budgetBytes <= 0) return;
      this.#pendingRequests.delete(id);
      const block = this.#chain.getById(id);
      if (block !== undefined) this.#budgetBytes -= this.#out.sendBlock(block, true) ?? 0;
    }
  }

  /** Adds bytes that the connection has sent back to the send budget, and continues sending. */
  onDrained(bytes: number): void {
    this.#budgetBytes = Math.min(SEND_BUDGET_BYTES, this.#budgetBytes + bytes);
    this.#answerRequests();
    this.pushBlocks();
  }

  /** Sends the blocks that the peer lacks, as far as the budget allows. */
  pushBlocks(): void {
    this.#hasMore = false;
    if (!this.#isIdleOrSyncing() || this.#isPeerPulling) return;
    invariant(this.#mine !== undefined && this.#theirs !== undefined, "blocks follow the hellos of both sides");
    if (!this.#out.isStreamingLink()) return this.#announce();
    for (let sent = 0; this.#budgetBytes > 0; sent++) {
      // Limit the blocks sent per step, because reading thousands of small blocks would delay consensus messages.
      this.#hasMore = sent === PUSH_BLOCKS_MAX;
      if (this.#hasMore) return;
      const known = this.#getKnownHeight();
      if (this.#endStreamIfFarBehind(known)) return;
      // The next block is the child of the highest block on the best chain that the peer is known to have [H3].
      const next = known === undefined ? undefined : this.#chain.getBlockAt(known + 1);
      if (next === undefined) {
        this.#phase = "idle";
        return;
      }
      this.#phase = "syncing";
      const bytes = this.#out.sendBlock(next, false);
      // The stored block's signature is wrong. The stream waits until it is repaired, or the peer gets the block
      // elsewhere.
      if (bytes === undefined) return;
      this.#budgetBytes -= bytes;
      this.#lastSent = toBlockRef(next);
      this.#known.addHeight(next.height);
    }
  }

  /**
   * Announces the head instead of streaming it. Leaves `lastSent` unchanged, because another connection may have
   * delivered the blocks.
   */
  #announce(): void {
    const known = this.#getKnownHeight();
    if (this.#endStreamIfFarBehind(known)) return;
    this.#phase = "idle";
    const { head } = this.#chain;
    if (known === undefined || known >= head.height || head.id === this.#lastAnnounced) return;
    this.#lastAnnounced = head.id;
    this.#out.announce(toBlockRef(head));
  }

  /**
   * Whether this node lacks a block above its irreversible height. Comparing with the head is not enough, because the
   * peer's certified block may be higher.
   */
  #lacksBlock(block: BlockRef): boolean {
    return block.height > this.#chain.irreversibleHeight && !this.#out.isBlockKnown(block.id);
  }

  /** True if sending stopped at the per-step block limit, with send budget left. Sending continues in the next step. */
  get hasMore(): boolean {
    return this.#hasMore;
  }

  /** Ends the stream if the peer has fallen far behind. A hello tells the peer to pull ranges. */
  #endStreamIfFarBehind(known: number | undefined): boolean {
    if (known === undefined || !this.#chain.isPeerFarBehind(known)) return false;
    this.#phase = "syncing";
    this.#isPeerPulling = true;
    this.#sendHello();
    return true;
  }

  /**
   * Updates the blocks that the peer is known to have. Blocks that the peer referenced earlier may have arrived since.
   */
  #refreshPeerKnownBlocks(): void {
    const toldOf = [this.#lastReceived, this.#theirs?.head, this.#announced.newest, this.#peerVotedBlock];
    for (const block of toldOf) if (block !== undefined) this.#known.addBlock(block);
  }

  /** Returns the height of the highest block on the best chain that the peer is known to have. */
  #getKnownHeight(): number | undefined {
    this.#refreshPeerKnownBlocks();
    return this.#known.getKnownHeight();
  }

  /** Answers a new Hello by repeating this node's last one, or with a fresh Hello if the last one is stale. */
  #answerHello(theirs: Hello, before: Hello | undefined): void {
    const mine = this.#mine;
    if (mine === undefined) return this.#sendHello();
    const current = { head: this.#chain.head, certified: this.#chain.certified };
    // If the heads are equal, no block is streamed, so only a new Hello can deliver the certificate that the peer
    // lacks.
    const lackCertificate = theirs.head.id === current.head.id && compareChains(current, theirs) > 0;
    const stale =
      !this.#chain.extendsBlock(mine.head) ||
      ((this.#isPeerPulling || lackCertificate) && mine.certified.id !== current.certified.id) ||
      (Math.sign(compareChains(current, theirs)) !== Math.sign(compareChains(mine, theirs)) &&
        !this.#hasStreamedPastHello(theirs.head));
    if (stale) return this.#sendHello();
    // Narrow the search for the common ancestor only if both Hellos still show that the peer's chain is better. If both
    // sides always answered with a new Hello, no pair would ever match.
    if (this.#phase === "initLow" && before?.head.id === theirs.head.id && compareChains(mine, theirs) < 0) {
      const interval = this.#locateAncestor(theirs);
      if (interval !== undefined) return this.#sendHello(this.#buildNarrowedLocator(interval));
    }
    this.#repeatHello();
  }

  /**
   * Whether the peer has streamed blocks at or beyond the head in its Hello. If so, a new Hello from this node would
   * always be stale on arrival.
   */
  #hasStreamedPastHello(theirHead: BlockRef): boolean {
    const received = this.#lastReceived;
    return received !== undefined && compareBlockRefs(received, theirHead) >= 0 && this.#chain.extendsBlock(theirHead);
  }

  #choosePhase(mine: Hello, theirs: Hello): void {
    const order = compareChains(mine, theirs);
    this.#isPeerPulling = this.#isPulling = false;
    if (order === 0) this.#phase = "idle";
    else if (order < 0) {
      this.#phase = "initLow";
      this.#isPulling = this.#chain.isPeerFarAhead(theirs.certified, mine.certified);
      this.#endWaitIfCaughtUp();
    } else this.#syncLaggingPeer(mine, theirs);
    this.pushBlocks();
  }

  /**
   * Streams to a peer with a worse chain from the nearest common ancestor, or continues the search for that ancestor.
   */
  #syncLaggingPeer(mine: Hello, theirs: Hello): void {
    const known = this.#chain.findCommonHeight(theirs.head.id);
    if (known !== undefined) return this.#startStream(mine, known);
    const interval = this.#locateAncestor(theirs);
    if (interval === undefined) {
      // No common ancestor can be found: the peer's irreversible block is above this node's, or below its oldest stored
      // block. This node waits for further hellos.
      this.#phase = "initHigh";
      return;
    }
    this.#known.addHeight(interval.low);
    if (isAncestorPinpointed(interval) || this.#chain.isPeerFarBehind(interval.high))
      return this.#startStream(mine, interval.low);
    this.#phase = "initHigh";
    this.#sendHello(this.#buildNarrowedLocator(interval));
  }

  /** Starts the stream to a peer that has this chain at least up to `told`. A peer that is far behind pulls instead. */
  #startStream(mine: Hello, told: number): void {
    // Use the higher of both heights, because the stream may already have passed the height in the peer's Hello.
    const known = Math.max(told, this.#getKnownHeight() ?? told);
    this.#phase = "syncing";
    this.#isPeerPulling = this.#chain.isPeerFarBehind(known);
    // Send a new Hello if the last one did not show the peer that it is far behind.
    if (this.#isPeerPulling && !this.#peerSeesItselfFarBehind(mine, known)) this.#sendHello();
  }

  #peerSeesItselfFarBehind({ certified }: Hello, known: number): boolean {
    return this.#chain.isPeerFarBehind(known + (this.#chain.irreversibleHeight - certified.height));
  }

  /** Stops waiting for the peer's better chain once that chain has arrived, from any peer. */
  #endWaitIfCaughtUp(): void {
    const head = this.#getPeerHead();
    const certified = this.#theirs?.certified;
    // Keep waiting while this node delays acknowledging the peer's Hello, which is then stale. Acting on it would send
    // the peer its own blocks.
    if (head === undefined || certified === undefined || this.#withholdsEcho) return;
    // The peer's highest block may be on a branch that it has left, so also require the head from its Hello. A
    // descendant of the local head counts as arrived, since it only awaits execution.
    const leadsOn = this.#chain.isAncestor(this.#chain.head, head);
    if ((leadsOn || this.#chain.extendsBlock(head)) && this.#chain.extendsBlock(this.#theirs!.head)) {
      this.#phase = "idle";
      // A new hello restarts the stream of a peer that still assumes that this node pulls ranges.
      if (this.#isPulling || this.#isHeadAwaited) this.#sendHello();
    } else if (leadsOn) return;
    else if (compareChains({ head: this.#chain.head, certified: this.#chain.certified }, { head, certified }) > 0) {
      this.#phase = "start";
      this.#sendHello();
    }
  }

  /**
   * Whether the head has entered a new view after many uncommitted views. The leader may then be waiting for a Hello
   * with this head.
   */
  get #isHeadAwaited(): boolean {
    const { head, certified } = this.#chain;
    return head.view > (this.#mine?.head.view ?? 0) && head.view - certified.view + 1 >= UNCOMMITTED_VIEWS_MAX;
  }

  /**
   * Returns the peer's head from its own messages. Blocks sent to the peer are ignored, as they may not be on its best
   * chain.
   */
  #getPeerHead(): BlockRef | undefined {
    return [this.#lastReceived, this.#announced.newest].reduce(getGreaterRef, this.#theirs?.head);
  }

  #locateAncestor(theirs: Hello): Interval | undefined {
    return findForkInterval(theirs.locator, (entry) => this.#chain.has(entry.height, entry.id));
  }

  #buildFullLocator(): LocatorEntry[] {
    return makeLocator(this.#chain.head.height, this.#chain.irreversibleHeight, (height) =>
      this.#chain.getIdAt(height),
    );
  }

  #buildNarrowedLocator(interval: Interval): LocatorEntry[] {
    return narrowLocator(interval, this.#chain.head.height, (height) => this.#chain.getIdAt(height));
  }

  #sendHello(locator: readonly LocatorEntry[] = this.#buildFullLocator()): void {
    const certificate = this.#out.getNewestCertificate();
    this.#mine = {
      seq: (this.#mine?.seq ?? 0) + 1,
      echo: this.#withholdsEcho ? (this.#mine?.echo ?? 0) : (this.#theirs?.seq ?? 0),
      head: toBlockRef(this.#chain.head),
      certified: toBlockRef(this.#chain.certified),
      ...(certificate && { certificate }),
      locator,
    };
    this.#transmitHello(this.#mine);
  }

  /** Resends the last Hello, echoing the sequence number of the peer's newest Hello. */
  #repeatHello(): void {
    if (this.#mine === undefined || this.#withholdsEcho) return;
    this.#mine = { ...this.#mine, echo: this.#theirs?.seq ?? 0 };
    this.#transmitHello(this.#mine);
  }

  /**
   * Leaves out the certificate once both nodes have shown one for this node's head. A certificate grows with the
   * producers, and an idle node would else get one over each link again and again.
   */
  #transmitHello(mine: Hello): void {
    const { certificate: _, ...bare } = mine;
    const proven = this.#findProvenHead(mine);
    const isNeedless = proven !== undefined && proven === this.#provenHeads.mine && proven === this.#provenHeads.theirs;
    this.#provenHeads.mine = proven;
    this.#out.sendHello(isNeedless ? bare : mine);
  }

  /** Returns the id of a hello's head, if the hello has a certificate and shows that block as irreversible. */
  #findProvenHead(hello: Hello): string | undefined {
    const { head, certified, certificate } = hello;
    const isFinal = certified.id === head.id && this.#chain.getPeerIrreversibleHeight(hello) === head.height;
    return certificate !== undefined && isFinal ? head.id : undefined;
  }
}

/** The better chain has the higher certified block. If both have the same view and height, the higher head decides. */
function compareChains(a: { head: BlockRef; certified: BlockRef }, b: { head: BlockRef; certified: BlockRef }): number {
  return compareViewAndHeight(a.certified, b.certified) || compareBlockRefs(a.head, b.head);
}

function getGreaterRef(a: BlockRef | undefined, b: BlockRef | undefined): BlockRef | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return compareBlockRefs(a, b) >= 0 ? a : b;
}
