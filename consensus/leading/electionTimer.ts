/**
 * Election timeout: the time after which a producer that hears no leader starts an election. It is random, longer after
 * failed attempts, and shorter after the link to the leader broke.
 */
import { IDLE_EXPECTED_AFTER_MS, idleMsOf, TIMEOUT_GROWTH, TIMEOUT_GROWTH_MAX } from "../constants.ts";
import type { EngineHost } from "../engine.ts";
import { AdaptiveTimeout } from "./adaptiveTimeout.ts";

/**
 * Minimum time between two attempts after the link to the leader broke, ms. The answers need a round trip and a disk
 * write.
 */
const RETRY_MIN_MS = 20;

/** Factor of the first timeout after a start. Other producers may be starting, too. */
export const START_TIMEOUTS = 2;

/** Maximum silence of the leader before an election, in election timeouts. */
const PATIENCE_TIMEOUTS_MAX = 2;
/** The election timeout is at least three times the longest recent gap between two heartbeats. */
const PATIENCE = { silences: 3, fade: 0.99 };

/** Number of consecutive disk writes that an election needs. */
const DISKS = 2;

type ElectionTimerHost = Pick<EngineHost, "settings" | "now" | "random" | "diskMs">;

export class ElectionTimer {
  readonly #host: ElectionTimerHost;
  #at = Number.POSITIVE_INFINITY;
  readonly #patience: AdaptiveTimeout;
  readonly #attemptMaxMs: number;
  #growth: number;
  /** Time of the last heartbeat, ms. */
  #heardAt: number | undefined;
  /** Time of the last block of a leader, or of the last request to it, ms. */
  #usedAt = Number.NEGATIVE_INFINITY;
  /** Extra silence that is tolerated from an idle leader, ms. */
  #idleMs = 0;
  /**
   * True from the moment when the link to the leader broke until a leader is heard. Meanwhile attempts follow each
   * other faster.
   */
  #isLeaderLost = false;
  /** True if the next attempt is the first one after the link to the leader broke. */
  #isFirst = false;

  /** @param timeouts minimum silence of the leader, in election timeouts; more if replacing it costs more */
  constructor(host: ElectionTimerHost, timeouts = 1) {
    this.#host = host;
    const { electionTimeoutMs } = host.settings;
    const maxMs = PATIENCE_TIMEOUTS_MAX * electionTimeoutMs;
    this.#patience = new AdaptiveTimeout({ minMs: timeouts * electionTimeoutMs, maxMs, ...PATIENCE });
    this.#attemptMaxMs = maxMs;
    this.#growth = START_TIMEOUTS / timeouts;
  }

  /**
   * Time of the next attempt, ms. If an attempt was made before, its result needs two disk writes: the candidate's and
   * then those of the voters. Only the speed of this disk is known, but in most networks all are similar.
   */
  get at(): number {
    return this.#isFirst ? this.#at : this.#at + DISKS * this.#host.diskMs();
  }

  /** Silence after which the leader counts as gone, ms. */
  get patienceMs(): number {
    return this.#patience.ms + this.#idleMs;
  }

  /** See {@link AdaptiveTimeout.wasBusy}. */
  wasBusy(ms: number): void {
    this.#patience.wasBusy(ms);
  }

  /** @param isAttempt whether this producer tries to be elected, and does not wait for a busy leader */
  reset(isAttempt = false): void {
    const { electionTimeoutMs, electionSpread, brokenLinkJitterMs } = this.#host.settings;
    const grown = this.#isLeaderLost
      ? Math.min(electionTimeoutMs, Math.max(RETRY_MIN_MS, 2 * brokenLinkJitterMs) * this.#growth)
      : (isAttempt ? Math.min(this.patienceMs, this.#attemptMaxMs) : this.patienceMs) * this.#growth;
    this.#at = this.#host.now() + grown * (1 + electionSpread * this.#host.random());
    this.#isFirst = false;
  }

  /** Lengthens the timeout after a failed attempt. */
  grow(): void {
    this.#growth = Math.min(TIMEOUT_GROWTH_MAX, this.#growth * TIMEOUT_GROWTH);
  }

  /** Returns to the normal timeout, because a leader was just heard. */
  leaderHeard(): void {
    const now = this.#host.now();
    if (this.#heardAt !== undefined) this.#patience.heardAfter(Math.max(0, now - this.#heardAt - this.#idleMs));
    this.#heardAt = now;
    this.#idleMs = now < this.#usedAt + IDLE_EXPECTED_AFTER_MS ? 0 : idleMsOf(this.#host.settings);
    this.#growth = 1;
    this.#isLeaderLost = false;
  }

  /** Reports a block of the leader, or a request to it. The longer timeout for an idle leader ends. */
  leaderUsed(): void {
    const now = this.#host.now();
    this.#usedAt = now;
    if (this.#idleMs === 0) return;
    this.#idleMs = 0;
    // The pause that ends with the next heartbeat began while the leader was idle.
    this.#heardAt = undefined;
    this.#at = Math.min(
      this.#at,
      now + this.patienceMs * (1 + this.#host.settings.electionSpread * this.#host.random()),
    );
  }

  /** Starts the next attempt early, because the link to the leader broke. */
  leaderLost(): void {
    this.#isLeaderLost = true;
    this.#heardAt = undefined;
    this.#idleMs = 0;
    const early = this.#host.now() + this.#host.random() * this.#host.settings.brokenLinkJitterMs;
    this.#at = Math.min(this.#at, early);
    this.#isFirst = true;
  }
}

/** Whether every other producer can be reached, so that an election need not wait for any of them. */
export function areAllReachable({ ledger, self, reaches }: Pick<EngineHost, "ledger" | "self" | "reaches">): boolean {
  return ledger.head.setsAfter.members.every((key) => key === self || reaches(key));
}
