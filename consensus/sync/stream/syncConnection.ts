/**
 * Block sync with one peer (docs/design/protocol.md, section 3). The two nodes exchange Hello messages to find the
 * nearest common ancestor of their chains. The node with the better chain streams it to the other, and then pushes new
 * blocks. In names, "mine" refers to this node and "theirs" to the peer.
 *
 * Which side streams is decided only by a matched pair of Hellos: this node's newest, and one from the peer that echoes
 * its sequence number [H1]. The blocks to send follow from those that the peer is known to have [H3], so fork switches
 * need no special case.
 *
 * Over a backup link, outside the broadcast tree, blocks are only announced. If no other link delivers an announced
 * block, a graft message requests it and makes the link active (as in Plumtree, "Epidemic Broadcast Trees").
 */
import { invariant } from "../../../base/invariant.ts";
import { type BlockRef, compareViewAndHeight, compareBlockRefs } from "../../../chain/block/header.ts";
import { UNCOMMITTED_VIEWS_MAX } from "../../constants.ts";
import type { BestChain } from "../bestChain.ts";
import { IDLE_HELLO_MS, PUSH_BLOCKS_MAX, SEARCH_STALL_MS } from "../constants.ts";
import type { Hello } from "../streamMessages.ts";
import { type BlockOutput, BlockSender } from "./blockSender.ts";
import { HelloExchange, type HelloOutput } from "./helloExchange.ts";
import { type Interval, isAncestorPinpointed, findForkInterval } from "./locator.ts";
import { PeerChain } from "./peerChain.ts";

/** The states of the diagram in ARCHITECTURE.md. */
type Phase =
  /** The two nodes have not yet exchanged a matched pair of Hello messages. */
  | { readonly kind: "start" }
  /** The peer's chain is better, so this node waits for the peer to stream its blocks. */
  | { readonly kind: "initLow" }
  /** This node's Hello showed it far behind. It pulls ranges, and the peer streams nothing until a newer Hello. */
  | { readonly kind: "pulling" }
  /** This node's chain is better. The search for the common ancestor continues. */
  | { readonly kind: "initHigh" }
  /** This node streams the blocks that the peer lacks. With `hasMore`, it goes on in the next step. */
  | { readonly kind: "syncing"; readonly hasMore: boolean }
  /** The peer is so far behind that it pulls ranges, so nothing is streamed to it. */
  | { readonly kind: "pulled" }
  /** The peer has all blocks, or receives them from other nodes. New blocks are pushed or announced. */
  | { readonly kind: "idle" };

/** The name of a phase outside this file, where it does not matter whether blocks are streamed or pulled. */
export type SyncPhase = Exclude<Phase["kind"], "pulling" | "pulled">;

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
export interface ConnectionOutput extends HelloOutput, BlockOutput {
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
  readonly #hellos: HelloExchange;
  readonly #peer: PeerChain;
  readonly #sender: BlockSender;
  #phase: Phase = { kind: "start" };
  #progressAt: number;

  constructor(chain: BestChain, out: ConnectionOutput, now: number) {
    this.#chain = chain;
    this.#out = out;
    this.#hellos = new HelloExchange(chain, out);
    this.#peer = new PeerChain(chain, (block) => this.#lacksBlock(block));
    this.#sender = new BlockSender(chain, out);
    this.#progressAt = now;
  }

  // The transitions. No other method changes the phase.

