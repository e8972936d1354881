/**
 * How a node that knows one address finds the others (docs/design/network.md, "Discovery"). Each node signs its own
 * addresses and sends them to its neighbours, which pass on some of the addresses that they know. `net/transport` decides
 * which addresses are believed, kept and dialed. This file decides when they are sent, and how many are checked.
 */
import { signingDigest } from "../../../chain/block/signing.ts";
import type { PeerKey } from "../../../base/key.ts";
import { type Random, seededRandom } from "../../../base/random.ts";
import { AddressBook } from "../../../net/transport/addressBook.ts";
import {
  type AddressRecord,
  ADDRESSES_MAX,
  encodeAddressRecords,
  makeAddressRecord,
  RECORDS_MAX,
} from "../../../net/transport/addressMessages.ts";
import { type AddressScope, isWithin, scopeOf } from "../../../net/transport/addressScope.ts";
import {
  ADDRESSES_AHEAD_MS,
  ADDRESSES_RENEWED_MS,
  DIALS_EVERY_MS,
  LINKS_WITHOUT_PRODUCERS,
} from "../../../net/transport/constants.ts";
import { FollowerLinks } from "../../../net/transport/followerLinks.ts";
import { OutboundLinks } from "../../../net/transport/outboundLinks.ts";
import type { Transport } from "../../../net/transport/types.ts";
import {
  ADDRESSES_KEPT_EVERY_MS,
  ADDRESSES_TOLD_EVERY_MS,
  OUTBOUND_PEERS,
  RECORDS_A_SECOND,
  RECORDS_AT_ONCE,
  RECORDS_NOW_AND_THEN,
  TOLD_OF_NEWCOMER,
} from "../constants.ts";
import type { Core } from "../core.ts";
import type { ProducerWatch } from "./producerWatch.ts";

interface Neighbour {
  readonly scope: AddressScope;
  /** Token bucket for checks of the neighbour's address records: the tokens left, and the time of the last refill. */
  left: number;
  at: number;
  /** True once the neighbour's own record was passed on to others. */
  isIntroduced: boolean;
}

export class Discovery {
  readonly #core: Core;
  readonly #transport: Transport;
  readonly #random: Random;
  readonly #book: AddressBook;
  readonly #outbound: OutboundLinks;
  readonly #followers: FollowerLinks;
  readonly #neighbours = new Map<PeerKey, Neighbour>();
  #own: AddressRecord | undefined;
  /** Time of the first change of the address book since it was saved, ms; undefined if there was none. */
  #changedAt: number | undefined;
  #keptAt = Number.NEGATIVE_INFINITY;
  #choosesAt: number;
  #tellsAt: number;

