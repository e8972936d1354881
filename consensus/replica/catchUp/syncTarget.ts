/**
 * Chooses the sync target of a node that is far behind. Neighbours prove their chains, and the newest certified block
 * of the best one is the anchor for ranges and snapshots. Only the last chain of each neighbour counts.
 *
 * Stolen keys of former producers may sign another chain. So chains are compared by their changes of the producers
 * [J1], and all neighbours get time to answer before one is chosen.
 *
 * A certified block may be unavailable. Its chain is then abandoned, and the neighbour that proved it ranks last [J2].
 */
import { computeBackoffMs } from "../../../base/backoff.ts";
import {
  type Conflict,
  findChainConflict,
  explainsConflict,
  hasLaterChange,
  type ProducerSetEnd,
  type ChainSummary,
} from "../../sync/chainComparison.ts";
import { isCertificate, type ProvenChain } from "../../sync/catchUpProof.ts";
import type { OfferBase } from "../../sync/bulk/snapshotMessages.ts";
import { countBelow } from "../../proofs/nextSigners.ts";
import type { KnownCertificate } from "../../finality.ts";
import type { Anchor } from "../../sync/bulk/range.ts";
import type { PeerKey } from "../../../base/key.ts";
import type { BlockNode } from "../../../chain/forkDatabase.ts";
import type { Transport } from "../../../net/transport/types.ts";
import { encodeProofRequest } from "../../messages.ts";
import type { BlockAdmission } from "../blocks/blockAdmission.ts";
import {
  CHAIN_PROOF_WAIT_MS,
  PROOF_WAIT_PER_CHANGE_MS,
  PROOF_EXTRA_CHANGES_MAX,
  UNFETCHABLE_MAX,
  PROOF_RETRY_MAX_MS,
  PROOF_RETRY_MS,
  UNFETCHABLE_PENALTY_MAX_MS,
  UNFETCHABLE_PENALTY_MS,
} from "../constants.ts";
import type { Core } from "../core.ts";
import type { AncestorLookup } from "./ancestorLookup.ts";

/**
 * A checkpoint that the operator trusts. Only chains that contain it count, which defeats a long-range attack with the
 * keys of former producers.
 */
export class TrustedBlock {
  readonly #core: Core;
  readonly #past: AncestorLookup;

  constructor(core: Core, past: AncestorLookup) {
    this.#core = core;
    this.#past = past;
  }

  /** Whether the trusted block is above this node's committed block. */
  get isAwaited(): boolean {
    const { start, ledger } = this.#core;
    return start.trusted !== undefined && start.trusted.height > ledger.committed.height;
  }

  /** Whether a chain contains the trusted block; undefined if that is not proven yet, or the chain is too short. */
  isInChain(newest: Anchor): boolean | undefined {
    const { trusted } = this.#core.start;
    if (trusted === undefined || !this.isAwaited) return true;
    const id = trusted.height > newest.height ? undefined : this.#past.findAncestorId(trusted.height, newest);
    return id === undefined ? undefined : id === trusted.id;
  }

  /** Halts the node if another block becomes irreversible at the height of the trusted one. */
  onIrreversible(nodes: readonly BlockNode[]): void {
    const { start, effects } = this.#core;
    const { trusted } = start;
    const node = trusted && nodes.find(({ height }) => height === trusted.height);
    if (trusted !== undefined && node !== undefined && node.id !== trusted.id)
      effects.halt({ code: "TRUSTED_BLOCK_DIFFERS", height: trusted.height, own: node.id, other: trusted.id });
  }
}

interface Neighbour {
  chain: ProvenChain | undefined;
  /** Number of unanswered proof requests, and time of the next one, ms. */
  asks: number;
  askAt: number;
  /** Certified height that the neighbour last claimed while it was ahead. */
  claimed: number;
  /**
   * Progress of a paged proof: time of the first request in ms, proven height, and number of changes at the last
   * comparison.
   */
  proof: { readonly askedAt: number; height: number; compared: number };
  /** The checkpoint above which the neighbour was last asked for a snapshot offer. */
  offerBase?: OfferBase | undefined;
}

