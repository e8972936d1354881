/**
 * Fetches a snapshot (docs/design/protocol.md, section 8). Asks all neighbours to offer one, and chooses the newest
 * that a quorum has signed. Then fetches the hashes of its parts from one neighbour, and the parts from all neighbours
 * that have the snapshot. Neighbours that time out or send invalid data are asked last. If no neighbour has the
 * snapshot any more, the search restarts, and identical chunks are reused.
 */
import { invariant } from "../../../base/invariant.ts";
import type { PeerKey } from "../../../base/key.ts";
import { matchesSnapshotRoot, matchesPartHash } from "../../../chain/snapshot.ts";
import { HASH_BYTES } from "../../../base/hash.ts";
import {
  UNAVAILABLE_BACKOFF_MS,
  OFFER_WAIT_MS,
  PARTS_IN_FLIGHT_MAX,
  PARTS_PER_PEER,
  PIECE_LOST_MS,
  PIECE_TIMEOUT_MAX_MS,
  PIECE_TIMEOUT_MS,
} from "../constants.ts";
import { PIECE_INDEX, type SnapshotOffer, type SnapshotPiece, type SnapshotRequest } from "../snapshotMessages.ts";
import { DownloadSources } from "./downloadSources.ts";

export interface SnapshotPullHost {
  now(): number;
  listNeighbours(): Iterable<PeerKey>;
  /**
   * Records that a neighbour is asked for an offer. @returns height above which the offer must prove producer changes
   */
  expectOffer(peer: PeerKey): number;
  /** Whether an offered snapshot belongs to the canonical chain, and is more useful than the locally stored blocks. */
  isWorthFetching(offer: SnapshotOffer): boolean;
  /** Whether the canonical chain has been determined, so that offers can be checked against it. */
  isCanonicalChainKnown(): boolean;
  request(peer: PeerKey, request: SnapshotRequest): void;
  reportFault(peer: PeerKey, what: "invalidSnapshot" | "unrequested", detail: string): void;
  /** Prepares the storage for a snapshot's chunks. The host then calls {@link SnapshotPull.onStoreReady}. */
  prepareStore(offer: SnapshotOffer, hashes: Uint8Array): void;
  /** Writes a snapshot chunk to disk. The host then calls {@link SnapshotPull.onPartStored}. */
  storePart(index: number, part: Uint8Array): void;
}

interface PendingRequest {
  readonly peer: PeerKey;
  readonly deadline: number;
}

type PieceKey = Pick<SnapshotRequest, "height" | "piece">;

const PART_MISSING = 0;
const PART_STORED = 1;
const PART_IN_FLIGHT = 2;

type PullState =
  | { readonly kind: "idle" }
  /** Peers are being asked for snapshot offers. The best offer is chosen at the time `until`. */
  | {
      readonly kind: "asking";
      readonly until: number;
      readonly asked: Set<PeerKey>;
      readonly offers: Map<PeerKey, SnapshotOffer>;
    }
  | { readonly kind: "hashes"; asked: PendingRequest | undefined }
  | { readonly kind: "opening"; readonly hashes: Uint8Array }
  | {
      readonly kind: "parts";
      readonly hashes: Uint8Array;
      readonly parts: Uint8Array;
      readonly asked: Map<number, PendingRequest>;
      /** Parts that are being written to the disk. */
      readonly keeping: Set<number>;
      /** Index below which all parts are stored or in flight. */
      next: number;
      held: number;
    }
  | { readonly kind: "done" };

export class SnapshotPull {
  readonly #host: SnapshotPullHost;
  readonly #sources: DownloadSources;
  /**
   * The offer of the snapshot being fetched, or the best offer so far. `#teller` is its first sender, and `#holders`
   * are the peers that have the snapshot.
   */
  #offer: SnapshotOffer | undefined;
  #teller: PeerKey | undefined;
  readonly #holders = new Set<PeerKey>();
  #state: PullState = { kind: "idle" };

  constructor(host: SnapshotPullHost) {
    this.#host = host;
    this.#sources = new DownloadSources(() => host.now(), PIECE_TIMEOUT_MS, PIECE_TIMEOUT_MAX_MS, PIECE_LOST_MS);
  }

