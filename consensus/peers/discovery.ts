/**
 * Peer discovery (docs/design/network.md, "Discovery"). Each node signs its own addresses and sends them to its
 * neighbours, which relay some of the addresses that they know. `net/transport` decides which addresses are trusted,
 * stored and dialed. This module decides when they are sent, and how many are verified.
 */
import { findNextPeriod } from "../../base/schedule.ts";
import { computeSigningDigest } from "../../chain/block/signing.ts";
import type { PeerKey } from "../../base/key.ts";
import { type Random, createSeededRandom } from "../../base/random.ts";
import { TokenBucket } from "../../base/tokenBucket.ts";
import { AddressBook } from "../../net/transport/addressBook.ts";
import {
  type AddressRecord,
  ADDRESSES_MAX,
  encodeAddressRecords,
  makeAddressRecord,
  RECORDS_MAX,
} from "../../net/transport/addressMessages.ts";
import { type AddressScope, isWithinScope, getAddressScope } from "../../net/transport/addressScope.ts";
import {
  ADDRESS_CLOCK_SKEW_MS,
  ADDRESS_RENEW_INTERVAL_MS,
  DIAL_INTERVAL_MS,
  FOLLOWER_LINKS_MIN,
} from "../../net/transport/constants.ts";
import { FollowerLinkLimiter } from "../../net/transport/followerLinkLimiter.ts";
import { OutboundPeerSelector } from "../../net/transport/outboundPeerSelector.ts";
import type { Transport } from "../../net/transport/types.ts";
import type { Core } from "../protocol/context.ts";
import type { ProducerMonitor } from "./producerMonitor.ts";
import { OUTBOUND_PEERS } from "../constants.ts";

/**
 * Rate limit for checks of one neighbour's address records: the burst, enough for a full message, and the rate per
 * second.
 */
export const ADDRESS_RECORD_BURST = 128;
export const ADDRESS_RECORDS_PER_SECOND = 1;
/** Interval at which one neighbour is sent known peer addresses, ms. ADDRESS_GOSSIP_RECORDS is the number sent. */
const ADDRESS_GOSSIP_INTERVAL_MS = 30_000;
const ADDRESS_GOSSIP_RECORDS = 16;
/** Number of neighbours that get the address of a new neighbour at once. */
const NEW_ADDRESS_FANOUT = 4;
/** Known addresses are written to disk this long after a change, and at most this often, ms. */
const ADDRESS_SAVE_INTERVAL_MS = 5_000;

interface Neighbour {
  readonly scope: AddressScope;
  /** Token bucket for checks of the neighbour's address records. */
  readonly checks: TokenBucket;
  /** True once the neighbour's own address record has been relayed to other neighbours. */
  isIntroduced: boolean;
}

export class Discovery {
  readonly #core: Core;
  readonly #transport: Transport;
  readonly #random: Random;
  readonly #book: AddressBook;
  readonly #outbound: OutboundPeerSelector;
  readonly #followers: FollowerLinkLimiter;
  readonly #neighbours = new Map<PeerKey, Neighbour>();
  #own: AddressRecord | undefined;
  /** Time of the first change of the address book since it was saved, ms; undefined if there was none. */
  #changedAt: number | undefined;
  #keptAt = Number.NEGATIVE_INFINITY;
  #choosesAt: number;
  #tellsAt: number;

