/**
 * Tracks requests to neighbours, with timeouts and failover. A request tries each neighbour at most once and then ends;
 * a caller that still needs the response must repeat it.
 */
import { BoundedMap } from "../../base/boundedMap.ts";
import type { PeerKey } from "../../base/key.ts";
import { REQUEST_HISTORY_MAX } from "./constants.ts";

/** The peers, timeouts and callbacks for one kind of request. */
export interface RequestPolicy<Subject> {
  readonly now: () => number;
  /** Lists the neighbours that may have the answer, the best first. */
  listPeers(subject: Subject): Iterable<PeerKey>;
  send(peer: PeerKey, subject: Subject): void;
  /** Time that a neighbour gets for its answer, ms. */
  readonly timeoutMs: number | ((peer: PeerKey) => number);
  /** True to ask all neighbours at once, for small answers that are urgent. Default: one after the other. */
  readonly asksAll?: boolean;
  /** Time for which a request that nobody has answered is not made again, ms. Default 0. */
  readonly pauseMs?: number;
  /** Called when the neighbour that is being asked times out. */
  onTimeout?(peer: PeerKey): void;
  /** Called when a request ends without an answer. */
  onUnanswered?(subject: Subject): void;
}

export interface OpenRequest<Subject> {
  readonly subject: Subject;
  readonly tried: Set<PeerKey>;
  /** The neighbour that is being asked; undefined during the pause, and when all were asked at once. */
  peer: PeerKey | undefined;
  /** Time at which the current attempt or the pause ends, ms. */
  dueAt: number;
  isPaused: boolean;
}

/** Open requests to neighbours, with timeouts and failover. The caller bounds their number. */
export class RequestTable<Subject> {
  readonly #policy: RequestPolicy<Subject>;
  readonly #open = new Map<string, OpenRequest<Subject>>();
  /** Keys for which each neighbour was asked, the newest last. An answer may come after its request has ended. */
  readonly #keysByPeer = new Map<PeerKey, BoundedMap<string, true>>();

  constructor(policy: RequestPolicy<Subject>) {
    this.#policy = policy;
  }

  /** Requests by their keys, the oldest first. */
  get open(): ReadonlyMap<string, Readonly<OpenRequest<Subject>>> {
    return this.#open;
  }

  get deadline(): number {
    let earliest = Number.POSITIVE_INFINITY;
    for (const { dueAt } of this.#open.values()) earliest = Math.min(earliest, dueAt);
    return earliest;
  }

  /**
   * Opens a request, unless one with this key is open.
   * @param peer is asked at once even if the request is already open, because the earlier peers may be Byzantine
   */
  request(key: string, subject: Subject, peer?: PeerKey): void {
    const known = this.#open.get(key);
    if (known !== undefined) {
      if (peer !== undefined && !known.tried.has(peer)) this.#sendToPeer(key, known, peer);
      return;
    }
    const request: OpenRequest<Subject> = { subject, tried: new Set(), peer, dueAt: 0, isPaused: false };
    this.#open.set(key, request);
    this.#tryNextPeer(key, request, peer === undefined ? undefined : [peer]);
  }

  /** Asks a neighbour once, and nobody else if it does not answer. */
  requestOnce(key: string, subject: Subject, peer: PeerKey): void {
    const keys = this.#keysByPeer.get(peer) ?? new BoundedMap<string, true>(REQUEST_HISTORY_MAX);
    this.#keysByPeer.set(peer, keys.setNewest(key, true));
    this.#policy.send(peer, subject);
  }

  /** Whether a neighbour was recently asked for a key; without `peer`, whether any was. */
  wasRequested(key: string, peer?: PeerKey): boolean {
    if (peer !== undefined) return this.#keysByPeer.get(peer)?.has(key) === true;
    return [...this.#keysByPeer.values()].some((keys) => keys.has(key));
  }

  /** Whether the request with this key is waiting for this neighbour. */
  awaitsResponse(key: string, peer: PeerKey): boolean {
    return this.#open.get(key)?.peer === peer;
  }

  /** Ends a request that is answered, or not needed any more. */
  end(key: string): void {
    this.#open.delete(key);
  }

  /** Moves a request on to the next neighbour, after an empty or invalid response. */
  onRefused(key: string, peer: PeerKey): void {
    const request = this.#open.get(key);
    if (request?.peer === peer) this.#tryNextPeer(key, request);
  }

  /** Moves all of a neighbour's requests on to other neighbours, without waiting for their timeouts. */
  failOverPeer(peer: PeerKey): void {
    for (const key of this.#open.keys()) this.onRefused(key, peer);
  }

  onPeerDown(peer: PeerKey): void {
    this.#keysByPeer.delete(peer);
  }

  tick(): void {
    const now = this.#policy.now();
    for (const [key, request] of this.#open) {
      if (now < request.dueAt) continue;
      if (request.peer !== undefined) this.#policy.onTimeout?.(request.peer);
      if (this.#policy.asksAll === true || request.isPaused) this.#abandon(key, request);
      else this.#tryNextPeer(key, request);
    }
  }

  #tryNextPeer(key: string, request: OpenRequest<Subject>, peers = this.#policy.listPeers(request.subject)): void {
    const { now, timeoutMs, asksAll = false, pauseMs = 0 } = this.#policy;
    const untried = [...peers].filter((peer) => !request.tried.has(peer));
    const [next] = untried;
    request.peer = asksAll ? undefined : next;
    request.isPaused = next === undefined;
    if (next === undefined) {
      request.dueAt = now() + pauseMs;
      if (pauseMs === 0) this.#abandon(key, request);
      return;
    }
    request.dueAt = now() + (typeof timeoutMs === "number" ? timeoutMs : timeoutMs(next));
    for (const peer of asksAll ? untried : [next]) this.#sendToPeer(key, request, peer);
  }

  #sendToPeer(key: string, request: OpenRequest<Subject>, peer: PeerKey): void {
    request.tried.add(peer);
    this.requestOnce(key, request.subject, peer);
  }

  #abandon(key: string, { subject }: OpenRequest<Subject>): void {
    this.#open.delete(key);
    this.#policy.onUnanswered?.(subject);
  }
}
