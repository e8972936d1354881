/**
 * Chooses the sync target of a node that is far behind. Each neighbour sends a "chain proof": the certificates of its
 * chain's producer changes and newest block, in pages if it is long. The best chain's newest block is the target for
 * range sync and snapshots. Only each neighbour's latest proof counts.
 *
 * Stolen keys of former producers may sign a competing chain. So chains are compared by their producer changes [J1],
 * and all neighbours get time to answer before a chain is chosen.
 *
 * If no peer delivers a chain's blocks, the chain is abandoned, and the neighbour that sent its proof ranks last [J2].
 */
import { computeBackoffMs } from "../../../base/backoff.ts";
import { BoundedMap } from "../../../base/boundedMap.ts";
import {
  type Conflict,
  findChainConflict,
  containsBothHandovers,
  hasLaterProducerChange,
  type ChainSummary,
} from "../chainComparison.ts";
import type { ProducerSetEnd, Anchor } from "../../certificate.ts";
import type { TwoChains } from "../../reasonCodes.ts";
import type { ProvenChain } from "../catchUpProof.ts";
import type { OfferBase } from "../snapshotMessages.ts";
import { countEntriesBelowHeight } from "../../proofs/signerTransitions.ts";
import type { KnownCertificate } from "../../finalityTracker.ts";
import type { PeerKey } from "../../../base/key.ts";
import type { BlockNode } from "../../../chain/forkDatabase.ts";
import type { Transport } from "../../../net/transport/types.ts";
import { SYNC_MESSAGES } from "../messages.ts";
import type { BlockAdmission } from "../stream/blockAdmission.ts";
import type { AncestorLookup } from "./ancestorLookup.ts";
import { OFFER_WAIT_MS } from "../constants.ts";
import type { SyncContext } from "../context.ts";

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
/** Time after which a neighbour that has not proven its chain is asked again, ms; it doubles with each attempt. */
export const PROOF_RETRY_MS = 3_000;
const PROOF_RETRY_MAX_MS = 30_000;
/**
 * Initial and maximum time for which a neighbour ranks last after its chain was unavailable, ms, and the maximum number
 * of such neighbours that are remembered.
 */
export const UNFETCHABLE_PENALTY_MS = 60_000;
const UNFETCHABLE_PENALTY_MAX_MS = 3_600_000;
const UNFETCHABLE_MAX = 256;

/**
 * A checkpoint that the operator trusts. Only chains that contain it count, which defeats a long-range attack with the
 * keys of former producers.
 */
export class TrustedBlock {
  readonly #core: SyncContext;
  readonly #ancestors: AncestorLookup;

  constructor(core: SyncContext, ancestors: AncestorLookup) {
    this.#core = core;
    this.#ancestors = ancestors;
  }

  /** Whether the trusted block is above this node's committed block. */
  get isAwaited(): boolean {
    const { options, ledger } = this.#core;
    return options.trusted !== undefined && options.trusted.height > ledger.committed.height;
  }

  /** Whether a chain contains the trusted block; undefined if that is not proven yet, or the chain is too short. */
  isInChain(newest: Anchor): boolean | undefined {
    const { trusted } = this.#core.options;
    if (trusted === undefined || !this.isAwaited) return true;
    const id = trusted.height > newest.height ? undefined : this.#ancestors.findAncestorId(trusted.height, newest);
    return id === undefined ? undefined : id === trusted.id;
  }

  /** Halts the node if another block becomes irreversible at the height of the trusted one. */
  onIrreversible(nodes: readonly BlockNode[]): void {
    const { options, effects } = this.#core;
    const { trusted } = options;
    const node = trusted && nodes.find(({ height }) => height === trusted.height);
    if (trusted !== undefined && node !== undefined && node.id !== trusted.id)
      effects.halt({ code: "TRUSTED_BLOCK_DIFFERS", height: trusted.height, own: node.id, other: trusted.id });
  }
}