  get isIdle(): boolean {
    return this.#state.kind === "idle";
  }
  /** The chosen snapshot, once its part hashes have been received. */
  get chosen(): SnapshotOffer | undefined {
    const { kind } = this.#state;
    return kind === "opening" || kind === "parts" || kind === "done" ? this.#offer : undefined;
  }
  /** The neighbour whose offer was chosen. */
  get offeringPeer(): PeerKey | undefined {
    return this.#teller;
  }
  /** The chosen snapshot, once all its parts are stored. */
  get done(): SnapshotOffer | undefined {
    return this.#state.kind === "done" ? this.#offer : undefined;
  }
  /** Progress of the snapshot download; undefined while there is none. */
  get progress(): { height: number; parts: number; held: number; peers: number } | undefined {
    const state = this.#state;
    if (this.#offer === undefined || state.kind === "idle" || state.kind === "asking") return undefined;
    const { height, parts } = this.#offer.signed.root;
    const held = state.kind === "parts" ? state.held : state.kind === "done" ? parts : 0;
    return { height, parts, held, peers: this.#holders.size };
  }
  /** Number of parts that were requested and are not written yet. */
  get underWay(): number {
    const state = this.#state;
    return state.kind === "parts" ? state.asked.size + state.keeping.size : 0;
  }

  /** Whether there is nothing to do except to wait for neighbours. */
  get isWaiting(): boolean {
    const state = this.#state;
    return state.kind === "hashes" || (state.kind === "parts" && state.keeping.size === 0);
  }

  get deadline(): number {
    const state = this.#state;
    if (state.kind === "asking") return state.until;
    if (state.kind === "hashes") return state.asked?.deadline ?? Number.POSITIVE_INFINITY;
    if (state.kind !== "parts") return Number.POSITIVE_INFINITY;
    return Math.min(...[...state.asked.values()].map(({ deadline }) => deadline));
  }

  /** Stops fetching a snapshot that is not needed any more. */
  abort(): void {
    this.#state = { kind: "idle" };
    this.#offer = undefined;
  }

  /** Searches for another snapshot, because the neighbours that have this one do not send it. */
  abandonSources(): void {
    for (const peer of this.#holders) this.#sources.onTimeout(peer);
    if (this.#teller !== undefined) this.#sources.onTimeout(this.#teller);
    this.begin();
  }

  /** Penalizes the sender of the chosen offer, which has turned out invalid, and searches for another snapshot. */
  rejectOffer(detail: string): void {
    this.#onInvalidResponse(this.#teller as PeerKey, detail);
    this.begin();
  }

  /** Asks all neighbours for offers. */
  begin(): void {
    const asked = new Set<PeerKey>();
    this.#offer = this.#teller = undefined;
    this.#holders.clear();
    this.#sources.resetStatistics();
    this.#state = { kind: "asking", until: this.#host.now() + OFFER_WAIT_MS, asked, offers: new Map() };
    for (const peer of this.#host.listNeighbours()) {
      asked.add(peer);
      this.#sendRequest(peer, 0, PIECE_INDEX.offer);
    }
  }

  tick(): void {
    const now = this.#host.now();
    const state = this.#state;
    if (state.kind === "hashes" && state.asked !== undefined && now >= state.asked.deadline) {
      this.#sources.onTimeout(state.asked.peer);
      state.asked = undefined;
      this.#requestOffersFromOtherPeers();
    } else if (state.kind === "parts") {
      const late = [...state.asked].filter(([, { deadline }]) => now >= deadline);
      for (const [, { peer }] of late) this.#sources.onTimeout(peer);
      // A late part is reassigned only if a faster neighbour exists. An equally slow one would only send a duplicate.
      const hasFaster = [...this.#holders].some((peer) => this.#sources.isFast(peer));
      for (const [index, { peer }] of late) {
        const name = toRequestKey(this.#height, PIECE_INDEX.parts + index);
        const deadline = hasFaster ? undefined : this.#sources.getResponseDeadline(peer, name);
        if (deadline === undefined) this.#requeuePart(state, index);
        else state.asked.set(index, { peer, deadline });
      }
      if (late.length > 0) this.#requestOffersFromOtherPeers();
    }
    this.scheduleRequests();
  }

  onPeerUp(peer: PeerKey): void {
    const state = this.#state;
    if (state.kind === "idle" || state.kind === "done") return;
    if (state.kind === "asking") state.asked.add(peer);
    this.#sendRequest(peer, state.kind === "asking" ? 0 : this.#height, PIECE_INDEX.offer);
  }

  onPeerDown(peer: PeerKey): void {
    this.#sources.onPeerDown(peer);
    this.#markResponded(peer);
    if (this.#state.kind === "asking") this.#state.offers.delete(peer);
    this.#dropSource(peer);
    this.scheduleRequests();
  }

  /** Whether a request to this neighbour for this snapshot offer, hash list or chunk is unanswered. */
  awaitsResponse(peer: PeerKey, { height, piece }: PieceKey): boolean {
    return this.#sources.awaitsResponse(peer, toRequestKey(height, piece));
  }

  /** Handles a verified snapshot offer; undefined if the neighbour has no snapshot. */
  onOffer(peer: PeerKey, request: PieceKey, offer: SnapshotOffer | undefined): void {
    if (!this.#sources.onResponse(peer, toRequestKey(request.height, request.piece)))
      return this.#host.reportFault(peer, "unrequested", "an offer");
    const state = this.#state;
    if (offer !== undefined && state.kind === "asking") state.offers.set(peer, offer);
    else if (offer !== undefined && this.#offer?.signed.root.root === offer.signed.root.root) this.#holders.add(peer);
    this.#markResponded(peer);
    this.scheduleRequests();
  }

  onSnapshotResponse(peer: PeerKey, { height, piece, content }: SnapshotPiece): void {
    if (!this.#sources.onResponse(peer, toRequestKey(height, piece)))
      return this.#host.reportFault(peer, "unrequested", `piece ${piece}`);
    const state = this.#state;
    if (height !== this.#offer?.signed.root.height) return;
    if (content.length === 0) this.#onSnapshotDeleted(peer);
    else if (state.kind === "hashes" && piece === PIECE_INDEX.hashes) this.#onPartHashes(peer, content);
    else if (state.kind === "parts" && piece >= PIECE_INDEX.parts)
      this.#onPart(state, peer, piece - PIECE_INDEX.parts, content);
    this.scheduleRequests();
  }

  /**
   * Starts fetching the snapshot's chunks.
   * @param held one byte per chunk: 1 if it is already on disk
   */
  onStoreReady(held: Uint8Array): void {
    const state = this.#state;
    if (state.kind !== "opening") return;
    const parts = Uint8Array.from({ length: state.hashes.length / HASH_BYTES }, (_, i) =>
      held[i] === PART_STORED ? PART_STORED : PART_MISSING,
    );
    const count = parts.reduce((sum, each) => sum + each, 0);
    this.#state = { ...state, kind: "parts", parts, asked: new Map(), keeping: new Set(), next: 0, held: count };
    this.scheduleRequests();
  }

  onPartStored(index: number): void {
    const state = this.#state;
    if (state.kind !== "parts" || !state.keeping.delete(index)) return;
    state.parts[index] = PART_STORED;
    state.held++;
    this.scheduleRequests();
  }

  scheduleRequests(): void {
    const state = this.#state;
    if (state.kind === "asking" && this.#canChooseOffer(state)) return this.#chooseOffer(state);
    if (state.kind === "hashes" && state.asked === undefined) {
      const peer = this.#sources.pickPeer(this.#holders, () => 0, 1);
      if (peer === undefined) return this.begin();
      state.asked = this.#sendRequest(peer, this.#height, PIECE_INDEX.hashes);
    }
    if (state.kind !== "parts") return;
    if (state.held === state.parts.length) {
      invariant(
        state.parts.every((part) => part === PART_STORED),
        "a snapshot is complete only with all its parts",
      );
      this.#state = { kind: "done" };
      return;
    }
    const busy = new Map<PeerKey, number>();
    for (const { peer } of state.asked.values()) busy.set(peer, (busy.get(peer) ?? 0) + 1);
    while (this.underWay < PARTS_IN_FLIGHT_MAX) {
      while (state.next < state.parts.length && state.parts[state.next] !== PART_MISSING) state.next++;
      if (state.next === state.parts.length) return;
      const peer = this.#sources.pickPeer(this.#holders, (each) => busy.get(each) ?? 0, PARTS_PER_PEER);
      if (peer === undefined) {
        if (this.#holders.size === 0 && this.underWay === 0) this.begin();
        return;
      }
      busy.set(peer, (busy.get(peer) ?? 0) + 1);
      state.parts[state.next] = PART_IN_FLIGHT;
      state.asked.set(state.next, this.#sendRequest(peer, this.#height, PIECE_INDEX.parts + state.next));
    }
  }

  get #height(): number {
    return this.#offer?.signed.root.height ?? 0;
  }

  /**
   * Selects this offer if it is newer than the best one so far. An offer from a penalized peer ranks below all others.
   */
  #updateBestOffer(peer: PeerKey, offer: SnapshotOffer): void {
    const isSame = this.#offer?.signed.root.root === offer.signed.root.root;
    if (isSame) this.#holders.add(peer);
    if (this.#teller !== undefined) {
      const trust = Number(this.#sources.isPenalized(this.#teller)) - Number(this.#sources.isPenalized(peer));
      if ((trust || offer.signed.root.height - this.#height) <= 0) return;
    }
    if (!isSame) this.#holders.clear();
    this.#holders.add(peer);
    this.#offer = offer;
    this.#teller = peer;
  }

  #markResponded(peer: PeerKey): void {
    if (this.#state.kind === "asking") this.#state.asked.delete(peer);
  }

  /**
   * Whether the wait for offers is over: it has timed out, or all neighbours have responded and one offer is usable.
   * Without a usable offer the node keeps waiting, because just after startup it may have only one neighbour.
   */
  #canChooseOffer({ until, asked, offers }: Extract<PullState, { kind: "asking" }>): boolean {
    if (this.#host.now() >= until) return true;
    if (asked.size > 0 || !this.#host.isCanonicalChainKnown()) return false;
    return [...offers].some(([peer, offer]) => !this.#sources.isPenalized(peer) && this.#host.isWorthFetching(offer));
  }

  #chooseOffer({ offers }: Extract<PullState, { kind: "asking" }>): void {
    for (const [peer, offer] of offers) if (this.#host.isWorthFetching(offer)) this.#updateBestOffer(peer, offer);
    this.#state = this.#offer === undefined ? { kind: "idle" } : { kind: "hashes", asked: undefined };
    this.scheduleRequests();
  }

  /** Requests offers from neighbours not known to have the snapshot, since they may have obtained it meanwhile. */
  #requestOffersFromOtherPeers(): void {
    for (const peer of this.#host.listNeighbours())
      if (!this.#holders.has(peer)) this.#sendRequest(peer, this.#height, PIECE_INDEX.offer);
  }

  #onPartHashes(peer: PeerKey, hashes: Uint8Array): void {
    const offer = this.#offer as SnapshotOffer;
    if (!matchesSnapshotRoot(offer.signed.root, hashes))
      return this.#onInvalidResponse(peer, "hashes of another snapshot");
    this.#state = { kind: "opening", hashes: hashes.slice() };
    this.#host.prepareStore(offer, hashes);
  }

  #onPart(state: Extract<PullState, { kind: "parts" }>, peer: PeerKey, index: number, part: Uint8Array): void {
    if (state.parts[index] === PART_STORED || state.keeping.has(index) || index >= state.parts.length) return;
    // Verify the untrusted part against its hash, which the signed snapshot root covers [T3].
    if (!matchesPartHash(state.hashes, index, part))
      return this.#onInvalidResponse(peer, `part ${index} is another one`);
    this.#sources.onDelivered(peer);
    state.asked.delete(index);
    state.parts[index] = PART_IN_FLIGHT;
    state.keeping.add(index);
    this.#host.storePart(index, part);
  }

  #requeuePart(state: Extract<PullState, { kind: "parts" }>, index: number): void {
    state.asked.delete(index);
    state.parts[index] = PART_MISSING;
    state.next = Math.min(state.next, index);
  }

  #sendRequest(peer: PeerKey, height: number, piece: number): PendingRequest {
    const name = toRequestKey(height, piece);
    // Only a request for an offer is repeated while in flight. An offer is small, and a second one may be newer.
    const deadline = piece === PIECE_INDEX.offer ? undefined : this.#sources.getResponseDeadline(peer, name);
    if (deadline !== undefined) return { peer, deadline };
    this.#host.request(peer, { height, piece, above: piece === PIECE_INDEX.offer ? this.#host.expectOffer(peer) : 0 });
    return { peer, deadline: this.#sources.recordRequest(peer, name) };
  }

  /** Drops a neighbour that has deleted the snapshot, with a backoff in case it offers the same snapshot again. */
  #onSnapshotDeleted(peer: PeerKey): void {
    this.#sources.penalize(peer, UNAVAILABLE_BACKOFF_MS);
    this.#dropSource(peer);
  }

  #onInvalidResponse(peer: PeerKey, detail: string): void {
    this.#sources.onInvalidData(peer);
    this.#dropSource(peer);
    this.#host.reportFault(peer, "invalidSnapshot", detail);
  }

  /** Stops fetching the snapshot from this peer, and requeues the peer's pending requests. */
  #dropSource(peer: PeerKey): void {
    this.#holders.delete(peer);
    const state = this.#state;
    if (state.kind === "hashes" && state.asked?.peer === peer) state.asked = undefined;
    if (state.kind !== "parts") return;
    for (const [index, asked] of state.asked) if (asked.peer === peer) this.#requeuePart(state, index);
  }
}

function toRequestKey(height: number, piece: number): string {
  return `${height} ${piece}`;
}
