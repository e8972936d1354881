/**
 * The routing protocol, a form of Babel (RFC 8966, sections 3.7 and 3.8): route announcements and requests between
 * neighbours. `routeTable.ts` decides which routes are used.
 *
 * A producer signs its sequence number (seqno), which starts at its start time in ms << 16. A node that has lost its
 * last feasible route requests a newer seqno, and includes the signed seqno that it knows; the producer then goes above
 * it. So a producer whose clock was set back still exceeds its earlier seqnos, and nobody else can make the seqno jump.
 *
 * Babel repeats all routes on each link, so a node's traffic would grow with the square of the producers. Here a
 * periodic update has a digest of them instead, and a neighbour that holds other routes asks for all.
 */
import { findNextPeriod } from "../../base/schedule.ts";
import { Backoff } from "../../base/backoff.ts";
import type { PeerKey } from "../types.ts";
import {
  RETRACTION_HOLD_MS,
  HOPS_MAX,
  REQUEST_RETRY_MAX_MS,
  ROUTE_EXPIRY_MS,
  ROUTE_REQUESTS_MAX,
  SEQNO_REQUEST_INTERVAL_MS,
  TRIGGERED_UPDATE_MS,
  TRIGGERED_UPDATE_SHARE,
  ROUTE_UPDATE_INTERVAL_MS,
} from "./constants.ts";
import {
  computeRouteDigest,
  encodeRouteRequest,
  encodeRouteUpdates,
  UPDATES_MAX,
  encodeSeqno,
  encodeSeqnoRequest,
  type RouteUpdate,
  type RoutingMessage,
  type SeqnoRequest,
  type SignedSeqno,
} from "./routeMessages.ts";
import { isSignificantChange, isClearlyBetter, type Route, RouteTable } from "./routeTable.ts";

export interface RoutingHost {
  readonly self: PeerKey;
  /** Current time in ms. It stays constant while the node handles one input. */
  now(): number;
  /** Whether routes to a node are maintained, which is true for current, recent and future producers. */
  isRoutedDestination(key: PeerKey): boolean;
  /** Whether a node votes on new blocks. Routes through voting nodes are preferred. */
  isVoter(key: PeerKey): boolean;
  /** Whether a neighbour takes a digest in place of all routes. Releases up to 0.6.0 do not. */
  takesRouteDigests(peer: PeerKey): boolean;
  /** Signs an encoded seqno of this node. */
  signSeqno(seqno: Uint8Array): Uint8Array;
  /** Called when a producer can no longer be reached, unless the cause is that the direct link to it just closed. */
  onRouteLost(producer: PeerKey): void;
}

/**
 * Retry state for a producer to which no usable route is known. Requests repeat until a route is found, or until no
 * neighbour knows any.
 */
interface PendingRouteRequest {
  at: number;
  readonly backoff: Backoff;
  asked: number;
}

/** A seqno request that is delayed by the rate limit. */
interface DelayedSeqnoRequest {
  request: SeqnoRequest;
  /** Neighbour that sent the request; undefined if it is this node's own. */
  from: PeerKey | undefined;
}

/**
 * The last advertisement of a route. For a retracted route, `until` is the time up to which the retraction is repeated,
 * ms.
 */
type LastAdvertisement = { readonly seqno: bigint; readonly metric: number } | { readonly until: number };

export class Routing {
  readonly #host: RoutingHost;
  readonly #send: (to: PeerKey, payload: Uint8Array) => void;
  readonly #table: RouteTable;
  #isProducer = false;
  #own: SignedSeqno | undefined;
  /** Newest route sequence number of each producer whose signature was verified. */
  readonly #verifiedSeqnos = new Map<PeerKey, SignedSeqno>();
  readonly #told = new Map<PeerKey, LastAdvertisement>();
  /** Producers whose routes are announced to all neighbours at the next `flushUpdates`. */
  readonly #changedRoutes = new Set<PeerKey>();
  /** For each neighbour, the producers whose routes are sent to it at the next `flushUpdates`. */
  readonly #pendingReplies = new Map<PeerKey, Set<PeerKey>>();
  readonly #wants = new Map<PeerKey, PendingRouteRequest>();
  readonly #waiting = new Map<PeerKey, DelayedSeqnoRequest>();
  /**
   * For each producer, the time when a newer route sequence number was last requested; for this node, when it last
   * raised its own number.
   */
  readonly #requestedAt = new Map<PeerKey, number>();
  #tellAllAt: number;
  #isPeriodicUpdateDue = false;

