/**
 * Election timeout: how long a producer waits without a leader's message before it starts an election. It is random,
 * longer after failed attempts, and shorter after the link to the leader broke.
 */
import { invariant } from "../../base/invariant.ts";
import {
  IDLE_AFTER_MS,
  IDLE_EXPECTED_AFTER_MS,
  computeIdleHeartbeatExtraMs,
  TIMEOUT_GROWTH,
  TIMEOUT_GROWTH_MAX,
} from "../constants.ts";
import type { EngineHost } from "../engine.ts";
import { AdaptiveTimeout } from "./adaptiveTimeout.ts";

// This check stands here because verifiers bundle `constants.ts`, and would run it.
invariant(IDLE_EXPECTED_AFTER_MS < IDLE_AFTER_MS, "producers expect fewer heartbeats before an idle leader skips any");

/**
 * Minimum time between two attempts after the link to the leader broke, ms. The answers need a round trip and a disk
 * write.
 */
const RETRY_MIN_MS = 20;
/** Quick attempts end after this many views without a leader, because the links may be too slow for them. */
const QUICK_VIEWS_MAX = 3;

/**
 * Factor by which the first election timeout after a start is lengthened, because other producers may be starting, too.
 */
export const STARTUP_TIMEOUT_FACTOR = 2;

/** Maximum silence of the leader before an election, in election timeouts. */
const SILENCE_TIMEOUTS_MAX = 2;
/** The election timeout is at least three times the longest recent gap between two heartbeats. */
const TIMEOUT_TUNING = { silences: 3, fade: 0.99 };

/** Number of consecutive disk writes that an election needs. */
const ELECTION_DISK_WRITES = 2;

type ElectionTimerHost = Pick<EngineHost, "settings" | "now" | "random" | "getDiskLatencyMs">;

export class ElectionTimer {
  readonly #host: ElectionTimerHost;
  #at = Number.POSITIVE_INFINITY;
  readonly #timeout: AdaptiveTimeout;
  readonly #attemptMaxMs: number;
  #growth: number;
  /** Time of the last heartbeat, ms. */
  #lastHeartbeatAt: number | undefined;
  /** Time of the last block of a leader, or of the last request to it, ms. */
  #lastActivityAt = Number.NEGATIVE_INFINITY;
  /** Extra silence that is tolerated from an idle leader, ms. */
  #idleMs = 0;
  /**
   * True from the loss of the link to the leader until a leader's next message. Meanwhile election attempts are retried
   * faster.
   */
  #isLeaderLost = false;
  /** Number of views that this producer has entered since a leader's last message. */
  #leaderlessViews = 0;
  /** True if the next attempt is the first one after the link to the leader broke. */
  #isFirstAttempt = false;

  /**
   * @param timeouts minimum tolerated silence of the leader, in election timeouts; higher if a leader change costs more
   */
  constructor(host: ElectionTimerHost, timeouts = 1) {
    this.#host = host;
    const { electionTimeoutMs } = host.settings;
    const maxMs = SILENCE_TIMEOUTS_MAX * electionTimeoutMs;
    this.#timeout = new AdaptiveTimeout({ minMs: timeouts * electionTimeoutMs, maxMs, ...TIMEOUT_TUNING });
    this.#attemptMaxMs = maxMs;
    this.#growth = STARTUP_TIMEOUT_FACTOR / timeouts;
  }

  /**
   * Time of the next election attempt, ms. Allows for the two disk writes of a previous attempt: the candidate's, then
   * the voters'. The local disk's latency serves as the estimate for both.
   */
  get at(): number {
    return this.#isFirstAttempt ? this.#at : this.#at + ELECTION_DISK_WRITES * this.#host.getDiskLatencyMs();
  }

  /** Silence after which the leader counts as gone, ms. */
  get maxSilenceMs(): number {
    return this.#timeout.ms + this.#idleMs;
  }

