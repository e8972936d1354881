/**
 * Limits the number of followers that a producer stays connected to, to the number of peers that it dials itself. Other
 * nodes get their blocks from these followers, so the leader sends each block only a few times. A new follower is
 * evicted once it knows other nodes and has had time to dial them. If it reconnects, it found no other link, and its
 * grace period doubles.
 */
import { BoundedMap } from "../../base/boundedMap.ts";
import type { Random } from "../../base/random.ts";
import type { PeerKey } from "../types.ts";
import {
  NEW_FOLLOWER_LINKS_MAX,
  EVICTION_BATCH_SHARE,
  EVICTED_FOLLOWERS_MAX,
  GRACE_DOUBLINGS_MAX,
  FOLLOWER_GRACE_MS,
} from "./constants.ts";
import type { ActiveLink } from "./outboundPeerSelector.ts";

export interface FollowerLinkLimiterHost {
  readonly self: PeerKey;
  readonly random: Random;
  /** Number of followers to keep links with; 0 means all that connect. */
  readonly enough: number;
  /** Maximum number of links of this node. */
  readonly maxPeers: number;
  /** All links that are up. */
  readonly links: ReadonlyMap<PeerKey, ActiveLink>;
  now(): number;
  listProducers(): readonly PeerKey[];
  /** Whether a follower knows other nodes that it could dial. */
  hasOtherPeers(follower: PeerKey): boolean;
  evict(follower: PeerKey): void;
}

export class FollowerLinkLimiter {
  readonly #host: FollowerLinkLimiterHost;
  /** Number of evictions of each follower, least recently evicted first. */
  readonly #evictionCounts = new BoundedMap<PeerKey, number>(EVICTED_FOLLOWERS_MAX);

  constructor(host: FollowerLinkLimiterHost) {
    this.#host = host;
  }

  /** Number of evicted followers that are remembered. */
  get size(): number {
    return this.#evictionCounts.size;
  }

  /**
   * Returns the number of link slots that this peer may not use: the slots reserved for unconnected producers and, if
   * the peer was evicted before, the slots for new followers.
   */
  countReservedLinks(peer: PeerKey): number {
    const { self } = this.#host;
    const producers = this.#host.listProducers();
    if (!producers.includes(self) || producers.includes(peer)) return 0;
    return this.#countSlotsForProducers(producers) + (this.#evictionCounts.has(peer) ? this.#forNewcomers : 0);
  }

  /** Evicts surplus followers, a few at a time, because other nodes may get their blocks from them. */
  evictSurplus(): void {
    const { self, enough, links, maxPeers, random } = this.#host;
    const producers = this.#host.listProducers();
    if (enough === 0 || !producers.includes(self)) return;
    const followers = [...links].filter(([node]) => !producers.includes(node));
    const crowd = links.size + this.#countSlotsForProducers(producers) + this.#forNewcomers - maxPeers;
    if (followers.length <= enough && crowd <= 0) return;
    const leaving = followers.filter(([node, link]) => this.#canEvict(node, link));
    // If the slots reserved for new followers are in use, also evict followers that may still need their link.
    const others = followers.filter(
      (each) => crowd > 0 && !leaving.includes(each) && this.#isGracePeriodOver(each[1], 0),
    );
    const surplus = Math.min(followers.length - enough, leaving.length);
    for (let count = Math.max(crowd, Math.ceil(surplus * EVICTION_BATCH_SHARE)); count > 0; count--) {
      const from = leaving.length > 0 ? leaving : others;
      const [next] = from.splice(random.below(from.length), 1);
      if (next === undefined) return;
      this.#recordEviction(next[0]);
      this.#host.evict(next[0]);
    }
  }

  /**
   * Counts the link slots reserved for unconnected producers: at most half of all slots, so that followers can still
   * connect.
   */
  #countSlotsForProducers(producers: readonly PeerKey[]): number {
    const { self, maxPeers, links } = this.#host;
    const missing = producers.filter((each) => each !== self && !links.has(each)).length;
    return Math.min(missing, Math.floor(maxPeers / 2));
  }

  get #forNewcomers(): number {
    return Math.min(NEW_FOLLOWER_LINKS_MAX, Math.floor(this.#host.maxPeers / 16));
  }

  #canEvict(node: PeerKey, link: ActiveLink): boolean {
    return this.#isGracePeriodOver(link, this.#evictionCounts.get(node) ?? 0) && this.#host.hasOtherPeers(node);
  }

  /** Whether a follower's grace period is over. Outbound links are never evicted. */
  #isGracePeriodOver({ outbound, since }: ActiveLink, doublings: number): boolean {
    return !outbound && this.#host.now() >= since + FOLLOWER_GRACE_MS * 2 ** doublings;
  }

  #recordEviction(node: PeerKey): void {
    const times = this.#evictionCounts.get(node) ?? 0;
    this.#evictionCounts.setNewest(node, Math.min(times + 1, GRACE_DOUBLINGS_MAX));
  }
}