export class SyncTarget {
  readonly #core: Core;
  readonly #transport: Transport;
  readonly #admission: BlockAdmission;
  readonly #past: AncestorLookup;
  readonly #trusted: TrustedBlock;
  /** Proven chains and open requests, by connected neighbour. */
  readonly #neighbours = new Map<PeerKey, Neighbour>();
  /**
   * Neighbours whose chain could not be fetched: the number of failures, and the time until which they rank last, ms.
   */
  readonly #fetchFailures = new Map<PeerKey, { times: number; until: number }>();
  #chosen: ProvenChain | undefined;
  /** Height at which the current producer set took over. Neighbours prove their chains from there. */
  #producersSince: number;
  /** Time of the first link to a neighbour, and time since which a neighbour has been far ahead, ms. */
  #linkedAt = Number.POSITIVE_INFINITY;
  #aheadAt = Number.POSITIVE_INFINITY;
  #ahead: readonly PeerKey[] = [];
  /** This node's committed height when it got its first link. */
  #linkedHeight = -1;
  /** Whether a neighbour has sent a certificate of unknown producers since this node got its first link. */
  #hasUnknownProducers = false;
  /**
   * Whether every peer that might know of a producer change has reported its chain. Reset when the node gets a link
   * after having none [J4].
   */
  #haveAllResponded = false;
  /** Whether a neighbour has proven a chain since chains were last compared. */
  #hasNewProof = false;
  /**
   * Set while two chains disagree on where a producer set ended; `since` in ms. Proof pages below `height` may resolve
   * this by showing that the set served twice.
   */
  #dispute: { readonly since: number; readonly height: number } | undefined;
  /** Time until which the choice of a chain waits for further proof pages, ms. */
  #pagesAwaitedUntil = Number.NEGATIVE_INFINITY;

  constructor(
    core: Core,
    transport: Transport,
    admission: BlockAdmission,
    past: AncestorLookup,
    trusted: TrustedBlock,
  ) {
    this.#core = core;
    this.#transport = transport;
    this.#admission = admission;
    this.#past = past;
    this.#trusted = trusted;
    const { shown, oldest } = core.start;
    const sets = oldest.producerSets.findLast((each) => each.sets.next === undefined);
    this.#producersSince = Math.max(0, (sets?.from ?? 0) - 1);
    this.#chosen = shown && this.#trimPassedChanges(shown);
  }

  /**
   * Records that a snapshot offer is requested from a neighbour. @returns height above which it must prove the producer
   * changes
   */
  expectOffer(peer: PeerKey): number {
    const neighbour = this.#neighbours.get(peer);
    // Prefer the neighbour's own proof. The chosen proof may omit changes, leaving its checkpoints too far apart for an
    // honest offer.
    const own = neighbour === undefined || hasNextPage(neighbour) ? undefined : neighbour.chain;
    const { ends = [], checkpoints: [, from] = [] } = own ?? this.#chosen ?? {};
    const isAhead = from !== undefined && from.height > this.#core.ledger.committed.height;
    const base = isAhead ? { ...from, ends: ends.slice(0, countBelow(ends, from.height + 1)) } : undefined;
    if (neighbour !== undefined) neighbour.offerBase = base;
    return base?.height ?? this.#producersSince;
  }

  findOfferBase(peer: PeerKey): OfferBase | undefined {
    return this.#neighbours.get(peer)?.offerBase;
  }

