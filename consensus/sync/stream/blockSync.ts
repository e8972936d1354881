/**
 * Synchronization of blocks with all peers: one {@link SyncConnection} for each, and requests for missing ancestors of
 * received blocks.
 */
import type { Block } from "../../../chain/block/block.ts";
import { type BlockRef, toBlockRef } from "../../../chain/block/header.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { AddOutcome } from "../../../chain/ledger.ts";
import type { PeerKey } from "../../../base/key.ts";
import { unreachable } from "../../../base/result.ts";
import { Throttle } from "../../../base/throttle.ts";
import { TokenBucket } from "../../../base/tokenBucket.ts";
import type { Certificate } from "../../certificate.ts";
import type { Hello, SyncMessage } from "../streamMessages.ts";
import type { BestChain, RawBlock } from "../bestChain.ts";
import { RequestTable } from "../requestTable.ts";
import { SyncConnection } from "./syncConnection.ts";
import { WithheldBlocks } from "./withheldBlocks.ts";
import {
  ANNOUNCE_INTERVAL_MS,
  ANNOUNCED_BLOCKS_MAX,
  LINKS_SETTLE_MS,
  REQUEST_RETRY_MS,
  STALL_RETRY_MS,
  REQUESTS_PER_PEER,
  ENGINE_REQUESTS_MAX,
  HELLO_INTERVAL_MS,
  HELLO_BURST,
} from "../constants.ts";

/** The links over which blocks are streamed. */
export interface BlockLinks {
  isActive(peer: PeerKey): boolean;
  /**
   * Reports a complete block from a stream. If another link delivered it first, this link becomes a backup link, which
   * only announces blocks.
   */
  onBlockArrived(id: string, from: PeerKey): unknown;
  /**
   * Reports a block from a peer that always streams. If another link delivered it first, that other link is switched to
   * only announcing blocks.
   */
  preferLink(id: string, from: PeerKey): void;
  /** Asks a peer to stream blocks. */
  graft(peer: PeerKey): void;
}

/** The services that the replica provides to block sync. */
export interface SyncHost {
  readonly chain: BestChain;
  readonly links: BlockLinks;
  now(): number;
  sendHello(to: PeerKey, hello: Hello): void;
  /** @returns number of bytes sent; undefined if the stored block's signature is corrupt */
  sendBlock(to: PeerKey, block: RawBlock, requested: boolean): number | undefined;
  sendBlockRequest(to: PeerKey, id: string): void;
  sendBlockAnnouncement(to: PeerKey, block: BlockRef): void;
  /** Applies a new, verified certificate. */
  applyCertificate(certificate: Certificate, from: PeerKey): void;
  /** Adds a block with a verified signature to the ledger. */
  addBlock(from: PeerKey, block: Block): AddOutcome;
  isBlockKnown(id: string): boolean;
  /** Whether this node and a peer are BFT producers, so that commits may wait for a block that one of them lacks. */
  areBothBftProducers(peer: PeerKey): boolean;
  /** Whether this node votes for new blocks, and the other BFT producers learn from its votes which blocks it has. */
  votesServeAsAnnouncements(): boolean;
  /** Whether this node would drop the stream of a peer that has more irreversible blocks. */
  wouldDropStreamedBlocks(): boolean;
  /** Returns the id itself, or for an orphan the id of its nearest ancestor that is not an orphan. */
  findMissingAncestor(id: string): string;
  /** Returns the certificate to include in Hello messages. */
  getNewestCertificate(): Uint8Array | undefined;
  reportFault(peer: PeerKey, what: "invalidBlock" | "hellos", detail: string): void;
  onFinalityConflict(peer: PeerKey, detail: string): void;
}

/** The cause of a request: a peer (by its key), the engine, or any peer that has disconnected. */
type RequestCause = string;
const CAUSE_ENGINE: RequestCause = "engine";
const CAUSE_DISCONNECTED: RequestCause = "gone";

interface WantedBlock {
  readonly id: string;
  /** The peers, or the engine, that caused the request. The request counts against the quota of each. */
  readonly causes: Set<RequestCause>;
}

/** The rate limiter that decides when a peer's Hello messages are processed. */
export type HelloGate = Pick<HelloRateLimit, "admit" | "pollDue" | "deadline">;

