/**
 * Guesses the leader on a node that does not vote (an observer), and so receives no heartbeats. The producer of the
 * newest block counts as leader if that block arrived recently or if the producer is reachable.
 */
import type { EngineHost } from "../engine.ts";

/** Number of election timeouts after its last block for which an unreachable producer is still reported as leader. */
export const LEADER_EXPIRY_TIMEOUTS = 4;

export class ObservedLeader {
  readonly #host: Pick<EngineHost, "now" | "canReach" | "settings">;
  #key: string | undefined;
  #blockAt = Number.NEGATIVE_INFINITY;

  constructor(host: Pick<EngineHost, "now" | "canReach" | "settings">) {
    this.#host = host;
  }

  /** Assumes the producer of the newest block on disk to be the leader, as long as it can be reached. */
  assumeLeader(producer: string): void {
    this.#key = producer;
  }

  /** Reports the producer of a new block of the newest view. */
  onBlock(producer: string): void {
    this.#key = producer;
    this.#blockAt = this.#host.now();
  }

  get key(): string | undefined {
    if (this.#key === undefined) return undefined;
    return this.#host.now() < this.#freshUntil || this.#host.canReach(this.#key) ? this.#key : undefined;
  }

  /** Time at which an unreachable leader is forgotten unless another block arrives, ms; otherwise Infinity. */
  get deadline(): number {
    if (this.#key === undefined || this.#host.canReach(this.#key)) return Number.POSITIVE_INFINITY;
    return this.#host.now() < this.#freshUntil ? this.#freshUntil : Number.POSITIVE_INFINITY;
  }

  get #freshUntil(): number {
    return this.#blockAt + LEADER_EXPIRY_TIMEOUTS * this.#host.settings.electionTimeoutMs;
  }
}
