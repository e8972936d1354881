/**
 * Fetches a snapshot (docs/design/protocol.md, section 8). It asks all neighbours for offers, and chooses the newest one that
 * is proven. Then it fetches the hashes of the parts from one neighbour, and the parts from all that have the snapshot.
 * Neighbours that are late or send false data are asked last. If nobody has the snapshot any more, the search starts
 * again; equal parts of a newer snapshot are not fetched twice.
 */
import { invariant } from "../../../base/invariant.ts";
import type { PeerKey } from "../../../base/key.ts";
import { areHashesOf, isPart } from "../../../chain/snapshot.ts";
import { HASH_BYTES } from "../../../base/hash.ts";
import {
  LACKS_SHUN_MS,
  OFFERS_AWAITED_MS,
  PARTS_IN_FLIGHT_MAX,
  PARTS_PER_PEER,
  PIECE_LOST_MS,
  PIECE_TIMEOUT_MAX_MS,
  PIECE_TIMEOUT_MS,
} from "../constants.ts";
import { PIECE, type SnapshotOffer, type SnapshotPiece, type SnapshotRequest } from "./snapshotMessages.ts";
import { Sources } from "./sources.ts";

export interface SnapshotPullHost {
  now(): number;
  neighbours(): Iterable<PeerKey>;
  /** Notes that a neighbour is asked for an offer. @returns height above which it must prove the changes of the producers */
  expectOffer(peer: PeerKey): number;
  /** Whether an offered snapshot belongs to the right chain, and is more useful than the blocks that are here. */
  isWorth(offer: SnapshotOffer): boolean;
  /** Whether the right chain is known, so that offers can be compared with it. */
  isChainKnown(): boolean;
  request(peer: PeerKey, request: SnapshotRequest): void;
  fault(peer: PeerKey, what: "invalidSnapshot" | "unrequested", detail: string): void;
  /** Prepares for the parts of a snapshot. Answered by {@link SnapshotPull.ready}. */
  join(offer: SnapshotOffer, hashes: Uint8Array): void;
  /** Writes a part to the disk. Answered by {@link SnapshotPull.kept}. */
  keepPart(index: number, part: Uint8Array): void;
}

interface Asked {
  readonly peer: PeerKey;
  readonly deadline: number;
}

type PieceName = Pick<SnapshotRequest, "height" | "piece">;

const MISSING = 0;
const HELD = 1;
const UNDERWAY = 2;

type PullState =
  | { readonly kind: "idle" }
  /** `until`: time at which the best offer is chosen. */
  | {
      readonly kind: "asking";
      readonly until: number;
      readonly asked: Set<PeerKey>;
      readonly offers: Map<PeerKey, SnapshotOffer>;
    }
  | { readonly kind: "hashes"; asked: Asked | undefined }
  | { readonly kind: "opening"; readonly hashes: Uint8Array }
  | {
      readonly kind: "parts";
      readonly hashes: Uint8Array;
      readonly parts: Uint8Array;
      readonly asked: Map<number, Asked>;
      /** Parts that are being written to the disk. */
      readonly keeping: Set<number>;
      /** Index below which all parts are here or on their way. */
      next: number;
      held: number;
    }
  | { readonly kind: "done" };

export class SnapshotPull {
  readonly #host: SnapshotPullHost;
  readonly #sources: Sources;
  /**
   * The snapshot that is being fetched, or the best offer; the neighbour that offered it first; and those that have it.
   */
  #offer: SnapshotOffer | undefined;
  #teller: PeerKey | undefined;
  readonly #holders = new Set<PeerKey>();
  #state: PullState = { kind: "idle" };

  constructor(host: SnapshotPullHost) {
    this.#host = host;
    this.#sources = new Sources(() => host.now(), PIECE_TIMEOUT_MS, PIECE_TIMEOUT_MAX_MS, PIECE_LOST_MS);
  }

