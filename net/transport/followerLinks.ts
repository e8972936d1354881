/**
 * Followers that a producer keeps links with: as many as it dials itself. Other nodes get their blocks from these
 * followers, so the leader sends a block only a few times. A new follower may stay until it knows other nodes and has
 * had time to dial them. Then it is sent away. If it returns, it found no other link, and may stay twice as long each
 * time.
 */
import type { Random } from "../../base/random.ts";
import type { PeerKey } from "../types.ts";
import { NEWCOMERS_MAX, SENT_AWAY_AT_ONCE, SENT_AWAY_MAX, STAY_DOUBLINGS_MAX, STAY_MS } from "./constants.ts";
import type { Linked } from "./outboundLinks.ts";

export interface FollowerLinksHost {
  readonly self: PeerKey;
  readonly random: Random;
  /** Number of followers to keep links with; 0 means all that connect. */
  readonly enough: number;
  /** Maximum number of links of this node. */
  readonly maxPeers: number;
  /** All links that are up. */
  readonly links: ReadonlyMap<PeerKey, Linked>;
  now(): number;
  producers(): readonly PeerKey[];
  /** Whether a follower knows other nodes that it could dial. */
  knowsOthers(follower: PeerKey): boolean;
  sendAway(follower: PeerKey): void;
}

export class FollowerLinks {
  readonly #host: FollowerLinksHost;
  /** Number of evictions of each follower, least recently evicted first. */
  readonly #sentAway = new Map<PeerKey, number>();

  constructor(host: FollowerLinksHost) {
    this.#host = host;
  }

  /** Number of evicted followers that are remembered. */
  get size(): number {
    return this.#sentAway.size;
  }

  /**
   * Number of links that must stay free if this peer wants one: those for the other producers, and some for new
   * followers, which may know no other nodes.
   */
  reserved(peer: PeerKey): number {
    const { self } = this.#host;
    const producers = this.#host.producers();
    if (!producers.includes(self) || producers.includes(peer)) return 0;
    return this.#forProducers(producers) + (this.#sentAway.has(peer) ? this.#forNewcomers : 0);
  }

  /** Evicts surplus followers, a few at a time, because other nodes may get their blocks from them. */
  look(): void {
    const { self, enough, links, maxPeers, random } = this.#host;
    const producers = this.#host.producers();
    if (enough === 0 || !producers.includes(self)) return;
    const followers = [...links].filter(([node]) => !producers.includes(node));
    const crowd = links.size + this.#forProducers(producers) + this.#forNewcomers - maxPeers;
    if (followers.length <= enough && crowd <= 0) return;
    const leaving = followers.filter(([node, link]) => this.#mayLeave(node, link));
    // New followers must find room, even if others still need their links.
    const others = followers.filter((each) => crowd > 0 && !leaving.includes(each) && this.#hasStayed(each[1], 0));
    const surplus = Math.min(followers.length - enough, leaving.length);
    for (let count = Math.max(crowd, Math.ceil(surplus * SENT_AWAY_AT_ONCE)); count > 0; count--) {
      const from = leaving.length > 0 ? leaving : others;
      const [next] = from.splice(random.below(from.length), 1);
      if (next === undefined) return;
      this.#count(next[0]);
      this.#host.sendAway(next[0]);
    }
  }

  /**
   * Number of links that are reserved for missing producers. If the node may have only a few links, followers can use
   * half of them.
   */
  #forProducers(producers: readonly PeerKey[]): number {
    const { self, maxPeers, links } = this.#host;
    const missing = producers.filter((each) => each !== self && !links.has(each)).length;
    return Math.min(missing, Math.floor(maxPeers / 2));
  }

  get #forNewcomers(): number {
    return Math.min(NEWCOMERS_MAX, Math.floor(this.#host.maxPeers / 16));
  }

  #mayLeave(node: PeerKey, link: Linked): boolean {
    return this.#hasStayed(link, this.#sentAway.get(node) ?? 0) && this.#host.knowsOthers(node);
  }

  /** Whether a follower's grace period is over. Outbound links are never evicted. */
  #hasStayed({ outbound, since }: Linked, doublings: number): boolean {
    return !outbound && this.#host.now() >= since + STAY_MS * 2 ** doublings;
  }

  #count(node: PeerKey): void {
    const times = this.#sentAway.get(node) ?? 0;
    this.#sentAway.delete(node);
    this.#sentAway.set(node, Math.min(times + 1, STAY_DOUBLINGS_MAX));
    if (this.#sentAway.size > SENT_AWAY_MAX) this.#sentAway.delete(this.#sentAway.keys().next().value as PeerKey);
  }
}
