/**
 * Tracks the peers that serve ranges and snapshots: pending requests, timeouts, and penalties for late or invalid
 * responses.
 */
import { Backoff } from "../../../base/backoff.ts";
import type { PeerKey } from "../../../base/key.ts";
import { INVALID_DATA_PENALTY_MS, LATE_PENALTY_MS, LOST_REQUEST_FACTOR, UNANSWERED_MAX } from "../constants.ts";

interface Source {
  readonly timeout: Backoff;
  /** Duration of the peer's last response, scaled up if it was incomplete, ms. */
  tookMs: number;
  /** Duration of the peer's slowest response, ms. */
  slowestMs: number;
  /** Duration of the peer's last response, without its wait behind earlier responses, ms. */
  transferMs: number;
  /** Estimated duration of a full-size response at the peer's last speed, ms; Infinity before its first data. */
  largestMs: number;
  /** End of the peer's penalty, ms. Until then it is asked only if no other peer is available. */
  shunnedUntil: number;
}

interface Request {
  readonly name: string;
  /** Time at which the request was sent, ms. */
  readonly at: number;
  /** Estimated time since which this request has been first in the peer's queue, ms. */
  dueSince: number;
}

export class DownloadSources {
  readonly #now: () => number;
  readonly #minTimeoutMs: number;
  readonly #maxTimeoutMs: number;
  readonly #lostAfterMs: number;
  readonly #sources = new Map<PeerKey, Source>();
  /**
   * Unanswered requests of each peer, oldest first. Retained so that a late answer is not treated as unrequested, even
   * if it is no longer needed.
   */
  readonly #unanswered = new Map<PeerKey, Request[]>();

  /** @param lostAfterMs longest time that a link takes for one answer */
  constructor(now: () => number, minTimeoutMs: number, maxTimeoutMs: number, lostAfterMs = maxTimeoutMs) {
    this.#now = now;
    this.#minTimeoutMs = minTimeoutMs;
    this.#maxTimeoutMs = maxTimeoutMs;
    this.#lostAfterMs = lostAfterMs;
  }

  /** Records a request under a key. @returns its deadline, ms */
  recordRequest(peer: PeerKey, name: string): number {
    const requests = this.#unanswered.get(peer) ?? [];
    this.#unanswered.set(peer, requests);
    const at = this.#now();
    if (requests.push({ name, at, dueSince: at }) > UNANSWERED_MAX) requests.shift();
    return at + this.#getSource(peer).timeout.delayMs;
  }

