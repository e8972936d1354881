/**
 * Detects faulty producers (docs/design/network.md, "Silent producers"). Each producer announces its presence every
 * three seconds, and counts as faulty after ten seconds without a signed message, until the next arrives. A producer
 * that announced its stop is stopped, not faulty. Time in which this node had no links or was suspended does not count.
 */
import { invariant } from "../../base/invariant.ts";
import { findNextPeriod } from "../../base/schedule.ts";
import { DIRECT_PRESENCE_RULES } from "../../chain/versions.ts";
import { type Notice, type NoticeKind, encodeLivenessNotice } from "./messages.ts";
import type { Transport } from "../../net/transport/types.ts";
import type { PeerKey } from "../../base/key.ts";
import { CLOCK_READING_TTL_MS } from "../protocol/commonTime.ts";
import type { Core } from "../protocol/context.ts";

/** Interval at which a producer announces its presence, ms. This costs some hundred bytes per producer and link. */
export const PRESENCE_INTERVAL_MS = 3_000;
/** Time without a signed message after which a producer counts as faulty, ms: three missed presence announcements. */
export const SILENT_AFTER_MS = 10_000;
/** Interval at which silent producers are looked for, ms. */
export const SILENCE_CHECK_INTERVAL_MS = 1_000;
/**
 * Maximum difference between the local time and the timestamp of a producer's liveness announcement, ms. Beyond it the
 * message may be a replay.
 */
export const NOTICE_SKEW_MAX_MS = 60_000;
/** Time after startup during which a producer announces its start on every new connection, ms. */
const START_NOTICE_WINDOW_MS = 10_000;

invariant(
  3 * PRESENCE_INTERVAL_MS < Math.min(SILENT_AFTER_MS, CLOCK_READING_TTL_MS),
  "two lost notices neither make a producer faulty nor end the reading of its clock",
);

interface MonitoredProducer {
  /** Time of the producer's last signed message, ms. */
  heardAt: number;
  /** Timestamp in the producer's newest liveness announcement. An older announcement is treated as a replay. */
  announcedAt: number;
  state: ProducerState["state"];
  /** Time at which the state began, ms. */
  since: number;
  /**
   * Description of the producer's misbehaviour, if there is evidence of any. Once set, the producer stays marked as
   * faulty.
   */
  evidence: string | undefined;
}

/** A producer's liveness, as this node sees it. */
export interface ProducerState {
  readonly key: PeerKey;
  readonly state: "active" | "faulty" | "stopped";
  /** Time at which the producer entered this state, ms. The field `heardAt` is the time of its last signed message. */
  readonly since: number;
  readonly heardAt: number;
  /** Why the producer is faulty: "silent", or the misbehaviour that evidence proves. */
  readonly because?: string;
}

/** The links of this node, by peer. */
export type Connections = { getConnections(): ReadonlyMap<PeerKey, unknown> };

export class ProducerMonitor {
  readonly #core: Core;
  readonly #transport: Transport;
  readonly #sync: Connections;
  readonly #watched = new Map<PeerKey, MonitoredProducer>();
  readonly #startedAt: number;
  #announces = false;
  #lookedAt: number;
  #presenceAt: number;
  #startingAt = Number.NEGATIVE_INFINITY;
  #lastAt = 0;
  #isStopping = false;

  constructor(core: Core, transport: Transport, sync: Connections) {
    this.#core = core;
    this.#transport = transport;
    this.#sync = sync;
    const now = core.now();
    this.#startedAt = this.#lookedAt = now;
    this.#presenceAt = now + PRESENCE_INTERVAL_MS;
    this.onProducersChanged();
  }

