/**
 * Fetches the blocks and receipts below a snapshot from neighbours, newest first (docs/design/protocol.md, section 8,
 * "History"). Each page of blocks is verified against the parent hash in the lowest stored block; nothing is executed.
 * The shell (the node's I/O layer) selects the next block to fetch, and stores the pages.
 */
import { Backoff } from "../../../base/backoff.ts";
import { concatBytes } from "../../../base/bytes.ts";
import type { PeerKey } from "../../../base/key.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { toBlockSignatureClaim, splitBlock } from "../../../chain/block/block.ts";
import { historyPageMessage, verifyHistoryPageInSteps, PAGE_MAX_BYTES } from "../../../chain/history/historyPage.ts";
import type { Transport } from "../../../net/transport/types.ts";
import { SYNC_MESSAGES } from "../messages.ts";
import { HISTORY_FEATURE, type HistoryPiece } from "../historyMessages.ts";
import { INVALID_DATA_PENALTY_MS, UNAVAILABLE_BACKOFF_MS } from "../constants.ts";
import { RequestTable } from "../requestTable.ts";
import type { TrustedRef, SyncContext } from "../context.ts";
import type { PeerScore } from "../../peers/peerScore.ts";

/**
 * Initial and maximum timeout for a page of history, ms. It doubles for a neighbour whenever that neighbour is late.
 */
const PAGE_TIMEOUT_MS = { first: 3_000, max: 3_600_000 } as const;
/**
 * A request that delivers no page counts against the neighbour as this many times its duration, taken as at least
 * WASTED_MIN_MS.
 */
const WASTED_WEIGHT = 16;
const WASTED_MIN_MS = 50;
/** Blocks that are checked in one step, which takes about 3 ms. */
const CHECK_BATCH_BLOCKS = 32;

interface Source {
  /**
   * Total time spent on requests to this neighbour, ms. The neighbour with the least is asked next, so a slow or
   * Byzantine one takes no more time than an honest one.
   */
  usedMs: number;
  readonly timeout: Backoff;
  /** Time until which the neighbour is not asked, because it sent an invalid page, ms. */
  shunnedUntil?: number;
}

/** The download of one page of history from a neighbour. */
interface PageDownload {
  readonly peer: PeerKey;
  readonly beganAt: number;
  readonly pieces: Uint8Array[];
  bytes: number;
}

export class Backfill {
  readonly #core: SyncContext;
  readonly #transport: Transport;
  readonly #peerScore: PeerScore;
  readonly #requests: RequestTable<TrustedRef>;
  readonly #sources = new Map<PeerKey, Source>();
  #turn: PageDownload | undefined;
  #check: Generator<void, void, undefined> | undefined;

  constructor(core: SyncContext, peerScore: PeerScore, transport: Transport) {
    this.#core = core;
    this.#transport = transport;
    this.#peerScore = peerScore;
    this.#requests = new RequestTable({
      now: core.now,
      listPeers: () =>
        [...this.#sources]
          .filter(([, { shunnedUntil = 0 }]) => core.now() >= shunnedUntil)
          .sort(([, a], [, b]) => a.usedMs - b.usedMs)
          .map(([peer]) => peer),
      send: (peer, { height }) => {
        this.#turn = { peer, beganAt: core.now(), pieces: [], bytes: 0 };
        this.#requestChunk(this.#turn, height);
      },
      timeoutMs: (peer) => (this.#sources.get(peer) as Source).timeout.delayMs,
      pauseMs: UNAVAILABLE_BACKOFF_MS,
      onTimeout: (peer) => {
        this.#sources.get(peer)?.timeout.getDelayAndDouble();
        this.#endDownload(false);
      },
    });
  }

  get deadline(): number {
    return this.#requests.deadline;
  }
  /** Bytes of the page that is arriving. */
  get bytes(): number {
    return this.#turn?.bytes ?? 0;
  }

  tick(): void {
    this.#requests.tick();
  }

