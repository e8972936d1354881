/**
 * Requests and keeps each neighbour's "chain proof": the certificates of its chain's producer changes and newest block,
 * in pages if it is long. Only a neighbour's latest proof counts.
 */
import { computeBackoffMs } from "../../../base/backoff.ts";
import type { PeerKey } from "../../../base/key.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { Transport } from "../../../net/transport/types.ts";
import type { ProducerSetEnd } from "../../certificate.ts";
import { countEntriesBelowHeight } from "../../proofs/signerTransitions.ts";
import type { ProvenChain } from "../catchUpProof.ts";
import type { ChainSummary } from "../chainComparison.ts";
import type { SyncContext } from "../context.ts";
import { SYNC_MESSAGES } from "../messages.ts";
import type { OfferBase } from "../snapshotMessages.ts";
import type { CertificateIntake } from "../stream/certificateIntake.ts";

/** Time after which a neighbour that has not proven its chain is asked again, ms; it doubles with each attempt. */
export const PROOF_RETRY_MS = 3_000;
const PROOF_RETRY_MAX_MS = 30_000;

export interface Neighbour {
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

export class NeighbourProofs {
  readonly #core: SyncContext;
  readonly #transport: Transport;
  readonly #certificates: CertificateIntake;
  readonly #neighbours = new Map<PeerKey, Neighbour>();
  /** Height at which the current producer set took over. Neighbours prove their chains from there. */
  #producersSince: number;
  #ahead: readonly PeerKey[] = [];
  #hasNewProof = false;

  constructor(core: SyncContext, transport: Transport, certificates: CertificateIntake) {
    this.#core = core;
    this.#transport = transport;
    this.#certificates = certificates;
    const sets = core.options.oldest.producerSets.findLast((each) => each.sets.next === undefined);
    this.#producersSince = Math.max(0, (sets?.from ?? 0) - 1);
  }

  /** Each connected neighbour's verified chain proof and open requests. */
  get neighbours(): ReadonlyMap<PeerKey, Readonly<Neighbour>> {
    return this.#neighbours;
  }
  /** The neighbours that claim to be ahead. */
  get ahead(): readonly PeerKey[] {
    return this.#ahead;
  }
  /** The neighbours whose next proof page may still arrive. */
  get paging(): Readonly<Neighbour>[] {
    return this.#ahead.flatMap((peer) => this.#neighbours.get(peer) ?? []).filter(isProofPageAwaited);
  }
  /** Whether a neighbour has proven a chain since chains were last compared. */
  get hasNewProof(): boolean {
    return this.#hasNewProof;
  }

  onChainsCompared(): void {
    this.#hasNewProof = false;
  }

  onPeerUp(peer: PeerKey): void {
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
  }

  /** Forgets the chains that lack a change of the producers, which this node has just executed with this block. */
  onProducersChanged({ height: since, setsAfter }: BlockNode): void {
    this.#producersSince = since;
    for (const neighbour of this.#neighbours.values()) {
      // Drop a neighbour's chain that lacks this producer change: a later replacement of a former set in that chain
      // would be mistaken for a replacement of the new set.
      const passed = neighbour.chain?.ends.findLast(({ height }) => height <= since);
      const hasChange = passed?.next.hash === setsAfter.current.hash;
      neighbour.chain = hasChange ? this.trimAppliedProducerChanges(neighbour.chain as ProvenChain) : undefined;
    }
  }

