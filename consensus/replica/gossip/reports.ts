/**
 * Reports that nodes give each other of themselves (docs/design/network.md, "Reports"): release, height, whether they vote, snapshot,
 * disk and clock. They are for people: no vote depends on them.
 */
import { utf8 } from "../../../base/bytes.ts";
import type { PeerKey } from "../../../base/key.ts";
import { type SignatureClaim, signingDigest } from "../../../chain/block/signing.ts";
import type { FaultClass } from "../peers/faults.ts";
import type { GossipHost } from "./host.ts";
import { readJson } from "./jsonShape.ts";
import { encodeGossip, type GossipFrame, type GossipOf, type NodeReport, reportShape } from "./messages.ts";

/** Interval of a node's reports, and the shortest time between two, ms. */
const EVERY_MS = 10_000;
const LEAST_MS = 1_000;
/** Maximum difference between a report's time and the receiver's, ms. Beyond it the report counts as a replay. */
const NEAR_MS = 60_000;
/** Age at which a report is stale, ms. */
export const CURRENT_MS = 3 * EVERY_MS;
/** Age up to which the height in a report is compared with the height of the chain, ms. */
const FRESH_MS = 1_000;
/** Nodes that are not producers are forgotten after this time, ms. */
const FORGOTTEN_MS = 3_600_000;
/** Maximum number of followers whose reports are remembered. */
export const OTHER_REPORTS_MAX = 256;
/** Factor by which a leader's included steps must grow to trigger an early report. */
export const REPORTED_USE_FACTOR = 1.25;

/** A node's report on itself. The time is added when it signs. */
export type OwnReport = Omit<NodeReport, "at">;

export interface KnownReport {
  readonly report: NodeReport;
  /** Time since the report arrived, ms. */
  readonly ageMs: number;
  /** Blocks that the node lacked when it reported; undefined if the report came too late to tell. */
  readonly lag: number | undefined;
}

export interface ReportsHost extends GossipHost {
  readonly chainId: string;
  readonly self: PeerKey;
  readonly sign: (digest: Uint8Array) => Uint8Array;
  readonly verify: (claim: SignatureClaim) => boolean;
  /** The common time of the cluster, ms since the epoch. */
  readonly time: () => number;
  /** Height of the newest irreversible block that this node has or knows of. */
  readonly chainHeight: () => number;
  readonly isProducer: (key: PeerKey) => boolean;
}

interface Held {
  readonly report: NodeReport;
  /** The signed report, for new neighbours. */
  readonly frame: GossipFrame;
  readonly heardAt: number;
  readonly lag: number | undefined;
}

export class Reports {
  readonly #host: ReportsHost;
  readonly #held = new Map<PeerKey, Held>();
  readonly #peers = new Set<PeerKey>();
  /** Neighbours that sent a wrong report. Nothing more is read on their links, so each costs one check. */
  readonly #muted = new Set<PeerKey>();
  #sentAt = Number.NEGATIVE_INFINITY;
  #lastAt = 0;
  /** The newest report of this node. */
  #frame: GossipFrame | undefined;
  /** Fingerprint of the last sent report: idle height, voting status, problems and code. */
  #saidState: string | undefined;
  #saidSteps = 0;
  /** This node's height at the previous check. */
  #height: number | undefined;

  constructor(host: ReportsHost) {
    this.#host = host;
  }

  /** Number of nodes whose report is held. */
  get size(): number {
    return this.#held.size;
  }

