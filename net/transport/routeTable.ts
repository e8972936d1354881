/**
 * Routes to producers, chosen by the feasibility condition of the Babel routing protocol (RFC 8966, sections 2.4 and
 * 3.5). It prevents loops at all times, even if messages are lost or late.
 *
 * Each node remembers for every producer the best (seqno, metric) that it has ever announced: its feasible distance. It
 * uses a neighbour's route only if that is strictly better than its own feasible distance. What a neighbour announces
 * is never better than the neighbour's own feasible distance. So feasible distances always fall along a route, and no
 * loop is possible.
 */
import { invariant } from "../../base/invariant.ts";
import type { PeerKey } from "../types.ts";
import {
  FOLLOWER_COST_MS,
  HOP_COST_MS,
  HYSTERESIS_MS,
  HYSTERESIS_SHARE,
  INFINITE_METRIC,
  LINK_COST_MAX_MS,
  SHARED_METRIC_MAX_MS,
  UNANSWERED_COST_MS,
  UNANSWERED_RTT_MS,
} from "./constants.ts";

/** A route as a neighbour announces it: a seqno signed by the producer, and the neighbour's metric. */
export interface AdvertisedRoute {
  readonly seqno: bigint;
  readonly metric: number;
  /** The producer's signature over its seqno. */
  readonly signature: Uint8Array;
}

export interface Route extends AdvertisedRoute {
  /** Metric of the whole path, including the link to the neighbour. */
  readonly total: number;
  readonly via: PeerKey;
}

interface Entry extends AdvertisedRoute {
  readonly expiresAt: number;
}

/** The best (seqno, metric) that this node has ever announced for a producer. */
interface FeasibleDistance {
  readonly seqno: bigint;
  readonly metric: number;
}

export class RouteTable {
  /** Cost of the link to each neighbour, ms. */
  readonly #costs = new Map<PeerKey, number>();
  /** Routes by producer and neighbour. There are at most producers x neighbours. */
  readonly #entries = new Map<PeerKey, Map<PeerKey, Entry>>();
  readonly #selected = new Map<PeerKey, PeerKey>();
  /**
   * The best (seqno, metric) ever announced per producer (Babel's feasible distance). Entries are never removed while
   * the process runs.
   */
  readonly #feasibleDistances = new Map<PeerKey, FeasibleDistance>();
  readonly #isVoter: (key: PeerKey) => boolean;

  /** @param isVoter whether a neighbour is a current producer; routes through other neighbours cost extra */
  constructor(isVoter: (key: PeerKey) => boolean) {
    this.#isVoter = isVoter;
  }