interface Neighbour {
  chain: ProvenChain | undefined;
  /** Number of unanswered chain proof requests. The field `askAt` is the earliest time of the next request, ms. */
  asks: number;
  askAt: number;
  /** Certified height that the neighbour last claimed while it was ahead. */
  claimed: number;
  /**
   * Progress of a chain proof that arrives in pages: the height reached, and its
   * number of producer changes when chains were last compared.
   */
  proof: { height: number; compared: number };
  /** The checkpoint above which the neighbour was last asked for a snapshot offer. */
  offerBase?: OfferBase | undefined;
}

export class SyncTargetSelector {
  readonly #core: SyncContext;
  readonly #transport: Transport;
  readonly #admission: BlockAdmission;
  readonly #ancestors: AncestorLookup;
  readonly #trusted: TrustedBlock;
  /** State of each connected neighbour: its verified chain proof and its open proof requests. */
  readonly #neighbours = new Map<PeerKey, Neighbour>();
  /**
   * Neighbours whose chain could not be fetched: the number of failures, and the time until which they rank last, ms.
   */
  readonly #fetchFailures = new BoundedMap<PeerKey, { times: number; until: number }>(UNFETCHABLE_MAX);
  #chosen: ProvenChain | undefined;
  /** Height at which the current producer set took over. Neighbours prove their chains from there. */
  #producersSince: number;
  /**
   * Time at which this node connected to its first neighbour, ms. `#aheadAt` is the time since which a neighbour has
   * been far ahead.
   */
  #linkedAt = Number.POSITIVE_INFINITY;
  #aheadAt = Number.POSITIVE_INFINITY;
  #ahead: readonly PeerKey[] = [];
  /** This node's committed height when it connected to its first neighbour. */
  #linkedHeight = -1;
  /** Whether a neighbour has sent a certificate signed by an unknown producer set since this node first connected. */
  #hasUnknownProducers = false;
  /**
   * Whether every peer that might know of a producer change has reported its chain. Reset when the node connects to a
   * peer after having none [J4].
   */
  #haveAllResponded = false;
  /** Whether a neighbour has proven a chain since chains were last compared. */
  #hasNewProof = false;
  /**
   * Two chains that disagree on the block at which a producer set was replaced. They outlast their neighbours' links,
   * because an attacker may be able to close the honest one.
   */
  #dispute: { readonly chains: readonly ChainSummary[]; readonly reason: TwoChains } | undefined;
  /** Time until which the choice of a chain waits for further proof pages, ms. */
  #pagesAwaitedUntil = Number.NEGATIVE_INFINITY;

  constructor(
    core: SyncContext,
    transport: Transport,
    admission: BlockAdmission,
    ancestors: AncestorLookup,
    trusted: TrustedBlock,
  ) {
    this.#core = core;
    this.#transport = transport;
    this.#admission = admission;
    this.#ancestors = ancestors;
    this.#trusted = trusted;
    const { shown, oldest } = core.options;
    const sets = oldest.producerSets.findLast((each) => each.sets.next === undefined);
    this.#producersSince = Math.max(0, (sets?.from ?? 0) - 1);
    this.#chosen = shown && this.#trimAppliedProducerChanges(shown);
  }

  /**
   * Records that a snapshot offer is requested from a neighbour.
   * @returns height above which the offer must prove the producer changes
   */
  expectSnapshotOffer(peer: PeerKey): number {
    const neighbour = this.#neighbours.get(peer);
    // Base the offer on this neighbour's own chain proof. The chosen proof may skip producer changes, so an honest
    // offer might not fit between its checkpoints.
    const own = neighbour === undefined || hasNextProofPage(neighbour) ? undefined : neighbour.chain;
    const { ends = [], checkpoints: [, from] = [] } = own ?? this.#chosen ?? {};
    const isAhead = from !== undefined && from.height > this.#core.ledger.committed.height;
    const base = isAhead ? { ...from, ends: ends.slice(0, countEntriesBelowHeight(ends, from.height + 1)) } : undefined;
    if (neighbour !== undefined) neighbour.offerBase = base;
    return base?.height ?? this.#producersSince;
  }

  findOfferProofBase(peer: PeerKey): OfferBase | undefined {
    return this.#neighbours.get(peer)?.offerBase;
  }

