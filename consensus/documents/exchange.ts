/**
 * Routes document requests to the document's holders, and routes answers back over the same connections. Frames follow
 * the transport's routes but omit its envelope, because a relay without this feature would penalize an unknown payload.
 * A relay stores no file data.
 */
import { EMPTY_BYTES, toHex } from "../../base/bytes.ts";
import type { PeerKey } from "../../base/key.ts";
import { type Random, createSeededRandom } from "../../base/random.ts";
import { RecentMap } from "../../base/recentMap.ts";
import { SIGNATURE_BYTES } from "../../chain/constants.ts";
import type { Transport } from "../../net/transport/types.ts";
import { findPayer } from "../peers/payers.ts";
import type { PeerScore } from "../peers/peerScore.ts";
import type { PeerWorkLimiter } from "../peers/peerWorkLimiter.ts";
import {
  DOCUMENT_HOPS_MAX,
  type DocumentAnswer,
  type DocumentMessage,
  type DocumentQuery,
  type DocumentRequest,
  hashProbeResponse,
  hashDocumentRequest,
  DOCUMENT_MESSAGES,
} from "./messages.ts";
import { sendFeatureMessage } from "../protocol/protocol.ts";
import type { DocumentContext } from "./context.ts";

/**
 * Shortest and longest wait for an answer, ms. The longest is five times what 1 Mbit/s needs for the 4 MiB that a node
 * requests at once. A request counts towards a relay's limits for the shortest.
 */
const ANSWER_TIMEOUT_MS = { least: 10_000, most: 170_000 } as const;
/** Number of ended requests whose late answers are still passed on or timed. */
const LATE_REQUESTS = 256;
/** Response time above which a path or a holder counts as slow, ms. */
export const SLOW_ANSWER_MS = 2_000;
/** Maximum difference between a request's timestamp and the common time, ms. */
const REQUEST_AGE_MAX_MS = 60_000;
/**
 * Limits on open requests per pair of incoming connection and next hop. The limits are per hop because a relay can
 * replay another node's request, and requests for an unresponsive node must not block requests to other hops.
 */
export const OPEN_REQUEST_LIMITS = { perLink: 64, perMember: 16 } as const;
/** Number of document-storing nodes whose network paths and delays are remembered. */
export const TRACKED_HOLDERS_MAX = 1_024;
/** Number of path ids. The id seeds every choice of a hop, so a path that has worked can be reused. */
const PATH_ID_COUNT = 2 ** 30;
/**
 * Fee per byte for reading and hashing a served file chunk, in execution steps. That work runs outside the replica, so
 * it is not metered otherwise.
 */
const READ_BYTE_FEE = 0.15;

export interface ExchangeDependencies {
  readonly transport: Pick<Transport, "findNextHop">;
  readonly peerScore: Pick<PeerScore, "reportFault">;
  readonly workLimiter: Pick<PeerWorkLimiter, "runAndCharge" | "charge" | "findFlow">;
}

/** Answers a request, at once or later. Empty data refuses it. */
export type Reply = (data: Uint8Array, signature?: Uint8Array) => void;

/** An outgoing request, with the callbacks for its answer. */
export interface OutgoingRequest {
  readonly query: Pick<DocumentQuery, "holder" | "organisation" | "id" | "file" | "piece" | "isProbe">;
  /** True to try a random path, which may bypass a relay that drops frames. */
  readonly isDetour: boolean;
  isValid(answer: DocumentAnswer): boolean;
  /**
   * Receives the data, or undefined after a refusal, an invalid answer or a lost link. Never called from within
   * `sendRequest`.
   */
  onAnswer(data: Uint8Array | undefined, answer: DocumentAnswer): void;
}

interface PendingRequest {
  readonly question: OutgoingRequest;
  readonly to: PeerKey;
  readonly path: number;
  readonly askedAt: number;
}

/** Another node's request, which this node serves or has forwarded to `to`. */
interface IncomingRequest {
  readonly from: PeerKey;
  readonly to: PeerKey;
  readonly member: string;
  readonly expiresAt: number;
}

export class DocumentExchange {
  readonly #core: DocumentContext;
  readonly #parts: ExchangeDependencies;
  readonly #serve: (query: DocumentQuery, request: string, reply: Reply) => void;
  readonly #random: Random;
  /** Neighbours that support the feature `documents/1`. */
  readonly #peers = new Set<PeerKey>();
  readonly #asked = new Map<string, PendingRequest>();
  readonly #received = new Map<string, IncomingRequest>();
  readonly #withdrawn = new RecentMap<string, PendingRequest>(LATE_REQUESTS);
  readonly #expired = new RecentMap<string, IncomingRequest>(LATE_REQUESTS);
  /** Time that each holder's last valid piece has taken, ms. */
  readonly #answerMs = new RecentMap<PeerKey, number>(TRACKED_HOLDERS_MAX);
  /**
   * The last working path to each node that stores documents. After a slow answer, the next request tries a random
   * path.
   */
  readonly #paths = new RecentMap<PeerKey, { readonly path: number; readonly isSlow: boolean }>(TRACKED_HOLDERS_MAX);

