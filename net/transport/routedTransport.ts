/**
 * The transport: sends messages to producers along routes, even through other nodes, and broadcasts over the tree of
 * links. If all nodes are neighbours, each message crosses only one link.
 */
import type { Lane, PeerKey } from "../types.ts";
import { BroadcastTree } from "./broadcastTree.ts";
import {
  UNVERIFIED_PATH_TTL,
  HOPS_MAX,
  LINK_COST_MAX_MS,
  RETURN_PATH_EXPIRY_MS,
  RETURN_PATHS_MAX,
} from "./constants.ts";
import { decodeEnvelope, encodeEnvelopePrefix } from "./envelope.ts";
import { PlumtreeLinks } from "./plumtreeLinks.ts";
import type { RoutingMessage, SignedSeqno } from "./routeMessages.ts";
import { Routing, type RoutingHost } from "./routing.ts";
import { decodeTreeMessage, encodeAnnouncement, encodeGraft, encodePrune, isTreeMessage } from "./plumtreeMessages.ts";
import type { Delivery, RoutedMessage, RouteView, SendFrame, SendOptions, Transport } from "./types.ts";

export interface TransportHost extends RoutingHost {
  readonly send: SendFrame;
  /** Reports that the state of a link has changed between active and backup. */
  readonly onLinkStateChanged: (peer: PeerKey) => void;
  /**
   * Whether a broadcast originates at the leader. Only duplicates of the leader's broadcasts remove links from the
   * broadcast tree.
   */
  readonly isLeaderBroadcast: (payload: Uint8Array) => boolean;
  /**
   * Whether messages from this source are also sent over alternative routes, in case a Byzantine relay attracts and
   * drops traffic.
   */
  readonly needsRedundantRoutes: (source: PeerKey) => boolean;
}

/** Cached encodings of the envelopes between this node and a neighbour, which are the same for all direct messages. */
interface NeighbourEnvelopes {
  readonly to: Uint8Array;
  readonly from: Uint8Array;
  readonly broadcastFrom: Uint8Array;
}

const NO_DESTINATIONS: readonly PeerKey[] = [];
/**
 * Hop limit of a copy on an alternative route: one link to a neighbour of the destination, and one to the destination.
 */
const DETOUR_HOPS = 2;
/**
 * Maximum size of a relayed message that is also sent over alternative routes. Limits amplification by a forged source.
 */
const RELAYED_DETOUR_BYTES = 64 * 1024;

export class RoutedTransport implements Transport {
  readonly links: PlumtreeLinks;
  readonly #host: TransportHost;
  readonly #routing: Routing;
  readonly #neighbours = new Map<PeerKey, NeighbourEnvelopes>();
  readonly #returnPaths = new ReturnPaths();
  readonly #broadcast: Uint8Array;
  readonly #tree: BroadcastTree;

  /** @param prunes false floods all broadcasts; used for measurements */
  constructor(host: TransportHost, prunes = true) {
    this.#host = host;
    this.#broadcast = encodeBroadcastEnvelope(host.self);
    const now = (): number => host.now();
    const tell = (to: PeerKey, payload: Uint8Array): void => this.sendToNeighbour(to, "urgent", payload);
    this.links = new PlumtreeLinks(
      {
        now,
        sendPrune: (to, id) => tell(to, encodePrune(id)),
        sendGraft: (to, id) => tell(to, encodeGraft(id)),
        onStateChanged: (peer) => host.onLinkStateChanged(peer),
      },
      prunes,
    );
    this.#tree = new BroadcastTree({
      links: this.links,
      now,
      isLeaderBroadcast: host.isLeaderBroadcast,
      send: (to, lane, payload) => host.send(to, lane, [this.#broadcast, payload], { durable: false }),
      sendAnnouncement: (to, ids) => tell(to, encodeAnnouncement(ids)),
    });
    this.#routing = new Routing(host, tell);
  }