  /**
   * Returns the time until which to wait for an in-flight request with this key, ms; undefined if there is none.
   * Repeating the request would congest a slow link. The wait is limited by the peer's response times, because a
   * throttling peer drops requests.
   */
  getResponseDeadline(peer: PeerKey, name: string): number | undefined {
    const now = this.#now();
    const request = this.#unanswered.get(peer)?.findLast((each) => each.name === name);
    if (request === undefined) return undefined;
    const lostAt = this.#computeRequestLostAt(peer, request);
    return now < lostAt ? Math.min(lostAt, now + this.#getSource(peer).timeout.delayMs) : undefined;
  }

  /** Whether this peer has not answered a request. */
  awaitsResponse(peer: PeerKey, name: string): boolean {
    return this.#unanswered.get(peer)?.some((request) => request.name === name) === true;
  }

  /** Whether a peer has no request in flight and no penalty. */
  isPeerAvailable(peer: PeerKey): boolean {
    const requests = this.#unanswered.get(peer) ?? [];
    return (
      !this.isPenalized(peer) && requests.every((request) => this.#now() >= this.#computeRequestLostAt(peer, request))
    );
  }

  /** Whether the peer's timeout and its last transfer time are both within the minimum timeout. */
  isFast(peer: PeerKey): boolean {
    const { timeout, transferMs } = this.#getSource(peer);
    return Math.max(timeout.delayMs, transferMs) <= this.#minTimeoutMs;
  }

  /** Records a response and its duration. @returns false if the peer was never asked, or too long ago */
  onResponse(peer: PeerKey, name: string): boolean {
    const requests = this.#unanswered.get(peer) ?? [];
    const request = requests.find((each) => each.name === name);
    if (request === undefined) return false;
    // Measure from the latest retry of the request, so that a lost request does not make the link seem slow.
    const repeated = requests.findLast((each) => each.name === name) as Request;
    const place = requests.indexOf(request);
    requests.splice(place, 1);
    // A peer answers in order, so restart the timers of later requests, which have waited for this answer.
    for (const later of requests.slice(place)) later.dueSince = this.#now();
    const source = this.#getSource(peer);
    source.tookMs = this.#now() - request.at;
    source.transferMs = this.#now() - Math.max(repeated.at, request.dueSince);
    source.slowestMs = Math.max(source.slowestMs, this.#now() - repeated.at);
    return true;
  }

  /**
   * Chooses the least busy peer, then the one with the fewest timeouts, then the fastest, so that a peer that trickles
   * data is not preferred. A penalized peer is the last resort.
   * @param busyOf returns the number of a peer's in-flight requests, which is limited to `busyMax`
   */
  pickPeer(peers: Iterable<PeerKey>, busyOf: (peer: PeerKey) => number, busyMax: number): PeerKey | undefined {
    const ranked = Array.from(peers, (peer) => ({
      peer,
      isShunned: this.isPenalized(peer),
      busy: busyOf(peer),
      ...this.#getSource(peer),
    }));
    const [best] = ranked.sort(
      (a, b) =>
        Number(a.isShunned) - Number(b.isShunned) ||
        a.busy - b.busy ||
        a.timeout.delayMs - b.timeout.delayMs ||
        a.tookMs - b.tookMs,
    );
    return best !== undefined && best.busy < (best.isShunned ? 1 : busyMax) ? best.peer : undefined;
  }

  isPenalized(peer: PeerKey): boolean {
    return this.#now() < this.#getSource(peer).shunnedUntil;
  }

  /**
   * Records that a peer's last response was useful.
   * @param share the delivered share of the requested data
   * @param fill the response's size as a share of the maximum
   */
  onDelivered(peer: PeerKey, share = 1, fill = 1): void {
    const source = this.#getSource(peer);
    source.tookMs /= share;
    source.largestMs = source.transferMs / fill;
    // A peer is penalized if a complete response would have timed out at this speed.
    if (share < 1 && source.tookMs > source.timeout.delayMs) this.penalize(peer, LATE_PENALTY_MS);
    source.timeout.reset();
  }

  /** Penalizes a peer that has not responded in time, and increases its timeout. */
  onTimeout(peer: PeerKey): void {
    this.#getSource(peer).timeout.getDelayAndDouble();
    this.penalize(peer, LATE_PENALTY_MS);
  }

  /** Penalizes a peer that has sent invalid data. */
  onInvalidData(peer: PeerKey): void {
    this.penalize(peer, INVALID_DATA_PENALTY_MS);
  }

  penalize(peer: PeerKey, ms: number): void {
    const source = this.#getSource(peer);
    source.shunnedUntil = Math.max(source.shunnedUntil, this.#now() + ms);
  }

  /** Resets the statistics of all peers that have no penalty. */
  resetStatistics(): void {
    for (const peer of this.#sources.keys()) if (!this.isPenalized(peer)) this.#sources.delete(peer);
  }

  /** Forgets a disconnected peer. Its penalty survives a reconnection. */
  onPeerDown(peer: PeerKey): void {
    this.#unanswered.delete(peer);
    if (!this.isPenalized(peer)) this.#sources.delete(peer);
  }

  /** Time from which a request counts as lost, ms. */
  #computeRequestLostAt(peer: PeerKey, { dueSince }: Request): number {
    const { slowestMs, largestMs } = this.#getSource(peer);
    const waitMs = Math.max(this.#minTimeoutMs, LOST_REQUEST_FACTOR * Math.max(slowestMs, largestMs));
    return dueSince + Math.min(this.#lostAfterMs, waitMs);
  }

  #getSource(peer: PeerKey): Source {
    const known = this.#sources.get(peer);
    if (known !== undefined) return known;
    const source = {
      timeout: new Backoff(this.#minTimeoutMs, this.#maxTimeoutMs),
      // A new peer ranks behind peers measured as fast, because any number of new peers may be unresponsive.
      tookMs: this.#minTimeoutMs / 4,
      slowestMs: 0,
      transferMs: 0,
      largestMs: Number.POSITIVE_INFINITY,
      shunnedUntil: Number.NEGATIVE_INFINITY,
    };
    this.#sources.set(peer, source);
    return source;
  }
}
