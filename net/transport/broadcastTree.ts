/**
 * Broadcasts (elsewhere: gossip) over the tree of `plumtreeLinks.ts`. Complete messages are sent over active links, and
 * only announcements over backup links. If an announced message does not arrive in time, it is requested from the nodes
 * that announced it, one after the other, by a graft.
 *
 * New broadcasts, such as certificates, make older broadcasts obsolete. So when a limit is reached, the oldest are
 * dropped.
 */
import { BoundedMap } from "../../base/boundedMap.ts";
import { sha256Hex } from "../../base/hash.ts";
import type { Lane, PeerKey } from "../types.ts";
import type { PlumtreeLinks } from "./plumtreeLinks.ts";
import { ANNOUNCED_MAX, type TreeMessage } from "./plumtreeMessages.ts";

export interface BroadcastTreeHost {
  readonly links: PlumtreeLinks;
  /** Current time in ms. It stays constant while the node handles one input. */
  now(): number;
  /**
   * Whether a broadcast originates at the leader. Only the leader's broadcasts cause links to be pruned, because blocks
   * take the same paths.
   */
  isLeaderBroadcast(payload: Uint8Array): boolean;
  /** Sends a complete broadcast to a neighbour. */
  send(to: PeerKey, lane: Lane, payload: Uint8Array): void;
  sendAnnouncement(to: PeerKey, ids: readonly string[]): void;
}

/** Time for which announcements are batched, ms. Meanwhile the message is on its way over active links. */
const ANNOUNCE_AFTER_MS = 20;
/**
 * Delay before an announced message is requested, ms. The full message travels over the tree, and may arrive after its
 * announcement.
 */
const GRAFT_AFTER_MS = 250;
/** Time after which the next announcer is asked, ms: a round trip over a slow link. */
const GRAFT_RETRY_MS = 250;
/**
 * Maximum number of requests for a message to each peer that announced it. A request can be lost, and a peer need not
 * send what it announces.
 */
const GRAFTS_MAX = 2;
/** Maximum number and size of the broadcasts that are cached to answer peers' requests (grafts). */
export const CACHED_MESSAGES_MAX = 256;
export const CACHE_MAX_BYTES = 2 * 1024 * 1024;
/** Maximum number of announced messages that are awaited. */
export const AWAITED_MAX = 1_024;
/** Maximum number of announcers that are remembered per message. */
const ANNOUNCERS_MAX = 8;

interface AwaitedBroadcast {
  /** Peers that have announced the message, in the order in which they are asked for it. */
  readonly announcers: PeerKey[];
  asked: number;
  at: number;
}

export class BroadcastTree {
  readonly #host: BroadcastTreeHost;
  /** Cache of sent and relayed broadcasts, oldest first, from which peers' requests (grafts) are answered. */
  readonly #messageCache = new Map<string, { readonly lane: Lane; readonly payload: Uint8Array }>();
  #keptBytes = 0;
  readonly #awaited = new BoundedMap<string, AwaitedBroadcast>(AWAITED_MAX);
  /** Ids of the broadcasts still to be announced, for each peer that receives only announcements. */
  readonly #toAnnounce = new Map<PeerKey, string[]>();
  #announceAt = Number.POSITIVE_INFINITY;

  constructor(host: BroadcastTreeHost) {
    this.#host = host;
  }

  /** Number of announced messages that are awaited. */
  get awaited(): number {
    return this.#awaited.size;
  }
  get kept(): number {
    return this.#messageCache.size;
  }
  get keptBytes(): number {
    return this.#keptBytes;
  }

