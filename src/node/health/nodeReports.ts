/**
 * Reports that nodes give each other of themselves (docs/design/network.md, "Reports"): release, height, whether they vote, snapshot,
 * disk and clock. They are for people only: nothing is decided by them. So they stay outside of the replica, and only
 * peers get them that name the feature, which commands do not.
 */
import { z } from "zod";
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import type { PeerKey } from "../../../base/key.ts";
import { signingDigest } from "../../../chain/block/signing.ts";
import { signedMessage } from "../../../consensus/messages.ts";
import type { PeerInfo } from "../../../net/link/types.ts";
import type { NodeKey } from "../../directory/keys.ts";
import type { AnswerOf } from "../../api/schemas.ts";
import { isPrintable } from "../../system/shownText.ts";
import { verifySignature } from "../../system/signatures.ts";

/** Name in the Init of a node that takes reports. */
export const REPORTS_FEATURE = "reports/1";

/** First byte of a report on the lane `urgent`. No envelope of the transport begins with it. */
const PREFIX = 0xff;
const REPORT_BYTES = 4 * 1024;
/** Interval of a node's reports, and the shortest time between two, ms. */
const EVERY_MS = 10_000;
const LEAST_MS = 1_000;
/** The time in a report is this near to the receiver's, ms: others are replays. */
const NEAR_MS = 60_000;
/** Age above which a report says nothing about the present, ms. */
export const CURRENT_MS = 3 * EVERY_MS;
/** Age up to which the height in a report is compared with the height of the chain, ms. */
const FRESH_MS = 1_000;
/** Nodes that are not producers are forgotten after this time, ms. */
const FORGOTTEN_MS = 3_600_000;
/** Most nodes that are remembered and are not producers. */
const OTHERS_MAX = 256;

const count = z.number().int().min(0).max(Number.MAX_SAFE_INTEGER);
const text = (length: number) => z.string().max(length).refine(isPrintable);
const hash = z.string().regex(/^[0-9a-f]{64}$/);

/** Members of later releases are left out when a report is read. */
const reportSchema = z.object({
  /** Time of signing, ms since the epoch. It grows from report to report. */
  at: count,
  name: text(64),
  version: text(32),
  /** The newest versions that the node has. Reports of 0.2.0, which peers of 0.3.0 may pass on, lack this field. */
  understands: z.object({ rules: count, application: count }).optional(),
  /** Why this producer does not vote; absent: it does, or is not a producer. */
  notVotingBecause: text(200).optional(),
  /** Height of the newest irreversible block. */
  height: count,
  snapshot: z.object({ height: count, time: count }).optional(),
  disk: z.object({ freeBytes: count, totalBytes: count }).optional(),
  clockAheadMs: z.number().int().optional(),
  /** The application's code that runs, and the packed files that were installed last; absent for a built-in application. */
  application: z.object({ version: count, code: hash, installed: z.array(hash).max(16) }).optional(),
  /** Codes of the problems that the node itself has. */
  problems: z.array(text(40)).max(32),
});
export type NodeReport = AnswerOf<typeof reportSchema>;

export interface KnownReport {
  readonly report: NodeReport;
  /** Time since it came, ms. */
  readonly ageMs: number;
  /** Blocks that the node lacked when it reported; undefined if the report came too late to tell. */
  readonly lag: number | undefined;
}

export interface ReportsHost {
  readonly chainId: string;
  readonly key: Pick<NodeKey, "publicKey" | "sign">;
  /** Time since any moment, ms, which never goes back. */
  readonly now: () => number;
  /** The time that the node goes by, ms since the epoch. */
  readonly time: () => number;
  /** What this node reports at this time. */
  readonly own: () => Omit<NodeReport, "at">;
  /** Height of the newest irreversible block that this node has or knows of. */
  readonly chainHeight: () => number;
  readonly links: () => readonly Pick<PeerInfo, "key" | "init">[];
  readonly isProducer: (key: PeerKey) => boolean;
  readonly send: (to: PeerKey, frame: Uint8Array) => void;
}

interface Held {
  readonly report: NodeReport;
  /** The report as it came, for new neighbours. */
  readonly frame: Uint8Array;
  readonly heardAt: number;
  readonly lag: number | undefined;
}

export function isReport(frame: Uint8Array): boolean {
  return frame[0] === PREFIX;
}

export class NodeReports {
  readonly #host: ReportsHost;
  readonly #held = new Map<PeerKey, Held>();
  /** Peers that sent a wrong report. Nothing more is read of them, so each costs one check. */
  readonly #muted = new Set<PeerKey>();
  /** Neighbours that have got the newest reports. */
  #greeted: ReadonlySet<PeerKey> = new Set();
  #sentAt = Number.NEGATIVE_INFINITY;
  #lastAt = 0;
  /** The newest report of this node. */
  #frame: Uint8Array | undefined;
  /** Height at rest, vote, problems and code in the newest report. */
  #saidState: string | undefined;
  /** Height at the last tick. */
  #height: number | undefined;

  constructor(host: ReportsHost) {
    this.#host = host;
  }

