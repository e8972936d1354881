/**
 * Scores peers by their faults (docs/design/network.md, "Access"). A grave fault disconnects a non-producer at once.
 * Minor faults, which an honest peer may commit, add to a decaying score: half the limit throttles the peer, and the
 * limit disconnects it. A producer is only throttled and logged.
 */
import { BoundedMap } from "../../base/boundedMap.ts";
import type { PeerKey } from "../../base/key.ts";
import { TokenBucket } from "../../base/tokenBucket.ts";
import type { CloseReason } from "../../net/types.ts";
import type { Core } from "../protocol/context.ts";
import {
  FAULT_CLASSES,
  FAULT_WEIGHTS,
  type FaultClass,
  FLOOD_FAULTS,
  SCORE_DISCONNECT,
  SCORE_THROTTLE,
} from "../protocol/faults.ts";
import { LOG_MESSAGES } from "../protocol/logMessages.ts";

/** Interval within which all flooding faults of the same class count as one in a peer's score, ms. */
const FLOOD_FAULT_INTERVAL_MS = 10;
/** Half-life of a peer's fault score, ms. Ten minor faults in a minute are tolerated, a hundred are not. */
export const SCORE_HALF_LIFE_MS = 30_000;
/** Maximum number of peers whose score is remembered. It is far above the number of links. */
export const SCORED_PEERS_MAX = 4_096;
/**
 * Number of duplicate messages that a peer may send beyond an allowance that grows with each new message. Some
 * duplicates are normal when a connection is new or the broadcast tree changes.
 */
export const EXCESS_DUPLICATES_MAX = 512;
/** Time between two log lines about faults of the same producer, ms. */
export const FAULT_LOG_INTERVAL_MS = 10_000;

interface Score {
  value: number;
  /** Time up to which the value has decayed, ms. */
  at: number;
  /** Time at which a fault of this peer was last logged, ms. */
  reportedAt: number;
  /** Time at which a fault of each class was last added, ms. */
  readonly countedAt: Partial<Record<FaultClass, number>>;
}

export class PeerScore {
  readonly #core: Core;
  /**
   * Scores by peer, least recent offender first. They outlive the link, so that reconnecting does not clear a score.
   */
  readonly #scores = new BoundedMap<PeerKey, Score>(SCORED_PEERS_MAX);
  /** The duplicates that each connected peer may still send. */
  readonly #allowances = new Map<PeerKey, TokenBucket>();
  readonly #counts = Object.fromEntries(FAULT_CLASSES.map((each) => [each, 0])) as Record<FaultClass, number>;
  #news = 0;

  constructor(core: Core) {
    this.#core = core;
  }

  /** Number of faults since the start, by class. */
  get counts(): Readonly<Record<FaultClass, number>> {
    return this.#counts;
  }
  /** Number of peers whose score is kept. */
  get scored(): number {
    return this.#scores.size;
  }

  getScore(peer: PeerKey): number {
    const score = this.#scores.get(peer);
    return score === undefined ? 0 : this.#computeDecayed(score);
  }

  isThrottled(peer: PeerKey): boolean {
    return this.getScore(peer) >= SCORE_THROTTLE;
  }

  onPeerUp(peer: PeerKey): void {
    this.#allowances.set(peer, new TokenBucket(EXCESS_DUPLICATES_MAX, () => 2 * this.#news));
  }

  onPeerDown(peer: PeerKey): void {
    this.#allowances.delete(peer);
  }

  /**
   * Records a peer's fault.
   * @param lane set if the faulty frame came on the block sync channel, where a lost frame breaks the stream
   */
  reportFault(peer: PeerKey, what: FaultClass, detail: string, lane?: "chain"): void {
    this.#counts[what]++;
    const weight = FAULT_WEIGHTS[what];
    const now = this.#core.now();
    const countedAt = this.#scores.get(peer)?.countedAt[what] ?? Number.NEGATIVE_INFINITY;
    if (weight === 0 || (FLOOD_FAULTS.has(what) && now < countedAt + FLOOD_FAULT_INTERVAL_MS)) return;
    const score = this.#add(peer, weight);
    score.countedAt[what] = now;
    const reason: CloseReason = what === "undecodable" ? "undecodable" : "misbehaviour";
    if (this.#core.ledger.isProducer(peer)) {
      this.#logFault(peer, score, what, detail);
      // Close the link so that the stream can restart, since it is useless with a frame missing. This is not a ban.
      if (what === "undecodable" && lane === "chain") this.#core.effects.disconnect(peer, reason, detail);
    } else if (score.value >= SCORE_DISCONNECT) {
      this.#core.effects.disconnect(
        peer,
        reason,
        weight >= SCORE_DISCONNECT ? detail : `${what}, once more: ${detail}`,
      );
    }
  }

  /** Counts a new message, which raises every peer's allowance of duplicates by two. */
  onNewMessage(): void {
    this.#news++;
  }

  /** Counts a message that was known already. */
  onDuplicate(peer: PeerKey): void {
    const allowance = this.#allowances.get(peer);
    if (allowance === undefined || allowance.tryTake()) return;
    allowance.charge(-allowance.debt);
    this.reportFault(peer, "duplicates", `${EXCESS_DUPLICATES_MAX} messages that were known`);
  }

  #add(peer: PeerKey, weight: number): Score {
    const score = this.#scores.get(peer) ?? { value: 0, at: 0, reportedAt: Number.NEGATIVE_INFINITY, countedAt: {} };
    // Cap the score at twice the disconnect threshold, so that a peer that behaves recovers in bounded time.
    score.value = Math.min(2 * SCORE_DISCONNECT, this.#computeDecayed(score) + weight);
    score.at = this.#core.now();
    this.#scores.setNewest(peer, score);
    return score;
  }

  #computeDecayed({ value, at }: Score): number {
    const decayed = value * 2 ** (-Math.max(0, this.#core.now() - at) / SCORE_HALF_LIFE_MS);
    return decayed < 0.5 ? 0 : decayed;
  }

  #logFault(peer: PeerKey, score: Score, what: FaultClass, detail: string): void {
    const now = this.#core.now();
    if (score.value < SCORE_THROTTLE || now < score.reportedAt + FAULT_LOG_INTERVAL_MS) return;
    score.reportedAt = now;
    this.#core.effects.log("warn", "net", LOG_MESSAGES.misbehaviour, {
      peer,
      fault: what,
      detail,
      score: Math.round(score.value),
    });
  }
}
