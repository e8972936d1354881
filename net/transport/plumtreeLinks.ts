/**
 * The broadcast tree: which links carry complete broadcasts and blocks (Plumtree: Leitão, Pereira and Rodrigues,
 * "Epidemic Broadcast Trees", 2007). Each end of a link has a state for it. A node sends complete messages over its
 * active links, and only announcements over its backup links.
 *
 * If a second copy arrives over another active link than the first one, that link is pruned to a backup link. If an
 * announced message does not arrive, a graft makes the link active. Each end changes its own state and tells the other,
 * so they differ only while a message is under way or was lost. Such differences are repaired: a sender on a pruned
 * link gets another prune, and a node that only announces on an active link gets a graft.
 */
import type { PeerKey } from "../types.ts";

/** State of a link; `off` if there is none. */
export type LinkState = "off" | "backup" | "active";

export interface PlumtreeLinksHost {
  /** Current time in ms. It stays constant while the node handles one input. */
  now(): number;
  /** Asks a peer to send only announcements instead of full messages. @param id id of the message that arrived twice */
  sendPrune(to: PeerKey, id: string): void;
  /** Asks a peer to send full messages instead of announcements. @param id id of a broadcast that is also requested */
  sendGraft(to: PeerKey, id?: string): void;
  onStateChanged(peer: PeerKey): void;
}

/** Maximum number of remembered ids in each of two generations, with the link over which each arrived first. */
const GENERATION_MAX = 4_096;
export const ARRIVALS_MAX = 2 * GENERATION_MAX;
/**
 * Grace period after a prune, ms. Messages that arrive in it may have been in flight, so they do not show that the peer
 * treats the link as active. Long enough for a block to cross a slow link.
 */
export const PRUNE_GRACE_MS = 250;

interface Link {
  state: "backup" | "active";
  /** Time of this node's last prune, ms. */
  prunedAt: number;
}

/** Sender id of the messages that originate at this node. */
const SELF_SENDER = "";

export class PlumtreeLinks {
  readonly #host: PlumtreeLinksHost;
  readonly #prunes: boolean;
  readonly #links = new Map<PeerKey, Link>();
  /** Time when an active link last went down, ms. */
  #lastLinkLossAt = Number.NEGATIVE_INFINITY;
  /** The peer that first delivered the latest broadcast from the leader. */
  #source: PeerKey = SELF_SENDER;
  /** Link over which each message arrived first. */
  #arrivals = new Map<string, PeerKey>();
  #arrivalsBefore = new Map<string, PeerKey>();

  /** @param prunes false keeps all links active, which is flooding; used for measurements */
  constructor(host: PlumtreeLinksHost, prunes = true) {
    this.#host = host;
    this.#prunes = prunes;
  }

  /** Number of remembered ids. */
  get size(): number {
    return this.#arrivals.size + this.#arrivalsBefore.size;
  }

  getState(peer: PeerKey): LinkState {
    return this.#links.get(peer)?.state ?? "off";
  }
  isActive(peer: PeerKey): boolean {
    return this.#links.get(peer)?.state === "active";
  }
  listLinks(): Iterable<readonly [PeerKey, Readonly<Link>]> {
    return this.#links;
  }

  /** Adds a new link. It stays active until a duplicate message shows that it is redundant. */
  onPeerUp(peer: PeerKey): void {
    this.#links.set(peer, { state: "active", prunedAt: Number.NEGATIVE_INFINITY });
  }

