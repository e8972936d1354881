/**
 * Joins a chain from a snapshot (docs/design/protocol.md, section 8) when that is faster than replay. First fetches the
 * blocks that the snapshot needs, because neighbours may prune them soon, and then the snapshot's parts. The shell (the
 * node's I/O layer) stores both, replaces the databases, and starts a new replica on them.
 */
import { BoundedMap } from "../../../base/boundedMap.ts";
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import type { Block } from "../../../chain/block/block.ts";
import { type Header, isRankGreater } from "../../../chain/block/header.ts";
import { SYNC_MESSAGES } from "../messages.ts";
import { signedRootMessage } from "../../snapshotProof.ts";
import {
  ANCHOR_TIMEOUT_MS,
  BLOCKS_UNAVAILABLE_MS,
  SNAPSHOT_SYNC_RETRY_MS,
  SNAPSHOT_SYNC_LAG_BLOCKS,
  SNAPSHOT_SYNC_MIN_GAIN_MS,
  SNAPSHOT_SYNC_STALL_MS,
  SNAPSHOT_SYNC_MARGIN_MS,
  OFFER_WAIT_MS,
  SKIP_PER_PART_MIN_MS,
  PIECE_LOST_MS,
  PIECE_TIMEOUT_MS,
} from "../constants.ts";
import type { RangeProof, RangeResponse } from "../blockRange.ts";
import type { RangeAnchor } from "../../certificate.ts";
import { RangePull, type RangePullHost } from "../bulk/rangePull.ts";
import type { OfferBase, SnapshotOffer, SnapshotPiece } from "../snapshotMessages.ts";
import { SnapshotPull } from "../bulk/snapshotPull.ts";
import type { Transport } from "../../../net/transport/types.ts";
import type { PeerKey } from "../../../base/key.ts";
import type { BlockSync } from "../stream/blockSync.ts";
import type { PeerScore } from "../../peers/peerScore.ts";
import { areOutOfOrder, haveProducersForgotten, type ReportedRestarts } from "../../peers/twoHistories.ts";
import type { SyncTargetSelector } from "./syncTarget.ts";
import { toStoredBlock } from "../../../chain/storedRecords.ts";
import { hasInvalidSignature } from "../../../chain/blockValidity.ts";
import type { HeightAndTime } from "../../../chain/history/retention.ts";
import { estimateBackfillMs, PART_COST_MS, ReplaySpeedMeter } from "./catchUpCosts.ts";
import { findPeerDedupExtensionMs } from "../chainComparison.ts";
import type { SnapshotProgress, SyncContext } from "../context.ts";

/** Maximum number of remembered invalid snapshots. Each has cost this node a whole download. */
const INVALID_ROOTS_MAX = 16;
/** Maximum number of consecutive snapshot downloads that get no further than an earlier one. */
const FUTILE_FETCHES_MAX = 2;

export class SnapshotSync {
  readonly #core: SyncContext;
  readonly #selector: SyncTargetSelector;
  readonly #listReports: () => ReportedRestarts;
  readonly #snapshot: SnapshotPull;
  readonly #rangePull: RangePull;
  /** The phase `snapshot` occurs twice: to choose an offer, and, after `blocks`, to download its parts. */
  #phase: "idle" | "snapshot" | "blocks" | "installing" = "idle";
  #triedAt = Number.NEGATIVE_INFINITY;
  /** Height above which neighbours report having no blocks, and the time of the first such report, ms. */
  #blocksUnavailable = { height: -1, since: 0 };
  /** Whether a snapshot is accepted regardless of its cost, because no peer has the next blocks any more. */
  #acceptsAnySnapshot = false;
  /**
   * Whether a snapshot's cost is not compared with replay, because this node has no blocks and no neighbour has block
   * 1.
   */
  #cannotReplay = false;
  /** Minimum time that an offered snapshot must save compared with replay, ms. */
  #minGainMs = 0;
  readonly #replaySpeed = new ReplaySpeedMeter();
  /** Time of the snapshot sync's last progress, ms. */
  #lastProgressAt = 0;
  /** The most snapshot parts that any attempt has stored, and the number of attempts since. */
  #bestAttempt = { held: 0, fetchesSince: 0 };
  /** One byte for each snapshot part: 1 if the disk has it from an earlier attempt. */
  #storedParts: Uint8Array = EMPTY_BYTES;
  /**
   * Roots of snapshots found invalid, which are not fetched again. A signature check would not exclude them, since
   * their signers may still be the newest known producers.
   */
  readonly #invalidRoots = new BoundedMap<string, true>(INVALID_ROOTS_MAX);
  /** True while fetched blocks are being written to disk. Further blocks wait in the range pull. */
  #isWritingBlocks = false;

