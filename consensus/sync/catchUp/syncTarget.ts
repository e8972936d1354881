/**
 * Chooses the sync target of a node that is far behind, among the chains that its neighbours have proven. The best
 * chain's newest block is the target for range sync and snapshots.
 *
 * Stolen keys of former producers may sign a competing chain. So chains are compared by their producer changes [J1],
 * and all neighbours get time to answer before a chain is chosen.
 *
 * If no peer delivers a chain's blocks, the chain is abandoned, and the neighbour that sent its proof ranks last [J2].
 */
import { computeBackoffMs } from "../../../base/backoff.ts";
import { BoundedMap } from "../../../base/boundedMap.ts";
import type { PeerKey } from "../../../base/key.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { Transport } from "../../../net/transport/types.ts";
import type { ProducerSetEnd, RangeAnchor } from "../../certificate.ts";
import type { KnownCertificate } from "../../finalityTracker.ts";
import type { TwoChains } from "../../reasonCodes.ts";
import type { ProvenChain } from "../catchUpProof.ts";
import { hasLaterProducerChange, type ChainSummary } from "../chainComparison.ts";
import { OFFER_WAIT_MS } from "../constants.ts";
import type { SyncContext } from "../context.ts";
import type { CertificateIntake } from "../stream/certificateIntake.ts";
import type { AncestorLookup } from "./ancestorLookup.ts";
import { ChainJudge } from "./chainJudge.ts";
import { countProducerChanges, getProvenHeight, isProofPageAwaited, NeighbourProofs } from "./neighbourProofs.ts";
import type { TrustedBlock } from "./trustedBlock.ts";

/** Time that neighbours get to prove their chains before a node that is far behind chooses one, ms. */
export const CHAIN_PROOF_WAIT_MS = OFFER_WAIT_MS;
/**
 * Extra time that a neighbour gets to finish its chain proof, for each producer change in the pages received so far,
 * ms.
 */
const PROOF_WAIT_PER_CHANGE_MS = 100;
/**
 * Maximum number of producer changes, beyond those in the best complete chain proof, that extend an unfinished proof's
 * deadline.
 */
const PROOF_EXTRA_CHANGES_MAX = 256;
/**
 * Initial and maximum time for which a neighbour ranks last after its chain was unavailable, ms, and the maximum number
 * of such neighbours that are remembered.
 */
export const UNFETCHABLE_PENALTY_MS = 60_000;
const UNFETCHABLE_PENALTY_MAX_MS = 3_600_000;
const UNFETCHABLE_MAX = 256;

export class SyncTargetSelector {
  readonly proofs: NeighbourProofs;
  readonly #judge: ChainJudge;
  readonly #core: SyncContext;
  readonly #ancestors: AncestorLookup;
  readonly #trusted: TrustedBlock;
  /**
   * Neighbours whose chain could not be fetched: the number of failures, and the time until which they rank last, ms.
   */
  readonly #fetchFailures = new BoundedMap<PeerKey, { times: number; until: number }>(UNFETCHABLE_MAX);
  #chosen: ProvenChain | undefined;
  /**
   * Time at which this node connected to its first neighbour, ms. `#aheadAt` is the time since which a neighbour has
   * been far ahead.
   */
  #linkedAt = Number.POSITIVE_INFINITY;
  #aheadAt = Number.POSITIVE_INFINITY;
  /** This node's committed height when it connected to its first neighbour. */
  #linkedHeight = -1;
  /** Whether a neighbour has sent a certificate signed by an unknown producer set since this node first connected. */
  #hasUnknownProducers = false;
  /**
   * Whether every peer that might know of a producer change has reported its chain. Reset when the node connects to a
   * peer after having none [J4].
   */
  #haveAllResponded = false;
  /** Time until which the choice of a chain waits for further proof pages, ms. */
  #pagesAwaitedUntil = Number.NEGATIVE_INFINITY;

