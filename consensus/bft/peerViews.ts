/** Tracks the views that the other BFT producers name in their votes, summaries and view changes. */
import type { ProducerSets } from "../../chain/producers/producerSets.ts";
import type { BftHost } from "./host.ts";
import { getMaxFaults, hasQuorum } from "./safetyRules.ts";

/** Number of view timeouts after which a silent producer does not count. It sends a summary in each of them. */
const PRESENCE_TIMEOUTS = 3;

export class PeerViews {
  readonly #host: BftHost;
  readonly #sets: () => ProducerSets;
  /** Each producer's highest known view, and the time of its last message. */
  readonly #lastSeen = new Map<string, { view: number; at: number }>();

  /** @param sets the producer sets whose quorums must be present */
  constructor(host: BftHost, sets: () => ProducerSets) {
    this.#host = host;
    this.#sets = sets;
  }

  onSignedMessage(producer: string, view: number): void {
    const before = this.#lastSeen.get(producer);
    this.#lastSeen.set(producer, { view: Math.max(view, before?.view ?? 0), at: this.#host.now() });
  }

  /** Whether a quorum, including this producer, has recently sent messages in this view or a later one. */
  hasActiveQuorum(view: number): boolean {
    return hasQuorum(this.#sets(), (key) => this.#host.isSelf(key) || this.getRecentView(key) >= view);
  }

  /** Whether a quorum of other producers has recently sent messages in exactly this view, so that it continues. */
  hasOtherQuorumIn(view: number): boolean {
    return hasQuorum(this.#sets(), (key) => key !== this.#host.self && this.getRecentView(key) === view);
  }

  /** Whether f other producers have recently named a view above this one. */
  hasViewChangeSupport(view: number): boolean {
    const { current } = this.#sets();
    const allies = current.producers.filter((key) => !this.#host.isSelf(key) && this.getRecentView(key) > view);
    return allies.length >= getMaxFaults(current);
  }

  /** Returns a producer's highest known view; -1 if it has sent no message recently. */
  getRecentView(producer: string): number {
    const seen = this.#lastSeen.get(producer);
    const since = this.#host.now() - PRESENCE_TIMEOUTS * this.#host.settings.viewTimeoutMs;
    return seen !== undefined && seen.at >= since ? seen.view : -1;
  }
}