  constructor(
    core: SyncContext,
    peerScore: PeerScore,
    transport: Transport,
    sync: BlockSync,
    selector: SyncTargetSelector,
    listReports: () => ReportedRestarts,
  ) {
    this.#listReports = listReports;
    this.#core = core;
    this.#selector = selector;
    const { now, effects } = core;
    this.#snapshot = new SnapshotPull({
      now,
      listNeighbours: () => sync.getConnections().keys(),
      expectOffer: (peer) => selector.expectSnapshotOffer(peer),
      isWorthFetching: (offer) => this.#isWorthFetching(offer),
      isCanonicalChainKnown: () => selector.anchor !== undefined,
      request: (peer, request) =>
        transport.sendToNeighbour(peer, "bulk", SYNC_MESSAGES.snapshotRequest.encode(request)),
      reportFault: (peer, what, detail) => peerScore.reportFault(peer, what, detail),
      prepareStore: ({ signed }, hashes) => {
        const { height, parts } = signed.root;
        effects.log("info", "sync", "goes on from a snapshot that others have", { height, parts });
        effects.add({ kind: "join", proof: signedRootMessage.encode(signed), hashes });
      },
      storePart: (index, part) => effects.add({ kind: "keepPart", index, part }),
    });
    this.#rangePull = new RangePull({
      ...createRangePullHost(core, peerScore, transport, sync),
      getNewestCertifiedBlock: () => this.#anchor,
    });
  }

  get isActive(): boolean {
    return this.#phase !== "idle";
  }
  /**
   * Whether the snapshot is replacing this node's databases, which can take minutes. No block may be accepted
   * meanwhile, because an acknowledged block would be lost [T4].
   */
  get isInstalling(): boolean {
    return this.#phase === "installing";
  }
  /**
   * True if the operator wants this node to replay all blocks. False for a producer, which accepts a snapshot as a last
   * resort because the chain may need its votes.
   */
  get mustReplay(): boolean {
    const { options, ledger } = this.#core;
    return options.snapshots?.everyMs === Number.POSITIVE_INFINITY && !ledger.isProducer(options.self);
  }
  /**
   * True if neighbours have sent nothing for longer than a slow link needs, or keep forcing the download to restart.
   */
  get isStuck(): boolean {
    if (this.#bestAttempt.fetchesSince > FUTILE_FETCHES_MAX) return this.#isWaiting;
    // The list of part hashes is small, so it gets a shorter timeout than ranges and parts.
    const waitMs = this.#snapshot.chosen === undefined ? PIECE_TIMEOUT_MS : PIECE_LOST_MS;
    return this.#isWaiting && this.#core.now() >= this.#lastProgressAt + waitMs;
  }
  get deadline(): number {
    return Math.min(
      this.#snapshot.deadline,
      this.#rangePull.deadline,
      this.#isWaiting ? this.#lastProgressAt + this.#stallTimeoutMs : Number.POSITIVE_INFINITY,
    );
  }
  /** Number of snapshot parts that are requested or waiting to be written. */
  get parts(): number {
    return this.#snapshot.underWay;
  }
  get progress(): SnapshotProgress | undefined {
    return this.#snapshot.progress;
  }

  /**
   * Requests snapshot offers if a snapshot may reach this height faster than replay, unless an attempt has just failed.
   * @param isDenied a neighbour reports that it lacks the next blocks, and no other has sent them
   * @param isStarved no neighbour is left to request them from
   */
  startIfFasterThanReplay(height: number, isDenied: boolean, isStarved = false): void {
    const { snapshots } = this.#core.options;
    if (this.isActive || snapshots === undefined || this.mustReplay || this.#selector.isProving) return;
    const [now, own] = [this.#core.now(), this.#core.ledger.committed.height];
    if (isDenied && this.#blocksUnavailable.height !== own) this.#blocksUnavailable = { height: own, since: now };
    this.#acceptsAnySnapshot = isDenied && now >= this.#blocksUnavailable.since + BLOCKS_UNAVAILABLE_MS;
    const cannotReplay =
      own === 0 &&
      isDenied &&
      isStarved &&
      now >= this.#blocksUnavailable.since + OFFER_WAIT_MS &&
      snapshots.kept !== undefined;
    // Replay has become impossible, so snapshots that were just refused as too expensive are requested again at once.
    if (cannotReplay && !this.#cannotReplay) this.#triedAt = Number.NEGATIVE_INFINITY;
    this.#cannotReplay = cannotReplay;
    if (this.#acceptsAnySnapshot || cannotReplay || height - own >= (snapshots.joinBlocks ?? SNAPSHOT_SYNC_LAG_BLOCKS))
      this.#requestOffers(-SNAPSHOT_SYNC_MARGIN_MS);
    else if (this.#canSnapshotSaveTime(height)) this.#requestOffers(SNAPSHOT_SYNC_MIN_GAIN_MS);
  }

  /** Measures a replay towards this height, and asks for offers if it turns out slow. */
  onReplayProgress(height: number): void {
    const { ledger, now } = this.#core;
    this.#replaySpeed.sample(now(), ledger.head.height, !ledger.isCommittedExecuted);
    if (this.isActive || !this.#canSnapshotSaveTime(height)) return;
    this.#acceptsAnySnapshot = this.#cannotReplay = false;
    this.#requestOffers(SNAPSHOT_SYNC_MIN_GAIN_MS);
  }

  #canSnapshotSaveTime(height: number): boolean {
    const { options, getCommonTime } = this.#core;
    return (
      options.snapshots?.kept !== undefined &&
      this.#estimateTimeSavedMs({ height, time: getCommonTime() }, 0) >= SNAPSHOT_SYNC_MIN_GAIN_MS
    );
  }

  /** Estimates the time that a snapshot saves against replay. */
  #estimateTimeSavedMs(snapshot: HeightAndTime, parts: number): number {
    const { options, ledger } = this.#core;
    const kept = options.snapshots?.kept;
    if (kept === undefined) return 0;
    const replayMs = (snapshot.height - ledger.committed.height) * this.#replaySpeed.blockMs;
    return replayMs - parts * PART_COST_MS - estimateBackfillMs(kept, snapshot, options.genesis.time);
  }

  #requestOffers(leastGainMs: number): void {
    const now = this.#core.now();
    if (now < this.#triedAt + SNAPSHOT_SYNC_RETRY_MS) return;
    this.#triedAt = now;
    this.#minGainMs = leastGainMs;
    this.#phase = "snapshot";
    this.#lastProgressAt = now;
    this.#bestAttempt = { held: 0, fetchesSince: 0 };
    this.#snapshot.begin();
  }

  tick(): void {
    if (this.#phase === "snapshot") this.#snapshot.tick();
    if (this.#phase === "blocks") this.#rangePull.tick();
    if (!this.#isWaiting || this.#core.now() < this.#lastProgressAt + this.#stallTimeoutMs) return;
    // No peer has proven the snapshot's block against the chosen chain, so that chain is abandoned.
    if (this.#isSought) this.#selector.abandon();
    this.#tryAnotherSnapshot(() => this.#snapshot.abandonSources());
  }

  onPeerUp(peer: PeerKey): void {
    this.#snapshot.onPeerUp(peer);
  }

  onPeerDown(peer: PeerKey): void {
    this.#snapshot.onPeerDown(peer);
    this.#rangePull.onPeerDown(peer);
  }

  awaitsResponse(peer: PeerKey, request: Pick<SnapshotPiece, "height" | "piece">): boolean {
    return this.#snapshot.awaitsResponse(peer, request);
  }
  awaitsRange(peer: PeerKey, { from, anchorHeight }: Pick<RangeProof, "from" | "anchorHeight">): boolean {
    return this.#rangePull.awaitsRange(peer, from, anchorHeight);
  }

  findOfferProofBase(peer: PeerKey): OfferBase | undefined {
    return this.#selector.proofs.findOfferProofBase(peer);
  }

  /** @param offer undefined: the neighbour has none */
  onOffer(from: PeerKey, request: Pick<SnapshotPiece, "height" | "piece">, offer: SnapshotOffer | undefined): void {
    this.#snapshot.onOffer(from, request, offer);
  }
  onSnapshotResponse(from: PeerKey, piece: SnapshotPiece): void {
    this.#snapshot.onSnapshotResponse(from, piece);
  }
  onRangeResponse(from: PeerKey, range: RangeResponse): void {
    this.#rangePull.onResponse(from, range);
  }

  /** @param held one byte per part: 1 if an earlier attempt has stored the part on disk */
  onStoreReady(held: Uint8Array): void {
    this.#phase = "blocks";
    this.#lastProgressAt = this.#core.now();
    this.#isWritingBlocks = false;
    this.#storedParts = held;
    this.#bestAttempt.fetchesSince++;
  }
  onBlocksStored(): void {
    this.#lastProgressAt = this.#core.now();
    this.#isWritingBlocks = false;
  }
  onPartStored(index: number): void {
    this.#lastProgressAt = this.#core.now();
    this.#snapshot.onPartStored(index);
    const held = this.progress?.held ?? 0;
    if (held > this.#bestAttempt.held) this.#bestAttempt = { held, fetchesSince: 0 };
  }

  /** Handles a snapshot that does not match its block's state [T6]: tries another snapshot, or falls back to blocks. */
  onInvalidSnapshot(why: string): void {
    if (this.#phase !== "installing") return;
    const { root } = (this.#snapshot.chosen as SnapshotOffer).signed;
    this.#invalidRoots.set(root.root, true);
    const { offeringPeer: from } = this.#snapshot;
    this.#core.effects.log("error", "sync", "producers have signed a false snapshot: looks for another one", {
      height: root.height,
      root: root.root,
      ...(from !== undefined && { from }),
      why,
    });
    this.#tryAnotherSnapshot(() => this.#snapshot.rejectOffer(why));
  }

  step(): void {
    if (this.#phase === "blocks") this.#pullBlocks(this.#anchor as RangeAnchor);
    if (this.#phase !== "snapshot") return;
    // Snapshot offers cannot be evaluated while a long chain proof is still downloading, so abort and allow an
    // immediate retry.
    if (this.progress === undefined && this.#selector.isProving) {
      this.#triedAt = Number.NEGATIVE_INFINITY;
      return this.#abort();
    }
    this.#snapshot.scheduleRequests();
    if (this.#snapshot.isIdle) this.#phase = "idle";
    else if (this.#snapshot.done !== undefined) this.#install(this.#snapshot.done);
  }

  /** The snapshot's block, against which the blocks below it are verified. */
  get #anchor(): RangeAnchor | undefined {
    const { chosen } = this.#snapshot;
    return (
      chosen && { height: chosen.header.height, id: chosen.signed.root.id, historyRoot: chosen.header.historyRoot }
    );
  }

  /**
   * Whether a snapshot is worth downloading. If it skips few blocks, replay is quicker. The chain grows during a large
   * download, so a node that always took the next snapshot would never catch up.
   */
  #isWorthFetching({ signed, header, chain }: SnapshotOffer): boolean {
    const { height, parts } = signed.root;
    const { ledger } = this.#core;
    const { committed } = ledger;
    if (this.#invalidRoots.has(signed.root.root)) return false;
    // A snapshot signed by producers that this node knows as replaced is forged, unless a later change has brought them
    // back.
    const isFormer =
      ledger.isFormerProducerSet(header.configuration) && (chain.ends.at(-1)?.height ?? 0) <= committed.height;
    if (height <= committed.height || isFormer || !this.#selector.isCompatibleWithTarget(chain)) return false;
    if (this.#acceptsAnySnapshot) return true;
    if (this.#selector.hasReplacedProducers(chain)) return false;
    if (this.#cannotReplay) return true;
    if (this.#estimateTimeSavedMs(header, parts) < this.#minGainMs) return false;
    return header.time - committed.block.header.time >= parts * SKIP_PER_PART_MIN_MS;
  }

  /** Whether snapshot sync is waiting for neighbours rather than for the disk. */
  get #isWaiting(): boolean {
    if (this.#isWritingBlocks) return false;
    return this.#phase === "blocks" || (this.#phase === "snapshot" && this.#snapshot.isWaiting);
  }

  /** Whether the proof is still missing that the snapshot's block is on the chosen chain. */
  get #isSought(): boolean {
    return this.#phase === "blocks" && !this.#rangePull.isPulling;
  }
  get #stallTimeoutMs(): number {
    return this.#isSought ? ANCHOR_TIMEOUT_MS : SNAPSHOT_SYNC_STALL_MS;
  }

  #pullBlocks(anchor: RangeAnchor): void {
    // Abort if this node has meanwhile committed blocks up to the snapshot's height.
    if (this.#core.ledger.committed.height >= anchor.height) return this.#abort();
    const { firstHeight, chain } = this.#snapshot.chosen as SnapshotOffer;
    if (!this.#rangePull.isPulling) {
      const isThere = this.#selector.containsBlock(anchor);
      if (isThere === undefined) return;
      // Recheck the offer: the chosen chain may since have shown that its signers were replaced.
      if (!this.#acceptsAnySnapshot && this.#selector.hasReplacedProducers(chain)) return this.#abort();
      if (!isThere) return this.#tryAnotherSnapshot(() => this.#snapshot.rejectOffer("it is of another chain"));
      this.#lastProgressAt = this.#core.now();
      this.#rangePull.begin(firstHeight - 1);
    }
    this.#rangePull.scheduleRequests();
    while (!this.#isWritingBlocks) {
      const blocks = this.#rangePull.pollBlocks();
      if (blocks === undefined) break;
      const wrong = blocks.find(({ header }) => !this.#fitsOfferFirstHeight(header));
      if (wrong !== undefined) {
        const detail = `the blocks that it needs do not begin at ${firstHeight}: see block ${wrong.header.height}`;
        return this.#tryAnotherSnapshot(() => this.#snapshot.rejectOffer(detail));
      }
      const { committed } = this.#core.ledger;
      const other = blocks.find((block) => contradictsCommitted(block, committed.block));
      if (other !== undefined)
        return this.#core.effects.halt({ code: "FINALITY_CONFLICT", own: committed.id, other: other.id });
      this.#storeBlocks(blocks);
    }
    if (this.#isWritingBlocks || !this.#rangePull.isDone) return;
    this.#rangePull.end();
    this.#phase = "snapshot";
    this.#snapshot.onStoreReady(this.#storedParts);
  }

  /**
   * Checks a block against the offer's `firstHeight`, which is not signed. The blocks that come with a snapshot must
   * begin with the newest block outside the duplicate window, or with block 1.
   */
  #fitsOfferFirstHeight(block: Header): boolean {
    const { firstHeight, header, chain } = this.#snapshot.chosen as SnapshotOffer;
    const { ledger, options } = this.#core;
    // Try the local chain first: the offer proves only later producer changes, and the needed blocks may begin before
    // them.
    const longerMs =
      ledger.producerSets.findDedupExtensionMs(block) ??
      findPeerDedupExtensionMs(chain, ledger.irreversible.setsAfter, block);
    const time = block.time + longerMs;
    const isOld = time < header.time - options.genesis.limits.expiryAheadMs;
    return block.height === firstHeight ? isOld || block.height === 1 : !isOld;
  }

  #tryAnotherSnapshot(begin: () => void): void {
    this.#rangePull.abort();
    this.#phase = "snapshot";
    this.#lastProgressAt = this.#core.now();
    begin();
  }

  #abort(): void {
    this.#phase = "idle";
    this.#snapshot.abort();
    this.#rangePull.abort();
  }

  #install({ header, signed, producerSet, firstHeight }: SnapshotOffer): void {
    const { height } = header;
    const { ledger, finality, effects, options } = this.#core;
    if (this.#selector.dispute !== undefined) return this.#abort();
    // Abort if the replay that ran in parallel with the download has already reached the snapshot's height.
    if (ledger.committed.height >= height) return this.#abort();
    // Blocks that reach down to the committed one have shown that the snapshot is of this node's history.
    const hadConflict =
      firstHeight > ledger.committed.height + 1 && options.findConflictingBlock?.() === ledger.committed.id;
    if (hadConflict || haveProducersForgotten(this.#core, this.#listReports(), header, producerSet))
      return effects.halt({ code: "FINALITY_CONFLICT", own: ledger.committed.id, other: signed.root.id });
    // Installing discards local blocks that this node may have acknowledged. That is safe only if a committed block
    // ranks above them all: each is then an ancestor of that block, or can never be committed [T4].
    const greatest = [...ledger.listNodes()].reduce((a, b) => (isRankGreater(b, a) ? b : a));
    const committed = this.#selector.anchor ?? finality.newest ?? header;
    if (!isRankGreater(header, greatest) && !isRankGreater(committed, greatest)) return this.#abort();
    this.#phase = "installing";
    effects.log("info", "sync", "has all of the snapshot, and begins with it", { height });
    effects.add({ kind: "install" });
  }

  #storeBlocks(blocks: readonly Block[]): void {
    this.#lastProgressAt = this.#core.now();
    this.#isWritingBlocks = true;
    this.#core.effects.add({ kind: "keepBlocks", blocks: blocks.map(toStoredBlock) });
  }
}

/** Whether an irreversible block shows that its chain lacks this node's committed block. */
function contradictsCommitted({ id, header }: Block, committed: Block): boolean {
  const { height } = committed.header;
  if (header.height === height) return id !== committed.id;
  return header.height === height + 1
    ? header.parent !== committed.id
    : height > 0 && areOutOfOrder(header, committed.header);
}

/** Creates the host functions that all range downloads share. */
export function createRangePullHost(
  { options, syncLimits, now, effects, ledger }: SyncContext,
  peerScore: PeerScore,
  transport: Transport,
  sync: BlockSync,
): Omit<RangePullHost, "getNewestCertifiedBlock"> {
  return {
    limits: syncLimits,
    now,
    listSources: () => listSourcePeers(sync, ledger),
    request: (peer, request) => transport.sendToNeighbour(peer, "bulk", SYNC_MESSAGES.rangeRequest.encode(request)),
    reportFault: (peer, what, detail) => peerScore.reportFault(peer, what, detail),
    hasBadSignature: (peer, block) => {
      if (!hasInvalidSignature(options.genesis.chainId, block, options.verify)) return false;
      const fields = { peer, height: block.header.height };
      effects.log("warn", "sync", "a peer's copy of a block has a wrong signature: asks other peers", fields);
      return true;
    },
  };
}

/**
 * Yields neighbours with their head heights, which may include uncommitted blocks. Producers come first, because any
 * number of followers may be silent on purpose.
 */
function* listSourcePeers(sync: BlockSync, ledger: SyncContext["ledger"]): Generator<readonly [PeerKey, number]> {
  for (const isVoter of [true, false])
    for (const [peer, { peerHeight }] of sync.getConnections())
      if (peerHeight !== undefined && ledger.isVoter(peer) === isVoter) yield [peer, peerHeight];
}