  /** Updates the monitored producers. A new one gets a full timeout before it counts as silent. */
  onProducersChanged(): void {
    const { options, ledger } = this.#core;
    const { self } = options;
    const now = this.#core.now();
    const producers = new Set(ledger.head.setsAfter.members);
    // If this node has just become a producer, it announces its presence at once.
    if (producers.has(self) && !this.#announces && now > this.#startedAt) this.#presenceAt = now;
    this.#announces = producers.has(self);
    producers.delete(self);
    for (const key of this.#watched.keys()) if (!producers.has(key)) this.#watched.delete(key);
    for (const key of producers) {
      if (this.#watched.has(key)) continue;
      this.#watched.set(key, { heardAt: now, announcedAt: 0, state: "active", since: now, evidence: undefined });
    }
  }

  get deadline(): number {
    return this.#watched.size === 0 ? Number.POSITIVE_INFINITY : this.#looksAt;
  }

  get #looksAt(): number {
    return findNextPeriod(this.#startedAt, SILENCE_CHECK_INTERVAL_MS, this.#lookedAt);
  }

  /** States of all other producers. */
  listStates(): ProducerState[] {
    const aheadMs = this.#core.commonTime.now - this.#core.now();
    return [...this.#watched].map(([key, { state, since, heardAt, evidence }]) => ({
      key,
      state,
      since: since + aheadMs,
      heardAt: heardAt + aheadMs,
      ...(state === "faulty" && { because: evidence ?? "silent" }),
    }));
  }

  /**
   * Schedules a presence announcement after a peer connects. A producer that has just started announces its start at
   * once.
   */
  onPeerUp(): void {
    const now = this.#core.now();
    this.#presenceAt = now;
    if (!this.#announces || this.#isStopping || now > this.#startedAt + START_NOTICE_WINDOW_MS) return;
    if (now < this.#startingAt + SILENCE_CHECK_INTERVAL_MS) return;
    this.#startingAt = now;
    this.#broadcastLivenessNotice("nodeStarting");
  }

  tick(): void {
    const now = this.#core.now();
    const sleptMs = now - this.#lookedAt;
    if (now < this.#looksAt) return;
    this.#lookedAt = now;
    const isBlind = sleptMs > 2 * SILENCE_CHECK_INTERVAL_MS || this.#sync.getConnections().size === 0;
    for (const [key, watched] of this.#watched) {
      if (watched.state !== "active") continue;
      if (isBlind) watched.heardAt = now;
      else if (now >= watched.heardAt + SILENT_AFTER_MS) this.#markFaulty(key, watched, undefined);
    }
    if (!this.#announces || this.#isStopping || now < this.#presenceAt) return;
    this.#presenceAt = this.#looksAt - SILENCE_CHECK_INTERVAL_MS + PRESENCE_INTERVAL_MS;
    this.#broadcastLivenessNotice("nodePresence");
  }

  /** Records that a producer is alive, because its signed message arrived over the direct connection. */
  onSignedMessage(signer: PeerKey): void {
    const watched = this.#watched.get(signer);
    // Messages still in flight must not reactivate a producer that announced its stop.
    if (watched === undefined || watched.state === "stopped") return;
    watched.heardAt = this.#core.now();
    this.#markActive(signer, watched);
  }

  /**
   * Whether a liveness announcement is newer than the signer's last one and dated close to this node's time. Any other
   * may be a replay.
   */
  isFreshLivenessNotice({ signer, at }: Notice): boolean {
    const announcedAt = this.#watched.get(signer)?.announcedAt;
    if (announcedAt === undefined) return false;
    if (this.#core.commonTime.agreed === undefined) return at > announcedAt;
    const time = this.#core.commonTime.now;
    if (Math.abs(at - time) > NOTICE_SKEW_MAX_MS) return false;
    // Also accept an earlier timestamp if the signer's last announcement is dated far ahead, which can be accepted
    // before the cluster's time is known.
    return at > announcedAt || announcedAt > time + NOTICE_SKEW_MAX_MS;
  }

  /**
   * Updates a producer's state from its verified liveness announcement.
   * @returns whether the announcement was new
   */
  onLivenessNotice(notice: Notice): boolean {
    if (!this.isFreshLivenessNotice(notice)) return false;
    const { kind, signer, at } = notice;
    const watched = this.#watched.get(signer) as MonitoredProducer;
    watched.announcedAt = at;
    watched.heardAt = this.#core.now();
    if (kind !== "nodeStopping") {
      this.#markActive(signer, watched);
      if (kind === "nodeStarting") this.#core.effects.add({ kind: "redial", peer: signer });
    } else if (watched.state !== "stopped" && watched.evidence === undefined) {
      this.#setState(watched, "stopped");
      this.#core.effects.log("info", "consensus", "a producer stops", { producer: signer });
    }
    return true;
  }

  /** Marks a producer as faulty until this process ends, because there is evidence against it. */
  markByzantine(producer: PeerKey, what: string): void {
    const watched = this.#watched.get(producer);
    if (watched === undefined || watched.evidence !== undefined) return;
    this.#markFaulty(producer, watched, what);
  }

  /** Announces that this node is about to stop. */
  announceStop(): void {
    if (!this.#announces || this.#isStopping) return;
    this.#broadcastLivenessNotice("nodeStopping");
    this.#isStopping = true;
  }

  /**
   * Sends or relays a notice. A start or stop is not repeated, and comes while links change, so it takes every path of
   * the broadcast tree.
   */
  broadcast({ kind, signer }: Notice, payload: Uint8Array, from?: PeerKey): void {
    const isDirect = kind === "nodePresence" && this.#core.ledger.nextVersions.rules >= DIRECT_PRESENCE_RULES;
    this.#transport.broadcast("urgent", payload, from, isDirect ? signer : undefined);
  }

  #broadcastLivenessNotice(kind: NoticeKind): void {
    const { options, commonTime } = this.#core;
    const time = commonTime.now;
    // If the last announcement was dated far ahead, peers have dropped it, so restart from the current time.
    const isBelieved = this.#lastAt <= time + NOTICE_SKEW_MAX_MS;
    this.#lastAt = isBelieved ? Math.max(this.#lastAt + 1, time) : time;
    const notice = { kind, signer: options.self, at: this.#lastAt, clock: commonTime.reading };
    this.broadcast(notice, encodeLivenessNotice(options.genesis.chainId, notice, options.sign));
  }

  #markFaulty(producer: PeerKey, watched: MonitoredProducer, evidence: string | undefined): void {
    watched.evidence = evidence;
    this.#setState(watched, "faulty");
    const silentMs = Math.round(this.#core.now() - watched.heardAt);
    // Silence proves no fault, because an honest producer may be short of CPU.
    const message = evidence === undefined ? "a producer is silent" : "a producer is faulty";
    this.#core.effects.log("warn", "consensus", message, { producer, because: evidence ?? "silent", silentMs });
  }

  #markActive(producer: PeerKey, watched: MonitoredProducer): void {
    if (watched.state === "active" || watched.evidence !== undefined) return;
    const { state, since } = watched;
    this.#setState(watched, "active");
    this.#core.effects.log("info", "consensus", "a producer is back", {
      producer,
      was: state,
      forMs: Math.round(this.#core.now() - since),
    });
  }

  #setState(watched: MonitoredProducer, state: MonitoredProducer["state"]): void {
    watched.state = state;
    watched.since = this.#core.now();
  }
}
