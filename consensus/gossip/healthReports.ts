/**
 * Health reports that nodes gossip about themselves (docs/design/network.md, "Reports"): release, height, voting
 * status, snapshot, disk and clock. They inform operators; no vote depends on them.
 */
import { utf8 } from "../../base/bytes.ts";
import type { PeerKey } from "../../base/key.ts";
import { type SignatureClaim, computeSigningDigest } from "../../chain/block/signing.ts";
import type { FaultClass } from "../protocol/faults.ts";
import type { GossipHost } from "./host.ts";
import { readJson } from "./jsonShape.ts";
import { encodeGossip, type GossipFrame, type GossipMessageByKind, type NodeReport, reportShape } from "./messages.ts";

/** Regular interval between a node's health reports, ms. REPORT_INTERVAL_MIN_MS is the minimum interval. */
const REPORT_INTERVAL_MS = 10_000;
const REPORT_INTERVAL_MIN_MS = 1_000;
/** Maximum difference between a report's time and the receiver's, ms. Beyond it the report counts as a replay. */
const CLOCK_SKEW_MAX_MS = 60_000;
/** Age at which a report is stale, ms. */
export const STALE_AFTER_MS = 3 * REPORT_INTERVAL_MS;
/** Age up to which the height in a report is compared with the height of the chain, ms. */
const HEIGHT_FRESH_MS = 1_000;
/** Time after which a follower's health report is deleted, ms. */
const FOLLOWER_REPORT_TTL_MS = 3_600_000;
/** Maximum number of followers whose reports are remembered. */
export const FOLLOWER_REPORTS_MAX = 256;
/**
 * Factor by which the execution steps that a leader has included in blocks must grow to trigger an early health report.
 */
export const REPORTED_USE_FACTOR = 1.25;

/** This node's health report without its timestamp, which is added when the report is signed. */
export type OwnReport = Omit<NodeReport, "at">;

export interface KnownReport {
  readonly report: NodeReport;
  /** Time since the report arrived, ms. */
  readonly ageMs: number;
  /**
   * Number of blocks by which the node lagged when it reported; undefined if the report arrived too late to compare.
   */
  readonly lag: number | undefined;
}

export interface ReportsHost extends GossipHost {
  readonly chainId: string;
  readonly self: PeerKey;
  readonly sign: (digest: Uint8Array) => Uint8Array;
  readonly verify: (claim: SignatureClaim) => boolean;
  /** The common time of the cluster, ms since the epoch. */
  readonly getCommonTime: () => number;
  /** Height of the newest irreversible block that this node has or knows of. */
  readonly getChainHeight: () => number;
  readonly isProducer: (key: PeerKey) => boolean;
  /** Whether a neighbour has a link to a producer, over which it gets that producer's reports. */
  readonly hasDirectRoute: (neighbour: PeerKey, producer: PeerKey) => boolean;
}

interface StoredReport {
  readonly report: NodeReport;
  /** The signed report, for new neighbours. */
  readonly frame: GossipFrame;
  readonly heardAt: number;
  readonly lag: number | undefined;
}

export class HealthReports {
  readonly #host: ReportsHost;
  readonly #held = new Map<PeerKey, StoredReport>();
  readonly #peers = new Set<PeerKey>();
  /**
   * Neighbours that sent an invalid report. Their further reports on this connection are ignored, so each wastes at
   * most one signature check.
   */
  readonly #muted = new Set<PeerKey>();
  #sentAt = Number.NEGATIVE_INFINITY;
  #lastAt = 0;
  /** The newest report of this node. */
  #ownReportFrame: GossipFrame | undefined;
  /** Fingerprint of the last sent report: the height (unless it is growing), voting status, problems and code. */
  #lastSentFingerprint: string | undefined;
  #saidSteps = 0;
  /** This node's height at the previous check. */
  #height: number | undefined;

  constructor(host: ReportsHost) {
    this.#host = host;
  }

  /** Number of nodes whose health report is stored. */
  get size(): number {
    return this.#held.size;
  }

