/**
 * Interface of the transport: messages to single producers or several, and broadcasts to all nodes. Messages are opaque
 * bytes here. The replica checks whether a message is valid before it is passed on.
 */
import type { Lane, PeerKey } from "../types.ts";
import type { PlumtreeLinks } from "./plumtreeLinks.ts";
import type { RoutingMessage, SignedSeqno } from "./routeMessages.ts";

/** Sends a frame to a neighbour over its link. */
export type SendFrame = (to: PeerKey, lane: Lane, parts: readonly Uint8Array[], options: SendOptions) => void;

export interface SendOptions {
  /** Whether the frame is held back until all of this node's earlier writes are on disk. */
  readonly durable: boolean;
}

/** A received frame, decoded. */
export interface Delivery {
  /**
   * The claimed original sender. Unless it is the neighbour itself, only a signature in the payload can authenticate
   * it.
   */
  readonly source: PeerKey;
  readonly payload: Uint8Array;
  readonly broadcast: boolean;
  /** Whether this node is one of the receivers. */
  readonly isMine: boolean;
  /**
   * The other receivers, and the remaining hop limit. {@link Transport.forward} relays the message after it is
   * validated.
   */
  readonly onward: readonly PeerKey[];
  readonly ttl: number;
}

/** A message on its way to other nodes. */
export type RoutedMessage = Pick<Delivery, "source" | "payload" | "onward" | "ttl">;

/** The route to a producer, for display. */
export interface RouteView {
  readonly producer: PeerKey;
  /** Neighbour to which messages are sent; undefined if no route is known. */
  readonly via: PeerKey | undefined;
  /** Metric of the route in use, ms. */
  readonly metric: number | undefined;
  readonly seqno: bigint | undefined;
  /** All routes that neighbours have announced, including those that may not be used. */
  readonly candidates: readonly { readonly via: PeerKey; readonly metric: number; readonly isFeasible: boolean }[];
}

export interface Transport {
  /** Plumtree state of each link: eager links carry whole messages and blocks, and lazy links only announcements. */
  readonly links: PlumtreeLinks;
  /** Time at which `tick` must next be called, ms; Infinity if no call is needed. */
  readonly deadline: number;
  readonly sizes: Readonly<Record<string, number>>;
  /** Reports that the set of producers has changed, which may include this node. */
  onProducersChanged(): void;
  onPeerUp(peer: PeerKey): void;
  onPeerDown(peer: PeerKey): void;
  /** Reports the smoothed round-trip time of a neighbour's link, ms. */
  onRoundTrip(peer: PeerKey, roundTripMs: number): void;
  tick(): void;
  /** Announces route changes to neighbours. Called after each input that the node handles. */
  flushRouteUpdates(): void;
  /** Whether a route to a node is known. */
  canReach(destination: PeerKey): boolean;
  /** Finds the neighbour over which the route to a node leads. */
  findNextHop(destination: PeerKey): PeerKey | undefined;
  /** Returns the metric of the route in use to a producer, ms. */
  getMetric(producer: PeerKey): number | undefined;
  /**
   * Whether a neighbour's routes show that it has a working link of its own to a producer. Only the neighbour's word
   * counts, so no other node can keep a relayed message from it.
   */
  hasDirectRoute(neighbour: PeerKey, producer: PeerKey): boolean;
  /** Sends a message to one node. @returns false if no route is known, in which case the message is dropped */
  unicast(destination: PeerKey, lane: Lane, payload: Uint8Array, options: SendOptions): boolean;
  /** Sends a message to a neighbour over its own link, regardless of routes. */
  sendToNeighbour(peer: PeerKey, lane: Lane, payload: Uint8Array): void;
  /** Sends a message to several nodes. Those with the same next hop share one frame. */
  multicast(destinations: readonly PeerKey[], lane: Lane, payload: Uint8Array, options: SendOptions): void;
  /** Sends a message on behalf of a second key that this node holds. The receivers see this node as a relay. */
  multicastFromKey(source: PeerKey, destinations: readonly PeerKey[], payload: Uint8Array, options: SendOptions): void;
  /**
   * Sends a message to all nodes except `except`: complete over active links, and as an announcement over backup links.
   * @param origin is given for a message that this producer sends complete over all its links. Relays then leave out
   * the producer's neighbours.
   */
  broadcast(lane: Lane, payload: Uint8Array, except?: PeerKey, origin?: PeerKey): void;
  /**
   * Decodes a frame from a neighbour.
   * @returns a message for this node or for others; "taken" if it was for the transport itself; an error for a frame
   * that no honest node sends
   */
  onFrame(from: PeerKey, frame: Uint8Array): Delivery | "duplicate" | "taken" | "undecodable";
  /** Relays a message from {@link onFrame} to its other receivers, after the caller has validated it. */
  forward(routed: RoutedMessage, lane: Lane): void;
  /** Signatures that must be checked before a message about routes is used. */
  listUnverifiedSeqnos(message: RoutingMessage): readonly SignedSeqno[];
  /** Handles a neighbour's routing message, whose signatures are valid. */
  onRoutingMessage(from: PeerKey, message: RoutingMessage): void;
  listRoutes(producers: readonly PeerKey[]): RouteView[];
}