  /** @param serve gets the requests for this node whose time and signature are valid */
  constructor(
    core: DocumentContext,
    parts: ExchangeDependencies,
    serve: (query: DocumentQuery, request: string, reply: Reply) => void,
  ) {
    this.#core = core;
    this.#parts = parts;
    this.#serve = serve;
    this.#random = createSeededRandom(core.options.seed);
  }

  get sizes(): Readonly<Record<"documentQuestions" | "documentRequests", number>> {
    return { documentQuestions: this.#asked.size, documentRequests: this.#received.size };
  }

  get hasPeers(): boolean {
    return this.#peers.size > 0;
  }

  /** Only a valid piece extends the wait for a holder, so a silent node delays a transfer by the shortest timeout. */
  getTimeoutMs(holder: PeerKey): number {
    const { least, most } = ANSWER_TIMEOUT_MS;
    return Math.min(most, Math.max(least, 2 * (this.#answerMs.get(holder) ?? 0)));
  }

  isNeighbour(peer: PeerKey): boolean {
    return this.#peers.has(peer);
  }

  /** Whether this node is waiting for the answer, in which case its sender is not charged for it. */
  awaitsAnswer(from: PeerKey, { request }: DocumentAnswer): boolean {
    return this.#asked.get(request)?.to === from;
  }

  onPeerUp(peer: PeerKey): void {
    this.#peers.add(peer);
  }

  /**
   * Fails the requests that were sent to the peer. Requests from the peer still count towards the limits, because their
   * answers are under way.
   */
  onPeerDown(peer: PeerKey): void {
    this.#peers.delete(peer);
    if (this.#core.effects.halted !== undefined) return;
    for (const [request, { to }] of [...this.#received, ...this.#asked])
      if (to === peer) this.onAnswer(peer, makeRefusal(request));
  }

  /** Sends a request. @returns the function that withdraws it, which the caller must call if no answer comes */
  sendRequest(question: OutgoingRequest): () => void {
    const { options, ledger, now, getCommonTime } = this.#core;
    const { holder } = question.query;
    const { path: known = 0, isSlow = false } = this.#paths.get(holder) ?? {};
    const path = question.isDetour || isSlow ? this.#random.below(PATH_ID_COUNT) : known;
    if (isSlow) this.#paths.set(holder, { path: known, isSlow: false });
    // The routing table has no routes to followers, so send the request via a producer that may be connected to the
    // target node.
    const [admitter] = path === 0 ? (options.findAdmittingProducers?.(holder) ?? []) : [];
    const via = admitter ?? pickPeer(ledger.head.setsAfter.members, path) ?? holder;
    const nonce = this.#random.below(2 ** 32);
    const query = { ...question.query, asker: options.self, via, path, time: Math.floor(getCommonTime()), nonce };
    const digest = hashDocumentRequest(options.genesis.chainId, query);
    const request = toHex(digest);
    const to = this.#findNextHop(query, undefined, DOCUMENT_HOPS_MAX + 1);
    if (to !== undefined) {
      this.#asked.set(request, { question, to, path, askedAt: now() });
      this.#send(to, { kind: "documentRequest", query, signature: options.sign(digest), ttl: DOCUMENT_HOPS_MAX });
    }
    return () => {
      const asked = this.#asked.get(request);
      if (asked !== undefined && !query.isProbe) this.#withdrawn.set(request, asked);
      this.#asked.delete(request);
    };
  }

  onRequest(from: PeerKey, { query, signature, ttl }: DocumentRequest): void {
    const { options, now, getCommonTime } = this.#core;
    const digest = hashDocumentRequest(options.genesis.chainId, query);
    if (!options.verify({ key: query.asker, digest, signature }))
      return this.#parts.peerScore.reportFault(from, "badSignature", "a request for a document");
    const request = toHex(digest);
    const to = query.holder === options.self ? options.self : this.#findNextHop(query, from, ttl);
    const isRecent = Math.abs(getCommonTime() - query.time) <= REQUEST_AGE_MAX_MS;
    const isNew = query.asker !== options.self && !this.#received.has(request);
    const member = to !== undefined && isRecent && isNew ? this.#findFreeRequestSlot(from, to, query.asker) : undefined;
    if (to === undefined || member === undefined)
      return this.#send(from, { kind: "documentAnswer", ...makeRefusal(request) });
    // A request that waits for the disk never expires, or disk reads could pile up.
    const expiresAt = to === options.self ? Number.POSITIVE_INFINITY : now() + ANSWER_TIMEOUT_MS.least;
    this.#received.set(request, { from, to, member, expiresAt });
    if (to !== options.self) return this.#send(to, { kind: "documentRequest", query, signature, ttl: ttl - 1 });
    this.#serve(query, request, (data, signed = EMPTY_BYTES) => {
      if (!this.#peers.has(from)) return void this.#received.delete(request);
      const { workLimiter } = this.#parts;
      const flow = workLimiter.findFlow(from, "documents");
      workLimiter.charge(flow, READ_BYTE_FEE * data.length);
      workLimiter.runAndCharge(flow, () => this.onAnswer(to, { request, data, signature: signed }));
    });
  }

  onAnswer(from: PeerKey, answer: DocumentAnswer): void {
    const { request, data } = answer;
    const received = this.#received.get(request) ?? this.#expired.get(request);
    if (received?.to === from) {
      this.#received.delete(request);
      this.#expired.delete(request);
      return this.#send(received.from, { ...answer, kind: "documentAnswer" });
    }
    const asked = this.#asked.get(request) ?? this.#withdrawn.get(request);
    if (asked?.to !== from) return;
    this.#withdrawn.delete(request);
    const { question } = asked;
    const { holder, isProbe } = question.query;
    const isValid = data.length > 0 && question.isValid(answer);
    if (isValid && !isProbe) this.#answerMs.set(holder, this.#core.now() - asked.askedAt);
    if (!this.#asked.delete(request)) return;
    if (isValid) this.#recordWorkingRoute(asked);
    // Only the holder is penalized for a wrong answer, because a relay cannot verify it.
    else if (data.length > 0 && from === holder)
      this.#parts.peerScore.reportFault(from, "refusedMessage", "a wrong answer about a document");
    question.onAnswer(isValid ? data : undefined, answer);
  }

  isSignedBy(holder: PeerKey, { request, data, signature }: DocumentAnswer): boolean {
    const { verify, genesis } = this.#core.options;
    if (signature.length !== SIGNATURE_BYTES) return false;
    return verify({ key: holder, digest: hashProbeResponse(genesis.chainId, request, data), signature });
  }

  /**
   * Remembers the path of a valid answer. A slow path replaces only a failed path, so that a relay cannot attract
   * requests and then answer them late.
   */
  #recordWorkingRoute({ question: { query, isDetour }, to, path, askedAt }: PendingRequest): void {
    const isSlow = this.#core.now() > askedAt + SLOW_ANSWER_MS;
    if (isSlow && !isDetour && path !== (this.#paths.get(query.holder)?.path ?? 0)) return;
    this.#paths.set(query.holder, { path: to === query.holder ? 0 : path, isSlow });
  }

  /**
   * Drops expired requests, and checks a new request against OPEN_REQUEST_LIMITS.
   * @returns the member charged for the request; undefined if a limit is reached
   */
  #findFreeRequestSlot(from: PeerKey, to: PeerKey, asker: PeerKey): string | undefined {
    const now = this.#core.now();
    const taken: string[] = [];
    for (const [request, open] of this.#received) {
      if (open.expiresAt <= now) {
        this.#received.delete(request);
        this.#expired.set(request, open);
      } else if (open.from === from && open.to === to) taken.push(open.member);
    }
    const countPlaces = (member: string): number => taken.filter((each) => each === member).length;
    const member = findPayer(this.#core, asker, countPlaces);
    return taken.length < OPEN_REQUEST_LIMITS.perLink && countPlaces(member) < OPEN_REQUEST_LIMITS.perMember
      ? member
      : undefined;
  }

  /**
   * Chooses a request's next hop.
   * @param from the previous hop; undefined on the requesting node, which follows the routing table only for path 0
   */
  #findNextHop(
    { asker, holder, via, path }: DocumentQuery,
    from: PeerKey | undefined,
    ttl: number,
  ): PeerKey | undefined {
    if (ttl <= 1) return undefined;
    const peers = [...this.#peers].filter((peer) => peer !== from && peer !== asker);
    if (peers.includes(holder)) return holder;
    const routed = this.#parts.transport.findNextHop(this.#core.ledger.isVoter(holder) ? holder : via);
    const followsRoute = routed !== undefined && peers.includes(routed) && (from !== undefined || path === 0);
    return followsRoute ? routed : pickPeer(peers, path + ttl);
  }

  #send(to: PeerKey, message: DocumentMessage): void {
    if (this.#peers.has(to))
      sendFeatureMessage<never>(this.#core, to, DOCUMENT_MESSAGES[message.kind], message as never);
  }
}

function makeRefusal(request: string): DocumentAnswer {
  return { request, data: EMPTY_BYTES, signature: EMPTY_BYTES };
}

function pickPeer(keys: readonly PeerKey[], seed: number): PeerKey | undefined {
  return keys[createSeededRandom(seed).below(keys.length)];
}