  /** Gives a new neighbour the newest reports of this node and of the producers, so that it need not wait for the next. */
  peerUp(peer: PeerKey): void {
    const { now, isProducer, send } = this.#host;
    this.#peers.add(peer);
    if (this.#frame !== undefined) send(peer, this.#frame);
    for (const [key, { frame, heardAt }] of this.#held)
      if (key !== peer && isProducer(key) && now() < heardAt + CURRENT_MS) send(peer, frame);
  }

  peerDown(peer: PeerKey): void {
    this.#peers.delete(peer);
    this.#muted.delete(peer);
  }

  /**
   * Sends a report when it is time, or when the node's vote, problems or code have changed, or its chain has begun or ceased
   * to grow, or its use has grown. To be called every second.
   */
  observed(mine: OwnReport): void {
    const { now, time, chainId, self, sign } = this.#host;
    // While the chain grows, the height is left out of the comparison. Otherwise a report would go out every second.
    const resting = mine.height === (this.#height ?? mine.height) ? mine.height : "grows";
    this.#height = mine.height;
    const state = JSON.stringify([resting, mine.notVotingBecause, mine.problems, mine.application]);
    const steps = mine.included?.payers.reduce((sum, each) => sum + each.steps, 0) ?? 0;
    const hasGrown = steps > REPORTED_USE_FACTOR * this.#saidSteps;
    if (now() < this.#sentAt + EVERY_MS && state === this.#saidState && !hasGrown) return;
    this.#saidSteps = steps;
    this.#sentAt = now();
    this.#saidState = state;
    // Peers drop a report that is dated far ahead, so the next report need not be later than that one.
    const isBelieved = this.#lastAt <= time() + NEAR_MS;
    this.#lastAt = isBelieved ? Math.max(this.#lastAt + LEAST_MS, time()) : time();
    const content = utf8(JSON.stringify({ ...mine, at: this.#lastAt }));
    const signature = sign(signingDigest("nodeReport", chainId, content));
    this.#frame = encodeGossip({ kind: "report", signer: self, content, signature });
    this.#spread(this.#frame);
    this.#forgetOld();
  }

  /** Handles a neighbour's own report, or a producer's report that the neighbour relays. */
  receive(from: PeerKey, message: GossipOf<"report">): void {
    const { chainId, self, now, time, verify, isProducer } = this.#host;
    const { signer, content, signature } = message;
    // The neighbour may have another set of producers for a moment.
    if (this.#muted.has(from) || signer === self || (signer !== from && !isProducer(signer))) return;
    const report = readJson(reportShape, content);
    // An unreadable report is a minor fault, because a correct node may exceed the length limit of a text.
    if (report === undefined) return this.#mute(from, "refusedMessage", "a report that cannot be read");
    const known = this.#held.get(signer)?.report.at ?? 0;
    if (report.at < known + LEAST_MS || Math.abs(report.at - time()) > NEAR_MS) return;
    if (!verify({ key: signer, digest: signingDigest("nodeReport", chainId, content), signature }))
      return this.#mute(from, "badSignature", "the signature of a report is not valid");
    const frame = encodeGossip(message);
    const lag = Math.max(0, this.#host.chainHeight() - report.height);
    const isTrue = lag === 0 || time() - report.at <= FRESH_MS;
    this.#held.delete(signer); // so that the order is that of arrival
    this.#held.set(signer, { report, frame, heardAt: now(), lag: isTrue ? lag : undefined });
    if (isProducer(signer)) this.#spread(frame, from, signer);
    this.#makeRoom();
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
    return [...this.all].flatMap(([key, { report, ageMs }]) => (ageMs < CURRENT_MS ? [[key, report] as const] : []));
  }

  /** Why producers do not vote, as they say themselves. */
  get notVoting(): ReadonlyMap<PeerKey, string> {
    const reasons = new Map<PeerKey, string>();
    const now = this.#host.now();
    for (const [key, { report, heardAt }] of this.#held)
      if (report.notVotingBecause !== undefined && now < heardAt + CURRENT_MS)
        reasons.set(key, report.notVotingBecause);
    return reasons;
  }

  #mute(peer: PeerKey, what: FaultClass, detail: string): void {
    this.#muted.add(peer);
    this.#host.fault(peer, what, detail);
  }

  #spread(frame: GossipFrame, ...except: readonly PeerKey[]): void {
    for (const peer of this.#peers) if (!except.includes(peer)) this.#host.send(peer, frame);
  }

  #others(): [PeerKey, Held][] {
    return [...this.#held].filter(([key]) => !this.#host.isProducer(key));
  }

  /** Forgets the nodes that were silent for longest, if there are too many. */
  #makeRoom(): void {
    if (this.#held.size <= OTHER_REPORTS_MAX) return;
    for (const [key] of this.#others().slice(0, -OTHER_REPORTS_MAX)) this.#held.delete(key);
  }

  #forgetOld(): void {
    const now = this.#host.now();
    for (const [key, { heardAt }] of this.#others()) if (now > heardAt + FORGOTTEN_MS) this.#held.delete(key);
  }
}

/**
 * Height of an irreversible block that producers have reported; 0 if none has.
 * @param byzantine number of producers that may report a false height
 */
export function reportedHeight(
  reports: ReadonlyMap<PeerKey, KnownReport>,
  producers: readonly PeerKey[],
  byzantine: number,
): number {
  const heights = producers.flatMap((key) => reports.get(key)?.report.height ?? []);
  return heights.sort((a, b) => b - a)[byzantine] ?? 0;
}