  get isIdle(): boolean {
    return this.#state.kind === "idle";
  }
  /** The chosen snapshot, once its hashes are here. */
  get chosen(): SnapshotOffer | undefined {
    const { kind } = this.#state;
    return kind === "opening" || kind === "parts" || kind === "done" ? this.#offer : undefined;
  }
  /** The neighbour whose offer was chosen. */
  get teller(): PeerKey | undefined {
    return this.#teller;
  }
  /** The chosen snapshot, once all its parts are here. */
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

  /** Stops fetching, because the snapshot is useless now. */
  forget(): void {
    this.#state = { kind: "idle" };
    this.#offer = undefined;
  }

  /** Searches for another snapshot, because the neighbours that have this one do not send it. */
  leaveHolders(): void {
    for (const peer of this.#holders) this.#sources.late(peer);
    if (this.#teller !== undefined) this.#sources.late(this.#teller);
    this.begin();
  }

  /** Searches for another snapshot, because the offer of this one was false. */
  refuse(detail: string): void {
    this.#garbage(this.#teller as PeerKey, detail);
    this.begin();
  }

  /** Asks all neighbours for offers. */
  begin(): void {
    const asked = new Set<PeerKey>();
    this.#offer = this.#teller = undefined;
    this.#holders.clear();
    this.#sources.forgive();
    this.#state = { kind: "asking", until: this.#host.now() + OFFERS_AWAITED_MS, asked, offers: new Map() };
    for (const peer of this.#host.neighbours()) {
      asked.add(peer);
      this.#ask(peer, 0, PIECE.offer);
    }
  }

  tick(): void {
    const now = this.#host.now();
    const state = this.#state;
    if (state.kind === "hashes" && state.asked !== undefined && now >= state.asked.deadline) {
      this.#sources.late(state.asked.peer);
      state.asked = undefined;
      this.#askOthers();
    } else if (state.kind === "parts") {
      const late = [...state.asked].filter(([, { deadline }]) => now >= deadline);
      for (const [, { peer }] of late) this.#sources.late(peer);
      // A late part is reassigned only if a faster neighbour exists. An equally slow one would only send a duplicate.
      const hasFaster = [...this.#holders].some((peer) => this.#sources.isFast(peer));
      for (const [index, { peer }] of late) {
        const name = nameOf(this.#height, PIECE.parts + index);
        const deadline = hasFaster ? undefined : this.#sources.awaitedUntil(peer, name);
        if (deadline === undefined) this.#giveBack(state, index);
        else state.asked.set(index, { peer, deadline });
      }
      if (late.length > 0) this.#askOthers();
    }
    this.proceed();
  }

  peerUp(peer: PeerKey): void {
    const state = this.#state;
    if (state.kind === "idle" || state.kind === "done") return;
    if (state.kind === "asking") state.asked.add(peer);
    this.#ask(peer, state.kind === "asking" ? 0 : this.#height, PIECE.offer);
  }

  peerDown(peer: PeerKey): void {
    this.#sources.peerDown(peer);
    this.#heardOf(peer);
    if (this.#state.kind === "asking") this.#state.offers.delete(peer);
    this.#lacks(peer);
    this.proceed();
  }

  /** Whether this neighbour has not answered a request for this piece. */
  owes(peer: PeerKey, { height, piece }: PieceName): boolean {
    return this.#sources.owes(peer, nameOf(height, piece));
  }

  /** Handles a verified snapshot offer; undefined if the neighbour has no snapshot. */
  offered(peer: PeerKey, request: PieceName, offer: SnapshotOffer | undefined): void {
    if (!this.#sources.answered(peer, nameOf(request.height, request.piece)))
      return this.#host.fault(peer, "unrequested", "an offer");
    const state = this.#state;
    if (offer !== undefined && state.kind === "asking") state.offers.set(peer, offer);
    else if (offer !== undefined && this.#offer?.signed.root.root === offer.signed.root.root) this.#holders.add(peer);
    this.#heardOf(peer);
    this.proceed();
  }

  received(peer: PeerKey, { height, piece, content }: SnapshotPiece): void {
    if (!this.#sources.answered(peer, nameOf(height, piece)))
      return this.#host.fault(peer, "unrequested", `piece ${piece}`);
    const state = this.#state;
    if (height !== this.#offer?.signed.root.height) return;
    if (content.length === 0) this.#hasDeleted(peer);
    else if (state.kind === "hashes" && piece === PIECE.hashes) this.#takeHashes(peer, content);
    else if (state.kind === "parts" && piece >= PIECE.parts) this.#takePart(state, peer, piece - PIECE.parts, content);
    this.proceed();
  }

  /** Starts to fetch parts. @param held 1 for each part that is on the disk already */
  ready(held: Uint8Array): void {
    const state = this.#state;
    if (state.kind !== "opening") return;
    const parts = Uint8Array.from({ length: state.hashes.length / HASH_BYTES }, (_, i) =>
      held[i] === HELD ? HELD : MISSING,
    );
    const count = parts.reduce((sum, each) => sum + each, 0);
    this.#state = { ...state, kind: "parts", parts, asked: new Map(), keeping: new Set(), next: 0, held: count };
    this.proceed();
  }

  kept(index: number): void {
    const state = this.#state;
    if (state.kind !== "parts" || !state.keeping.delete(index)) return;
    state.parts[index] = HELD;
    state.held++;
    this.proceed();
  }

  proceed(): void {
    const state = this.#state;
    if (state.kind === "asking" && this.#isHeard(state)) return this.#choose(state);
    if (state.kind === "hashes" && state.asked === undefined) {
      const peer = this.#sources.pick(this.#holders, () => 0, 1);
      if (peer === undefined) return this.begin();
      state.asked = this.#ask(peer, this.#height, PIECE.hashes);
    }
    if (state.kind !== "parts") return;
    if (state.held === state.parts.length) {
      invariant(
        state.parts.every((part) => part === HELD),
        "a snapshot is complete only with all its parts",
      );
      this.#state = { kind: "done" };
      return;
    }
    const busy = new Map<PeerKey, number>();
    for (const { peer } of state.asked.values()) busy.set(peer, (busy.get(peer) ?? 0) + 1);
    while (this.underWay < PARTS_IN_FLIGHT_MAX) {
      while (state.next < state.parts.length && state.parts[state.next] !== MISSING) state.next++;
      if (state.next === state.parts.length) return;
      const peer = this.#sources.pick(this.#holders, (each) => busy.get(each) ?? 0, PARTS_PER_PEER);
      if (peer === undefined) {
        if (this.#holders.size === 0 && this.underWay === 0) this.begin();
        return;
      }
      busy.set(peer, (busy.get(peer) ?? 0) + 1);
      state.parts[state.next] = UNDERWAY;
      state.asked.set(state.next, this.#ask(peer, this.#height, PIECE.parts + state.next));
    }
  }

  get #height(): number {
    return this.#offer?.signed.root.height ?? 0;
  }

  /**
   * Keeps the newer one of two offers. Offers of a neighbour that was late or sent false data count only if there are
   * no others.
   */
  #weigh(peer: PeerKey, offer: SnapshotOffer): void {
    const isSame = this.#offer?.signed.root.root === offer.signed.root.root;
    if (isSame) this.#holders.add(peer);
    if (this.#teller !== undefined) {
      const trust = Number(this.#sources.isShunned(this.#teller)) - Number(this.#sources.isShunned(peer));
      if ((trust || offer.signed.root.height - this.#height) <= 0) return;
    }
    if (!isSame) this.#holders.clear();
    this.#holders.add(peer);
    this.#offer = offer;
    this.#teller = peer;
  }

  #heardOf(peer: PeerKey): void {
    if (this.#state.kind === "asking") this.#state.asked.delete(peer);
  }

  /**
   * Whether an offer can be chosen now, because all neighbours have answered. Without a good offer the node waits
   * longer: right after a start it may have only one neighbour.
   */
  #isHeard({ until, asked, offers }: Extract<PullState, { kind: "asking" }>): boolean {
    if (this.#host.now() >= until) return true;
    if (asked.size > 0 || !this.#host.isChainKnown()) return false;
    return [...offers].some(([peer, offer]) => !this.#sources.isShunned(peer) && this.#host.isWorth(offer));
  }

  #choose({ offers }: Extract<PullState, { kind: "asking" }>): void {
    for (const [peer, offer] of offers) if (this.#host.isWorth(offer)) this.#weigh(peer, offer);
    this.#state = this.#offer === undefined ? { kind: "idle" } : { kind: "hashes", asked: undefined };
    this.proceed();
  }

  /** Asks the other neighbours, because they may have the snapshot by now. */
  #askOthers(): void {
    for (const peer of this.#host.neighbours())
      if (!this.#holders.has(peer)) this.#ask(peer, this.#height, PIECE.offer);
  }

  #takeHashes(peer: PeerKey, hashes: Uint8Array): void {
    const offer = this.#offer as SnapshotOffer;
    if (!areHashesOf(offer.signed.root, hashes)) return this.#garbage(peer, "hashes of another snapshot");
    this.#state = { kind: "opening", hashes: hashes.slice() };
    this.#host.join(offer, hashes);
  }

  #takePart(state: Extract<PullState, { kind: "parts" }>, peer: PeerKey, index: number, part: Uint8Array): void {
    if (state.parts[index] === HELD || state.keeping.has(index) || index >= state.parts.length) return;
    // Neighbours may send anything. The hashes below the signed root prove the part [T3].
    if (!isPart(state.hashes, index, part)) return this.#garbage(peer, `part ${index} is another one`);
    this.#sources.delivered(peer);
    state.asked.delete(index);
    state.parts[index] = UNDERWAY;
    state.keeping.add(index);
    this.#host.keepPart(index, part);
  }

  #giveBack(state: Extract<PullState, { kind: "parts" }>, index: number): void {
    state.asked.delete(index);
    state.parts[index] = MISSING;
    state.next = Math.min(state.next, index);
  }

  #ask(peer: PeerKey, height: number, piece: number): Asked {
    const name = nameOf(height, piece);
    // Only a request for an offer is repeated while in flight. An offer is small, and a second one may be newer.
    const deadline = piece === PIECE.offer ? undefined : this.#sources.awaitedUntil(peer, name);
    if (deadline !== undefined) return { peer, deadline };
    this.#host.request(peer, { height, piece, above: piece === PIECE.offer ? this.#host.expectOffer(peer) : 0 });
    return { peer, deadline: this.#sources.asked(peer, name) };
  }

  /**
   * Notes that a neighbour has deleted the snapshot. It may offer a newer one, or the same one again, for which this
   * node then waits.
   */
  #hasDeleted(peer: PeerKey): void {
    this.#sources.shun(peer, LACKS_SHUN_MS);
    this.#lacks(peer);
  }

  #garbage(peer: PeerKey, detail: string): void {
    this.#sources.garbage(peer);
    this.#lacks(peer);
    this.#host.fault(peer, "invalidSnapshot", detail);
  }

  /** Notes that this neighbour sends no more parts of the snapshot. */
  #lacks(peer: PeerKey): void {
    this.#holders.delete(peer);
    const state = this.#state;
    if (state.kind === "hashes" && state.asked?.peer === peer) state.asked = undefined;
    if (state.kind !== "parts") return;
    for (const [index, asked] of state.asked) if (asked.peer === peer) this.#giveBack(state, index);
  }
}

function nameOf(height: number, piece: number): string {
  return `${height} ${piece}`;
}