  /**
   * Whether no chain is chosen yet, and a proof has more pages to come, or more producer changes than fit in a snapshot
   * offer.
   */
  get isProving(): boolean {
    if (this.#chosen !== undefined) return false;
    const isLong = (peer: PeerKey): boolean => this.getPeerChain(peer)?.checkpoints?.[1] !== undefined;
    return this.#paging.length > 0 || this.#ahead.some(isLong);
  }

  /** Whether no chain is chosen yet, and the next page of a proof is due. */
  get isPaging(): boolean {
    return this.#chosen === undefined && this.#paging.length > 0;
  }

  /** Neighbours whose next proof page may still arrive. */
  get #paging(): Neighbour[] {
    return this.#ahead.flatMap((peer) => this.#neighbours.get(peer) ?? []).filter(isPageAwaited);
  }

  get chosen(): ProvenChain | undefined {
    return this.#chosen;
  }

  /** The newest block of the chosen chain; undefined: none is chosen. */
  get anchor(): KnownCertificate | undefined {
    return this.#chosen?.newest;
  }
  /** Height of the highest proven chain, chosen or not; 0 if there is none. */
  get highest(): number {
    return Math.max(this.#chosen?.newest.height ?? 0, ...[...this.#neighbours.values()].map(getProvenHeight));
  }
  get deadline(): number {
    if (this.#ahead.length === 0) return Number.POSITIVE_INFINITY;
    // Past times need no timer, because every step handles whatever is due.
    const now = this.#core.now();
    const times = [
      this.#choosesAt,
      this.#pagesAwaitedUntil,
      ...this.#ahead.map((peer) => this.#neighbours.get(peer)?.askAt ?? now),
    ];
    return Math.min(...times.filter((at) => at > now));
  }

  onPeerUp(peer: PeerKey): void {
    if (this.#neighbours.size === 0) {
      this.#linkedAt = this.#core.now();
      this.#hasUnknownProducers = this.#haveAllResponded = false;
      this.#linkedHeight = this.#core.ledger.committed.height;
    }
    this.#neighbours.set(peer, {
      chain: undefined,
      asks: 0,
      askAt: Number.NEGATIVE_INFINITY,
      claimed: 0,
      proof: beginProof(this.#core.now()),
    });
  }

  onPeerDown(peer: PeerKey): void {
    this.#neighbours.delete(peer);
    if (this.#neighbours.size === 0) this.#linkedAt = Number.POSITIVE_INFINITY;
  }

  /**
   * Forgets the neighbours' chains that lack a change of the producers which this node has just executed.
   * @param change the block that ended the change
   */
  onProducersChanged({ height: since, setsAfter }: BlockNode): void {
    this.#producersSince = since;
    for (const neighbour of this.#neighbours.values()) {
      // Drop a chain that lacks this change: a later end of a former set in it would be mistaken for the end of the new
      // set.
      const passed = neighbour.chain?.ends.findLast(({ height }) => height <= since);
      const hasChange = passed?.next.hash === setsAfter.current.hash;
      neighbour.chain = hasChange ? this.#trimPassedChanges(neighbour.chain as ProvenChain) : undefined;
    }
    this.#chosen &&= this.#trimPassedChanges(this.#chosen);
  }

  /**
   * Removes the producer changes that this node has already passed, so that all chains are compared from the same
   * producer set.
   * @returns undefined if a passed change conflicts with the local chain
   */
  #trimPassedChanges<T extends ChainSummary>(chain: T): T | undefined {
    const passed = chain.ends.slice(0, countBelow(chain.ends, this.#producersSince + 1));
    if (!passed.every(({ height, id }) => this.#admission.getIrreversibleId(height) === id)) return undefined;
    return passed.length === 0 ? chain : { ...chain, ends: chain.ends.slice(passed.length) };
  }

  /** Whether a proof request to this neighbour is unanswered, even if it has timed out. */
  awaitsProof(peer: PeerKey): boolean {
    return (this.#neighbours.get(peer)?.asks ?? 0) > 0;
  }

  /** The chain that a neighbour has proven last. */
  getPeerChain(peer: PeerKey): ProvenChain | undefined {
    return this.#neighbours.get(peer)?.chain;
  }

  /** Records a chain that a neighbour has proven. */
  onChainProof(peer: PeerKey, chain: ProvenChain): void {
    const neighbour = this.#neighbours.get(peer);
    if (neighbour === undefined) return;
    neighbour.asks = 0;
    // Drop the proof until a committed producer change is irreversible locally, because new and stored proofs start
    // from different sets until then. It is requested again.
    const { committed, irreversible } = this.#core.ledger;
    if (committed.setsAfter !== irreversible.setsAfter) return;
    neighbour.chain = this.#trimPassedChanges(chain);
    // The next page is requested at once only after progress. Otherwise repeated pages could keep this node verifying
    // signatures.
    const { proof } = neighbour;
    const goesOn = hasNextPage(neighbour) && chain.newest.height > proof.height;
    proof.height = Math.max(proof.height, chain.newest.height);
    neighbour.askAt = this.#core.now() + (goesOn ? 0 : PROOF_RETRY_MS);
    // Comparing chains reads all their changes, so an unfinished proof is compared only each time its length has
    // doubled.
    if (!goesOn || chain.ends.length >= 2 * proof.compared) {
      proof.compared = chain.ends.length;
      this.#hasNewProof = true;
    }
    this.#compareWithOwn(chain);
  }

  /**
   * Requests chain proofs from neighbours, and chooses a chain.
   * @param ahead neighbours that are far ahead, with the heights that they claim to have
   * @param planned height up to which blocks are already requested
   * @param isCompared whether hellos have compared a neighbour's chain with the local one
   */
  refresh(ahead: ReadonlyMap<PeerKey, number>, planned: number, isCompared: (peer: PeerKey) => boolean): void {
    this.#ahead = [...ahead.keys()];
    const now = this.#core.now();
    if (ahead.size === 0) {
      this.#aheadAt = Number.POSITIVE_INFINITY;
      this.#dispute = undefined;
      if (this.#chosen !== undefined && this.#chosen.newest.height <= this.#core.ledger.committed.height)
        this.#chosen = undefined;
      return;
    }
    this.#aheadAt = Math.min(this.#aheadAt, now);
    for (const [peer, height] of ahead) {
      const neighbour = this.#neighbours.get(peer);
      if (neighbour === undefined) continue;
      neighbour.claimed = height;
      const above = now < neighbour.askAt ? undefined : this.#findProofStartHeight(neighbour, planned);
      if (above === undefined) continue;
      if (!hasNextPage(neighbour)) neighbour.proof = beginProof(now);
      else if (neighbour.asks > 0) this.#hasNewProof = true;
      neighbour.askAt = now + computeBackoffMs(PROOF_RETRY_MS, PROOF_RETRY_MAX_MS, neighbour.asks++);
      this.#transport.sendToNeighbour(peer, "bulk", encodeProofRequest(above));
    }
    if (now < this.#linkedAt + CHAIN_PROOF_WAIT_MS) this.#haveAllResponded ||= this.#hasAllResponses(isCompared);
    const isUsedUp = this.#chosen === undefined || this.#chosen.newest.height <= planned;
    if ((this.#hasNewProof || isUsedUp || this.#dispute !== undefined) && this.#canChoose()) this.#choose(planned);
  }

  /** Height above which a neighbour is to prove its chain; undefined if it has proven enough. */
  #findProofStartHeight(neighbour: Neighbour, planned: number): number | undefined {
    const { chain, claimed } = neighbour;
    if (chain === undefined) return this.#producersSince;
    const shown = chain.newest.height;
    if (hasNextPage(neighbour)) return shown;
    const isUsedUp = shown <= planned && claimed > planned + this.#core.syncLimits.farBehindBlocks;
    // Request a new proof if the last one ends below the trusted block, because such a chain is never chosen.
    const isShort = shown < (this.#core.start.trusted?.height ?? 0) && claimed > shown;
    return isUsedUp || isShort ? this.#producersSince : undefined;
  }

  /** Abandons the chosen chain, because no peer delivers its blocks [J2]. */
  abandon(): void {
    const left = this.#chosen;
    if (left === undefined) return;
    this.#chosen = undefined;
    for (const [peer, neighbour] of this.#neighbours) {
      if (neighbour.chain?.newest.id !== left.newest.id) continue;
      neighbour.chain = undefined;
      const times = (this.#fetchFailures.get(peer)?.times ?? 0) + 1;
      this.#fetchFailures.delete(peer);
      const ms = computeBackoffMs(UNFETCHABLE_PENALTY_MS, UNFETCHABLE_PENALTY_MAX_MS, times);
      this.#fetchFailures.set(peer, { times, until: this.#core.now() + ms });
      const [oldest] = this.#fetchFailures.keys();
      if (this.#fetchFailures.size > UNFETCHABLE_MAX) this.#fetchFailures.delete(oldest as PeerKey);
    }
    const { height, id } = left.newest;
    this.#core.effects.log("info", "sync", "leaves a chain, because nobody gives its blocks", { height, id });
  }

  /** Whether a chain's changes of the producers agree with the chosen chain, or refute it. */
  isCompatible(offered: ChainSummary): boolean {
    const chosen = this.#chosen;
    const chain = this.#trimPassedChanges(offered);
    if (chain === undefined) return false;
    const conflict = chosen && this.#findConflict(chosen, chain);
    if (chosen === undefined || conflict === undefined) return true;
    if (conflict.kind === "changes" && this.#awaitsPagesBelow(findLastEnd(chosen, chain))) return false;
    if (conflict.kind === "changes") this.#haltOnConflict(conflict, chosen, chain);
    else if (conflict.wrong === "first") this.#dropRefutedChain(chosen, conflict.end);
    return this.#chosen !== chosen;
  }

  /**
   * Whether the chosen chain has replaced this chain's last producers. Their keys may be compromised, so a snapshot
   * signed by them is not trusted.
   */
  hasReplacedProducers(chain: ChainSummary): boolean {
    const ends = this.#trimPassedChanges(chain)?.ends ?? [];
    return this.#chosen !== undefined && hasLaterChange(this.#chosen, ends);
  }

  /**
   * Time until which this node may wait for neighbours before it chooses a chain, ms. A producer suspects no leader
   * meanwhile. Counted from the first link, so that no neighbour can extend it.
   */
  get waitsUntil(): number {
    return this.#ahead.length === 0 ? Number.NEGATIVE_INFINITY : this.#linkedAt + 2 * CHAIN_PROOF_WAIT_MS;
  }

  /**
   * Whether this node has committed no block since its first link. If so, it may have missed a producer change while
   * offline.
   */
  get isFresh(): boolean {
    return this.#core.ledger.committed.height === this.#linkedHeight;
  }

  /**
   * Whether this node has just connected and has committed no block since. The time limit ends this state on an idle
   * chain.
   */
  get isArriving(): boolean {
    return this.isFresh && this.isJustLinked;
  }

  /** Reports a hello with a block of this height that unknown producers have certified. */
  onUnknownProducers(height: number): void {
    this.#hasUnknownProducers ||= height > this.#core.ledger.committed.height;
  }

  /**
   * Whether the chosen chain, an unfinished proof or a hello suggests a change of the producers that this node lacks. A
   * hello proves nothing, so it counts only for a fixed time after the first link, and until a block is committed [J3].
   */
  get mayBeSuperseded(): boolean {
    const end = this.#chosen?.ends.at(-1);
    if (end !== undefined && end.height > this.#core.ledger.committed.height) return true;
    if (this.#paging.some((each) => getProvenHeight(each) > this.#core.ledger.committed.height)) return true;
    return this.#hasUnknownProducers && this.isArriving;
  }

  /**
   * Whether the grace period after the first link is still running, in which neighbours send hellos and chain proofs.
   */
  get isJustLinked(): boolean {
    return this.#core.now() < this.#linkedAt + 2 * CHAIN_PROOF_WAIT_MS;
  }

  /**
   * Whether a newly connected node still chooses or fetches its chain. A neighbour can falsely claim to be ahead, so
   * this lasts only for a fixed time after the first link [J3].
   */
  get isChoosing(): boolean {
    if (!this.isArriving || this.#ahead.length === 0) return false;
    return this.#chosen !== undefined || !this.#canChoose();
  }

  /** Whether a newly connected node would start to choose a chain if a hello showed a neighbour ahead. */
  get mayBeginToChoose(): boolean {
    return this.isArriving && this.#ahead.length === 0;
  }

  /** Whether neighbours are ahead, but none has proven a chain with the trusted block. */
  get lacksTrusted(): boolean {
    return (
      this.#chosen === undefined &&
      this.#trusted.isAwaited &&
      this.#ahead.length > this.#paging.length &&
      this.#canChoose() &&
      this.#core.now() >= this.#pagesAwaitedUntil
    );
  }

  /** Whether a certified block is on the chosen chain; undefined until that is proven. */
  containsBlock(block: Anchor): boolean | undefined {
    const newest = this.#chosen?.newest;
    if (newest === undefined) return undefined;
    const [lower, higher] = block.height <= newest.height ? [block, newest] : [newest, block];
    const id = this.#past.findAncestorId(lower.height, higher);
    return id === undefined ? undefined : id === lower.id;
  }

  /** Time at which a chain is chosen even if some neighbours have not answered, ms. */
  get #choosesAt(): number {
    return Math.max(this.#linkedAt, this.#aheadAt) + CHAIN_PROOF_WAIT_MS;
  }

  /**
   * Whether neighbours have had enough time to prove their chains. An honest one may connect later than a Byzantine
   * one.
   */
  #canChoose(): boolean {
    const now = this.#core.now();
    if (now >= this.#choosesAt) return true;
    if (now < this.#linkedAt + CHAIN_PROOF_WAIT_MS && !this.#haveAllResponded) return false;
    return this.#ahead.every((peer) => {
      const neighbour = this.#neighbours.get(peer);
      return neighbour?.chain !== undefined && !isPageAwaited(neighbour);
    });
  }

  /**
   * Whether every producer, configured peer and neighbour has reported its chain, and none has a producer change. The
   * known producers alone are not enough, because they may all have been replaced [J4].
   */
  #hasAllResponses(isCompared: (peer: PeerKey) => boolean): boolean {
    const { start, ledger } = this.#core;
    const configured = start.listConfiguredPeers?.();
    if (configured === undefined || this.#hasUnknownProducers) return false;
    const hasShown = (peer: PeerKey): boolean => {
      const chain = this.#neighbours.get(peer)?.chain;
      if (chain !== undefined) return chain.ends.length === 0;
      return isCompared(peer) && !this.#ahead.includes(peer);
    };
    const awaited = [...ledger.committed.setsAfter.members, ...configured, ...this.#neighbours.keys()];
    return awaited.every((peer) => peer === start.self || hasShown(peer));
  }

  /**
   * Chooses the next sync target. The current one stays until it is reached or unavailable, so a neighbour cannot stall
   * sync with ever higher chains.
   */
  #choose(planned: number): void {
    const dispute = this.#dispute;
    const isDue =
      this.#hasNewProof || (dispute ? !this.#awaitsPagesBelow(dispute.height) : this.#findBest(planned) !== undefined);
    if (!isDue) return;
    const best = this.#compareChains() ? this.#findBest(planned) : undefined;
    if (best === undefined) return;
    this.#chosen = best;
    // The chain may have grown meanwhile, so allow an immediate new proof request to neighbours that have answered.
    for (const neighbour of this.#neighbours.values())
      if (neighbour.chain !== undefined && neighbour.asks === 0) neighbour.askAt = this.#core.now();
  }

  /** The proven chains that contain the trusted block. Unfinished proofs are skipped while that block is awaited. */
  get #credibleChains(): ProvenChain[] {
    const skipped = this.#core.start.trusted !== undefined && this.#trusted.isAwaited ? this.#paging : [];
    return [...this.#neighbours.values()]
      .filter((neighbour) => !skipped.includes(neighbour))
      .flatMap(({ chain }) => (chain !== undefined && this.#trusted.isInChain(chain.newest) === true ? [chain] : []));
  }

  /**
   * Drops the chains that other chains refute.
   * @returns false if one producer set has signed two different handovers
   */
  #compareChains(): boolean {
    this.#hasNewProof = false;
    const chains = [...(this.#chosen ? [this.#chosen] : []), ...this.#credibleChains];
    for (const [i, first] of chains.entries()) {
      for (const second of chains.slice(i + 1)) {
        const conflict = this.#findConflict(first, second);
        if (conflict?.kind === "outlived")
          this.#dropRefutedChain(conflict.wrong === "first" ? first : second, conflict.end);
        if (conflict?.kind !== "changes") continue;
        this.#dispute = { since: this.#dispute?.since ?? this.#core.now(), height: findLastEnd(first, second) };
        if (!this.#awaitsPagesBelow(this.#dispute.height)) this.#haltOnConflict(conflict, first, second);
        else if (first === this.#chosen) this.#chosen = undefined;
        return false;
      }
    }
    this.#dispute = undefined;
    return true;
  }

  /**
   * Finds the next chain to sync to; undefined if the chosen chain has blocks left, or pending proof pages may refute
   * the best one.
   */
  #findBest(planned: number): ProvenChain | undefined {
    if (this.#chosen !== undefined && this.#chosen.newest.height > planned) return undefined;
    const doubts = new Map([...this.#neighbours].map(([peer, { chain }]) => [chain, this.#countFailures(peer)]));
    // An unfinished proof is no sync target, because pruning nodes may have deleted its last block long ago.
    const unfinished = [...this.#neighbours.values()].filter(isPageAwaited).map(({ chain }) => chain);
    const [best] = this.#credibleChains
      .filter((chain) => chain.newest.height > planned && !unfinished.includes(chain))
      .sort((a, b) => (doubts.get(a) ?? 0) - (doubts.get(b) ?? 0) || b.newest.height - a.newest.height);
    if (best === undefined) return undefined;
    // The wait for proof pages is bounded: neither a new link nor endless changes can extend it [J5].
    const earned = this.#paging.map((each) => Math.min(countChanges(each), best.ends.length + PROOF_EXTRA_CHANGES_MAX));
    return this.#awaitsPagesUntil(earned.map((changes) => this.#choosesAt + changes * PROOF_WAIT_PER_CHANGE_MS))
      ? undefined
      : best;
  }

  /** Whether to keep waiting for unfinished proofs that are still below a height. */
  #awaitsPagesBelow(height: number): boolean {
    const below = this.#paging.filter((each) => getProvenHeight(each) < height);
    // New links cannot prolong a dispute [J5].
    const latest = (this.#dispute?.since ?? Number.POSITIVE_INFINITY) + CHAIN_PROOF_WAIT_MS;
    return this.#awaitsPagesUntil(
      below.map(
        (each) =>
          Math.min(each.proof.askedAt, latest) + CHAIN_PROOF_WAIT_MS + countChanges(each) * PROOF_WAIT_PER_CHANGE_MS,
      ),
    );
  }

  /** Waits for proof pages until the latest of the given times. @returns whether that time is in the future */
  #awaitsPagesUntil(times: readonly number[]): boolean {
    this.#pagesAwaitedUntil = Math.max(...times);
    return this.#core.now() < this.#pagesAwaitedUntil;
  }

  /** The conflict of two chains, unless the chain of another neighbour shows that they only omit changes. */
  #findConflict(first: ChainSummary, second: ChainSummary): Conflict | undefined {
    const conflict = findChainConflict(first, second);
    const others = [...this.#neighbours.values()].flatMap(({ chain }) => chain ?? []);
    const isExplained = (chain: ChainSummary): boolean =>
      conflict !== undefined &&
      explainsConflict(chain, conflict) &&
      [first, second].every((each) => findChainConflict(chain, each)?.kind !== "changes");
    return others.some(isExplained) ? undefined : conflict;
  }

  /** Returns how often a neighbour's chain was unavailable; 0 if its penalty has expired. */
  #countFailures(peer: PeerKey): number {
    const failed = this.#fetchFailures.get(peer);
    if (failed === undefined) return 0;
    return this.#core.now() < failed.until ? failed.times : 0;
  }

  /** Drops a chain that a producer set has continued after it was replaced [J1]. */
  #dropRefutedChain(wrong: ProvenChain, end: ProducerSetEnd): void {
    if (this.#chosen === wrong) this.#chosen = undefined;
    for (const neighbour of this.#neighbours.values()) {
      // Retain an unfinished proof, because former producers can forge a handover below any page. Its next page exposes
      // the conflict.
      if (neighbour.chain !== wrong || isPageAwaited(neighbour)) continue;
      neighbour.chain = undefined;
      neighbour.askAt = this.#core.now() + PROOF_RETRY_MAX_MS;
      const { height, id } = wrong.newest;
      this.#core.effects.log(
        "info",
        "sync",
        "a neighbour shows a false chain, which former producers continued after their end",
        {
          height,
          id,
          endedAt: end.height,
          endedBy: end.id,
        },
      );
    }
  }

  /**
   * Halts the node when one producer set has signed two different handovers. Only an operator can tell which is
   * genuine.
   */
  #haltOnConflict({ first, second }: Extract<Conflict, { kind: "changes" }>, ...chains: readonly ChainSummary[]): void {
    // While a trusted block is awaited, only a conflict between chains that contain it halts the node.
    if (this.#trusted.isAwaited && chains.some(({ newest }) => this.#trusted.isInChain(newest) !== true)) return;
    this.#core.effects.halt(
      { code: "TWO_CHAINS", first, second },
      chains.flatMap(({ newest }) => (isCertificate(newest) ? [newest.bytes] : [])),
    );
  }

  /**
   * Halts the node if a proof shows that its current producers were replaced at a committed height, by a block that is
   * not on the local chain.
   */
  #compareWithOwn({ ends, newest }: ProvenChain): void {
    const [end] = ends;
    const own =
      end && end.height <= this.#core.ledger.committed.height
        ? this.#admission.getIrreversibleId(end.height)
        : undefined;
    if (end === undefined || own === undefined || own === end.id) return;
    this.#core.effects.halt({ code: "FALSE_CHAIN", own, end }, [newest.bytes]);
  }
}

function beginProof(askedAt: number): Neighbour["proof"] {
  return { askedAt, height: 0, compared: 0 };
}

function countChanges({ chain }: Neighbour): number {
  return chain?.ends.length ?? 0;
}

/** Finds the height up to which a proof must go to explain all changes that these chains omit. */
function findLastEnd(...chains: readonly ChainSummary[]): number {
  return Math.max(...chains.map(({ ends }) => ends.at(-1)?.height ?? 0));
}

function getProvenHeight({ chain }: Neighbour): number {
  return chain?.newest.height ?? 0;
}

/**
 * Whether a neighbour's proof has another page: it stops at a producer change that this node lacks, below the
 * neighbour's claimed height.
 */
function hasNextPage({ chain, claimed }: Neighbour): boolean {
  return chain?.continuation !== undefined && chain.ends.length > 0 && claimed > chain.newest.height;
}

/**
 * Whether the next proof page is still expected. After one unanswered request, the chain counts only as far as it is
 * proven.
 */
function isPageAwaited(neighbour: Neighbour): boolean {
  return hasNextPage(neighbour) && neighbour.asks <= 1;
}