  /**
   * Sends a report when it is time, or when the node's vote, problems or code have changed, or its chain has begun or ceased
   * to grow. To be called every second.
   */
  tick(): void {
    const { now, own, time, chainId, key } = this.#host;
    this.#greet();
    const mine = own();
    // While the chain grows, the height is left out of the comparison. Otherwise a report would go out every second.
    const resting = mine.height === (this.#height ?? mine.height) ? mine.height : "grows";
    this.#height = mine.height;
    const state = JSON.stringify([resting, mine.notVotingBecause, mine.problems, mine.application]);
    if (now() < this.#sentAt + EVERY_MS && state === this.#saidState) return;
    this.#sentAt = now();
    this.#saidState = state;
    // Nobody has believed a report with a time far ahead, so its time need not be exceeded.
    const isBelieved = this.#lastAt <= time() + NEAR_MS;
    this.#lastAt = isBelieved ? Math.max(this.#lastAt + LEAST_MS, time()) : time();
    const content = utf8(JSON.stringify({ ...mine, at: this.#lastAt }));
    const signature = key.sign(signingDigest("nodeReport", chainId, content));
    const signed = signedMessage.encode({ signer: key.publicKey, content, signature, attachment: new Uint8Array(0) });
    const frame = new Uint8Array(1 + signed.length);
    frame[0] = PREFIX;
    frame.set(signed, 1);
    this.#frame = frame;
    this.#spread(frame);
    this.#forgetOld();
  }

  /** Takes a report of a neighbour, or one of a producer that the neighbour passes on. */
  receive(from: PeerKey, frame: Uint8Array): void {
    if (this.#muted.has(from)) return;
    const taken = this.#read(from, frame);
    if (taken === "wrong") {
      if (this.#muted.size >= OTHERS_MAX) this.#muted.clear();
      this.#muted.add(from);
    } else if (taken !== undefined) {
      const { signer, report } = taken;
      const kept = frame.slice();
      this.#held.delete(signer); // so that the order is that of arrival
      const lag = Math.max(0, this.#host.chainHeight() - report.height);
      const isTrue = lag === 0 || this.#host.time() - report.at <= FRESH_MS;
      this.#held.set(signer, { report, frame: kept, heardAt: this.#host.now(), lag: isTrue ? lag : undefined });
      if (this.#host.isProducer(signer)) this.#spread(kept, from, signer);
      else this.#makeRoom();
    }
  }

  /** The newest report of each other node. */
  get all(): ReadonlyMap<PeerKey, KnownReport> {
    const now = this.#host.now();
    return new Map(
      [...this.#held].map(([key, { report, heardAt, lag }]) => [key, { report, ageMs: now - heardAt, lag }]),
    );
  }

  /** Reports that tell of the present. */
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

  /** @returns "wrong" if no honest node sends this; undefined if the report is not news */
  #read(from: PeerKey, frame: Uint8Array): { signer: PeerKey; report: NodeReport } | "wrong" | undefined {
    const { chainId, key, time, isProducer } = this.#host;
    if (frame.length > REPORT_BYTES) return "wrong";
    const signed = signedMessage.decode(frame.subarray(1));
    if (!signed.ok) return "wrong";
    const { signer, content, signature } = signed.value;
    // The neighbour may have another set of producers for a moment.
    if (signer === key.publicKey || (signer !== from && !isProducer(signer))) return undefined;
    const report = parse(content);
    if (report === undefined) return "wrong";
    const known = this.#held.get(signer)?.report.at ?? 0;
    if (report.at < known + LEAST_MS || Math.abs(report.at - time()) > NEAR_MS) return undefined;
    const claim = { key: signer, digest: signingDigest("nodeReport", chainId, content), signature };
    return verifySignature(claim) ? { signer, report } : "wrong";
  }

  /** Neighbours that take reports. */
  #takers(): PeerKey[] {
    return this.#host.links().flatMap(({ key, init }) => (init.features.includes(REPORTS_FEATURE) ? [key] : []));
  }

  #spread(frame: Uint8Array, ...except: readonly PeerKey[]): void {
    for (const key of this.#takers()) if (!except.includes(key)) this.#host.send(key, frame);
  }

  /** Gives new neighbours the newest reports of this node and of the producers, so that they need not wait for the next. */
  #greet(): void {
    const { now, isProducer, send } = this.#host;
    const takers = this.#takers();
    const strangers = takers.filter((key) => !this.#greeted.has(key));
    this.#greeted = new Set(takers);
    if (strangers.length === 0) return;
    const current = [...this.#held].filter(([key, { heardAt }]) => isProducer(key) && now() < heardAt + CURRENT_MS);
    const frames = [...(this.#frame === undefined ? [] : [this.#frame]), ...current.map(([, { frame }]) => frame)];
    for (const key of strangers) for (const frame of frames) send(key, frame);
  }

  #others(): [PeerKey, Held][] {
    return [...this.#held].filter(([key]) => !this.#host.isProducer(key));
  }

  /** Forgets the node that was silent for longest, if there are too many. */
  #makeRoom(): void {
    const others = this.#others();
    if (others.length > OTHERS_MAX) this.#held.delete((others[0] as [PeerKey, Held])[0]);
  }

  #forgetOld(): void {
    const now = this.#host.now();
    for (const [key, { heardAt }] of this.#others()) if (now > heardAt + FORGOTTEN_MS) this.#held.delete(key);
  }
}

function parse(content: Uint8Array): NodeReport | undefined {
  try {
    return reportSchema.safeParse(JSON.parse(fromUtf8(content) ?? "")).data as NodeReport | undefined;
  } catch {
    return undefined;
  }
}