  constructor(
    core: SyncContext,
    transport: Transport,
    certificates: CertificateIntake,
    ancestors: AncestorLookup,
    trusted: TrustedBlock,
  ) {
    this.#core = core;
    this.proofs = new NeighbourProofs(core, transport, certificates);
    this.#judge = new ChainJudge(core, certificates, this.proofs);
    this.#ancestors = ancestors;
    this.#trusted = trusted;
    const { shown } = core.options;
    this.#chosen = shown && this.proofs.trimAppliedProducerChanges(shown);
  }

  /**
   * Records that a snapshot offer is requested from a neighbour.
   * @returns height above which the offer must prove the producer changes
   */
  expectSnapshotOffer(peer: PeerKey): number {
    return this.proofs.expectSnapshotOffer(peer, this.#chosen);
  }

  /**
   * Whether no sync target is chosen yet, and a neighbour's chain proof has more pages to come, or more producer
   * changes than fit in a snapshot offer, or is disputed.
   */
  get isProving(): boolean {
    if (this.#chosen !== undefined) return false;
    const isLong = (peer: PeerKey): boolean => this.proofs.getPeerChain(peer)?.checkpoints?.[1] !== undefined;
    return this.dispute !== undefined || this.proofs.paging.length > 0 || this.proofs.ahead.some(isLong);
  }

  /** Whether no sync target is chosen yet, and another page of a neighbour's chain proof is expected. */
  get isPaging(): boolean {
    return this.#chosen === undefined && this.proofs.paging.length > 0;
  }

  /** The conflict for which this node chooses no chain, until a proof shows that the set was in force twice. */
  get dispute(): TwoChains | undefined {
    return this.#judge.dispute;
  }

  get chosen(): ProvenChain | undefined {
    return this.#chosen;
  }

  /** The newest block of the chosen chain; undefined: none is chosen. */
  get anchor(): KnownCertificate | undefined {
    return this.#chosen?.newest;
  }
  /** Highest block height that any chain proof certifies, whether its chain is chosen or not; 0 if there is none. */
  get highest(): number {
    return Math.max(this.#chosen?.newest.height ?? 0, ...[...this.proofs.neighbours.values()].map(getProvenHeight));
  }
  get deadline(): number {
    if (this.proofs.ahead.length === 0) return Number.POSITIVE_INFINITY;
    // Past times need no timer, because every step handles whatever is due.
    const now = this.#core.now();
    const times = [
      this.#choosesAt,
      this.#pagesAwaitedUntil,
      ...this.proofs.ahead.map((peer) => this.proofs.neighbours.get(peer)?.askAt ?? now),
    ];
    return Math.min(...times.filter((at) => at > now));
  }

  onPeerUp(peer: PeerKey): void {
    if (this.proofs.neighbours.size === 0) {
      this.#linkedAt = this.#core.now();
      this.#hasUnknownProducers = this.#haveAllResponded = false;
      this.#linkedHeight = this.#core.ledger.committed.height;
    }
    this.proofs.onPeerUp(peer);
  }

  onPeerDown(peer: PeerKey): void {
    this.proofs.onPeerDown(peer);
    if (this.proofs.neighbours.size === 0) this.#linkedAt = Number.POSITIVE_INFINITY;
  }

  /**
   * Forgets the neighbours' chains that lack a change of the producers which this node has just executed.
   * @param change the block that ended the change
   */
  onProducersChanged(change: BlockNode): void {
    this.proofs.onProducersChanged(change);
    this.#chosen &&= this.proofs.trimAppliedProducerChanges(this.#chosen);
    this.#judge.reviewDispute();
  }

  /** Records a chain that a neighbour has proven. */
  onChainProof(peer: PeerKey, chain: ProvenChain): void {
    if (this.proofs.onChainProof(peer, chain)) this.#judge.haltIfLocalChainRefuted(chain);
  }

  /**
   * Requests chain proofs from neighbours, and chooses the chain to sync to.
   * @param ahead neighbours that are far ahead, with the heights that they claim to have
   * @param planned height up to which blocks are already requested
   * @param isCompared whether the exchange of hello messages has compared a neighbour's chain with the local one
   */
  refresh(ahead: ReadonlyMap<PeerKey, number>, planned: number, isCompared: (peer: PeerKey) => boolean): void {
    this.proofs.refresh(ahead, planned, this.dispute !== undefined);
    const now = this.#core.now();
    if (ahead.size === 0) {
      this.#aheadAt = Number.POSITIVE_INFINITY;
      if (this.#chosen !== undefined && this.#chosen.newest.height <= this.#core.ledger.committed.height)
        this.#chosen = undefined;
      return;
    }
    this.#aheadAt = Math.min(this.#aheadAt, now);
    if (now < this.#linkedAt + CHAIN_PROOF_WAIT_MS) this.#haveAllResponded ||= this.#hasAllResponses(isCompared);
    const isUsedUp = this.#chosen === undefined || this.#chosen.newest.height <= planned;
    if ((this.proofs.hasNewProof || isUsedUp) && this.#canChooseTarget()) this.#chooseTarget(planned);
  }

  /** Abandons the chosen chain, because no peer delivers its blocks [J2]. */
  abandon(): void {
    const left = this.#chosen;
    if (left === undefined) return;
    this.#chosen = undefined;
    for (const peer of this.proofs.dropChainsEndingWith(left.newest.id)) {
      const times = (this.#fetchFailures.get(peer)?.times ?? 0) + 1;
      const ms = computeBackoffMs(UNFETCHABLE_PENALTY_MS, UNFETCHABLE_PENALTY_MAX_MS, times);
      this.#fetchFailures.setNewest(peer, { times, until: this.#core.now() + ms });
    }
    const { height, id } = left.newest;
    this.#core.effects.log("info", "sync", "leaves a chain, because nobody gives its blocks", { height, id });
  }

  /**
   * Whether a snapshot offer's producer changes agree with the chosen chain, or show that the chosen chain is forged.
   */
  isCompatibleWithTarget(offered: ChainSummary): boolean {
    const chosen = this.#chosen;
    const chain = this.proofs.trimAppliedProducerChanges(offered);
    if (chain === undefined) return false;
    const conflict = chosen && this.#judge.findConflict(chosen, chain);
    if (chosen === undefined || conflict === undefined) return true;
    if (conflict.kind === "outlived" && conflict.wrong === "first") this.#dropRefutedChain(chosen, conflict.end);
    if (conflict.kind === "outlived") return this.#chosen !== chosen;
    if (this.#trusted.isInChain(chain.newest) === true) this.#beginDispute(conflict, chosen, chain);
    return false;
  }

  /**
   * Whether the offered chain's last producer set is replaced later on the chosen chain. That set's keys may be
   * compromised, so its snapshot is not trusted.
   */
  hasReplacedProducers(chain: ChainSummary): boolean {
    const ends = this.proofs.trimAppliedProducerChanges(chain)?.ends ?? [];
    return this.#chosen !== undefined && hasLaterProducerChange(this.#chosen, ends);
  }

  /**
   * Whether this node has committed no block since it first connected. If so, it may have missed a producer change
   * while offline.
   */
  get isFresh(): boolean {
    return this.#core.ledger.committed.height === this.#linkedHeight;
  }

  /**
   * Whether this node has just connected and has committed no block since. The time limit ends this state on an idle
   * chain.
   */
  get isArriving(): boolean {
    return this.isFresh && this.#core.now() < this.#linkedAt + 2 * CHAIN_PROOF_WAIT_MS;
  }

  /** Records that a peer's hello message carried a block of this height, certified by an unknown producer set. */
  onUnknownProducers(height: number): void {
    this.#hasUnknownProducers ||= height > this.#core.ledger.committed.height;
  }

  /**
   * Whether the chosen chain, an unfinished or disputed proof, or a hello suggests a producer change that this node has
   * missed. A hello cannot be verified, so it counts only briefly after the first connection, and until a block is
   * committed [J3].
   */
  get mayBeSuperseded(): boolean {
    if (this.dispute !== undefined) return true;
    const end = this.#chosen?.ends.at(-1);
    if (end !== undefined && end.height > this.#core.ledger.committed.height) return true;
    if (this.proofs.paging.some((each) => getProvenHeight(each) > this.#core.ledger.committed.height)) return true;
    return this.#hasUnknownProducers && this.isArriving;
  }

  /**
   * Whether a newly connected node is still choosing or fetching the chain to sync to. A neighbour can falsely claim to
   * be ahead, so this lasts only for a fixed time after the first connection [J3].
   */
  get isChoosing(): boolean {
    if (!this.isArriving || this.proofs.ahead.length === 0) return false;
    return this.#chosen !== undefined || !this.#canChooseTarget();
  }

  /** Whether a newly connected node would start to choose a chain if a hello showed a neighbour ahead. */
  get mayBeginToChoose(): boolean {
    return this.isArriving && this.proofs.ahead.length === 0;
  }

  /** Whether neighbours are ahead, but none has sent proof of a chain that contains the operator's trusted block. */
  get lacksTrusted(): boolean {
    return (
      this.#chosen === undefined &&
      this.#trusted.isAwaited &&
      this.proofs.ahead.length > this.proofs.paging.length &&
      this.#canChooseTarget() &&
      this.#core.now() >= this.#pagesAwaitedUntil
    );
  }

  /** Whether a certified block is on the chosen chain; undefined until that is proven. */
  containsBlock(block: RangeAnchor): boolean | undefined {
    const newest = this.#chosen?.newest;
    if (newest === undefined) return undefined;
    const [lower, higher] = block.height <= newest.height ? [block, newest] : [newest, block];
    const id = this.#ancestors.findAncestorId(lower.height, higher);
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
  #canChooseTarget(): boolean {
    const now = this.#core.now();
    if (now >= this.#choosesAt) return true;
    if (now < this.#linkedAt + CHAIN_PROOF_WAIT_MS && !this.#haveAllResponded) return false;
    return this.proofs.ahead.every((peer) => {
      const neighbour = this.proofs.neighbours.get(peer);
      return neighbour?.chain !== undefined && !isProofPageAwaited(neighbour);
    });
  }

  /**
   * Whether every producer, configured peer and neighbour has reported its chain, and none has a producer change. The
   * known producers alone are not enough, because they may all have been replaced [J4].
   */
  #hasAllResponses(isCompared: (peer: PeerKey) => boolean): boolean {
    const { options, ledger } = this.#core;
    const configured = options.listConfiguredPeers?.();
    if (configured === undefined || this.#hasUnknownProducers) return false;
    const hasShown = (peer: PeerKey): boolean => {
      const chain = this.proofs.neighbours.get(peer)?.chain;
      if (chain !== undefined) return chain.ends.length === 0;
      return isCompared(peer) && !this.proofs.ahead.includes(peer);
    };
    const awaited = [...ledger.committed.setsAfter.members, ...configured, ...this.proofs.neighbours.keys()];
    return awaited.every((peer) => peer === options.self || hasShown(peer));
  }

  /**
   * Chooses the next sync target. The current one stays until it is reached or unavailable, so a neighbour cannot stall
   * sync with ever higher chains.
   */
  #chooseTarget(planned: number): void {
    const isDue = this.proofs.hasNewProof || (this.dispute === undefined && this.#findBestChain(planned) !== undefined);
    if (!isDue) return;
    const best = this.#dropRefutedChains() ? this.#findBestChain(planned) : undefined;
    if (best === undefined) return;
    this.#chosen = best;
    this.proofs.allowNewRequests();
  }

  /**
   * The neighbours' verified chains that contain the operator's trusted block. Unfinished proofs are skipped until this
   * node has reached that block.
   */
  get #credibleChains(): ProvenChain[] {
    const skipped = this.#core.options.trusted !== undefined && this.#trusted.isAwaited ? this.proofs.paging : [];
    return [...this.proofs.neighbours.values()]
      .filter((neighbour) => !skipped.includes(neighbour))
      .flatMap(({ chain }) => (chain !== undefined && this.#trusted.isInChain(chain.newest) === true ? [chain] : []));
  }

  /**
   * Compares all chain proofs in pairs, and drops each chain that another proof shows to be forged.
   * @returns false if one producer set has signed two conflicting producer changes
   */
  #dropRefutedChains(): boolean {
    this.proofs.onChainsCompared();
    this.#judge.reviewDispute();
    const chains = [...(this.#chosen ? [this.#chosen] : []), ...this.#credibleChains];
    for (const [i, first] of chains.entries()) {
      for (const second of chains.slice(i + 1)) {
        const conflict = this.#judge.findConflict(first, second);
        if (conflict?.kind === "outlived")
          this.#dropRefutedChain(conflict.wrong === "first" ? first : second, conflict.end);
        if (conflict?.kind !== "changes") continue;
        this.#beginDispute(conflict, first, second);
        return false;
      }
    }
    return this.dispute === undefined;
  }

  /**
   * Finds the next chain to sync to; undefined if the chosen chain has blocks left, or pending proof pages may refute
   * the best one.
   */
  #findBestChain(planned: number): ProvenChain | undefined {
    if (this.#chosen !== undefined && this.#chosen.newest.height > planned) return undefined;
    const doubts = new Map([...this.proofs.neighbours].map(([peer, { chain }]) => [chain, this.#countFailures(peer)]));
    // An unfinished proof is no sync target, because pruning nodes may have deleted its last block long ago.
    const unfinished = [...this.proofs.neighbours.values()].filter(isProofPageAwaited).map(({ chain }) => chain);
    const [best] = this.#credibleChains
      .filter((chain) => chain.newest.height > planned && !unfinished.includes(chain))
      .sort((a, b) => (doubts.get(a) ?? 0) - (doubts.get(b) ?? 0) || b.newest.height - a.newest.height);
    if (best === undefined) return undefined;
    // Wait longer for a proof with more producer changes, but only up to a limit, so that new connections or endless
    // changes cannot stall sync [J5].
    const earned = this.proofs.paging.map((each) =>
      Math.min(countProducerChanges(each), best.ends.length + PROOF_EXTRA_CHANGES_MAX),
    );
    this.#pagesAwaitedUntil = Math.max(
      ...earned.map((changes) => this.#choosesAt + changes * PROOF_WAIT_PER_CHANGE_MS),
    );
    return this.#core.now() < this.#pagesAwaitedUntil ? undefined : best;
  }

  /** Returns how often a neighbour's chain was unavailable; 0 if its penalty has expired. */
  #countFailures(peer: PeerKey): number {
    const failed = this.#fetchFailures.get(peer);
    if (failed === undefined) return 0;
    return this.#core.now() < failed.until ? failed.times : 0;
  }

  /** Drops a forged chain, which a producer set has continued after that set was replaced [J1]. */
  #dropRefutedChain(wrong: ProvenChain, end: ProducerSetEnd): void {
    if (this.#chosen === wrong) this.#chosen = undefined;
    this.proofs.dropRefutedChain(wrong, end);
  }

  /** Stops syncing, because one producer set has two ends. Either it has forked, or a proof omits its return. */
  #beginDispute(ends: Omit<TwoChains, "code">, ...chains: readonly ChainSummary[]): void {
    this.#chosen = undefined;
    this.#judge.beginDispute(ends, chains);
  }
}