  /**
   * Sends a new neighbour the newest reports of this node and of the producers, so that it need not wait for the next
   * ones.
   */
  onPeerUp(peer: PeerKey): void {
    const { now, isProducer, send } = this.#host;
    this.#peers.add(peer);
    if (this.#ownReportFrame !== undefined) send(peer, this.#ownReportFrame);
    for (const [key, { frame, heardAt }] of this.#held)
      if (key !== peer && isProducer(key) && now() < heardAt + STALE_AFTER_MS) send(peer, frame);
  }

  onPeerDown(peer: PeerKey): void {
    this.#peers.delete(peer);
    this.#muted.delete(peer);
  }

  /**
   * Sends a report when the interval has passed, or earlier if the voting status, problems or code changed, the chain
   * started or stopped growing, or the reported usage grew. Call every second.
   */
  onOwnStatus(mine: OwnReport): void {
    const { now, getCommonTime, chainId, self, sign } = this.#host;
    // While the chain grows, the height is left out of the comparison. Otherwise a report would go out every second.
    const resting = mine.height === (this.#height ?? mine.height) ? mine.height : "grows";
    this.#height = mine.height;
    const state = JSON.stringify([resting, mine.notVotingBecause, mine.problems, mine.application]);
    const steps = mine.included?.payers.reduce((sum, each) => sum + each.steps, 0) ?? 0;
    const hasGrown = steps > REPORTED_USE_FACTOR * this.#saidSteps;
    if (now() < this.#sentAt + REPORT_INTERVAL_MS && state === this.#lastSentFingerprint && !hasGrown) return;
    this.#saidSteps = steps;
    this.#sentAt = now();
    this.#lastSentFingerprint = state;
    // Timestamps normally increase. If the last one was far in the future, peers dropped that report, so restart from
    // the current time.
    const isBelieved = this.#lastAt <= getCommonTime() + CLOCK_SKEW_MAX_MS;
    this.#lastAt = isBelieved ? Math.max(this.#lastAt + REPORT_INTERVAL_MIN_MS, getCommonTime()) : getCommonTime();
    const content = utf8(JSON.stringify({ ...mine, at: this.#lastAt }));
    const signature = sign(computeSigningDigest("nodeReport", chainId, content));
    this.#ownReportFrame = encodeGossip({ kind: "report", signer: self, content, signature });
    for (const peer of this.#peers) this.#host.send(peer, this.#ownReportFrame);
    this.#expireOld();
  }

  /** Handles a neighbour's own report, or a producer's report that the neighbour relays. */
  onReport(from: PeerKey, message: GossipMessageByKind<"report">): void {
    const { chainId, self, now, getCommonTime, verify, isProducer } = this.#host;
    const { signer, content, signature } = message;
    // Ignore a non-producer's relayed report without a fault, since the neighbour may briefly have a different producer
    // set.
    if (this.#muted.has(from) || signer === self || (signer !== from && !isProducer(signer))) return;
    const report = readJson(reportShape, content);
    // An unreadable report is only a minor fault, because a correct node may exceed the length limit of a text field.
    if (report === undefined) return this.#mute(from, "refusedMessage", "a report that cannot be read");
    const known = this.#held.get(signer)?.report.at ?? 0;
    if (report.at < known + REPORT_INTERVAL_MIN_MS || Math.abs(report.at - getCommonTime()) > CLOCK_SKEW_MAX_MS) return;
    if (!verify({ key: signer, digest: computeSigningDigest("nodeReport", chainId, content), signature }))
      return this.#mute(from, "badSignature", "the signature of a report is not valid");
    const frame = encodeGossip(message);
    const lag = Math.max(0, this.#host.getChainHeight() - report.height);
    const isTrue = lag === 0 || getCommonTime() - report.at <= HEIGHT_FRESH_MS;
    this.#held.delete(signer); // Deleting first keeps the map in order of arrival.
    this.#held.set(signer, { report, frame, heardAt: now(), lag: isTrue ? lag : undefined });
    if (isProducer(signer)) this.#relay(frame, from, signer);
    this.#evictOldest();
  }

  /** The newest report of each other node. */
  get all(): ReadonlyMap<PeerKey, KnownReport> {
    const now = this.#host.now();
    return new Map(
      [...this.#held].map(([key, { report, heardAt, lag }]) => [key, { report, ageMs: now - heardAt, lag }]),
    );
  }

  /** The reports that are not stale. */
  get current(): (readonly [PeerKey, NodeReport])[] {
    return [...this.all].flatMap(([key, { report, ageMs }]) =>
      ageMs < STALE_AFTER_MS ? [[key, report] as const] : [],
    );
  }

  /** Self-reported reasons why producers do not vote, by producer. */
  get notVoting(): ReadonlyMap<PeerKey, string> {
    const reasons = new Map<PeerKey, string>();
    const now = this.#host.now();
    for (const [key, { report, heardAt }] of this.#held)
      if (report.notVotingBecause !== undefined && now < heardAt + STALE_AFTER_MS)
        reasons.set(key, report.notVotingBecause);
    return reasons;
  }

  #mute(peer: PeerKey, what: FaultClass, detail: string): void {
    this.#muted.add(peer);
    this.#host.reportFault(peer, what, detail);
  }

  #relay(frame: GossipFrame, from: PeerKey, signer: PeerKey): void {
    for (const peer of this.#peers)
      if (peer !== from && peer !== signer && !this.#host.hasDirectRoute(peer, signer)) this.#host.send(peer, frame);
  }

  #listFollowerReports(): [PeerKey, StoredReport][] {
    return [...this.#held].filter(([key]) => !this.#host.isProducer(key));
  }

  /** Evicts the oldest follower reports when there are too many. */
  #evictOldest(): void {
    if (this.#held.size <= FOLLOWER_REPORTS_MAX) return;
    for (const [key] of this.#listFollowerReports().slice(0, -FOLLOWER_REPORTS_MAX)) this.#held.delete(key);
  }

  #expireOld(): void {
    const now = this.#host.now();
    for (const [key, { heardAt }] of this.#listFollowerReports())
      if (now > heardAt + FOLLOWER_REPORT_TTL_MS) this.#held.delete(key);
  }
}

/**
 * Height of an irreversible block that producers have reported; 0 if none has.
 * @param byzantine number of producers that may report a false height
 */
export function computeReportedHeight(
  reports: ReadonlyMap<PeerKey, KnownReport>,
  producers: readonly PeerKey[],
  byzantine: number,
): number {
  const heights = producers.flatMap((key) => reports.get(key)?.report.height ?? []);
  return heights.sort((a, b) => b - a)[byzantine] ?? 0;
}