export class BlockSync {
  readonly #host: SyncHost;
  readonly #makeGate: () => HelloGate;
  readonly #connections = new Map<PeerKey, SyncConnection>();
  readonly #gates = new Map<PeerKey, HelloGate>();
  /** Requests by block id. */
  readonly #requests: RequestTable<WantedBlock>;
  /** The block that each peer was last asked for because its connection had stalled, and when, ms. */
  readonly #stallRequests = new Map<PeerKey, { readonly id: string; readonly at: number }>();
  readonly #withheld: WithheldBlocks;
  readonly #announcements: Throttle<PeerKey, BlockRef>;
  #linksChangedAt = Number.NEGATIVE_INFINITY;
  /** Id of the last block that was announced before its execution had ended. */
  #lastExecutingId = "";

  /**
   * @param makeGate creates the rate limiter for a peer's Hello messages. Only the model checker replaces it, to try
   * every possible behaviour of a rate limit.
   */
  constructor(host: SyncHost, makeGate: () => HelloGate = () => new HelloRateLimit(() => host.now())) {
    this.#host = host;
    this.#makeGate = makeGate;
    this.#requests = new RequestTable({
      now: () => host.now(),
      listPeers: ({ id }) => (host.isBlockKnown(id) ? [] : this.#connections.keys()),
      send: (peer, { id }) => host.sendBlockRequest(peer, id),
      timeoutMs: REQUEST_RETRY_MS,
    });
    this.#withheld = new WithheldBlocks(
      (block) => block.height > host.chain.irreversibleHeight && !host.chain.isReversible(block),
    );
    this.#announcements = new Throttle(ANNOUNCE_INTERVAL_MS, (peer, block) => host.sendBlockAnnouncement(peer, block));
  }

  get deadline(): number {
    let earliest = Math.min(this.#announcements.deadline, this.#withheld.deadline, this.#requests.deadline);
    for (const connection of this.#connections.values()) earliest = Math.min(earliest, connection.deadline);
    for (const gate of this.#gates.values()) earliest = Math.min(earliest, gate.deadline);
    return earliest;
  }

  get requests(): number {
    return this.#requests.open.size;
  }

  /** Open requests by block id: time of each, and the peers that were asked. */
  getOpenRequests(): RequestTable<WantedBlock>["open"] {
    return this.#requests.open;
  }

  getConnections(): ReadonlyMap<PeerKey, SyncConnection> {
    return this.#connections;
  }

  onPeerUp(peer: PeerKey): void {
    const { chain } = this.#host;
    const connection = new SyncConnection(
      chain,
      {
        sendHello: (hello) => this.#host.sendHello(peer, hello),
        sendBlock: (block, requested) => this.#host.sendBlock(peer, block, requested),
        announce: (block) => this.#announce(peer, block),
        getNewestCertificate: () => this.#host.getNewestCertificate(),
        isStreamingLink: () => this.#host.links.isActive(peer),
        isBlockKnown: (id) => this.#host.isBlockKnown(id),
        wouldDropStreamedBlocks: () => this.#host.wouldDropStreamedBlocks(),
        onFinalityConflict: (height, theirs, mine) =>
          this.#host.onFinalityConflict(peer, `block ${height} is ${mine} here and ${theirs} there, both irreversible`),
      },
      this.#host.now(),
    );
    this.#connections.set(peer, connection);
    this.#gates.set(peer, this.#makeGate());
    connection.open();
  }

  onPeerDown(peer: PeerKey): void {
    this.#connections.delete(peer);
    this.#gates.delete(peer);
    this.#requests.onPeerDown(peer);
    this.#stallRequests.delete(peer);
    this.#withheld.removePeer(peer);
    this.#announcements.removeReceiver(peer);
    // Requests that the peer caused continue, because others may have the blocks. A reconnected peer gets a new quota.
    for (const { causes } of this.#listRequestsByRequester(peer))
      if (causes.delete(peer)) causes.add(CAUSE_DISCONNECTED);
    this.#enforceRequestQuota(CAUSE_DISCONNECTED);
  }

  /** @param certificate the certificate in a hello, if it is new */
  onMessage(from: PeerKey, message: SyncMessage, certificate?: Certificate): void {
    // Apply the certificate before the Hello is compared with the local chain [H2].
    if (certificate !== undefined) this.#host.applyCertificate(certificate, from);
    const connection = this.#connections.get(from);
    if (connection === undefined) return;
    switch (message.kind) {
      case "hello":
        return this.#onHello(from, connection, message.hello);
      case "block":
        return this.#onBlock(from, connection, message.block);
      case "blockResponse":
        if (!this.wasRequested(message.block.id)) return;
        this.#requests.end(message.block.id);
        return this.#accept(from, message.block);
      case "blockAnnouncement":
        if (this.#host.areBothBftProducers(from) && !connection.isFarAhead)
          this.#withheld.onAnnouncement(from, message.announced, this.#host.now());
        return connection.onAnnouncement(message.announced, this.#host.now());
      case "blockRequest":
        return connection.onBlockRequest(message.id);
      default:
        return unreachable(message);
    }
  }

  /** Whether no link has recently switched between streaming blocks and only announcing them. */
  get areLinksSettled(): boolean {
    return this.#host.now() >= this.#linksChangedAt + LINKS_SETTLE_MS;
  }

  #announce(peer: PeerKey, block: BlockRef): void {
    if (this.#exchangesVotesWith(peer)) this.#announcements.defer(peer, block, this.#host.now());
    else this.#announcements.send(peer, block, this.#host.now(), !this.areLinksSettled);
  }

  /** Reports that a peer has voted for a block, so that it needs neither the block nor its announcement. */
  onVote(peer: PeerKey, block: BlockRef): void {
    if (!this.#exchangesVotesWith(peer)) return;
    this.#connections.get(peer)?.onVote(block);
    this.#announcements.cancelPending(peer, ({ id }) => id === block.id);
  }

  #exchangesVotesWith(peer: PeerKey): boolean {
    return this.#host.areBothBftProducers(peer) && this.#host.votesServeAsAnnouncements();
  }

  #onHello(from: PeerKey, connection: SyncConnection, hello: Hello): void {
    const verdict = this.#gates.get(from)?.admit(hello);
    if (verdict === "now") connection.onHello(hello, this.#host.now());
    else if (verdict === "tooMany") this.#host.reportFault(from, "hellos", "faster than they are looked at");
  }

  /**
   * Handles a link's switch between active (blocks are streamed) and backup (blocks are announced).
   * @param unsettles whether to suspend the throttling of announcements for a while
   */
  onLinkChanged(peer: PeerKey, unsettles = true): void {
    if (unsettles) this.#linksChangedAt = this.#host.now();
    this.#connections.get(peer)?.pushBlocks();
  }

  onHeadMoved(): void {
    for (const connection of this.#connections.values()) connection.onHeadMoved(this.#host.now());
    this.#requestWithheldBlocks();
  }

  /** Called before `node` becomes the oldest block in memory. */
  onBeforePrune(node: BlockRef): void {
    for (const connection of this.#connections.values()) connection.onBeforePrune(node);
  }

  onDrained(peer: PeerKey, bytes: number): void {
    this.#connections.get(peer)?.onDrained(bytes);
  }

  tick(): void {
    const now = this.#host.now();
    this.#announcements.tick(now);
    for (const [peer, connection] of this.#connections) {
      const waited = this.#gates.get(peer)?.pollDue();
      if (waited !== undefined) connection.onHello(waited, now);
      this.#onStall(connection.tick(now), peer, now);
    }
    this.#graft(now);
    this.#requests.tick();
    if (now >= this.#withheld.deadline) this.#requestWithheldBlocks();
  }

  /**
   * Asks a peer that has announced an overdue block to start streaming (a Plumtree graft). Chooses the peer that was
   * asked least often.
   */
  #graft(now: number): void {
    const overdue = [...this.#connections]
      .filter(([, connection]) => connection.findOverdueBlock(now) !== undefined)
      .sort(([, a], [, b]) => a.requestCount - b.requestCount);
    const [first] = overdue;
    for (const [, connection] of overdue) connection.onOverdueBlockRequested(now, connection === first?.[1]);
    if (first !== undefined) this.#host.links.graft(first[0]);
  }

  #requestWithheldBlocks(): void {
    for (const [peer, id] of this.#withheld.drainDue(this.#host.now()))
      this.#requests.requestOnce(id, { id, causes: new Set() }, peer);
  }

  #onBlock(from: PeerKey, connection: SyncConnection, block: Block): void {
    const outcome = this.#host.addBlock(from, block);
    connection.onBlock(toBlockRef({ ...block.header, id: block.id }), this.#host.now());
    const { producer, height } = block.header;
    // The direct link to a BFT leader is preferred over a relay, unless its blocks arrive only after their commit.
    if (from === producer && height > this.#host.chain.irreversibleHeight && this.#host.areBothBftProducers(from))
      this.#host.links.preferLink(block.id, from);
    this.#host.links.onBlockArrived(block.id, from);
    this.#onLedgerAddResult(from, block, outcome);
  }

  /**
   * Handles a message that was dropped unverified. A streamed block is still recorded, because the peer's stream
   * continues from it [H4].
   */
  onMessageDropped(from: PeerKey, message: SyncMessage): void {
    if (message.kind !== "block") return;
    const { id, header } = message.block;
    this.#connections.get(from)?.onBlock(toBlockRef({ ...header, id }), this.#host.now());
  }

  /** Handles a message that was dropped because it cannot be verified yet. A streamed block is requested again. */
  onUnverifiableMessage(from: PeerKey, message: SyncMessage): void {
    this.onMessageDropped(from, message);
    if (message.kind === "block") this.#request(message.block.id, from);
  }

  /** Reports that these peers had sent a block before it was accepted. */
  onBlockAcceptedLate(peers: readonly PeerKey[], block: Block): void {
    const ref = toBlockRef({ ...block.header, id: block.id });
    for (const peer of peers) this.#connections.get(peer)?.onBlockAcceptedLate(ref, this.#host.now());
  }

  #accept(from: PeerKey, block: Block): void {
    this.#onLedgerAddResult(from, block, this.#host.addBlock(from, block));
  }

  /** Resumes block streams that hit the per-step limit. @returns whether there is still more to send */
  resumeBlockStreams(): boolean {
    let more = false;
    for (const connection of this.#connections.values()) {
      if (connection.hasMore) connection.pushBlocks();
      more ||= connection.hasMore;
    }
    return more;
  }

  /**
   * Acknowledges the peers' Hello messages that this node has delayed answering, once it accepts blocks again, so that
   * the peers start streaming.
   */
  openStreams(): void {
    for (const connection of this.#connections.values()) connection.openStream(this.#host.now());
  }

  /** Resumes block streaming once a range pull has brought this node close to its peers. */
  onPullFinished(): void {
    for (const [peer, connection] of this.#connections)
      this.#requestMissing(connection.onPullFinished(this.#host.now()), peer);
  }

  #onStall(missing: BlockRef | undefined, peer: PeerKey, now: number): void {
    if (missing === undefined) return;
    const id = this.#host.findMissingAncestor(missing.id);
    const last = this.#stallRequests.get(peer);
    if (this.#requests.open.get(id)?.tried.has(peer) === true) return;
    if (last?.id === id && now < last.at + STALL_RETRY_MS) return;
    this.#stallRequests.set(peer, { id, at: now });
    this.#requestMissing(missing, peer);
  }

  /** Requests a block that a peer should have sent, or its missing ancestor if the block is an orphan. */
  #requestMissing(missing: BlockRef | undefined, peer: PeerKey): void {
    const lowest = missing && this.#host.findMissingAncestor(missing.id);
    if (lowest !== undefined && !this.#host.isBlockKnown(lowest)) this.#request(lowest, peer);
  }

  /**
   * Requests a block that the engine needs, from one peer after another. Skips it if too many requests are open, since
   * the engine repeats its requests. Voters should have the block, so each call asks one that was not asked yet.
   */
  requestBlock(wanted: string): void {
    const id = this.#host.findMissingAncestor(wanted);
    const request = this.#requests.open.get(id);
    const untried = this.#voters.find((peer) => request?.tried.has(peer) !== true);
    const [peer] = untried === undefined ? this.#connections.keys() : [untried];
    if (peer === undefined || this.#host.isBlockKnown(id)) return;
    const hasRoom =
      this.#requests.open.size < ENGINE_REQUESTS_MAX ||
      this.#listRequestsByRequester(CAUSE_ENGINE).length < ENGINE_REQUESTS_MAX;
    if (!hasRoom && request === undefined) return;
    this.#request(id, peer, CAUSE_ENGINE);
  }

  get #voters(): readonly PeerKey[] {
    return [...this.#connections.keys()].filter((peer) => this.#host.areBothBftProducers(peer));
  }

  /**
   * Announces the blocks of a slowly executing branch to the other BFT producers. Otherwise a producer from which the
   * leader withheld them could start executing only after the others finish.
   * @param committed height up to which blocks are not announced
   */
  announceExecutingBlocks(best: BlockNode, committed: number): void {
    const blocks: BlockRef[] = [];
    for (let at: BlockNode | undefined = best; at !== undefined && at.height > committed; at = at.parent) {
      if (at.id === this.#lastExecutingId || blocks.length === ANNOUNCED_BLOCKS_MAX) break;
      blocks.unshift(toBlockRef(at));
    }
    if (blocks.length === 0) return;
    this.#lastExecutingId = best.id;
    const now = this.#host.now();
    for (const peer of this.#voters) for (const block of blocks) this.#announcements.send(peer, block, now, true);
  }

  /** Whether a block was requested, so that an answer may come. */
  wasRequested(id: string): boolean {
    return this.#requests.open.has(id) || this.#withheld.countAnnouncers(id) > 0 || this.#requests.wasRequested(id);
  }

  /** Requests a missing ancestor of a block, or reports an invalid block. */
  #onLedgerAddResult(from: PeerKey, block: Block, outcome: AddOutcome): void {
    if (outcome.kind === "orphan") {
      // Blocks of the next consensus engine are held as orphans even if their parent is stored, so there may be nothing
      // to request [E2].
      const missing = this.#host.findMissingAncestor(block.header.parent);
      if (!this.#host.isBlockKnown(missing)) this.#request(missing, from);
    } else if (outcome.kind === "rejected")
      this.#host.reportFault(from, "invalidBlock", `${outcome.reason.code}: ${outcome.reason.detail}`);
  }

  /**
   * Requests a block from a peer even if others were asked, because those may be Byzantine.
   * @param cause whose quota the request counts against: the peer's, unless it has disconnected
   */
  #request(
    id: string,
    from: PeerKey,
    cause: RequestCause = this.#connections.has(from) ? from : CAUSE_DISCONNECTED,
  ): void {
    const wanted = this.#requests.open.get(id)?.subject ?? { id, causes: new Set() };
    wanted.causes.add(cause);
    this.#requests.request(id, wanted, this.#connections.has(from) ? from : undefined);
    this.#enforceRequestQuota(cause);
  }

  /** Drops the oldest requests of a peer or engine that exceeds its quota, so that it cannot crowd out others. */
  #enforceRequestQuota(cause: RequestCause): void {
    const own = this.#listRequestsByRequester(cause);
    const surplus = own.length - (cause === CAUSE_ENGINE ? ENGINE_REQUESTS_MAX : REQUESTS_PER_PEER);
    for (const { id, causes } of own.slice(0, Math.max(0, surplus))) {
      causes.delete(cause);
      if (causes.size === 0) this.#requests.end(id);
    }
  }

  #listRequestsByRequester(cause: RequestCause): WantedBlock[] {
    return Array.from(this.#requests.open.values(), ({ subject }) => subject).filter(({ causes }) => causes.has(cause));
  }
}

/**
 * Rate limit for a peer's Hello messages, whose responses are several times larger. Allows a burst for the common
 * ancestor search. Beyond the limit only the newest Hello is queued, since it supersedes earlier ones.
 */
export class HelloRateLimit {
  readonly #bucket: TokenBucket;
  #waiting: Hello | undefined;

  constructor(now: () => number) {
    this.#bucket = new TokenBucket(HELLO_BURST, now, HELLO_INTERVAL_MS);
  }

  /** Time at which the queued Hello message may be processed, ms. */
  get deadline(): number {
    return this.#waiting === undefined ? Number.POSITIVE_INFINITY : this.#bucket.tokenAt;
  }

  /**
   * Applies the rate limit to a Hello message.
   * @returns "now" if it may be processed; "waits" if it is queued; "tooMany" if another Hello was already queued
   */
  admit(hello: Hello): "now" | "waits" | "tooMany" {
    const waited = this.#waiting;
    if (waited === undefined && this.#bucket.tryTake()) return "now";
    if (waited === undefined || hello.seq >= waited.seq) this.#waiting = hello;
    return waited === undefined ? "waits" : "tooMany";
  }

  /** Returns the queued Hello message once the rate limit allows it. */
  pollDue(): Hello | undefined {
    const hello = this.#waiting;
    if (hello === undefined || !this.#bucket.tryTake()) return undefined;
    this.#waiting = undefined;
    return hello;
  }
}
