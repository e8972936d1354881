/**
 * Chooses nodes from the address book to dial, in addition to the configured addresses, until this node has enough
 * outbound links. Inbound links do not count, so an attacker who fills them does not control this node's peers. A
 * candidate that yields no link is replaced after a timeout.
 *
 * A producer with enough followers evicts this node, and is not dialed again while the other links suffice.
 */
import type { Random } from "../../base/random.ts";
import type { PeerKey } from "../types.ts";
import type { AddressBook } from "./addressBook.ts";
import { DIAL_CANDIDATE_TIMEOUT_MS, FOLLOWER_LINKS_MIN } from "./constants.ts";

export interface OutboundPeerSelectorHost {
  readonly self: PeerKey;
  readonly book: AddressBook;
  readonly random: Random;
  /** Number of links that this node wants to dial, including configured ones. */
  readonly wanted: number;
  now(): number;
  /** Keeps a link to a node by any of these addresses, until {@link stopDialing}. */
  dial(node: PeerKey, addresses: readonly string[]): void;
  stopDialing(node: PeerKey, addresses: readonly string[]): void;
  isProducer(node: PeerKey): boolean;
  /** Whether any producer is reachable and has sent a message recently. */
  canReachProducers(): boolean;
  /** Stops dialing this producer, even if its address is configured, until {@link resumeDialing}. */
  suspendDialing(producer: PeerKey): void;
  resumeDialing(producer: PeerKey): void;
}

interface DialCandidate {
  addresses: readonly string[];
  /** Time since which the candidate has had no stable link, ms. */
  since: number;
}

export interface ActiveLink {
  /** Whether this node dialed the link. */
  readonly outbound: boolean;
  /** Start of the link, ms. */
  readonly since: number;
}

export class OutboundPeerSelector {
  readonly #host: OutboundPeerSelectorHost;
  readonly #linked = new Map<PeerKey, ActiveLink>();
  readonly #chosen = new Map<PeerKey, DialCandidate>();
  /** Producers that have evicted this node, and are not dialed. */
  readonly #suspendedProducers = new Set<PeerKey>();
  /**
   * Whether no producer was reachable at the last check. Producers that evicted this node are redialed only after two
   * failed checks, since finding a new route takes a moment.
   */
  #wasIsolated = false;

  constructor(host: OutboundPeerSelectorHost) {
    this.#host = host;
  }

  /** Number of chosen nodes, whether dialed or linked. */
  get chosen(): number {
    return this.#chosen.size;
  }
  get spared(): number {
    return this.#suspendedProducers.size;
  }
  get links(): ReadonlyMap<PeerKey, ActiveLink> {
    return this.#linked;
  }

  isLinked(node: PeerKey): boolean {
    return this.#linked.has(node);
  }
  isOutbound(node: PeerKey): boolean {
    return this.#linked.get(node)?.outbound === true;
  }

  onPeerUp(node: PeerKey, outbound: boolean): void {
    this.#linked.set(node, { outbound, since: this.#host.now() });
    // A peer that has dialed this node stops being a dial candidate. When its link ends, candidates are chosen anew.
    if (!outbound) this.#stopDialing(node);
  }

  onPeerDown(node: PeerKey): void {
    const now = this.#host.now();
    const lived = now - (this.#linked.get(node)?.since ?? now);
    this.#linked.delete(node);
    const chosen = this.#chosen.get(node);
    // Only a long-lived link restarts the timeout, so a node that drops its links quickly is replaced.
    if (chosen !== undefined && lived >= DIAL_CANDIDATE_TIMEOUT_MS) chosen.since = now;
  }

  /**
   * Reports that a producer has ended the link because it has enough followers. If this node needs the link, the
   * producer is dialed again.
   */
  onEvictedByProducer(producer: PeerKey): void {
    if (this.#needsMoreLinks()) return;
    this.#stopDialing(producer);
    this.#suspendedProducers.add(producer);
    this.#host.suspendDialing(producer);
  }

  /** Redials a chosen node if its new address record has other addresses. */
  onAddressesChanged(node: PeerKey): void {
    const chosen = this.#chosen.get(node);
    const addresses = this.#host.book.getAddresses(node);
    if (chosen === undefined || chosen.addresses.join() === addresses.join()) return;
    this.#host.stopDialing(node, chosen.addresses);
    chosen.addresses = addresses;
    chosen.since = this.#host.now();
    this.#host.dial(node, addresses);
  }

  chooseDialTargets(): void {
    const { book, wanted } = this.#host;
    const now = this.#host.now();
    this.#resumeProducerDials();
    for (const [node, { since }] of this.#chosen) {
      if (this.isLinked(node) || now < since + DIAL_CANDIDATE_TIMEOUT_MS) continue;
      this.#stopDialing(node);
      book.onDialFailed(node);
    }
    let missing = wanted - this.#countOutboundLinks() - this.#countPendingDials();
    const proven: PeerKey[] = [];
    const others: PeerKey[] = [];
    if (missing <= 0) return;
    for (const { node, isProven } of book.listDialCandidates())
      if (!this.isLinked(node) && !this.#chosen.has(node) && !this.#suspendedProducers.has(node))
        (isProven ? proven : others).push(node);
    for (let turn = this.#host.random.below(2); missing > 0 && proven.length + others.length > 0; turn++) {
      // Alternate between previously reached nodes and untried nodes. Dialing only the first kind would never add new
      // peers; dialing only the second would let the neighbour with the most announcements control the choice.
      const [first, second] = turn % 2 === 0 ? [proven, others] : [others, proven];
      this.#dial(this.#popRandomPeer(first.length > 0 ? first : second));
      missing--;
    }
  }

  #dial(node: PeerKey): void {
    const addresses = this.#host.book.getAddresses(node);
    this.#chosen.set(node, { addresses, since: this.#host.now() });
    this.#host.dial(node, addresses);
  }

  #stopDialing(node: PeerKey): void {
    const chosen = this.#chosen.get(node);
    if (chosen === undefined) return;
    this.#chosen.delete(node);
    this.#host.stopDialing(node, chosen.addresses);
  }

  #popRandomPeer(nodes: PeerKey[]): PeerKey {
    const [node] = nodes.splice(this.#host.random.below(nodes.length), 1);
    return node as PeerKey;
  }

  #resumeProducerDials(): void {
    for (const node of this.#suspendedProducers)
      if (!this.#host.isProducer(node)) this.#suspendedProducers.delete(node);
    if (this.#suspendedProducers.size === 0) return;
    const isDeaf = !this.#host.canReachProducers();
    if (this.#needsMoreLinks() || (isDeaf && this.#wasIsolated)) {
      for (const producer of this.#suspendedProducers) this.#host.resumeDialing(producer);
      this.#suspendedProducers.clear();
    }
    this.#wasIsolated = isDeaf;
  }

  /** Whether this node needs more links. Producers always need links to each other. */
  #needsMoreLinks(): boolean {
    return this.#linked.size < FOLLOWER_LINKS_MIN || this.#host.isProducer(this.#host.self);
  }

  #countOutboundLinks(): number {
    let count = 0;
    for (const { outbound } of this.#linked.values()) if (outbound) count++;
    return count;
  }

  #countPendingDials(): number {
    let count = 0;
    for (const node of this.#chosen.keys()) if (!this.isLinked(node)) count++;
    return count;
  }
}