  /**
   * Whether no sync target is chosen yet, and a neighbour's chain proof has more pages to come, or more producer
   * changes than fit in a snapshot offer, or is disputed.
   */
  get isProving(): boolean {
    if (this.#chosen !== undefined) return false;
    const isLong = (peer: PeerKey): boolean => this.getPeerChain(peer)?.checkpoints?.[1] !== undefined;
    return this.#dispute !== undefined || this.#paging.length > 0 || this.#ahead.some(isLong);
  }

  /** Whether no sync target is chosen yet, and another page of a neighbour's chain proof is expected. */
  get isPaging(): boolean {
    return this.#chosen === undefined && this.#paging.length > 0;
  }

  /** Neighbours whose next proof page may still arrive. */
  get #paging(): Neighbour[] {
    return this.#ahead.flatMap((peer) => this.#neighbours.get(peer) ?? []).filter(isProofPageAwaited);
  }

  /** The conflict for which this node chooses no chain, until a proof shows that the set was in force twice. */
  get dispute(): TwoChains | undefined {
    return this.#dispute?.reason;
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
      proof: { height: 0, compared: 0 },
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
      // Drop a neighbour's chain that lacks this producer change: a later replacement of a former set in that chain
      // would be mistaken for a replacement of the new set.
      const passed = neighbour.chain?.ends.findLast(({ height }) => height <= since);
      const hasChange = passed?.next.hash === setsAfter.current.hash;
      neighbour.chain = hasChange ? this.#trimAppliedProducerChanges(neighbour.chain as ProvenChain) : undefined;
    }
    this.#chosen &&= this.#trimAppliedProducerChanges(this.#chosen);
    this.#reviewDispute();
  }

  /**
   * Removes from a chain proof the producer changes that this node has already applied, so that all chains are compared
   * from the same producer set.
   * @returns undefined if one of those changes conflicts with the local chain
   */
  #trimAppliedProducerChanges<T extends ChainSummary>(chain: T): T | undefined {
    const passed = chain.ends.slice(0, countEntriesBelowHeight(chain.ends, this.#producersSince + 1));
    if (!passed.every(({ height, id }) => this.#admission.getIrreversibleId(height) === id)) return undefined;
    return passed.length === 0 ? chain : { ...chain, ends: chain.ends.slice(passed.length) };
  }

  /** Asks a neighbour that need not be ahead for the proof of its chain, unless it was asked a moment ago. */
  requestProof(peer: PeerKey): void {
    const neighbour = this.#neighbours.get(peer);
    if (neighbour !== undefined && neighbour.chain === undefined && this.#core.now() >= neighbour.askAt)
      this.#sendProofRequest(peer, neighbour, this.#producersSince);
  }

  #sendProofRequest(peer: PeerKey, neighbour: Neighbour, above: number): void {
    neighbour.askAt = this.#core.now() + computeBackoffMs(PROOF_RETRY_MS, PROOF_RETRY_MAX_MS, neighbour.asks++);
    this.#transport.sendToNeighbour(peer, "bulk", SYNC_MESSAGES.proofRequest.encode({ above }));
  }

  /** Whether a proof request to this neighbour is unanswered, even if it has timed out. */
  awaitsProof(peer: PeerKey): boolean {
    return (this.#neighbours.get(peer)?.asks ?? 0) > 0;
  }

  /** Returns the chain from a neighbour's latest verified chain proof. */
  getPeerChain(peer: PeerKey): ProvenChain | undefined {
    return this.#neighbours.get(peer)?.chain;
  }

  /** Records a chain that a neighbour has proven. */
  onChainProof(peer: PeerKey, chain: ProvenChain): void {
    const neighbour = this.#neighbours.get(peer);
    if (neighbour === undefined) return;
    neighbour.asks = 0;
    // Drop the proof while a committed producer change is not yet irreversible locally: until then, new and stored
    // proofs start from different producer sets. The proof is requested again later.
    const { committed, irreversible } = this.#core.ledger;
    if (committed.setsAfter !== irreversible.setsAfter) return;
    neighbour.chain = this.#trimAppliedProducerChanges(chain);
    // Request the next proof page at once only if this page reached a higher block. Otherwise repeated pages could keep
    // this node verifying signatures.
    const { proof } = neighbour;
    const goesOn = hasNextProofPage(neighbour) && chain.newest.height > proof.height;
    proof.height = Math.max(proof.height, chain.newest.height);
    neighbour.askAt = this.#core.now() + (goesOn ? 0 : PROOF_RETRY_MS);
    // Comparing chains reads all their changes, so an unfinished proof is compared only each time its length has
    // doubled.
    if (!goesOn || chain.ends.length >= 2 * proof.compared) {
      proof.compared = chain.ends.length;
      this.#hasNewProof = true;
    }
    this.#haltIfLocalChainRefuted(chain);
  }

  /**
   * Requests chain proofs from neighbours, and chooses the chain to sync to.
   * @param ahead neighbours that are far ahead, with the heights that they claim to have
   * @param planned height up to which blocks are already requested
   * @param isCompared whether the exchange of hello messages has compared a neighbour's chain with the local one
   */
  refresh(ahead: ReadonlyMap<PeerKey, number>, planned: number, isCompared: (peer: PeerKey) => boolean): void {
    this.#ahead = [...ahead.keys()];
    const now = this.#core.now();
    if (ahead.size === 0) {
      this.#aheadAt = Number.POSITIVE_INFINITY;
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
      if (!hasNextProofPage(neighbour)) neighbour.proof = { height: 0, compared: 0 };
      else if (neighbour.asks > 0) this.#hasNewProof = true;
      this.#sendProofRequest(peer, neighbour, above);
    }
    if (now < this.#linkedAt + CHAIN_PROOF_WAIT_MS) this.#haveAllResponded ||= this.#hasAllResponses(isCompared);
    const isUsedUp = this.#chosen === undefined || this.#chosen.newest.height <= planned;
    if ((this.#hasNewProof || isUsedUp) && this.#canChooseTarget()) this.#chooseTarget(planned);
  }

  /** Returns the height from which to request a neighbour's chain proof; undefined if no request is needed. */
  #findProofStartHeight(neighbour: Neighbour, planned: number): number | undefined {
    const { chain, claimed } = neighbour;
    if (chain === undefined) return this.#producersSince;
    const shown = chain.newest.height;
    if (hasNextProofPage(neighbour)) return shown;
    const isUsedUp = shown <= planned && claimed > planned + this.#core.syncLimits.farBehindBlocks;
    // A longer proof may reach the trusted block, or settle a dispute.
    const isShort =
      claimed > shown && (shown < (this.#core.options.trusted?.height ?? 0) || this.#dispute !== undefined);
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
    const chain = this.#trimAppliedProducerChanges(offered);
    if (chain === undefined) return false;
    const conflict = chosen && this.#findConflict(chosen, chain);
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
    const ends = this.#trimAppliedProducerChanges(chain)?.ends ?? [];
    return this.#chosen !== undefined && hasLaterProducerChange(this.#chosen, ends);
  }

  /**
   * Time until which this node may wait for neighbours before it chooses a chain, ms. Until then a producer does not
   * treat the leader as failed. Counted from the first connection, so that no neighbour can extend the wait.
   */
  get waitsUntil(): number {
    return this.#ahead.length === 0 ? Number.NEGATIVE_INFINITY : this.#linkedAt + 2 * CHAIN_PROOF_WAIT_MS;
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
    return this.isFresh && this.isJustLinked;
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
    if (this.#dispute !== undefined) return true;
    const end = this.#chosen?.ends.at(-1);
    if (end !== undefined && end.height > this.#core.ledger.committed.height) return true;
    if (this.#paging.some((each) => getProvenHeight(each) > this.#core.ledger.committed.height)) return true;
    return this.#hasUnknownProducers && this.isArriving;
  }

  /**
   * Whether this node is in the grace period after its first connection, in which neighbours send hello messages and
   * chain proofs.
   */
  get isJustLinked(): boolean {
    return this.#core.now() < this.#linkedAt + 2 * CHAIN_PROOF_WAIT_MS;
  }

  /**
   * Whether a newly connected node is still choosing or fetching the chain to sync to. A neighbour can falsely claim to
   * be ahead, so this lasts only for a fixed time after the first connection [J3].
   */
  get isChoosing(): boolean {
    if (!this.isArriving || this.#ahead.length === 0) return false;
    return this.#chosen !== undefined || !this.#canChooseTarget();
  }

  /** Whether a newly connected node would start to choose a chain if a hello showed a neighbour ahead. */
  get mayBeginToChoose(): boolean {
    return this.isArriving && this.#ahead.length === 0;
  }

  /** Whether neighbours are ahead, but none has sent proof of a chain that contains the operator's trusted block. */
  get lacksTrusted(): boolean {
    return (
      this.#chosen === undefined &&
      this.#trusted.isAwaited &&
      this.#ahead.length > this.#paging.length &&
      this.#canChooseTarget() &&
      this.#core.now() >= this.#pagesAwaitedUntil
    );
  }

  /** Whether a certified block is on the chosen chain; undefined until that is proven. */
  containsBlock(block: Anchor): boolean | undefined {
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
    return this.#ahead.every((peer) => {
      const neighbour = this.#neighbours.get(peer);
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
      const chain = this.#neighbours.get(peer)?.chain;
      if (chain !== undefined) return chain.ends.length === 0;
      return isCompared(peer) && !this.#ahead.includes(peer);
    };
    const awaited = [...ledger.committed.setsAfter.members, ...configured, ...this.#neighbours.keys()];
    return awaited.every((peer) => peer === options.self || hasShown(peer));
  }

  /**
   * Chooses the next sync target. The current one stays until it is reached or unavailable, so a neighbour cannot stall
   * sync with ever higher chains.
   */
  #chooseTarget(planned: number): void {
    const isDue = this.#hasNewProof || (this.#dispute === undefined && this.#findBestChain(planned) !== undefined);
    if (!isDue) return;
    const best = this.#dropRefutedChains() ? this.#findBestChain(planned) : undefined;
    if (best === undefined) return;
    this.#chosen = best;
    // The chain may have grown meanwhile, so allow an immediate new proof request to neighbours that have answered.
    for (const neighbour of this.#neighbours.values())
      if (neighbour.chain !== undefined && neighbour.asks === 0) neighbour.askAt = this.#core.now();
  }

  /**
   * The neighbours' verified chains that contain the operator's trusted block. Unfinished proofs are skipped until this
   * node has reached that block.
   */
  get #credibleChains(): ProvenChain[] {
    const skipped = this.#core.options.trusted !== undefined && this.#trusted.isAwaited ? this.#paging : [];
    return [...this.#neighbours.values()]
      .filter((neighbour) => !skipped.includes(neighbour))
      .flatMap(({ chain }) => (chain !== undefined && this.#trusted.isInChain(chain.newest) === true ? [chain] : []));
  }

  /**
   * Compares all chain proofs in pairs, and drops each chain that another proof shows to be forged.
   * @returns false if one producer set has signed two conflicting producer changes
   */
  #dropRefutedChains(): boolean {
    this.#hasNewProof = false;
    this.#reviewDispute();
    const chains = [...(this.#chosen ? [this.#chosen] : []), ...this.#credibleChains];
    for (const [i, first] of chains.entries()) {
      for (const second of chains.slice(i + 1)) {
        const conflict = this.#findConflict(first, second);
        if (conflict?.kind === "outlived")
          this.#dropRefutedChain(conflict.wrong === "first" ? first : second, conflict.end);
        if (conflict?.kind !== "changes") continue;
        this.#beginDispute(conflict, first, second);
        return false;
      }
    }
    return this.#dispute === undefined;
  }

  /**
   * Finds the next chain to sync to; undefined if the chosen chain has blocks left, or pending proof pages may refute
   * the best one.
   */
  #findBestChain(planned: number): ProvenChain | undefined {
    if (this.#chosen !== undefined && this.#chosen.newest.height > planned) return undefined;
    const doubts = new Map([...this.#neighbours].map(([peer, { chain }]) => [chain, this.#countFailures(peer)]));
    // An unfinished proof is no sync target, because pruning nodes may have deleted its last block long ago.
    const unfinished = [...this.#neighbours.values()].filter(isProofPageAwaited).map(({ chain }) => chain);
    const [best] = this.#credibleChains
      .filter((chain) => chain.newest.height > planned && !unfinished.includes(chain))
      .sort((a, b) => (doubts.get(a) ?? 0) - (doubts.get(b) ?? 0) || b.newest.height - a.newest.height);
    if (best === undefined) return undefined;
    // Wait longer for a proof with more producer changes, but only up to a limit, so that new connections or endless
    // changes cannot stall sync [J5].
    const earned = this.#paging.map((each) =>
      Math.min(countProducerChanges(each), best.ends.length + PROOF_EXTRA_CHANGES_MAX),
    );
    this.#pagesAwaitedUntil = Math.max(
      ...earned.map((changes) => this.#choosesAt + changes * PROOF_WAIT_PER_CHANGE_MS),
    );
    return this.#core.now() < this.#pagesAwaitedUntil ? undefined : best;
  }

  /**
   * Returns the conflict between two chain proofs; undefined if there is none, or a third neighbour's proof shows that
   * they merely skip different producer changes.
   */
  #findConflict(first: ChainSummary, second: ChainSummary): Conflict | undefined {
    const conflict = findChainConflict(first, second);
    const others = [...this.#neighbours.values()].flatMap(({ chain }) => chain ?? []);
    const isExplained = (chain: ChainSummary): boolean =>
      conflict !== undefined &&
      containsBothHandovers(chain, conflict) &&
      [first, second].every((each) => findChainConflict(chain, each)?.kind !== "changes");
    return others.some(isExplained) ? undefined : conflict;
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
    for (const neighbour of this.#neighbours.values()) {
      // Retain a proof whose next page is expected, because former producers can forge a producer change below any
      // page. The next page exposes the conflict.
      if (neighbour.chain !== wrong || isProofPageAwaited(neighbour)) continue;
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

  /** Stops syncing, because one producer set has two ends. Either it has forked, or a proof omits its return. */
  #beginDispute({ first, second }: Omit<TwoChains, "code">, ...chains: readonly ChainSummary[]): void {
    this.#chosen = undefined;
    this.#dispute ??= { chains, reason: { code: "TWO_CHAINS", first, second } };
  }

  /** Ends the dispute if a proof or this node's own chain has settled it. */
  #reviewDispute(): void {
    const [first, second] = this.#dispute?.chains.map((chain) => this.#trimAppliedProducerChanges(chain)) ?? [];
    if (!first || !second || this.#findConflict(first, second)?.kind !== "changes") this.#dispute = undefined;
  }

  /**
   * Halts the node if a proof shows that its current producers were replaced at a committed height, by a block that is
   * not on the local chain.
   */
  #haltIfLocalChainRefuted({ ends, newest }: ProvenChain): void {
    const [end] = ends;
    const own =
      end && end.height <= this.#core.ledger.committed.height
        ? this.#admission.getIrreversibleId(end.height)
        : undefined;
    if (end === undefined || own === undefined || own === end.id) return;
    this.#core.effects.halt({ code: "FALSE_CHAIN", own, end }, [newest.bytes]);
  }
}

function countProducerChanges({ chain }: Neighbour): number {
  return chain?.ends.length ?? 0;
}

function getProvenHeight({ chain }: Neighbour): number {
  return chain?.newest.height ?? 0;
}

/**
 * Whether a neighbour's proof has another page: it stops at a producer change that this node lacks, below the
 * neighbour's claimed height.
 */
function hasNextProofPage({ chain, claimed }: Neighbour): boolean {
  return chain?.continuation !== undefined && chain.ends.length > 0 && claimed > chain.newest.height;
}

/**
 * Whether the next page of a neighbour's chain proof is still expected. After one request has timed out, only the pages
 * received so far count.
 */
function isProofPageAwaited(neighbour: Neighbour): boolean {
  return hasNextProofPage(neighbour) && neighbour.asks <= 1;
}