  constructor(core: Core, transport: Transport, watch: ProducerWatch) {
    this.#core = core;
    this.#transport = transport;
    const { start, now, time, effects } = core;
    const { self, outboundPeers = OUTBOUND_PEERS, maxPeers = Number.POSITIVE_INFINITY } = start;
    // The engine draws from the same seed, so take another sequence.
    const random = seededRandom(start.seed ^ 0x0add4e55);
    this.#random = random;
    const isProducer = (node: PeerKey): boolean => this.#producers.includes(node);
    const isProtected = (node: PeerKey): boolean => isProducer(node) || this.#outbound.isLinked(node);
    this.#book = new AddressBook({ self, now, time, isProtected }, start.addresses ?? []);
    this.#outbound = new OutboundLinks({
      self,
      book: this.#book,
      random,
      wanted: outboundPeers,
      now,
      dial: (peer, addresses) => effects.add({ kind: "dial", peer, addresses }),
      letGo: (peer, addresses) => effects.add({ kind: "letGo", peer, addresses }),
      isProducer,
      hearsProducers: () => watch.states().some(({ key, state }) => state === "active" && transport.reaches(key)),
      spare: (peer) => effects.add({ kind: "spare", peer }),
      seek: (peer) => effects.add({ kind: "seek", peer }),
    });
    this.#followers = new FollowerLinks({
      self,
      random,
      enough: outboundPeers,
      maxPeers,
      links: this.#outbound.links,
      now,
      producers: () => this.#producers,
      knowsOthers: (follower) => this.#knowsOthers(follower),
      sendAway: (peer) => {
        const detail = "this producer has followers enough: others that it told of have the same blocks";
        effects.add({ kind: "disconnect", peer, reason: "tooManyPeers", detail });
      },
    });
    // Configured addresses are dialed first. Once they are linked, little of the book is left to choose from.
    this.#choosesAt = now() + DIALS_EVERY_MS;
    this.#tellsAt = now() + ADDRESSES_TOLD_EVERY_MS;
  }

  get sizes(): Readonly<Record<string, number>> {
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

  /** Time of the next tick, ms; Infinity while this node has and knows no addresses, and avoids no producer. */
  get deadline(): number {
    const isIdle = this.#own === undefined && this.#book.size === 0 && this.#outbound.spared === 0;
    if (isIdle) return Number.POSITIVE_INFINITY;
    const keepsAt = this.#changedAt === undefined ? this.#tellsAt : this.#keepsAt();
    return Math.min(this.#choosesAt, this.#tellsAt, keepsAt);
  }

  /** Signs the addresses at which this node can be reached, and tells its neighbours. */
  listening(addresses: readonly string[]): void {
    const told = addresses.filter((address) => scopeOf(address) !== undefined).slice(0, ADDRESSES_MAX);
    if (told.length === 0) return;
    this.#announce(told, 0);
  }

  /**
   * @param scope the kind of network in which the peer is reached
   * @param outbound whether this node dialed it
   */
  peerUp(peer: PeerKey, scope: AddressScope, outbound: boolean): void {
    this.#neighbours.set(peer, { scope, left: RECORDS_AT_ONCE, at: this.#core.now(), isIntroduced: false });
    this.#outbound.peerUp(peer, outbound);
    if (outbound) this.#proven(peer);
    this.#tell(peer, scope, this.#sample(peer, scope, RECORDS_MAX - 1));
  }

  /** @param hasEnough the peer ended the link because it has enough of them */
  peerDown(peer: PeerKey, hasEnough: boolean): void {
    this.#neighbours.delete(peer);
    this.#outbound.peerDown(peer);
    if (hasEnough && this.#producers.includes(peer)) this.#outbound.sentAway(peer);
  }

  /** Returns the number of connection slots that this peer may not take, because they are reserved for others. */
  reserved(peer: PeerKey): number {
    return this.#followers.reserved(peer);
  }

  /** Picks a neighbour's records whose signatures are worth checking. */
  worthChecking(from: PeerKey, records: readonly AddressRecord[]): AddressRecord[] {
    const neighbour = this.#neighbours.get(from);
    if (neighbour === undefined) return [];
    const now = this.#core.now();
    neighbour.left = Math.min(RECORDS_AT_ONCE, neighbour.left + ((now - neighbour.at) * RECORDS_A_SECOND) / 1000);
    neighbour.at = now;
    const worth: AddressRecord[] = [];
    for (const record of records) {
      if (!this.#isOwnFromBefore(record) && !this.#book.isNews(record, neighbour.scope)) continue;
      if (neighbour.left < 1) break;
      neighbour.left--;
      worth.push(record);
    }
    return worth;
  }

  /** Adds verified address records to the address book. */
  receive(from: PeerKey, records: readonly AddressRecord[]): void {
    const neighbour = this.#neighbours.get(from);
    if (neighbour === undefined) return;
    for (const record of records) {
      if (this.#isOwnFromBefore(record)) this.#announce((this.#own as AddressRecord).addresses, record.sequence);
      else if (this.#book.learn(record, from, neighbour.scope)) this.#learned(record, from, neighbour);
    }
  }

  tick(): void {
    const now = this.#core.now();
    if (this.#own !== undefined && !this.#isOfToday(this.#own)) this.#announce(this.#own.addresses, 0);
    if (now >= this.#choosesAt) {
      this.#choosesAt = now + DIALS_EVERY_MS;
      this.#outbound.choose();
      this.#followers.look();
    }
    if (now >= this.#tellsAt) {
      this.#tellsAt = now + ADDRESSES_TOLD_EVERY_MS * (0.5 + this.#random.next());
      this.#tellSomebody();
    }
    if (this.#changedAt !== undefined && now >= this.#keepsAt()) this.keep();
  }

  /** Saves the address book if it has changed. */
  keep(): void {
    if (this.#changedAt === undefined) return;
    this.#changedAt = undefined;
    this.#keptAt = this.#core.now();
    this.#core.effects.add({ kind: "keepAddresses", addresses: this.#book.kept() });
  }

  #learned(record: AddressRecord, from: PeerKey, neighbour: Neighbour): void {
    this.#changedAt ??= this.#core.now();
    this.#outbound.changed(record.node);
    if (this.#outbound.isOutbound(record.node)) this.#proven(record.node);
    if (record.node !== from) return;
    // Introduce a new neighbour at once: nodes that join together find each other without waiting for the next round.
    if (neighbour.isIntroduced) return;
    neighbour.isIntroduced = true;
    for (const [peer, scope] of this.#someNeighbours(TOLD_OF_NEWCOMER, from))
      if (record.addresses.some((address) => isTellable(address, scope))) this.#send(peer, [record]);
  }

  #proven(node: PeerKey): void {
    this.#book.linked(node);
    this.#changedAt ??= this.#core.now();
  }

  /**
   * Whether a record is this node's own from an earlier run, with a higher sequence number because the clock was ahead.
   */
  #isOwnFromBefore({ node, sequence }: AddressRecord): boolean {
    if (node !== this.#core.start.self || this.#own === undefined) return false;
    return sequence > this.#own.sequence && sequence <= this.#core.time() + ADDRESSES_AHEAD_MS;
  }

  /** Whether the own address record needs no renewal: it is neither too old nor dated in the future. */
  #isOfToday({ sequence }: AddressRecord): boolean {
    const time = this.#core.time();
    return sequence > time - ADDRESSES_RENEWED_MS && sequence <= time + ADDRESSES_AHEAD_MS;
  }

  /** Signs the addresses of this node with a sequence number above `above`, and tells all neighbours. */
  #announce(addresses: readonly string[], above: number): void {
    const { start } = this.#core;
    // Peers drop a record that is dated far ahead, so the next record need not exceed its sequence number.
    const before = this.#own !== undefined && this.#isOfToday(this.#own) ? this.#own.sequence : 0;
    const sequence = Math.max(Math.floor(this.#core.time()), before + 1, above + 1);
    this.#own = makeAddressRecord(start.self, sequence, addresses, (content) =>
      start.sign(signingDigest("addresses", start.genesis.chainId, content)),
    );
    for (const [peer, { scope }] of this.#neighbours) this.#tell(peer, scope, []);
  }

  #send(peer: PeerKey, records: readonly AddressRecord[]): void {
    this.#transport.toNeighbour(peer, "bulk", encodeAddressRecords(records));
  }

  #tellSomebody(): void {
    for (const [peer, scope] of this.#someNeighbours(1))
      this.#tell(peer, scope, this.#sample(peer, scope, RECORDS_NOW_AND_THEN - 1));
  }

  /** Sends a peer some address records, and this node's own if the peer can reach one of its addresses. */
  #tell(peer: PeerKey, scope: AddressScope, others: readonly AddressRecord[]): void {
    const own = this.#own?.addresses.some((address) => isTellable(address, scope)) === true ? this.#own : undefined;
    const records = own === undefined ? others : [own, ...others];
    if (records.length > 0) this.#send(peer, records);
  }

  /** Whether this node knows enough followers that a neighbour could connect to instead of a producer. */
  #knowsOthers(peer: PeerKey): boolean {
    const neighbour = this.#neighbours.get(peer);
    if (neighbour === undefined) return false;
    const producers = this.#producers;
    let others = 0;
    for (const { node } of this.#book.tellable(neighbour.scope, peer))
      if (!producers.includes(node) && ++others === LINKS_WITHOUT_PRODUCERS) return true;
    return false;
  }

  #sample(peer: PeerKey, scope: AddressScope, count: number): AddressRecord[] {
    return this.#draw([...this.#book.tellable(scope, peer)], count);
  }

  #someNeighbours(count: number, but?: PeerKey): [PeerKey, AddressScope][] {
    const others = [...this.#neighbours].filter(([peer]) => peer !== but);
    return this.#draw(others, count).map(([peer, { scope }]) => [peer, scope]);
  }

  #draw<T>(all: T[], count: number): T[] {
    while (all.length > count) {
      all[this.#random.below(all.length)] = all.at(-1) as T;
      all.pop();
    }
    return all;
  }

  #keepsAt(): number {
    return Math.max(this.#changedAt as number, this.#keptAt) + ADDRESSES_KEPT_EVERY_MS;
  }
}

function isTellable(address: string, scope: AddressScope): boolean {
  const own = scopeOf(address);
  return own !== undefined && isWithin(own, scope);
}