  get neighbours(): IterableIterator<PeerKey> {
    return this.#costs.keys();
  }
  isNeighbour(peer: PeerKey): boolean {
    return this.#costs.has(peer);
  }
  /** Producers with a selected route. */
  get producers(): IterableIterator<PeerKey> {
    return this.#selected.keys();
  }
  /** Whether the last call of `select` found a route to this producer. */
  hasSelectedRoute(producer: PeerKey): boolean {
    return this.#selected.has(producer);
  }
  /** Number of known routes, selected or not. */
  get size(): number {
    let size = 0;
    for (const entries of this.#entries.values()) size += entries.size;
    return size;
  }

  /**
   * Adds a neighbour at the maximum link cost until it is measured, because it may have just started and be busy
   * catching up.
   */
  onNeighbourUp(peer: PeerKey): void {
    this.#costs.set(peer, LINK_COST_MAX_MS);
  }

  /** Removes a neighbour and its routes. @returns the producers that had a route through it */
  onNeighbourDown(peer: PeerKey): PeerKey[] {
    this.#costs.delete(peer);
    return [...this.#entries].filter(([, entries]) => entries.delete(peer)).map(([producer]) => producer);
  }

  /**
   * Reports the smoothed round-trip time of a link.
   * @returns producers whose metric has changed; none if the change is small
   */
  onRoundTrip(peer: PeerKey, roundTripMs: number): PeerKey[] {
    const before = this.#costs.get(peer);
    const cost = computeLinkCost(roundTripMs);
    if (before === undefined || !isSignificantChange(before, cost)) return [];
    this.#costs.set(peer, cost);
    return [...this.#entries].filter(([, entries]) => entries.has(peer)).map(([producer]) => producer);
  }

  /** Stores a neighbour's route, whose signature was checked. An infinite metric removes the route. */
  update(peer: PeerKey, producer: PeerKey, advertised: AdvertisedRoute, expiresAt: number): void {
    if (!this.#costs.has(peer)) return;
    if (advertised.metric >= INFINITE_METRIC) {
      this.#entries.get(producer)?.delete(peer);
      return;
    }
    const entries = this.#entries.get(producer) ?? new Map<PeerKey, Entry>();
    this.#entries.set(producer, entries.set(peer, { ...advertised, expiresAt }));
  }

  /** Lists the routes that a neighbour has announced. */
  listAdvertised(peer: PeerKey): (AdvertisedRoute & { readonly producer: PeerKey })[] {
    return [...this.#entries].flatMap(([producer, entries]) => {
      const entry = entries.get(peer);
      return entry === undefined ? [] : { ...entry, producer };
    });
  }

  /** Removes expired routes. @returns the producers that lost a route */
  expire(now: number): PeerKey[] {
    const changed: PeerKey[] = [];
    for (const [producer, entries] of this.#entries) {
      const before = entries.size;
      for (const [peer, { expiresAt }] of entries) if (expiresAt <= now) entries.delete(peer);
      if (entries.size < before) changed.push(producer);
    }
    return changed;
  }

  /** Returns the selected route to a producer. */
  getRoute(producer: PeerKey): Route | undefined {
    const via = this.#selected.get(producer);
    return via === undefined ? undefined : this.#getRouteVia(producer, via);
  }

  /** Returns the neighbour of the selected route to a producer. */
  getNextHop(producer: PeerKey): PeerKey | undefined {
    const via = this.#selected.get(producer);
    return via !== undefined && this.#entries.get(producer)?.has(via) === true ? via : undefined;
  }

  /** Whether a neighbour announces a metric for a producer that is too small for a route of two links. */
  hasDirectRoute(neighbour: PeerKey, producer: PeerKey): boolean {
    return (this.#entries.get(producer)?.get(neighbour)?.metric ?? INFINITE_METRIC) < 2 * HOP_COST_MS;
  }

  /** Lists all known routes to a producer, including those that fail the loop-freedom (feasibility) condition. */
  listRoutes(producer: PeerKey): Route[] {
    const peers = this.#entries.get(producer)?.keys() ?? [];
    return [...peers].map((peer) => this.#getRouteVia(producer, peer) as Route);
  }

  /** Selects the best feasible route to a producer. */
  select(producer: PeerKey): Route | undefined {
    const best = this.#findBestRoute(producer);
    // The feasibility condition prevents loops only if metrics grow strictly.
    invariant(best === undefined || best.total > best.metric, "metrics grow along a route");
    if (best === undefined) this.#selected.delete(producer);
    else this.#selected.set(producer, best.via);
    return best;
  }

  /**
   * Finds the best feasible route. Prefers a responsive direct link, because a relay may advertise a low metric and
   * drop messages. Otherwise retains the current route unless another is clearly better.
   */
  #findBestRoute(producer: PeerKey): Route | undefined {
    const usable = this.listRoutes(producer).filter(
      (route) => route.total < INFINITE_METRIC && this.isFeasible(producer, route),
    );
    const direct = usable.find(({ via }) => via === producer);
    if (direct !== undefined && this.#isResponsive(producer)) return direct;
    const current = usable.find(({ via }) => via === this.#selected.get(producer));
    let best = current;
    for (const route of usable) {
      if (best === undefined) best = route;
      else if (best === current ? isClearlyBetter(best.total, route.total) : route.total < best.total) best = route;
    }
    return best;
  }

  #isResponsive(neighbour: PeerKey): boolean {
    return this.#costs.get(neighbour) !== UNANSWERED_COST_MS;
  }

  /** Whether a route is strictly better than everything that this node has announced (RFC 8966, section 3.5.1). */
  isFeasible(producer: PeerKey, { seqno, metric }: FeasibleDistance): boolean {
    const source = this.#feasibleDistances.get(producer);
    return source === undefined || seqno > source.seqno || (seqno === source.seqno && metric < source.metric);
  }

  /**
   * Records that this node announces a route. Afterwards only strictly better routes are feasible (RFC 8966, section
   * 3.7.3).
   */
  onAdvertised(producer: PeerKey, { seqno, metric }: FeasibleDistance): void {
    if (this.isFeasible(producer, { seqno, metric })) this.#feasibleDistances.set(producer, { seqno, metric });
  }

  #getRouteVia(producer: PeerKey, via: PeerKey): Route | undefined {
    const entry = this.#entries.get(producer)?.get(via);
    const cost = this.#costs.get(via);
    if (entry === undefined || cost === undefined) return undefined;
    const { seqno, metric, signature } = entry;
    // A relay is at least a link from the producer. A smaller claim would make this node's route seem direct.
    const beyond = via === producer ? metric : Math.max(metric, HOP_COST_MS);
    const total = beyond + cost + (this.#isVoter(via) ? 0 : FOLLOWER_COST_MS);
    return { seqno, metric, signature, via, total: Math.min(INFINITE_METRIC, total) };
  }
}

/** Cost of a link: a positive integer, because metrics must grow along a path. */
function computeLinkCost(roundTripMs: number): number {
  if (roundTripMs >= UNANSWERED_RTT_MS) return UNANSWERED_COST_MS;
  return Math.min(LINK_COST_MAX_MS, HOP_COST_MS + Math.max(0, Math.round(roundTripMs)));
}

/** Whether a metric beats that of the current route by more than the hysteresis. */
export function isClearlyBetter(used: number, metric: number): boolean {
  return metric < used && isSignificantChange(used, metric);
}

/** Whether two metrics differ by more than the normal variation of measurements. */
export function isSignificantChange(
  before: number,
  after: number,
  share = HYSTERESIS_SHARE,
  ms = HYSTERESIS_MS,
): boolean {
  return Math.abs(after - before) > Math.max(ms, share * Math.min(before, SHARED_METRIC_MAX_MS));
}