  /** Adds a neighbour as a source. It ranks last, so that reconnecting gains it no priority. */
  onPeerUp(peer: PeerKey, _scope: unknown, _outbound: boolean, features: readonly string[]): void {
    if (!features.includes(HISTORY_FEATURE)) return;
    const usedMs = Math.max(0, ...Array.from(this.#sources.values(), (source) => source.usedMs));
    const headStartMs = this.#core.ledger.isVoter(peer) ? WASTED_MIN_MS : PAGE_TIMEOUT_MS.first;
    const timeout = new Backoff(PAGE_TIMEOUT_MS.first, PAGE_TIMEOUT_MS.max);
    this.#sources.set(peer, { usedMs: usedMs + headStartMs, timeout });
    for (const [key, { isPaused }] of this.#requests.open) if (isPaused) this.#requests.end(key);
  }

  onPeerDown(peer: PeerKey): void {
    this.#sources.delete(peer);
    this.#requests.onPeerDown(peer);
    if (this.#turn?.peer === peer) this.#turn = undefined;
    this.#requests.failOverPeer(peer);
  }

  wasRequested(peer: PeerKey, { to }: HistoryPiece): boolean {
    return this.#requests.wasRequested(String(to), peer);
  }

  awaitsChunk(peer: PeerKey, { to, offset }: HistoryPiece): boolean {
    return this.#requests.awaitsResponse(String(to), peer) && this.#turn?.bytes === offset;
  }

  onChunk(peer: PeerKey, piece: HistoryPiece): void {
    const { to, pageBytes, content } = piece;
    const [turn, key] = [this.#turn, String(to)];
    const wanted = this.#requests.open.get(key)?.subject;
    if (turn === undefined || wanted === undefined || !this.awaitsChunk(peer, piece)) return;
    turn.bytes += content.length;
    turn.pieces.push(content);
    const isWhole = turn.bytes === pageBytes;
    const isUseful = isWhole ? pageBytes > 0 : content.length >= this.#core.syncLimits.rangeBytes;
    if (!isUseful || turn.bytes > pageBytes || pageBytes > PAGE_MAX_BYTES) {
      this.#endDownload(false);
      return this.#requests.onRefused(key, peer);
    }
    if (!isWhole) return this.#requestChunk(turn, to);
    this.#requests.end(key);
    this.#check = this.#checkPage(peer, wanted, concatBytes(...turn.pieces.splice(0)));
  }

  /**
   * Requests the next page, or verifies some of its blocks.
   * @param isBusy true while the node catches up, which has priority
   * @returns whether there is more to do at once
   */
  step(isBusy: boolean): boolean {
    if (this.#check?.next().done === false) return true;
    const wasChecking = this.#check !== undefined;
    this.#check = undefined;
    // Return first: the storage must receive the verified page before it can report the next missing block.
    if (wasChecking) return true;
    const wanted = this.#core.options.history?.findNewestMissingBlock();
    for (const [key, { subject }] of this.#requests.open) {
      if (subject.height === wanted?.height) return false;
      this.#requests.end(key);
      this.#turn = undefined;
    }
    if (wanted !== undefined && !isBusy && this.#sources.size > 0)
      this.#requests.request(String(wanted.height), wanted);
    return false;
  }

  #requestChunk({ peer, bytes: offset }: PageDownload, to: number): void {
    this.#transport.sendToNeighbour(peer, "bulk", SYNC_MESSAGES.historyRequest.encode({ to, offset }));
  }

  #endDownload(hasDelivered: boolean): void {
    const turn = this.#turn;
    this.#turn = undefined;
    const source = turn && this.#sources.get(turn.peer);
    if (turn === undefined || source === undefined) return;
    const tookMs = this.#core.now() - turn.beganAt;
    source.usedMs += hasDelivered ? Math.max(1, tookMs) : WASTED_WEIGHT * Math.max(WASTED_MIN_MS, tookMs);
  }

  *#checkPage(peer: PeerKey, wanted: TrustedRef, bytes: Uint8Array): Generator<void, void, undefined> {
    const { options, effects } = this.#core;
    const refuse = (why: string): void => {
      // Report only a minor fault, since the neighbour may be honest: its stored blocks can have wrong signatures, and
      // state.db has no checksums.
      this.#peerScore.reportFault(peer, "refusedMessage", `history up to block ${wanted.height}: ${why}`);
      const source = this.#sources.get(peer);
      if (source !== undefined) source.shunnedUntil = this.#core.now() + INVALID_DATA_PENALTY_MS;
      this.#endDownload(false);
    };
    const page = historyPageMessage.decode(bytes);
    if (!page.ok) return refuse(page.error.detail);
    const { entries } = page.value;
    const last = splitBlock(entries.at(-1)?.block ?? new Uint8Array(0));
    if (!last.ok || sha256Hex(last.value.headerBytes) !== wanted.id) return refuse("it ends with another block");
    if (entries.some(({ receipts }) => receipts === undefined)) return refuse("it lacks receipts");
    const steps = verifyHistoryPageInSteps(page.value);
    let step = steps.next();
    for (let checked = 1; step.done !== true; step = steps.next(), checked++) {
      if (!options.verify(toBlockSignatureClaim(options.genesis.chainId, step.value)))
        return refuse(`block ${step.value.header.height} has a wrong signature`);
      if (checked % CHECK_BATCH_BLOCKS === 0 || this.#core.stepTime.isLong()) yield;
    }
    if (!step.value.ok) return refuse(step.value.error);
    this.#endDownload(true);
    effects.add({ kind: "keepHistory", page: step.value.value });
  }
}