  get deadline(): number {
    let earliest = this.#announceAt;
    for (const { at } of this.#awaited.values()) earliest = Math.min(earliest, at);
    return earliest;
  }

  /**
   * Sends or relays a broadcast.
   * @param isServed whether a neighbour gets the message from another node
   * @param isEager whether backup links carry the complete message, too
   */
  broadcast(lane: Lane, payload: Uint8Array, isServed: (peer: PeerKey) => boolean, isEager: boolean): void {
    const { links } = this.#host;
    const id = sha256Hex(payload);
    links.onOwnMessage(id);
    this.#cacheMessage(id, lane, payload);
    for (const [peer, { state }] of links.listLinks()) {
      if (isServed(peer)) continue;
      if (isEager || state === "active") this.#host.send(peer, lane, payload);
      else this.#queueAnnouncement(peer, id);
    }
  }

  /** Reports that a complete broadcast arrived. @returns whether it is the first copy */
  onBroadcast(from: PeerKey, payload: Uint8Array): boolean {
    const id = sha256Hex(payload);
    this.#awaited.delete(id);
    return this.#host.links.onBlockArrived(id, from, this.#host.isLeaderBroadcast(payload));
  }

  onTreeMessage(from: PeerKey, message: TreeMessage): void {
    const { links } = this.#host;
    if (message.kind === "prune") links.onPrune(from, message.id);
    else if (message.kind === "announcement") for (const id of message.ids) this.#onAnnouncement(from, id);
    else {
      links.onGraft(from);
      if (message.id !== undefined) this.#sendCached(from, message.id);
      // The peer has asked for full messages (a graft), so send those instead of its pending announcements.
      for (const id of this.#toAnnounce.get(from) ?? []) if (id !== message.id) this.#sendCached(from, id);
      this.#toAnnounce.delete(from);
    }
  }

  onPeerDown(peer: PeerKey): void {
    this.#toAnnounce.delete(peer);
    for (const [id, { announcers }] of this.#awaited) {
      const index = announcers.indexOf(peer);
      if (index !== -1) announcers.splice(index, 1);
      if (announcers.length === 0) this.#awaited.delete(id);
    }
  }

  tick(): void {
    const now = this.#host.now();
    if (now >= this.#announceAt) {
      this.#announceAt = Number.POSITIVE_INFINITY;
      for (const [peer, ids] of this.#toAnnounce) this.#host.sendAnnouncement(peer, ids);
      this.#toAnnounce.clear();
    }
    for (const [id, awaited] of this.#awaited) if (now >= awaited.at) this.#requestMissing(id, awaited, now);
  }

  #onAnnouncement(from: PeerKey, id: string): void {
    if (this.#host.links.getFirstSender(id) !== undefined) return;
    const awaited = this.#awaited.get(id);
    if (awaited === undefined) {
      this.#awaited.set(id, { announcers: [from], asked: 0, at: this.#host.now() + GRAFT_AFTER_MS });
    } else if (!awaited.announcers.includes(from) && awaited.announcers.length < ANNOUNCERS_MAX)
      awaited.announcers.push(from);
  }

  #requestMissing(id: string, awaited: AwaitedBroadcast, now: number): void {
    const { announcers, asked } = awaited;
    if (asked >= GRAFTS_MAX * announcers.length) {
      this.#awaited.delete(id);
      return;
    }
    awaited.at = now + GRAFT_RETRY_MS;
    awaited.asked++;
    this.#host.links.graft(announcers[asked % announcers.length] as PeerKey, id);
  }

  #queueAnnouncement(peer: PeerKey, id: string): void {
    // Skip a peer that has announced this message, because it already has it.
    if (this.#awaited.get(id)?.announcers.includes(peer) === true) return;
    const ids = this.#toAnnounce.get(peer);
    if (ids === undefined) this.#toAnnounce.set(peer, [id]);
    else if (ids.push(id) > ANNOUNCED_MAX) ids.shift();
    this.#announceAt = Math.min(this.#announceAt, this.#host.now() + ANNOUNCE_AFTER_MS);
  }

  #sendCached(to: PeerKey, id: string): void {
    const kept = this.#messageCache.get(id);
    if (kept !== undefined) this.#host.send(to, kept.lane, kept.payload);
  }

  #cacheMessage(id: string, lane: Lane, payload: Uint8Array): void {
    if (this.#messageCache.has(id)) return;
    this.#messageCache.set(id, { lane, payload });
    this.#keptBytes += payload.length;
    for (const [oldest, { payload: bytes }] of this.#messageCache) {
      if (this.#messageCache.size <= CACHED_MESSAGES_MAX && this.#keptBytes <= CACHE_MAX_BYTES) break;
      this.#messageCache.delete(oldest);
      this.#keptBytes -= bytes.length;
    }
  }
}