  /**
   * Removes from a chain proof the producer changes that this node has already applied, so that all chains are compared
   * from the same producer set.
   * @returns undefined if one of those changes conflicts with the local chain
   */
  trimAppliedProducerChanges<T extends ChainSummary>(chain: T): T | undefined {
    const passed = chain.ends.slice(0, countEntriesBelowHeight(chain.ends, this.#producersSince + 1));
    if (!passed.every(({ height, id }) => this.#certificates.getIrreversibleId(height) === id)) return undefined;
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

  /** Records a chain that a neighbour has proven. @returns false if the proof is dropped */
  onChainProof(peer: PeerKey, chain: ProvenChain): boolean {
    const neighbour = this.#neighbours.get(peer);
    if (neighbour === undefined) return false;
    neighbour.asks = 0;
    // Drop the proof while a committed producer change is not yet irreversible locally: until then, new and stored
    // proofs start from different producer sets. The proof is requested again later.
    const { committed, irreversible } = this.#core.ledger;
    if (committed.setsAfter !== irreversible.setsAfter) return false;
    neighbour.chain = this.trimAppliedProducerChanges(chain);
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
    return true;
  }

  /**
   * Sends the requests that are due.
   * @param ahead neighbours that are far ahead, with the heights that they claim to have
   * @param planned height up to which blocks are already requested
   */
  refresh(ahead: ReadonlyMap<PeerKey, number>, planned: number, isDisputed: boolean): void {
    this.#ahead = [...ahead.keys()];
    const now = this.#core.now();
    for (const [peer, height] of ahead) {
      const neighbour = this.#neighbours.get(peer);
      if (neighbour === undefined) continue;
      neighbour.claimed = height;
      const above = now < neighbour.askAt ? undefined : this.#findProofStartHeight(neighbour, planned, isDisputed);
      if (above === undefined) continue;
      if (!hasNextProofPage(neighbour)) neighbour.proof = { height: 0, compared: 0 };
      else if (neighbour.asks > 0) this.#hasNewProof = true;
      this.#sendProofRequest(peer, neighbour, above);
    }
  }

  /** Returns the height from which to request a neighbour's chain proof; undefined if no request is needed. */
  #findProofStartHeight(neighbour: Neighbour, planned: number, isDisputed: boolean): number | undefined {
    const { chain, claimed } = neighbour;
    if (chain === undefined) return this.#producersSince;
    const shown = chain.newest.height;
    if (hasNextProofPage(neighbour)) return shown;
    const isUsedUp = shown <= planned && claimed > planned + this.#core.syncLimits.farBehindBlocks;
    // A longer proof may reach the trusted block, or settle a dispute.
    const isShort = claimed > shown && (shown < (this.#core.options.trusted?.height ?? 0) || isDisputed);
    return isUsedUp || isShort ? this.#producersSince : undefined;
  }

  /** Allows an immediate request to the neighbours that have answered, because their chains may have grown. */
  allowNewRequests(): void {
    for (const neighbour of this.#neighbours.values())
      if (neighbour.chain !== undefined && neighbour.asks === 0) neighbour.askAt = this.#core.now();
  }

  /** Forgets the proofs that end with a block. @returns the neighbours that have sent them */
  dropChainsEndingWith(id: string): PeerKey[] {
    const senders = [...this.#neighbours].filter(([, { chain }]) => chain?.newest.id === id);
    for (const [, neighbour] of senders) neighbour.chain = undefined;
    return senders.map(([peer]) => peer);
  }

  /** Forgets a forged chain, which a producer set has continued after its end [J1]. */
  dropRefutedChain(wrong: ProvenChain, end: ProducerSetEnd): void {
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

  /**
   * Records that a snapshot offer is requested from a neighbour.
   * @returns height above which the offer must prove the producer changes
   */
  expectSnapshotOffer(peer: PeerKey, chosen: ProvenChain | undefined): number {
    const neighbour = this.#neighbours.get(peer);
    // Base the offer on this neighbour's own chain proof. The chosen proof may skip producer changes, so an honest
    // offer might not fit between its checkpoints.
    const own = neighbour === undefined || hasNextProofPage(neighbour) ? undefined : neighbour.chain;
    const { ends = [], checkpoints: [, from] = [] } = own ?? chosen ?? {};
    const isAhead = from !== undefined && from.height > this.#core.ledger.committed.height;
    const base = isAhead ? { ...from, ends: ends.slice(0, countEntriesBelowHeight(ends, from.height + 1)) } : undefined;
    if (neighbour !== undefined) neighbour.offerBase = base;
    return base?.height ?? this.#producersSince;
  }

  findOfferProofBase(peer: PeerKey): OfferBase | undefined {
    return this.#neighbours.get(peer)?.offerBase;
  }
}

export function countProducerChanges({ chain }: Neighbour): number {
  return chain?.ends.length ?? 0;
}

export function getProvenHeight({ chain }: Neighbour): number {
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
export function isProofPageAwaited(neighbour: Neighbour): boolean {
  return hasNextProofPage(neighbour) && neighbour.asks <= 1;
}