  get deadline(): number {
    return Math.min(this.#routing.deadline, this.#tree.deadline);
  }
  get sizes(): Readonly<Record<string, number>> {
    const { awaited, kept, keptBytes } = this.#tree;
    return {
      ...this.#routing.sizes,
      returnPaths: this.#returnPaths.size,
      arrivals: this.links.size,
      broadcastsAwaited: awaited,
      broadcastsKept: kept,
      broadcastBytesKept: keptBytes,
    };
  }

  onPeerUp(peer: PeerKey): void {
    this.#neighbours.set(peer, {
      to: encodeUnicastEnvelope(this.#host.self, peer),
      from: encodeUnicastEnvelope(peer, this.#host.self),
      broadcastFrom: encodeBroadcastEnvelope(peer),
    });
    this.links.onPeerUp(peer);
    this.#routing.onPeerUp(peer);
  }

  onPeerDown(peer: PeerKey): void {
    this.#neighbours.delete(peer);
    this.#tree.onPeerDown(peer);
    this.links.onPeerDown(peer);
    this.#returnPaths.onPeerDown(peer);
    this.#routing.onPeerDown(peer);
  }

  onRoundTrip(peer: PeerKey, roundTripMs: number): void {
    this.#routing.onRoundTrip(peer, roundTripMs);
  }

  tick(): void {
    this.#routing.tick();
    this.#tree.tick();
  }

  flushRouteUpdates(): void {
    this.#routing.flushUpdates();
  }

  canReach(destination: PeerKey): boolean {
    return this.findNextHop(destination) !== undefined;
  }

  unicast(destination: PeerKey, lane: Lane, payload: Uint8Array, options: SendOptions): boolean {
    const via = this.findNextHop(destination);
    if (via === undefined) return false;
    const neighbour = via === destination ? this.#neighbours.get(via) : undefined;
    if (neighbour === undefined) this.multicast([destination], lane, payload, options);
    else this.#host.send(via, lane, [neighbour.to, payload], options);
    return true;
  }

  sendToNeighbour(peer: PeerKey, lane: Lane, payload: Uint8Array): void {
    const neighbour = this.#neighbours.get(peer);
    if (neighbour !== undefined) this.#host.send(peer, lane, [neighbour.to, payload], { durable: false });
  }

  multicast(destinations: readonly PeerKey[], lane: Lane, payload: Uint8Array, options: SendOptions): void {
    this.#route({ source: this.#host.self, payload, onward: destinations, ttl: HOPS_MAX }, lane, options);
  }

  multicastFromKey(source: PeerKey, destinations: readonly PeerKey[], payload: Uint8Array, options: SendOptions): void {
    const onward = destinations.filter((key) => key !== source);
    this.#route({ source, payload, onward, ttl: HOPS_MAX }, "urgent", options);
  }

  forward(routed: RoutedMessage, lane: Lane): void {
    this.#route(routed, lane, { durable: false });
  }

  /** Sends a message along the routes, and along detours if it needs them. Destinations with the same next hop share a frame. */
  #route({ source, payload, onward, ttl }: RoutedMessage, lane: Lane, options: SendOptions): void {
    const { self } = this.#host;
    const send = (byHop: DestinationsByHop, hops: number): void => {
      for (const [via, destinations] of byHop) {
        const isDirect = source === self && destinations.length === 1 && destinations[0] === via;
        const known = isDirect ? this.#neighbours.get(via)?.to : undefined;
        const envelope = known ?? encodeEnvelopePrefix({ source, destinations, ttl: hops, broadcast: false });
        this.#host.send(via, lane, [envelope, payload], options);
      }
    };
    const mayDetour = ttl > DETOUR_HOPS && (source === self || payload.length <= RELAYED_DETOUR_BYTES);
    const [routes, detours]: [DestinationsByHop, DestinationsByHop] = [new Map(), new Map()];
    for (const destination of onward) {
      const via = destination === self ? undefined : this.findNextHop(destination);
      if (via === undefined) continue;
      addDestinationToHop(routes, via, destination);
      if (via === destination || !mayDetour || !this.#host.needsRedundantRoutes(source)) continue;
      for (const { route } of this.#routing.listCandidateRoutes(destination))
        if (route.via !== via && route.via !== source && route.metric <= LINK_COST_MAX_MS)
          addDestinationToHop(detours, route.via, destination);
    }
    send(routes, ttl);
    send(detours, DETOUR_HOPS);
  }

  broadcast(lane: Lane, payload: Uint8Array, except?: PeerKey, origin?: PeerKey): void {
    const isOwn = origin === this.#host.self;
    const isServed = (peer: PeerKey): boolean =>
      peer === except || (origin !== undefined && this.hasDirectRoute(peer, origin));
    this.#tree.broadcast(lane, payload, isServed, isOwn);
  }

  hasDirectRoute(neighbour: PeerKey, producer: PeerKey): boolean {
    return this.#routing.hasDirectRoute(neighbour, producer);
  }

  getMetric(producer: PeerKey): number | undefined {
    return this.#routing.getRoute(producer)?.total;
  }

  onFrame(from: PeerKey, frame: Uint8Array): Delivery | "duplicate" | "taken" | "undecodable" {
    const neighbour = this.#neighbours.get(from);
    if (neighbour !== undefined) {
      // Most frames begin with a known envelope, which need not be decoded.
      if (startsWithEnvelope(frame, neighbour.from))
        return this.#onUnicast(from, frame.subarray(neighbour.from.length));
      const { broadcastFrom } = neighbour;
      if (startsWithEnvelope(frame, broadcastFrom))
        return this.#onBroadcast(from, from, frame.subarray(broadcastFrom.length));
    }
    const opened = decodeEnvelope(frame);
    if (opened === undefined) return "undecodable";
    const { envelope, payload } = opened;
    const { source, destinations, broadcast, ttl } = envelope;
    if (broadcast) return this.#onBroadcast(from, source, payload);
    if (ttl < 1 || ttl > HOPS_MAX) return "undecodable";
    const { self } = this.#host;
    // A frame with this node as its source is dropped. If it were relayed, the next hop would trust the forged source.
    if (source === self) return "taken";
    if (source !== from && !this.#host.isRoutedDestination(source))
      this.#returnPaths.record(source, from, this.#host.now());
    const onward = ttl > 1 ? [...new Set(destinations)].filter((key) => key !== self) : NO_DESTINATIONS;
    const isDoubted = source !== from && (this.findNextHop(source) ?? from) !== from;
    const left = Math.min(ttl - 1, isDoubted ? UNVERIFIED_PATH_TTL : HOPS_MAX);
    return { source, payload, broadcast: false, isMine: destinations.includes(self), onward, ttl: left };
  }

  onProducersChanged(): void {
    this.#routing.onProducersChanged();
  }

  listUnverifiedSeqnos(message: RoutingMessage): readonly SignedSeqno[] {
    return this.#routing.listUnverifiedSeqnos(message);
  }

  onRoutingMessage(from: PeerKey, message: RoutingMessage): void {
    this.#routing.onMessage(from, message);
  }

  listRoutes(producers: readonly PeerKey[]): RouteView[] {
    return producers
      .filter((producer) => producer !== this.#host.self)
      .map((producer) => {
        const route = this.#routing.getRoute(producer);
        const candidates = this.#routing.listCandidateRoutes(producer);
        return {
          producer,
          via: this.findNextHop(producer),
          metric: route?.total,
          seqno: route?.seqno,
          candidates: candidates.map((each) => ({
            via: each.route.via,
            metric: each.route.total,
            isFeasible: each.isFeasible,
          })),
        };
      });
  }

  /**
   * Finds the neighbour to which a message is sent. Producers are reached only by announced routes, and other nodes
   * only by the reverse path of their last message, because a mix of both could cause loops.
   */
  findNextHop(destination: PeerKey): PeerKey | undefined {
    if (this.#host.isRoutedDestination(destination)) return this.#routing.findNextHop(destination);
    return this.#neighbours.has(destination)
      ? destination
      : this.#returnPaths.findNextHop(destination, this.#host.now());
  }

  #onUnicast(from: PeerKey, payload: Uint8Array): Delivery | "taken" | "undecodable" {
    if (!isTreeMessage(payload)) return makeLocalDelivery(from, payload, false);
    const message = decodeTreeMessage(payload);
    if (message === undefined) return "undecodable";
    this.#tree.onTreeMessage(from, message);
    return "taken";
  }

  #onBroadcast(from: PeerKey, source: PeerKey, payload: Uint8Array): Delivery | "duplicate" {
    return this.#tree.onBroadcast(from, payload) ? makeLocalDelivery(source, payload, true) : "duplicate";
  }
}

/** Destinations by the neighbour that leads to them. */
type DestinationsByHop = Map<PeerKey, PeerKey[]>;

function addDestinationToHop(byHop: DestinationsByHop, via: PeerKey, destination: PeerKey): void {
  const those = byHop.get(via);
  if (those === undefined) byHop.set(via, [destination]);
  else those.push(destination);
}

function makeLocalDelivery(source: PeerKey, payload: Uint8Array, broadcast: boolean): Delivery {
  return { source, payload, broadcast, isMine: true, onward: NO_DESTINATIONS, ttl: 0 };
}

function encodeUnicastEnvelope(source: PeerKey, destination: PeerKey): Uint8Array {
  return encodeEnvelopePrefix({ source, destinations: [destination], ttl: 1, broadcast: false });
}

function encodeBroadcastEnvelope(source: PeerKey): Uint8Array {
  return encodeEnvelopePrefix({ source, destinations: [], ttl: HOPS_MAX, broadcast: true });
}

/** Whether a frame consists of this envelope and a payload that is not empty. */
function startsWithEnvelope(frame: Uint8Array, envelope: Uint8Array): boolean {
  if (frame.length <= envelope.length) return false;
  for (let i = 0; i < envelope.length; i++) if (frame[i] !== envelope[i]) return false;
  return true;
}

/**
 * Return paths to non-producers, so that replies reach readers and submitters several links away. A path points to the
 * neighbour that delivered the node's last message. The number of paths is bounded. A forged source can at most divert
 * a reply, and the request is then retried.
 */
class ReturnPaths {
  /** Return paths by node, ordered by the node's last message, oldest first. */
  readonly #paths = new Map<PeerKey, { readonly via: PeerKey; readonly until: number }>();

  get size(): number {
    return this.#paths.size;
  }

  record(source: PeerKey, via: PeerKey, now: number): void {
    this.#paths.delete(source);
    this.#paths.set(source, { via, until: now + RETURN_PATH_EXPIRY_MS });
    for (const [oldest, { until }] of this.#paths) {
      if (this.#paths.size <= RETURN_PATHS_MAX && until > now) break;
      this.#paths.delete(oldest);
    }
  }

  findNextHop(source: PeerKey, now: number): PeerKey | undefined {
    const path = this.#paths.get(source);
    return path !== undefined && path.until > now ? path.via : undefined;
  }

  onPeerDown(peer: PeerKey): void {
    for (const [source, { via }] of this.#paths) if (via === peer) this.#paths.delete(source);
  }
}