  /** @param send sends a message to a neighbour, on the link's highest-priority stream */
  constructor(host: RoutingHost, send: (to: PeerKey, payload: Uint8Array) => void) {
    this.#host = host;
    this.#send = send;
    this.#table = new RouteTable((key) => host.isVoter(key));
    this.onProducersChanged();
    this.#changedRoutes.clear(); // No peer is connected yet, so no route update is due.
    this.#tellAllAt = host.now() + ROUTE_UPDATE_INTERVAL_MS;
  }

  /**
   * Reports that the set of destinations has changed. Everything about former destinations is forgotten; their routes
   * expire.
   */
  onProducersChanged(): void {
    const { self } = this.#host;
    const isProducer = this.#host.isRoutedDestination(self);
    if (isProducer && !this.#isProducer) {
      const start = BigInt(Math.max(0, Math.floor(this.#host.now()))) << 16n;
      this.#renewOwnSeqno(this.#own !== undefined && this.#own.seqno >= start ? this.#own.seqno + 1n : start);
    }
    this.#isProducer = isProducer;
    // Announce this node's route after every producer change: a neighbour that was behind may have ignored it as a
    // non-producer's.
    if (isProducer) this.#changedRoutes.add(self);
    for (const known of [this.#verifiedSeqnos, this.#told, this.#wants, this.#waiting, this.#requestedAt]) {
      for (const key of known.keys()) if (key !== self && !this.#host.isRoutedDestination(key)) known.delete(key);
    }
  }

  get deadline(): number {
    if (this.#table.neighbours.next().done === true) return Number.POSITIVE_INFINITY;
    let at = this.#tellAllAt;
    for (const want of this.#wants.values()) at = Math.min(at, want.at);
    for (const producer of this.#waiting.keys()) at = Math.min(at, this.#getNextRequestTime(producer));
    return at;
  }

  /** Number of routes, at most producers x neighbours, and of waiting requests, at most one per producer. */
  get sizes(): { readonly routes: number; readonly seqnoRequests: number } {
    return { routes: this.#table.size, seqnoRequests: this.#waiting.size };
  }

  isNeighbour(peer: PeerKey): boolean {
    return this.#table.isNeighbour(peer);
  }

  /** Neighbour that leads to `destination`; undefined if no route is known. */
  findNextHop(destination: PeerKey): PeerKey | undefined {
    return this.#table.getNextHop(destination) ?? (this.#table.isNeighbour(destination) ? destination : undefined);
  }

  hasDirectRoute(neighbour: PeerKey, producer: PeerKey): boolean {
    return this.#table.hasDirectRoute(neighbour, producer);
  }

  getRoute(producer: PeerKey): Route | undefined {
    return this.#table.getRoute(producer);
  }
  /** All known routes to a producer, and whether each may be used. */
  listCandidateRoutes(producer: PeerKey): { readonly route: Route; readonly isFeasible: boolean }[] {
    return this.#table
      .listRoutes(producer)
      .map((route) => ({ route, isFeasible: this.#table.isFeasible(producer, route) }));
  }

  // Neighbours

  onPeerUp(peer: PeerKey): void {
    this.#table.onNeighbourUp(peer);
    const all = new Set(this.#table.producers);
    if (this.#isProducer) all.add(this.#host.self);
    this.#pendingReplies.set(peer, all);
  }

  onPeerDown(peer: PeerKey): void {
    this.#pendingReplies.delete(peer);
    for (const producer of this.#table.onNeighbourDown(peer)) this.#selectRoute(producer, peer);
  }

  onRoundTrip(peer: PeerKey, roundTripMs: number): void {
    for (const producer of this.#table.onRoundTrip(peer, roundTripMs)) this.#selectRoute(producer);
  }

  // Messages

  /** Signatures in a message that must be checked before it is used. Those that were checked before are left out. */
  listUnverifiedSeqnos(message: RoutingMessage): SignedSeqno[] {
    if (message.kind === "routeRequest") return [];
    const seqnos =
      message.kind === "seqnoRequest" ? [message.request] : message.updates.flatMap(({ route }) => route ?? []);
    return seqnos.filter((seqno) => this.#isSeqnoRelevant(seqno) && !this.#isSeqnoVerified(seqno));
  }

  /** Handles a neighbour's routing message whose signatures were checked. */
  onMessage(from: PeerKey, message: RoutingMessage): void {
    if (!this.#table.isNeighbour(from)) return;
    switch (message.kind) {
      case "updates":
        for (const update of message.updates) this.#onRouteUpdate(from, update);
        if (message.digest !== undefined) this.#onDigest(from, message.digest);
        return;
      case "routeRequest":
        return this.#onRouteRequest(from, message.producer);
      case "seqnoRequest":
        return this.#onSeqnoRequest(from, message.request);
    }
  }

  #onRouteUpdate(from: PeerKey, { producer, route }: RouteUpdate): void {
    if (producer === this.#host.self || !this.#host.isRoutedDestination(producer)) return;
    if (route !== undefined) this.#recordVerifiedSeqno(route);
    const advertised = route ?? NO_ROUTE;
    this.#table.update(from, producer, advertised, this.#host.now() + ROUTE_EXPIRY_MS);
    this.#selectRoute(producer);
  }

  /** Renews a neighbour's routes if they are still those that it has. Otherwise asks it for all of them. */
  #onDigest(from: PeerKey, digest: string): void {
    const held = this.#table.listAdvertised(from).filter(({ producer }) => this.#host.isRoutedDestination(producer));
    if (computeRouteDigest(held) !== digest) return this.#send(from, encodeRouteRequest(undefined));
    for (const route of held) this.#onRouteUpdate(from, { producer: route.producer, route });
  }

  #onRouteRequest(from: PeerKey, producer: PeerKey | undefined): void {
    const answers = this.#pendingReplies.get(from) ?? new Set();
    this.#pendingReplies.set(from, answers);
    const asked = producer === undefined ? [...this.#table.producers, this.#host.self] : [producer];
    for (const each of asked) if (this.#host.isRoutedDestination(each)) answers.add(each);
  }

  /** Answers or passes on a request for a newer seqno (RFC 8966, section 3.8.1.2). */
  #onSeqnoRequest(from: PeerKey, request: SeqnoRequest): void {
    const { producer, seqno } = request;
    if (!this.#host.isRoutedDestination(producer)) return;
    if (producer !== this.#host.self) this.#recordVerifiedSeqno(request);
    const newest = producer === this.#host.self ? this.#own?.seqno : this.#table.getRoute(producer)?.seqno;
    if (newest !== undefined && newest > seqno) this.#onRouteRequest(from, producer);
    else if (producer === this.#host.self || request.hops > 1) {
      this.#enqueueSeqnoRequest({ request: { ...request, hops: request.hops - 1 }, from });
    }
  }

  // Time

  tick(): void {
    const now = this.#host.now();
    for (const producer of this.#table.expire(now)) this.#selectRoute(producer);
    if (now >= this.#tellAllAt) this.#beginPeriod(now);
    for (const [producer, want] of this.#wants) if (want.at <= now) this.#requestRoute(producer, want);
  }

  /** Sends all pending route announcements and requests. Called after each input that the node handles. */
  flushUpdates(): void {
    // Check again whether this node is a producer: a block on another branch, or a restored block, may have changed
    // that.
    if (this.#host.isRoutedDestination(this.#host.self) !== this.#isProducer) this.onProducersChanged();
    for (const [producer, waiting] of this.#waiting) {
      if (this.#getNextRequestTime(producer) > this.#host.now()) continue;
      this.#waiting.delete(producer);
      this.#serveSeqnoRequest(waiting);
    }
    if (this.#isPeriodicUpdateDue) this.#sendPeriodicUpdates();
    else if (this.#changedRoutes.size > 0)
      for (const peer of this.#table.neighbours) this.#advertiseRoutes(peer, this.#changedRoutes);
    if (this.#changedRoutes.size > 0) this.#changedRoutes.clear();
    if (this.#pendingReplies.size === 0) return;
    for (const [peer, producers] of this.#pendingReplies) this.#advertiseRoutes(peer, producers);
    this.#pendingReplies.clear();
  }

  #beginPeriod(now: number): void {
    this.#isPeriodicUpdateDue = true;
    this.#tellAllAt = findNextPeriod(this.#tellAllAt, ROUTE_UPDATE_INTERVAL_MS, now);
    if (this.#isProducer) this.#changedRoutes.add(this.#host.self);
    for (const [producer, told] of this.#told) {
      if (!("until" in told)) continue;
      if (told.until <= now) this.#told.delete(producer);
      else this.#changedRoutes.add(producer);
    }
  }

  #sendPeriodicUpdates(): void {
    this.#isPeriodicUpdateDue = false;
    const all = new Set([...this.#changedRoutes, ...this.#told.keys()]);
    const routes = [...all].flatMap((producer) => this.#buildRouteUpdate(producer).route ?? []);
    for (const peer of this.#table.neighbours) {
      if (!this.#host.takesRouteDigests(peer)) this.#advertiseRoutes(peer, all);
      else {
        const digest = computeRouteDigest(routes.filter(({ producer }) => producer !== peer));
        this.#advertiseRoutes(peer, this.#changedRoutes, digest);
      }
    }
  }

  // Selecting and announcing routes

  /**
   * Reselects the route to a producer, and schedules announcements and requests. @param broken neighbour whose link has
   * just closed
   */
  #selectRoute(producer: PeerKey, broken?: PeerKey): void {
    const hadRoute = this.#table.hasSelectedRoute(producer);
    const after = this.#table.select(producer);
    if (after === undefined) {
      if (hadRoute) {
        this.#changedRoutes.add(producer);
        // A neighbour that is too busy to renew its route can still be reached.
        if (producer !== broken && !this.#table.isNeighbour(producer)) this.#host.onRouteLost(producer);
      }
      if ((hadRoute || this.#table.listRoutes(producer).length > 0) && !this.#wants.has(producer))
        this.#requestRoute(producer, {
          at: 0,
          backoff: new Backoff(SEQNO_REQUEST_INTERVAL_MS, REQUEST_RETRY_MAX_MS),
          asked: 0,
        });
      return;
    }
    this.#wants.delete(producer);
    const told = this.#told.get(producer);
    if (
      told === undefined ||
      "until" in told ||
      after.seqno > told.seqno ||
      isSignificantChange(told.metric, after.total, TRIGGERED_UPDATE_SHARE, TRIGGERED_UPDATE_MS)
    )
      this.#changedRoutes.add(producer);
    this.#requestBetterRoute(producer, after);
  }

  /**
   * Asks for a newer seqno if there is a clearly better route that is not feasible. The new seqno makes it feasible
   * (RFC 8966, section 3.8.2.2).
   */
  #requestBetterRoute(producer: PeerKey, used: Route): void {
    const known = this.#verifiedSeqnos.get(producer);
    if (known === undefined || known.seqno > used.seqno) return;
    const isBetter = this.#table
      .listRoutes(producer)
      .some((route) => isClearlyBetter(used.total, route.total) && !this.#table.isFeasible(producer, route));
    if (isBetter) this.#enqueueSeqnoRequest({ request: { ...known, hops: HOPS_MAX }, from: undefined });
  }

  /** Sends routes to a neighbour. Each announcement updates this node's feasible distance before it is sent. */
  #advertiseRoutes(peer: PeerKey, producers: Iterable<PeerKey>, digest?: string): void {
    const updates: RouteUpdate[] = [];
    for (const producer of producers) if (producer !== peer) updates.push(this.#buildRouteUpdate(producer));
    while (updates.length > UPDATES_MAX) this.#send(peer, encodeRouteUpdates(updates.splice(0, UPDATES_MAX)));
    if (updates.length > 0 || digest !== undefined) this.#send(peer, encodeRouteUpdates(updates, digest));
  }

  #buildRouteUpdate(producer: PeerKey): RouteUpdate {
    if (producer === this.#host.self && this.#own !== undefined)
      return { producer, route: { ...this.#own, metric: 0 } };
    const route = this.#table.getRoute(producer);
    if (route === undefined) {
      const told = this.#told.get(producer);
      if (told !== undefined && !("until" in told))
        this.#told.set(producer, { until: this.#host.now() + RETRACTION_HOLD_MS });
      return { producer, route: undefined };
    }
    const { seqno, signature, total: metric } = route;
    this.#table.onAdvertised(producer, { seqno, metric });
    const told = this.#told.get(producer);
    // All neighbours need even a small change. Otherwise each would ask for all routes at the next digest.
    if (told !== undefined && "metric" in told && told.metric !== metric) this.#changedRoutes.add(producer);
    this.#told.set(producer, { seqno, metric });
    return { producer, route: { producer, seqno, signature, metric } };
  }

  // Requests

  /**
   * Requests a newer sequence number if all known routes fail the loop-freedom (feasibility) condition; requests a
   * route if none is known.
   */
  #requestRoute(producer: PeerKey, want: PendingRouteRequest): void {
    const now = this.#host.now();
    const unfeasible = this.#table.listRoutes(producer);
    const known = this.#verifiedSeqnos.get(producer);
    if (unfeasible.length > 0 && known !== undefined) {
      this.#enqueueSeqnoRequest({ request: { ...known, hops: HOPS_MAX }, from: undefined });
    } else if (want.asked < ROUTE_REQUESTS_MAX) {
      want.asked++;
      for (const peer of this.#table.neighbours) this.#send(peer, encodeRouteRequest(producer));
    } else {
      // Stop requesting: a neighbour that learns a route later announces it unasked.
      this.#wants.delete(producer);
      return;
    }
    want.at = now + want.backoff.getDelayAndDouble();
    this.#wants.set(producer, want);
  }

  /**
   * Queues a request for a newer route sequence number. Only the request with the highest number is retained per
   * producer.
   */
  #enqueueSeqnoRequest(waiting: DelayedSeqnoRequest): void {
    const { producer, seqno } = waiting.request;
    const present = this.#waiting.get(producer);
    if (present === undefined || present.request.seqno <= seqno) this.#waiting.set(producer, waiting);
  }

  #getNextRequestTime(producer: PeerKey): number {
    return (this.#requestedAt.get(producer) ?? Number.NEGATIVE_INFINITY) + SEQNO_REQUEST_INTERVAL_MS;
  }

  #serveSeqnoRequest({ request, from }: DelayedSeqnoRequest): void {
    const { producer, seqno } = request;
    const now = this.#host.now();
    if (producer === this.#host.self) {
      // Skip the request if the sequence number has already been raised while the request was delayed.
      if (this.#own === undefined || this.#own.seqno > seqno) return;
      this.#requestedAt.set(producer, now);
      this.#renewOwnSeqno(seqno + 1n);
      this.#changedRoutes.add(producer);
      return;
    }
    const to = this.#listRequestTargets(producer, from);
    if (to.length > 0) this.#requestedAt.set(producer, now);
    for (const peer of to) this.#send(peer, encodeSeqnoRequest(request));
  }

  /**
   * Lists the neighbours that get a request for a newer sequence number. This node's own request goes to all neighbours
   * that have a route. A forwarded request goes to one of them, never back to its sender.
   */
  #listRequestTargets(producer: PeerKey, from: PeerKey | undefined): PeerKey[] {
    if (this.#table.isNeighbour(producer)) return [producer];
    const vias = this.#table.listRoutes(producer).map(({ via }) => via);
    if (from === undefined) return vias;
    const best = this.#table.getRoute(producer)?.via;
    const to = best !== undefined && best !== from ? best : vias.find((via) => via !== from);
    return to === undefined ? [] : [to];
  }

  // Sequence numbers

  #renewOwnSeqno(seqno: bigint): void {
    const producer = this.#host.self;
    this.#own = { producer, seqno, signature: this.#host.signSeqno(encodeSeqno(seqno)) };
  }

  /** Whether a seqno can affect routing, so that its signature must be checked. */
  #isSeqnoRelevant({ producer, seqno }: SignedSeqno): boolean {
    if (producer !== this.#host.self) return this.#host.isRoutedDestination(producer);
    return this.#own !== undefined && seqno >= this.#own.seqno;
  }

  #isSeqnoVerified({ producer, seqno, signature }: SignedSeqno): boolean {
    const proven = producer === this.#host.self ? this.#own : this.#verifiedSeqnos.get(producer);
    return proven !== undefined && proven.seqno === seqno && isSameSignature(proven.signature, signature);
  }

  #recordVerifiedSeqno({ producer, seqno, signature }: SignedSeqno): void {
    const proven = this.#verifiedSeqnos.get(producer);
    if (proven === undefined || proven.seqno < seqno)
      this.#verifiedSeqnos.set(producer, { producer, seqno, signature });
  }
}

const NO_ROUTE = { seqno: 0n, metric: Number.POSITIVE_INFINITY, signature: new Uint8Array(0) };

function isSameSignature(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, i) => byte === b[i]);
}