  /** Lengthens the running timeout, too, if a leader's messages may have waited while this node was blocked. */
  onEventLoopStall(ms: number, mayHaveLeader = true): void {
    const beforeMs = this.#timeout.ms;
    this.#timeout.onEventLoopStall(ms);
    if (mayHaveLeader && !this.#isLeaderLost) this.#at += this.#timeout.ms - beforeMs;
  }

  /**
   * Restarts the election timeout with a new random duration.
   * @param isAttempt true if the timeout is for this producer's election attempt, not for waiting on a possibly busy
   * leader
   */
  reset(isAttempt = false): void {
    const { electionTimeoutMs, electionSpread, brokenLinkJitterMs } = this.#host.settings;
    const attemptMs = Math.min(this.maxSilenceMs, this.#attemptMaxMs) * this.#growth;
    // The backoff is for attempts that collide, so it does not multiply the allowance for a busy leader.
    const usualMs = isAttempt ? attemptMs : Math.max(attemptMs, this.maxSilenceMs);
    const quickMs = Math.min(electionTimeoutMs, Math.max(RETRY_MIN_MS, 2 * brokenLinkJitterMs) * this.#growth);
    const grown = this.#isLeaderLost && this.#leaderlessViews <= QUICK_VIEWS_MAX ? quickMs : usualMs;
    this.#at = this.#host.now() + grown * (1 + electionSpread * this.#host.random());
    this.#isFirstAttempt = false;
  }

  onViewEntered(): void {
    this.#leaderlessViews++;
    // The time until the next leader's first heartbeat is a failover, and says nothing about gaps between heartbeats.
    this.#lastHeartbeatAt = undefined;
  }

  /** Lengthens the timeout after a failed attempt. */
  backOff(): void {
    this.#growth = Math.min(TIMEOUT_GROWTH_MAX, this.#growth * TIMEOUT_GROWTH);
  }

  /**
   * Resets the backoff after a message from the leader, and adapts the timeout to the time since the leader's previous
   * message.
   */
  onLeaderContact(): void {
    const now = this.#host.now();
    if (this.#lastHeartbeatAt !== undefined)
      this.#timeout.onMessageGap(Math.max(0, now - this.#lastHeartbeatAt - this.#idleMs));
    this.#lastHeartbeatAt = now;
    this.#idleMs =
      now < this.#lastActivityAt + IDLE_EXPECTED_AFTER_MS ? 0 : computeIdleHeartbeatExtraMs(this.#host.settings);
    this.#growth = 1;
    this.#leaderlessViews = 0;
    this.#isLeaderLost = false;
  }

  /** Reports a block of the leader, or a request to it. The longer timeout for an idle leader ends. */
  onLeaderActivity(): void {
    const now = this.#host.now();
    this.#lastActivityAt = now;
    if (this.#idleMs === 0) return;
    this.#idleMs = 0;
    // Do not measure the gap to the next heartbeat, because it began while the leader was idle.
    this.#lastHeartbeatAt = undefined;
    this.#at = Math.min(
      this.#at,
      now + this.maxSilenceMs * (1 + this.#host.settings.electionSpread * this.#host.random()),
    );
  }

  /** Starts the next attempt early, because the link to the leader broke. */
  onLeaderLost(): void {
    this.#isLeaderLost = true;
    this.#lastHeartbeatAt = undefined;
    this.#idleMs = 0;
    const early = this.#host.now() + this.#host.random() * this.#host.settings.brokenLinkJitterMs;
    this.#at = Math.min(this.#at, early);
    this.#isFirstAttempt = true;
  }
}

/** Whether every other producer can be reached, so that an election need not wait for any of them. */
export function areAllProducersReachable({
  ledger,
  self,
  canReach,
}: Pick<EngineHost, "ledger" | "self" | "canReach">): boolean {
  return ledger.head.setsAfter.members.every((key) => key === self || canReach(key));
}
