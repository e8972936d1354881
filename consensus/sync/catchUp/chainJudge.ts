/** Judges chain proofs that contradict each other, or this node's own chain [J1]. */
import type { TwoChains } from "../../reasonCodes.ts";
import type { ProvenChain } from "../catchUpProof.ts";
import { type ChainSummary, type Conflict, containsBothHandovers, findChainConflict } from "../chainComparison.ts";
import type { SyncContext } from "../context.ts";
import type { CertificateIntake } from "../stream/certificateIntake.ts";
import type { NeighbourProofs } from "./neighbourProofs.ts";

export class ChainJudge {
  readonly #core: SyncContext;
  readonly #certificates: CertificateIntake;
  readonly #proofs: NeighbourProofs;
  /**
   * Two chains that disagree on the block at which a producer set was replaced. They outlast their neighbours' links,
   * because an attacker may be able to close the honest one.
   */
  #dispute: { readonly chains: readonly ChainSummary[]; readonly reason: TwoChains } | undefined;

  constructor(core: SyncContext, certificates: CertificateIntake, proofs: NeighbourProofs) {
    this.#core = core;
    this.#certificates = certificates;
    this.#proofs = proofs;
  }

  get dispute(): TwoChains | undefined {
    return this.#dispute?.reason;
  }

  /**
   * Returns the conflict between two chain proofs; undefined if there is none, or a third neighbour's proof shows that
   * they merely skip different producer changes.
   */
  findConflict(first: ChainSummary, second: ChainSummary): Conflict | undefined {
    const conflict = findChainConflict(first, second);
    const others = [...this.#proofs.neighbours.values()].flatMap(({ chain }) => chain ?? []);
    const isExplained = (chain: ChainSummary): boolean =>
      conflict !== undefined &&
      containsBothHandovers(chain, conflict) &&
      [first, second].every((each) => findChainConflict(chain, each)?.kind !== "changes");
    return others.some(isExplained) ? undefined : conflict;
  }

  /** Records that one producer set has two ends, unless another dispute is open. */
  beginDispute({ first, second }: Omit<TwoChains, "code">, chains: readonly ChainSummary[]): void {
    this.#dispute ??= { chains, reason: { code: "TWO_CHAINS", first, second } };
  }

  /** Ends the dispute if a proof or this node's own chain has settled it. */
  reviewDispute(): void {
    const [first, second] = this.#dispute?.chains.map((chain) => this.#proofs.trimAppliedProducerChanges(chain)) ?? [];
    if (!first || !second || this.findConflict(first, second)?.kind !== "changes") this.#dispute = undefined;
  }

  /**
   * Halts the node if a proof shows that its current producers were replaced at a committed height, by a block that is
   * not on the local chain.
   */
  haltIfLocalChainRefuted({ ends, newest }: ProvenChain): void {
    const [end] = ends;
    const own =
      end && end.height <= this.#core.ledger.committed.height
        ? this.#certificates.getIrreversibleId(end.height)
        : undefined;
    if (end === undefined || own === undefined || own === end.id) return;
    this.#core.effects.halt({ code: "FALSE_CHAIN", own, end }, [newest.bytes]);
  }
}