  /**
   * Removes a link. If it delivered the leader's latest broadcast or was the last active link, a backup link is
   * activated at once.
   */
  onPeerDown(peer: PeerKey): void {
    const wasActive = this.isActive(peer);
    this.#links.delete(peer);
    if (!wasActive) return;
    this.#lastLinkLossAt = this.#host.now();
    let next: PeerKey | undefined;
    for (const [other, { state }] of this.#links) {
      if (state === "backup") next ??= other;
      else if (peer !== this.#source) return;
    }
    if (next !== undefined) this.graft(next);
  }

  /** Link over which a message arrived first; "" for this node's own; undefined if it is not remembered. */
  getFirstSender(id: string): PeerKey | undefined {
    return this.#arrivals.get(id) ?? this.#arrivalsBefore.get(id);
  }

  /** Records a message that originates at this node. */
  onOwnMessage(id: string): void {
    if (this.getFirstSender(id) === undefined) this.#recordArrival(id, SELF_SENDER);
  }

  /**
   * Records the arrival of a complete message.
   * @param shapes whether the message may prune or activate the link; true only for messages from the leader
   * @returns whether it was the first copy
   */
  onBlockArrived(id: string, from: PeerKey, shapes = true): boolean {
    const first = this.getFirstSender(id);
    if (first === undefined) {
      this.#recordArrival(id, from);
      if (shapes) this.#source = from;
    }
    const link = this.#links.get(from);
    if (link === undefined || !shapes) return first === undefined;
    if (first === undefined) {
      // The link of a first copy must be active at both ends, because the relayed copies make neighbours prune their own
      // sources. The peer treats it as active, unless this node's prune was still under way.
      if (link.state === "backup" && this.#isInPruneGrace(link)) this.graft(from);
      else this.#setState(from, link, "active");
    } else if (first !== from && this.#isLinkRedundant(first)) this.#prune(from, link, id);
    return first === undefined;
  }

  /**
   * Makes `from` the preferred sender of a duplicated message, and prunes the first sender instead. Used when `from`
   * keeps sending full messages after a prune.
   */
  preferLink(id: string, from: PeerKey): void {
    const first = this.getFirstSender(id);
    const link = this.#links.get(from);
    if (link?.state === "backup") this.graft(from);
    if (link === undefined || first === undefined || first === SELF_SENDER || first === from) return;
    this.#recordArrival(id, from);
    this.#source = from;
    this.onBlockArrived(id, first);
  }

  /**
   * Whether a duplicate message shows that a link is redundant. False shortly after a link has broken, because the
   * first copy may have used the broken link, and pruning could leave this node without any active link.
   */
  #isLinkRedundant(first: PeerKey): boolean {
    if (!this.#prunes || this.#host.now() < this.#lastLinkLossAt + PRUNE_GRACE_MS) return false;
    return first === SELF_SENDER || this.isActive(first);
  }

  /** Handles a prune: the peer wants only announcements. @param id id of the message that it got twice */
  onPrune(from: PeerKey, id?: string): void {
    const link = this.#links.get(from);
    if (link?.state !== "active") return;
    this.#setState(from, link, "backup");
    if (id === undefined || this.getFirstSender(id) === SELF_SENDER) return;
    // Reactivate the link that delivered the leader's latest broadcast: this node may have pruned it while relying on
    // the link that the peer has just pruned.
    if (this.getState(this.#source) === "backup") this.graft(this.#source);
  }

  /** Handles a graft: the peer wants full messages. */
  onGraft(from: PeerKey): void {
    const link = this.#links.get(from);
    if (link === undefined) return;
    link.prunedAt = Number.NEGATIVE_INFINITY;
    this.#setState(from, link, "active");
  }

  /**
   * Makes a link active and asks the peer for full messages (a graft), after an announced message did not arrive. Asks
   * even if the link is already active.
   */
  graft(peer: PeerKey, id?: string): void {
    const link = this.#links.get(peer);
    if (link === undefined) return;
    link.prunedAt = Number.NEGATIVE_INFINITY;
    this.#host.sendGraft(peer, id);
    this.#setState(peer, link, "active");
  }

  /**
   * Makes all links active, for when most broadcasts will originate at this node. Peers with a shorter path prune their
   * link again.
   */
  activateAll(): void {
    for (const [peer, link] of this.#links) this.#setState(peer, link, "active");
  }

  #prune(peer: PeerKey, link: Link, id: string): void {
    // A message that may have been in flight during the last prune causes no second prune.
    if (link.state === "backup" && this.#isInPruneGrace(link)) return;
    link.prunedAt = this.#host.now();
    this.#host.sendPrune(peer, id);
    this.#setState(peer, link, "backup");
  }

  #isInPruneGrace({ prunedAt }: Link): boolean {
    return this.#host.now() < prunedAt + PRUNE_GRACE_MS;
  }

  #setState(peer: PeerKey, link: Link, state: "backup" | "active"): void {
    if (link.state === state) return;
    link.state = state;
    this.#host.onStateChanged(peer);
  }

  #recordArrival(id: string, from: PeerKey): void {
    if (this.#arrivals.size >= GENERATION_MAX) {
      this.#arrivalsBefore = this.#arrivals;
      this.#arrivals = new Map();
    }
    this.#arrivals.set(id, from);
  }
}