  constructor(core: Core, transport: Transport, producerMonitor: ProducerMonitor) {
    this.#core = core;
    this.#transport = transport;
    const { options, now, getCommonTime, effects } = core;
    const { self, outboundPeers = OUTBOUND_PEERS, maxPeers = Number.POSITIVE_INFINITY } = options;
    // Derive a different seed, because the engine uses `options.seed` itself.
    const random = createSeededRandom(options.seed ^ 0x0add4e55);
    this.#random = random;
    const isProducer = (node: PeerKey): boolean => this.#producers.includes(node);
    const isProtected = (node: PeerKey): boolean => isProducer(node) || this.#outbound.isLinked(node);
    this.#book = new AddressBook({ self, now, getClusterTime: getCommonTime, isProtected }, options.addresses ?? []);
    this.#outbound = new OutboundPeerSelector({
      self,
      book: this.#book,
      random,
      wanted: outboundPeers,
      now,
      dial: (peer, addresses) => effects.add({ kind: "dial", peer, addresses }),
      stopDialing: (peer, addresses) => effects.add({ kind: "letGo", peer, addresses }),
      isProducer,
      canReachProducers: () =>
        producerMonitor.listStates().some(({ key, state }) => state === "active" && transport.canReach(key)),
      suspendDialing: (peer) => effects.add({ kind: "spare", peer }),
      resumeDialing: (peer) => effects.add({ kind: "seek", peer }),
    });
    this.#followers = new FollowerLinkLimiter({
      self,
      random,
      enough: outboundPeers,
      maxPeers,
      links: this.#outbound.links,
      now,
      listProducers: () => this.#producers,
      hasOtherPeers: (follower) => this.#knowsEnoughFollowers(follower),
      evict: (peer) => {
        const detail = "this producer has followers enough: others that it told of have the same blocks";
        effects.add({ kind: "disconnect", peer, reason: "tooManyPeers", detail });
      },
    });
    // Delay dialing from the address book, so that configured addresses connect first and few further links are needed.
    this.#choosesAt = now() + DIAL_INTERVAL_MS;
    this.#tellsAt = now() + ADDRESS_GOSSIP_INTERVAL_MS;
  }

  get sizes(): Readonly<Record<"addressBook" | "addressesDialed" | "producersSpared" | "followersSentAway", number>> {
    return {
      addressBook: this.#book.size,
      addressesDialed: this.#outbound.chosen,
      producersSpared: this.#outbound.spared,
      followersSentAway: this.#followers.size,
    };
  }

  /** Producers of the present set and, while it changes, of the next one. */
  get #producers(): readonly PeerKey[] {
    return this.#core.ledger.head.setsAfter.members;
  }

  /**
   * Time of the next tick, ms; Infinity while this node has no address, knows none, and has suspended dialing to no
   * producer.
   */
  get deadline(): number {
    const isIdle = this.#own === undefined && this.#book.size === 0 && this.#outbound.spared === 0;
    if (isIdle) return Number.POSITIVE_INFINITY;
    const keepsAt = this.#changedAt === undefined ? this.#tellsAt : this.#getNextSaveTime();
    return Math.min(this.#choosesAt, this.#tellsAt, keepsAt);
  }

  /** Signs the addresses at which this node can be reached, and sends them to its neighbours. */
  onListening(addresses: readonly string[]): void {
    const told = addresses.filter((address) => getAddressScope(address) !== undefined).slice(0, ADDRESSES_MAX);
    if (told.length === 0) return;
    this.#announce(told, 0);
  }

  /**
   * @param scope the kind of network in which the peer is reached
   * @param outbound whether this node dialed it
   */
  onPeerUp(peer: PeerKey, scope: AddressScope, outbound: boolean): void {
    const checks = new TokenBucket(ADDRESS_RECORD_BURST, this.#core.now, 1_000 / ADDRESS_RECORDS_PER_SECOND);
    this.#neighbours.set(peer, { scope, checks, isIntroduced: false });
    this.#outbound.onPeerUp(peer, outbound);
    if (outbound) this.#markReachable(peer);
    this.#shareAddresses(peer, scope, this.#sampleRecords(peer, scope, RECORDS_MAX - 1));
  }

  /** @param hasEnough true if the peer closed the link because it has too many peers */
  onPeerDown(peer: PeerKey, hasEnough: boolean): void {
    this.#neighbours.delete(peer);
    this.#outbound.onPeerDown(peer);
    if (hasEnough && this.#producers.includes(peer)) this.#outbound.onEvictedByProducer(peer);
  }

  /** Returns the number of connection slots that this peer may not take, because they are reserved for others. */
  countReservedSlots(peer: PeerKey): number {
    return this.#followers.countReservedLinks(peer);
  }

  /**
   * Selects a neighbour's address records to verify: those that this node would use, up to the neighbour's rate limit.
   */
  selectRecordsToVerify(from: PeerKey, records: readonly AddressRecord[]): AddressRecord[] {
    const neighbour = this.#neighbours.get(from);
    if (neighbour === undefined) return [];
    const worth: AddressRecord[] = [];
    for (const record of records) {
      if (!this.#isOwnEarlierRecord(record) && !this.#book.wouldAccept(record, neighbour.scope)) continue;
      if (!neighbour.checks.tryTake()) break;
      worth.push(record);
    }
    return worth;
  }

  /** Adds verified address records to the address book. */
  onAddressRecords(from: PeerKey, records: readonly AddressRecord[]): void {
    const neighbour = this.#neighbours.get(from);
    if (neighbour === undefined) return;
    for (const record of records) {
      if (this.#isOwnEarlierRecord(record)) this.#announce((this.#own as AddressRecord).addresses, record.sequence);
      else if (this.#book.add(record, from, neighbour.scope)) this.#onNewRecord(record, from, neighbour);
    }
  }

  tick(): void {
    const now = this.#core.now();
    if (this.#own !== undefined && !this.#isOwnRecordFresh(this.#own)) this.#announce(this.#own.addresses, 0);
    if (now >= this.#choosesAt) {
      this.#choosesAt = findNextPeriod(this.#choosesAt, DIAL_INTERVAL_MS, now);
      this.#outbound.chooseDialTargets();
      this.#followers.evictSurplus();
    }
    if (now >= this.#tellsAt) {
      this.#tellsAt = now + ADDRESS_GOSSIP_INTERVAL_MS * (0.5 + this.#random.next());
      this.#gossipToRandomPeer();
    }
    if (this.#changedAt !== undefined && now >= this.#getNextSaveTime()) this.saveAddressBook();
  }

  /** Saves the address book if it has changed. */
  saveAddressBook(): void {
    if (this.#changedAt === undefined) return;
    this.#changedAt = undefined;
    this.#keptAt = this.#core.now();
    this.#core.effects.add({ kind: "keepAddresses", addresses: this.#book.toStoredAddresses() });
  }

  #onNewRecord(record: AddressRecord, from: PeerKey, neighbour: Neighbour): void {
    this.#changedAt ??= this.#core.now();
    this.#outbound.onAddressesChanged(record.node);
    if (this.#outbound.isOutbound(record.node)) this.#markReachable(record.node);
    if (record.node !== from) return;
    // Relay a new neighbour's own record at once, so that nodes that join together find each other without waiting for
    // the periodic gossip.
    if (neighbour.isIntroduced) return;
    neighbour.isIntroduced = true;
    for (const [peer, scope] of this.#sampleNeighbours(NEW_ADDRESS_FANOUT, from))
      if (record.addresses.some((address) => isShareable(address, scope))) this.#send(peer, [record]);
  }

  #markReachable(node: PeerKey): void {
    this.#book.onOutboundLink(node);
    this.#changedAt ??= this.#core.now();
  }

  /**
   * Whether a record is this node's own from an earlier run, with a higher sequence number because the clock was ahead.
   */
  #isOwnEarlierRecord({ node, sequence }: AddressRecord): boolean {
    if (node !== this.#core.options.self || this.#own === undefined) return false;
    return sequence > this.#own.sequence && sequence <= this.#core.getCommonTime() + ADDRESS_CLOCK_SKEW_MS;
  }

  /** Whether this node's own address record needs no renewal: it is neither too old nor dated in the future. */
  #isOwnRecordFresh({ sequence }: AddressRecord): boolean {
    const time = this.#core.getCommonTime();
    return sequence > time - ADDRESS_RENEW_INTERVAL_MS && sequence <= time + ADDRESS_CLOCK_SKEW_MS;
  }

  /** Signs this node's addresses with a sequence number above `above`, and sends them to all neighbours. */
  #announce(addresses: readonly string[], above: number): void {
    const { options } = this.#core;
    // Ignore the previous sequence number if it is stale or dated far ahead. Peers drop a record from the future, so
    // the next one need not exceed it.
    const before = this.#own !== undefined && this.#isOwnRecordFresh(this.#own) ? this.#own.sequence : 0;
    const sequence = Math.max(Math.floor(this.#core.getCommonTime()), before + 1, above + 1);
    this.#own = makeAddressRecord(options.self, sequence, addresses, (content) =>
      options.sign(computeSigningDigest("addresses", options.genesis.chainId, content)),
    );
    for (const [peer, { scope }] of this.#neighbours) this.#shareAddresses(peer, scope, []);
  }

  #send(peer: PeerKey, records: readonly AddressRecord[]): void {
    this.#transport.sendToNeighbour(peer, "bulk", encodeAddressRecords(records));
  }

  #gossipToRandomPeer(): void {
    for (const [peer, scope] of this.#sampleNeighbours(1))
      this.#shareAddresses(peer, scope, this.#sampleRecords(peer, scope, ADDRESS_GOSSIP_RECORDS - 1));
  }

  /** Sends a peer some address records, and this node's own if the peer can reach one of its addresses. */
  #shareAddresses(peer: PeerKey, scope: AddressScope, others: readonly AddressRecord[]): void {
    const own = this.#own?.addresses.some((address) => isShareable(address, scope)) === true ? this.#own : undefined;
    const records = own === undefined ? others : [own, ...others];
    if (records.length > 0) this.#send(peer, records);
  }

  /** Whether this node knows enough followers that a neighbour could connect to instead of a producer. */
  #knowsEnoughFollowers(peer: PeerKey): boolean {
    const neighbour = this.#neighbours.get(peer);
    if (neighbour === undefined) return false;
    const producers = this.#producers;
    let others = 0;
    for (const { node } of this.#book.listShareableRecords(neighbour.scope, peer))
      if (!producers.includes(node) && ++others === FOLLOWER_LINKS_MIN) return true;
    return false;
  }

  #sampleRecords(peer: PeerKey, scope: AddressScope, count: number): AddressRecord[] {
    return this.#pickRandom([...this.#book.listShareableRecords(scope, peer)], count);
  }

  #sampleNeighbours(count: number, but?: PeerKey): [PeerKey, AddressScope][] {
    const others = [...this.#neighbours].filter(([peer]) => peer !== but);
    return this.#pickRandom(others, count).map(([peer, { scope }]) => [peer, scope]);
  }

  #pickRandom<T>(all: T[], count: number): T[] {
    while (all.length > count) {
      all[this.#random.below(all.length)] = all.at(-1) as T;
      all.pop();
    }
    return all;
  }

  #getNextSaveTime(): number {
    return Math.max(this.#changedAt as number, this.#keptAt) + ADDRESS_SAVE_INTERVAL_MS;
  }
}

function isShareable(address: string, scope: AddressScope): boolean {
  const own = getAddressScope(address);
  return own !== undefined && isWithinScope(own, scope);
}