  /** Compares the chains of a matched pair of hellos, in any phase. */
  #choosePhase(mine: Hello, theirs: Hello): void {
    const order = compareChains(mine, theirs);
    if (order === 0) this.#becomeIdle();
    else if (order < 0) this.#awaitBetterChain(mine, theirs);
    else this.#syncLaggingPeer(mine, theirs);
    this.pushBlocks();
  }

  #awaitBetterChain(mine: Hello, theirs: Hello): void {
    this.#phase = { kind: this.#chain.isPeerFarAhead(theirs.certified, mine.certified) ? "pulling" : "initLow" };
    this.#endWaitIfCaughtUp();
  }

  /** Compares the chains anew, because this node's has become the better one while it waited. */
  #restart(): void {
    this.#phase = { kind: "start" };
    this.#hellos.send();
  }

  /**
   * @param interval the heights between which the chains part. It is undefined if the peer's irreversible block is above
   * this node's, or below its oldest stored block. This node then waits for further hellos.
   */
  #searchAncestor(interval: Interval | undefined): void {
    this.#phase = { kind: "initHigh" };
    if (interval !== undefined) this.#hellos.send(interval);
  }

  #stream(hasMore = false): void {
    this.#phase = { kind: "syncing", hasMore };
  }

  /** @param isPeerAware whether this node's last hello has shown the peer that it is far behind */
  #letPeerPull(isPeerAware: boolean): void {
    this.#phase = { kind: "pulled" };
    if (!isPeerAware) this.#hellos.send();
  }

  #becomeIdle(): void {
    this.#phase = { kind: "idle" };
  }

  // The inputs.

  open(): void {
    this.#hellos.send();
  }

  /** Handles a hello whose certificate was already verified and applied [H2]. */
  onHello(hello: Hello, now: number): void {
    const before = this.#hellos.theirs;
    if (before !== undefined && hello.seq < before.seq) return;
    const conflicting = this.#chain.findConflictingId(hello);
    if (conflicting !== undefined)
      return this.#out.onFinalityConflict(hello.certified.height, hello.certified.id, conflicting);
    const isNew = before === undefined || hello.seq > before.seq;
    this.#peer.onHello(hello.head, isNew);
    this.#hellos.onHello(hello);
    this.#progressAt = now;
    if (isNew) {
      // While the peer is ahead, only `openStream` releases a withheld echo, because this step may still start a range
      // sync.
      if (!this.#chain.hasPeerFinalizedMore(hello)) this.#hellos.releaseEcho();
      else if (this.#out.wouldDropStreamedBlocks()) this.#hellos.withholdEcho();
      this.#answerHello(hello, before);
    }
    const { mine } = this.#hellos;
    if (hello.echo === mine?.seq) this.#choosePhase(mine, hello);
  }

  /** Reports a streamed block. The peer has it and all its ancestors. */
  onBlock(block: BlockRef, now: number): void {
    this.#peer.onBlockReceived(block);
    this.#progressAt = now;
  }

  /**
   * Reports that a block which the peer sent earlier has now been accepted. The peer may have streamed later blocks
   * since.
   */
  onBlockAcceptedLate(block: BlockRef, now: number): void {
    this.#peer.onBlockAcceptedLate(block);
    this.#progressAt = now;
  }

  /**
   * Reports a block announcement. The peer has the block and its ancestors, and streams them if this node asks (a
   * Plumtree graft).
   */
  onAnnouncement(block: BlockRef, now: number): void {
    this.#peer.onAnnouncement(block, now);
    if (this.#isIdleOrSyncing) this.#progressAt = now;
  }

  /** Reports the peer's vote for a block. The peer has the block and its ancestors. */
  onVote(block: BlockRef): void {
    this.#peer.onVote(block);
  }

  onBlockRequest(id: string): void {
    this.#sender.onBlockRequest(id);
  }

  /** Reports that the link has sent some bytes, and continues sending. */
  onDrained(bytes: number): void {
    this.#sender.onDrained(bytes);
    this.pushBlocks();
  }

  /** Reports that this node's head has moved. */
  onHeadMoved(now: number): void {
    this.#peer.announced.updateMissing(now);
    // While the connection is not idle or streaming, a head change caused by other peers must not reset its stall
    // timer.
    if (this.#isIdleOrSyncing) this.#progressAt = now;
    const { mine } = this.#hellos;
    if (mine === undefined) return;
    if (!this.#chain.extendsBlock(mine.head)) this.#hellos.send();
    else if (this.phase === "initLow") this.#endWaitIfCaughtUp();
    else if (this.#isHeadAwaited) this.#hellos.send();
    this.pushBlocks();
  }

  /**
   * Called before `node` becomes the oldest block in memory. Records which blocks the peer has before other branches
   * are pruned.
   */
  onBeforePrune(node: BlockRef): void {
    this.#peer.onBeforePrune(node);
  }

  /** Sends a new hello after a time without progress. @returns a block that the peer should have sent by now */
  tick(now: number): BlockRef | undefined {
    if (now < this.#stallDeadline) return undefined;
    this.#renewHello(now);
    // Request no block while this node refuses the peer's stream: the block would be dropped, and would delay range
    // sync on that connection.
    const awaitsStream = this.phase === "initLow" && !this.isFarAhead && !this.#hellos.isEchoWithheld;
    return awaitsStream ? this.#peer.shownHead : undefined;
  }

  /**
   * Sends a new hello after range sync. A peer that is ahead then streams the remaining blocks, and one that is behind
   * gets the certificate of the pulled blocks.
   * @returns the last streamed block if this node dropped it, because the peer does not stream it again
   */
  onPullFinished(now: number): BlockRef | undefined {
    const last = this.#peer.lastReceived;
    const dropped = last !== undefined && this.#lacksBlock(last) ? last : undefined;
    if (this.#hellos.isEchoWithheld) return undefined;
    this.#renewHello(now);
    return dropped;
  }

  /** Acknowledges the peer's Hello once this node accepts streamed blocks again, so that the peer starts streaming. */
  openStream(now: number): void {
    if (!this.#hellos.isEchoWithheld || this.#out.wouldDropStreamedBlocks()) return;
    this.#hellos.releaseEcho();
    this.#renewHello(now);
  }

  /** Reports that the overdue block was requested: from this peer if `here` is true, otherwise from another peer. */
  onOverdueBlockRequested(now: number, here: boolean): void {
    this.#peer.announced.onRequested(now, here);
  }

  /** Sends the blocks that the peer lacks, as far as the budget allows. A backup link only announces the head. */
  pushBlocks(): void {
    if (this.#phase.kind !== "idle" && this.#phase.kind !== "syncing") return;
    const { mine, theirs } = this.#hellos;
    invariant(mine !== undefined && theirs !== undefined, "blocks follow the hellos of both sides");
    if (this.hasMore) this.#stream();
    if (!this.#out.isStreamingLink()) return this.#announceHead();
    for (let sent = 0; this.#sender.budgetBytes > 0; sent++) {
      // Limit the blocks sent per step, because reading thousands of small blocks would delay consensus messages.
      if (sent === PUSH_BLOCKS_MAX) return this.#stream(true);
      const known = this.#peer.getKnownHeight();
      if (known !== undefined && this.#chain.isPeerFarBehind(known)) return this.#letPeerPull(false);
      // The next block is the child of the highest block on the best chain that the peer is known to have [H3].
      const next = known === undefined ? undefined : this.#chain.getBlockAt(known + 1);
      if (next === undefined) return this.#becomeIdle();
      this.#stream();
      if (this.#chain.lacksCertificateFor(next)) return;
      // If the stored block's signature is wrong, the stream waits until it is repaired, or the peer gets the block
      // elsewhere.
      if (!this.#sender.stream(next)) return;
      this.#peer.onBlockSent(next);
    }
  }

  // The choice of a transition, and of the hello that is sent.

  /** Announces the head. It does not count as sent, because the peer may never ask for it. */
  #announceHead(): void {
    const known = this.#peer.getKnownHeight();
    if (known !== undefined && this.#chain.isPeerFarBehind(known)) return this.#letPeerPull(false);
    this.#becomeIdle();
    const { head } = this.#chain;
    if (known !== undefined && known < head.height) this.#sender.announce(head);
  }

  #renewHello(now: number): void {
    this.#progressAt = now;
    this.#hellos.send();
  }

  /** Answers a new Hello by repeating this node's last one, or with a fresh Hello if the last one is stale. */
  #answerHello(theirs: Hello, before: Hello | undefined): void {
    const { mine } = this.#hellos;
    if (mine === undefined || this.#isStale(mine, theirs)) return this.#hellos.send();
    // Narrow the search for the common ancestor only if both Hellos still show that the peer's chain is better. If both
    // sides always answered with a new Hello, no pair would ever match.
    if (this.phase === "initLow" && before?.head.id === theirs.head.id && compareChains(mine, theirs) < 0) {
      const interval = this.#locateAncestor(theirs);
      if (interval !== undefined) return this.#hellos.send(interval);
    }
    this.#hellos.repeat();
  }

  /** Whether this node's last Hello would mislead the peer. */
  #isStale(mine: Hello, theirs: Hello): boolean {
    const chain = this.#chain;
    if (!chain.extendsBlock(mine.head)) return true;
    const order = compareChains(chain, theirs);
    // If the heads are equal, no block is streamed, so only a new Hello can deliver the certificate that the peer
    // lacks.
    const lacksCertificate = theirs.head.id === chain.head.id && order > 0;
    if ((this.#phase.kind === "pulled" || lacksCertificate) && mine.certified.id !== chain.certified.id) return true;
    return Math.sign(order) !== Math.sign(compareChains(mine, theirs)) && !this.#hasStreamedPastHello(theirs.head);
  }

  /**
   * Whether the peer has streamed blocks at or beyond the head in its Hello. If so, a new Hello from this node would
   * always be stale on arrival.
   */
  #hasStreamedPastHello(theirHead: BlockRef): boolean {
    const received = this.#peer.lastReceived;
    return received !== undefined && compareBlockRefs(received, theirHead) >= 0 && this.#chain.extendsBlock(theirHead);
  }

  /**
   * Streams to a peer with a worse chain from the nearest common ancestor, or continues the search for that ancestor.
   */
  #syncLaggingPeer(mine: Hello, theirs: Hello): void {
    const known = this.#chain.findCommonHeight(theirs.head.id);
    if (known !== undefined) return this.#streamOrLetPull(mine, known);
    const interval = this.#locateAncestor(theirs);
    if (interval !== undefined) this.#peer.known.addHeight(interval.low);
    if (interval !== undefined && (isAncestorPinpointed(interval) || this.#chain.isPeerFarBehind(interval.high)))
      this.#streamOrLetPull(mine, interval.low);
    else this.#searchAncestor(interval);
  }

  /** Starts the stream to a peer that has this chain at least up to `told`. A peer that is far behind pulls instead. */
  #streamOrLetPull({ certified }: Hello, told: number): void {
    // Use the higher of both heights, because the stream may already have passed the height in the peer's Hello.
    const known = Math.max(told, this.#peer.getKnownHeight() ?? told);
    if (!this.#chain.isPeerFarBehind(known)) return this.#stream();
    this.#letPeerPull(this.#chain.isPeerFarBehind(known + (this.#chain.irreversibleHeight - certified.height)));
  }

  /** Stops waiting for the peer's better chain once that chain has arrived, from any peer. */
  #endWaitIfCaughtUp(): void {
    const head = this.#peer.headSinceHello;
    const { theirs, isEchoWithheld } = this.#hellos;
    // Keep waiting while this node delays acknowledging the peer's Hello, which is then stale. Acting on it would send
    // the peer its own blocks.
    if (head === undefined || theirs === undefined || isEchoWithheld) return;
    // The peer's highest block may be on a branch that it has left, so also require the head from its Hello. A
    // descendant of the local head counts as arrived, since it only awaits execution.
    const leadsOn = this.#chain.isAncestor(this.#chain.head, head);
    if ((leadsOn || this.#chain.extendsBlock(head)) && this.#chain.extendsBlock(theirs.head)) {
      // A new hello restarts the stream of a peer that still assumes that this node pulls ranges.
      if (this.#phase.kind === "pulling" || this.#isHeadAwaited) this.#hellos.send();
      this.#becomeIdle();
    } else if (!leadsOn && compareChains(this.#chain, { head, certified: theirs.certified }) > 0) this.#restart();
  }

  /**
   * Whether the head has entered a new view after many uncommitted views. The leader may then be waiting for a Hello
   * with this head.
   */
  get #isHeadAwaited(): boolean {
    const { head, certified } = this.#chain;
    return head.view > (this.#hellos.mine?.head.view ?? 0) && head.view - certified.view + 1 >= UNCOMMITTED_VIEWS_MAX;
  }

  #locateAncestor(theirs: Hello): Interval | undefined {
    return findForkInterval(theirs.locator, (entry) => this.#chain.has(entry.height, entry.id));
  }

  /**
   * Whether this node lacks a block above its irreversible height. Comparing with the head is not enough, because the
   * peer's certified block may be higher.
   */
  #lacksBlock(block: BlockRef): boolean {
    return block.height > this.#chain.irreversibleHeight && !this.#out.isBlockKnown(block.id);
  }

  // What other components read.

  get phase(): SyncPhase {
    const { kind } = this.#phase;
    return kind === "pulling" ? "initLow" : kind === "pulled" ? "syncing" : kind;
  }
  get #isIdleOrSyncing(): boolean {
    return this.phase === "idle" || this.phase === "syncing";
  }
  /** True if sending stopped at the per-step block limit, with send budget left. Sending continues in the next step. */
  get hasMore(): boolean {
    return this.#phase.kind === "syncing" && this.#phase.hasMore;
  }
  get state(): ConnectionState {
    const { lastSent, lastReceived, announced, known } = this.#peer;
    return {
      phase: this.phase,
      mine: this.#hellos.mine,
      theirs: this.#hellos.theirs,
      lastSent,
      lastReceived,
      announced: this.#sender.lastAnnounced,
      theirAnnounced: announced.newest,
      missing: announced.missing,
      sharedHeight: known.sharedHeight,
      tips: known.tips,
      budgetBytes: this.#sender.budgetBytes,
      hasMore: this.hasMore,
      isPulled: this.#phase.kind === "pulled",
      progressAt: this.#progressAt,
    };
  }
  /** Height up to which the peer has blocks, as far as known; undefined before its first hello. */
  get peerHeight(): number | undefined {
    const certified = this.peerCertified;
    return certified && Math.max(certified.height, this.peerHead?.height ?? 0);
  }
  /** Head of the best chain that the peer is known to have. */
  get peerHead(): BlockRef | undefined {
    return this.#peer.head;
  }
  /**
   * Highest view of any head in the peer's Hello messages. Blocks sent to the peer are ignored, as they may not have
   * arrived.
   */
  get peerView(): number {
    return this.#peer.view;
  }
  /** The last block that the peer streamed, whether it was accepted or dropped. */
  get lastReceived(): BlockRef | undefined {
    return this.#peer.lastReceived;
  }
  /** Certified block in the peer's last hello. */
  get peerCertified(): BlockRef | undefined {
    return this.#hellos.theirs?.certified;
  }
  /** The peer's irreversible height according to its last Hello. */
  get peerIrreversible(): number {
    const { theirs } = this.#hellos;
    return theirs === undefined ? 0 : this.#chain.getPeerIrreversibleHeight(theirs);
  }
  /** Whether the peer's chain is so far ahead that this node pulls it in ranges. */
  get isFarAhead(): boolean {
    const certified = this.peerCertified;
    return this.phase === "initLow" && certified !== undefined && this.#chain.isPeerFarAhead(certified);
  }
  /** Number of requests to this peer for the overdue block. */
  get requestCount(): number {
    return this.#peer.announced.requestCount;
  }
  get deadline(): number {
    // While the peer is far ahead, its blocks come by range sync, so no timeout applies to announced blocks.
    return this.isFarAhead ? this.#stallDeadline : Math.min(this.#stallDeadline, this.#peer.announced.deadline);
  }
  get #stallDeadline(): number {
    return this.#progressAt + (this.#isIdleOrSyncing ? IDLE_HELLO_MS : SEARCH_STALL_MS);
  }

  /** Returns the announced block that has not arrived in time and must be requested, if any. */
  findOverdueBlock(now: number): BlockRef | undefined {
    return this.isFarAhead ? undefined : this.#peer.announced.findOverdue(now);
  }
}

/** The better chain has the higher certified block. If both have the same view and height, the higher head decides. */
function compareChains(a: { head: BlockRef; certified: BlockRef }, b: { head: BlockRef; certified: BlockRef }): number {
  return compareViewAndHeight(a.certified, b.certified) || compareBlockRefs(a.head, b.head);
}
