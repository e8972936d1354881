/**
 * Chooses the nodes to dial, in addition to the configured addresses: nodes of the address book, until enough links
 * were dialed from here. Links that others dialed do not count, so somebody who fills those does not control where this
 * node connects. A chosen node that gives no link is dropped after a while, and another one is chosen.
 *
 * A producer with enough followers sends this node away. As long as other links are sufficient, it is not dialed again.
 */
import type { Random } from "../../base/random.ts";
import type { PeerKey } from "../types.ts";
import type { AddressBook } from "./addressBook.ts";
import { DIAL_PATIENCE_MS, LINKS_WITHOUT_PRODUCERS } from "./constants.ts";

export interface OutboundHost {
  readonly self: PeerKey;
  readonly book: AddressBook;
  readonly random: Random;
  /** Number of links that this node wants to dial, including configured ones. */
  readonly wanted: number;
  now(): number;
  /** Keeps a link to a node by any of these addresses, until {@link letGo}. */
  dial(node: PeerKey, addresses: readonly string[]): void;
  letGo(node: PeerKey, addresses: readonly string[]): void;
  isProducer(node: PeerKey): boolean;
  /** Whether any producer is reachable and has been heard recently. */
  hearsProducers(): boolean;
  /** Keeps no link to this producer, even if its address is configured, until {@link seek}. */
  spare(producer: PeerKey): void;
  seek(producer: PeerKey): void;
}

interface Chosen {
  addresses: readonly string[];
  /** Time since which there is no lasting link, ms. */
  since: number;
}

export interface Linked {
  /** Whether this node dialed the link. */
  readonly outbound: boolean;
  /** Start of the link, ms. */
  readonly since: number;
}

export class OutboundLinks {
  readonly #host: OutboundHost;
  readonly #linked = new Map<PeerKey, Linked>();
  readonly #chosen = new Map<PeerKey, Chosen>();
  /** Producers that have evicted this node, and are not dialed. */
  readonly #spared = new Set<PeerKey>();
  /** Whether no producer was heard at the last check. A new route takes a moment to find. */
  #wasDeaf = false;

  constructor(host: OutboundHost) {
    this.#host = host;
  }

  /** Number of chosen nodes, whether dialed or linked. */
  get chosen(): number {
    return this.#chosen.size;
  }
  get spared(): number {
    return this.#spared.size;
  }
  get links(): ReadonlyMap<PeerKey, Linked> {
    return this.#linked;
  }

  isLinked(node: PeerKey): boolean {
    return this.#linked.has(node);
  }
  isOutbound(node: PeerKey): boolean {
    return this.#linked.get(node)?.outbound === true;
  }

  peerUp(node: PeerKey, outbound: boolean): void {
    this.#linked.set(node, { outbound, since: this.#host.now() });
    // A peer that has dialed this node stops being a dial candidate. When its link ends, candidates are chosen anew.
    if (!outbound) this.#letGo(node);
  }

  peerDown(node: PeerKey): void {
    const now = this.#host.now();
    const lived = now - (this.#linked.get(node)?.since ?? now);
    this.#linked.delete(node);
    const chosen = this.#chosen.get(node);
    // A node that accepts links and drops them soon counts as missing.
    if (chosen !== undefined && lived >= DIAL_PATIENCE_MS) chosen.since = now;
  }

  /**
   * Reports that a producer has ended the link because it has enough followers. If this node needs the link, the
   * producer is dialed again.
   */
  sentAway(producer: PeerKey): void {
    if (this.#needsMoreLinks()) return;
    this.#letGo(producer);
    this.#spared.add(producer);
    this.#host.spare(producer);
  }

  /** Redials a chosen node if its new address record has other addresses. */
  changed(node: PeerKey): void {
    const chosen = this.#chosen.get(node);
    const addresses = this.#host.book.addressesOf(node);
    if (chosen === undefined || chosen.addresses.join() === addresses.join()) return;
    this.#host.letGo(node, chosen.addresses);
    chosen.addresses = addresses;
    chosen.since = this.#host.now();
    this.#host.dial(node, addresses);
  }

  choose(): void {
    const { book, wanted } = this.#host;
    const now = this.#host.now();
    this.#seekProducers();
    for (const [node, { since }] of this.#chosen) {
      if (this.isLinked(node) || now < since + DIAL_PATIENCE_MS) continue;
      this.#letGo(node);
      book.failed(node);
    }
    let missing = wanted - this.#outbound() - this.#waiting();
    const proven: PeerKey[] = [];
    const others: PeerKey[] = [];
    if (missing <= 0) return;
    for (const { node, isProven } of book.candidates())
      if (!this.isLinked(node) && !this.#chosen.has(node) && !this.#spared.has(node))
        (isProven ? proven : others).push(node);
    for (let turn = this.#host.random.below(2); missing > 0 && proven.length + others.length > 0; turn++) {
      // Proven and other nodes are chosen alternately. Only proven ones would never bring new links, and only others
      // would let the neighbour choose that announces most.
      const [first, second] = turn % 2 === 0 ? [proven, others] : [others, proven];
      this.#dial(this.#take(first.length > 0 ? first : second));
      missing--;
    }
  }

  #dial(node: PeerKey): void {
    const addresses = this.#host.book.addressesOf(node);
    this.#chosen.set(node, { addresses, since: this.#host.now() });
    this.#host.dial(node, addresses);
  }

  #letGo(node: PeerKey): void {
    const chosen = this.#chosen.get(node);
    if (chosen === undefined) return;
    this.#chosen.delete(node);
    this.#host.letGo(node, chosen.addresses);
  }

  #take(nodes: PeerKey[]): PeerKey {
    const [node] = nodes.splice(this.#host.random.below(nodes.length), 1);
    return node as PeerKey;
  }

  #seekProducers(): void {
    for (const node of this.#spared) if (!this.#host.isProducer(node)) this.#spared.delete(node);
    if (this.#spared.size === 0) return;
    const isDeaf = !this.#host.hearsProducers();
    if (this.#needsMoreLinks() || (isDeaf && this.#wasDeaf)) {
      for (const producer of this.#spared) this.#host.seek(producer);
      this.#spared.clear();
    }
    this.#wasDeaf = isDeaf;
  }

  /** Whether this node needs more links. Producers always need links to each other. */
  #needsMoreLinks(): boolean {
    return this.#linked.size < LINKS_WITHOUT_PRODUCERS || this.#host.isProducer(this.#host.self);
  }

  #outbound(): number {
    let count = 0;
    for (const { outbound } of this.#linked.values()) if (outbound) count++;
    return count;
  }

  #waiting(): number {
    let count = 0;
    for (const node of this.#chosen.keys()) if (!this.isLinked(node)) count++;
    return count;
  }
}
