/**
 * Fetches the blocks and receipts below a snapshot from neighbours, newest first (docs/design/protocol.md, section 8,
 * "History"). Each page of blocks is verified against the parent hash in the lowest stored block; nothing is executed.
 * The shell (the node's I/O layer) selects the next block to fetch, and stores the pages. The page below is fetched
 * meanwhile, so that download, check and write overlap.
 */
import { Backoff } from "../../../base/backoff.ts";
import { concatBytes } from "../../../base/bytes.ts";
import type { PeerKey } from "../../../base/key.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { err, type Result } from "../../../base/result.ts";
import { toBlockSignatureClaim, splitBlock } from "../../../chain/block/block.ts";
import {
  historyPageMessage,
  type VerifiedHistoryPage,
  verifyHistoryPageInSteps,
  PAGE_MAX_BYTES,
} from "../../../chain/history/historyPage.ts";
import type { Transport } from "../../../net/transport/types.ts";
import { SYNC_MESSAGES } from "../messages.ts";
import { HISTORY_FEATURE, HISTORY_PIECE_BYTES, type HistoryPiece } from "../historyMessages.ts";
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
/** Maximum number of received pages that wait for their check or for the disk. */
const WAITING_PAGES_MAX = 2;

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

/** A received page that the shell does not have yet. */
interface WaitingPage {
  readonly wanted: TrustedRef;
  readonly peer: PeerKey;
  readonly tookMs: number;
  readonly check: Generator<void, Result<VerifiedHistoryPage, string>, undefined>;
  verified?: VerifiedHistoryPage;
}

export class Backfill {
  readonly #core: SyncContext;
  readonly #transport: Transport;
  readonly #peerScore: PeerScore;
  readonly #requests: RequestTable<TrustedRef>;
  readonly #sources = new Map<PeerKey, Source>();
  #turn: PageDownload | undefined;
  /** The pages in the order in which they are stored. Each ends below the one before. */
  #pages: WaitingPage[] = [];
  /** The block below the last received page, until it is requested. It is proven only once that page is. */
  #below: TrustedRef | undefined;
  /** The block that was requested before the shell wanted it. */
  #prefetched: TrustedRef | undefined;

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
        this.#abandonDownload();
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
      this.#abandonDownload();
      return this.#requests.onRefused(key, peer);
    }
    if (!isWhole) return this.#requestChunk(turn, to);
    this.#requests.end(key);
    this.#turn = undefined;
    const check = this.#checkPage(wanted, concatBytes(...turn.pieces));
    this.#pages.push({ wanted, peer, tookMs: this.#core.now() - turn.beganAt, check });
  }

  /**
   * Verifies some blocks, passes a page to the shell, and requests the next one.
   * @param isBusy true while the node catches up, which has priority
   * @returns whether there is more to do at once
   */
  step(isBusy: boolean): boolean {
    const isChecking = this.#checkSomeBlocks();
    const wanted = this.#core.options.history?.findNewestMissingBlock();
    const [first] = this.#pages;
    // The shell may have got the blocks elsewhere.
    if (wanted !== undefined && first !== undefined && first.wanted.id !== wanted.id) this.#dropPages(0);
    else if (wanted !== undefined && first?.verified !== undefined) {
      this.#core.effects.add({ kind: "keepHistory", page: first.verified });
      this.#pages.shift();
      // The shell must receive the page before it can report the next missing block.
      return true;
    }
    this.#requestPage(this.#pages.length === 0 ? wanted : undefined, isBusy);
    return isChecking;
  }

  /** @param wanted the block that the shell waits for, if no received page has it */
  #requestPage(wanted: TrustedRef | undefined, isBusy: boolean): void {
    for (const [key, { subject }] of this.#requests.open) {
      if (subject.id === (wanted ?? this.#prefetched)?.id) return;
      this.#requests.end(key);
      this.#turn = undefined;
    }
    const next = wanted ?? this.#below;
    if (next === undefined || isBusy || this.#sources.size === 0 || this.#pages.length >= WAITING_PAGES_MAX) return;
    [this.#prefetched, this.#below] = [wanted === undefined ? next : undefined, undefined];
    this.#requests.request(String(next.height), next);
  }

  /** @returns whether a page was being checked */
  #checkSomeBlocks(): boolean {
    const page = this.#pages.find(({ verified }) => verified === undefined);
    if (page === undefined) return false;
    const step = page.check.next();
    if (step.done !== true) return true;
    this.#chargeSource(page.peer, page.tookMs, step.value.ok);
    if (step.value.ok) page.verified = step.value.value;
    else this.#refusePage(page, step.value.error);
    return true;
  }

  #refusePage(page: WaitingPage, why: string): void {
    // Report only a minor fault, since the neighbour may be honest: its stored blocks can have wrong signatures, and
    // state.db has no checksums.
    this.#peerScore.reportFault(page.peer, "refusedMessage", `history up to block ${page.wanted.height}: ${why}`);
    const source = this.#sources.get(page.peer);
    if (source !== undefined) source.shunnedUntil = this.#core.now() + INVALID_DATA_PENALTY_MS;
    this.#dropPages(this.#pages.indexOf(page));
  }

  /** Forgets the pages from an index on, and the request that follows from them. */
  #dropPages(index: number): void {
    this.#pages = this.#pages.slice(0, index);
    this.#below = this.#prefetched = undefined;
  }

  #requestChunk({ peer, bytes: offset }: PageDownload, to: number): void {
    this.#transport.sendToNeighbour(peer, "bulk", SYNC_MESSAGES.historyRequest.encode({ to, offset }));
  }

  #abandonDownload(): void {
    const turn = this.#turn;
    this.#turn = undefined;
    if (turn !== undefined) this.#chargeSource(turn.peer, this.#core.now() - turn.beganAt, false);
  }

  #chargeSource(peer: PeerKey, tookMs: number, hasDelivered: boolean): void {
    const source = this.#sources.get(peer);
    if (source !== undefined)
      source.usedMs += hasDelivered ? Math.max(1, tookMs) : WASTED_WEIGHT * Math.max(WASTED_MIN_MS, tookMs);
  }

  *#checkPage(wanted: TrustedRef, bytes: Uint8Array): WaitingPage["check"] {
    const { options } = this.#core;
    const page = historyPageMessage.decode(bytes);
    if (!page.ok) return err(page.error.detail);
    const { entries } = page.value;
    const last = splitBlock(entries.at(-1)?.block ?? new Uint8Array(0));
    if (!last.ok || sha256Hex(last.value.headerBytes) !== wanted.id) return err("it ends with another block");
    if (entries.some(({ receipts }) => receipts === undefined)) return err("it lacks receipts");
    const steps = verifyHistoryPageInSteps(page.value);
    let step = steps.next();
    for (let checked = 1; step.done !== true; step = steps.next(), checked++) {
      const { height, parent, time } = step.value.header;
      if (!options.verify(toBlockSignatureClaim(options.genesis.chainId, step.value)))
        return err(`block ${height} has a wrong signature`);
      // Only a small page is followed at once, so that at most one large one is in memory.
      const mayFollow = checked === 1 && height > 1 && bytes.length <= HISTORY_PIECE_BYTES;
      if (mayFollow && options.history?.wantsBlock({ height: height - 1, time }) === true)
        this.#below = { height: height - 1, id: parent };
      if (checked % CHECK_BATCH_BLOCKS === 0 || this.#core.stepTime.isLong()) yield;
    }
    return step.value;
  }
}
