/** A light client's trust anchor: the genesis, and the producer changes that it has verified since. */
import {
  ALL_PROOFS_MAX_BYTES,
  CHANGES_MAX,
  checkProducersProof,
  type ProducersProof,
} from "../../../consensus/proofs/producerChangeProof.ts";
import type { TrustedGenesis } from "../../../consensus/proofs/proofs.ts";
import type { ProvenChange } from "../../../consensus/proofs/provenProducerSets.ts";
import { areSignaturesValid } from "./signatures.ts";

const UNKNOWN_PRODUCERS_MESSAGE =
  "certificate is by producers whom no change has introduced, or who were replaced before its block";

/** Error message for a proof of producer changes that this release is too old to verify. */
export const TOO_NEW_MESSAGE = "the chain has a term or an engine that this release does not know: upgrade the client";

export class TrustAnchor {
  #genesis: TrustedGenesis;
  #proofs: readonly ProducersProof[];
  #bytes: number;
  /** True for a copy that rejects further producer changes. */
  readonly isFrozen: boolean;

  constructor(genesis: TrustedGenesis, proofs: readonly ProducersProof[] = [], bytes = 0, isFrozen = false) {
    this.#genesis = genesis;
    this.#proofs = proofs;
    this.#bytes = bytes;
    this.isFrozen = isFrozen;
  }

  /** Returns a copy that is unaffected by producer changes added afterwards. */
  copy(): TrustAnchor {
    return new TrustAnchor(this.#genesis, this.#proofs, this.#bytes);
  }

  /**
   * Returns a copy that accepts no further producer changes, to verify an answer that must not introduce new producers.
   */
  copyFrozen(): TrustAnchor {
    return new TrustAnchor(this.#genesis, this.#proofs, this.#bytes, true);
  }

  /** Returns a copy with only the genesis, to verify another node's producer changes from the start. */
  withoutChanges(): TrustAnchor {
    const { changes: _, ...genesis } = this.#genesis;
    return new TrustAnchor(genesis);
  }

  /** The trusted genesis, including the verified producer changes. */
  get genesis(): TrustedGenesis {
    return this.#genesis;
  }

  get changes(): readonly ProvenChange[] {
    return this.#genesis.changes ?? [];
  }

  /** Height of the newest verified producer change; 0 if there is none. */
  get above(): number {
    return this.changes.at(-1)?.height ?? 0;
  }

  /** Returns the length of the common prefix of two histories of producer changes. */
  countSharedChanges({ changes }: TrustAnchor): number {
    const isSame = ({ height, next }: ProvenChange, at: number): boolean =>
      changes[at]?.height === height && changes[at].next.hash === next.hash;
    const differs = this.changes.findIndex((change, at) => !isSame(change, at));
    return differs < 0 ? this.changes.length : differs;
  }

  /** Whether the producer changes of `other` are a prefix of this object's producer changes. */
  includesChangesOf(other: TrustAnchor): boolean {
    return other.countSharedChanges(this) === other.changes.length;
  }

  /**
   * Returns the height at which `other` replaces this history's newest producer set; undefined if it does not, or if
   * the histories diverge.
   */
  findSetReplacementHeight(other: TrustAnchor): number | undefined {
    return other.includesChangesOf(this) ? other.changes[this.changes.length]?.height : undefined;
  }

  /**
   * Returns a copy with only the producer changes below `height`, which suffice to verify a certificate at that height.
   */
  copyBelowHeight(height: number): TrustAnchor {
    return new TrustAnchor({ ...this.#genesis, changes: this.changes.filter((change) => change.height < height) });
  }

  /** Total JSON size of the accepted proofs. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Proofs of all verified producer changes, in chain order. */
  get proofs(): readonly ProducersProof[] {
    return this.#proofs;
  }

  /**
   * Verifies a proof of producer changes, and adds the changes.
   * @returns why the proof is invalid; undefined if it is valid
   */
  async addProof(proof: unknown): Promise<string | undefined> {
    if (this.isFrozen) return UNKNOWN_PRODUCERS_MESSAGE;
    const before = this.#genesis;
    const checked = checkProducersProof(proof, before);
    if (!checked.ok && checked.error.code === "PROOF_TOO_NEW") return TOO_NEW_MESSAGE;
    if (!checked.ok) return `producers: ${checked.error.field} ${checked.error.detail}`;
    if (!(await areSignaturesValid(checked.value.claims))) return "producers: a signature is invalid";
    // A concurrent call may have added the producer changes during the signature check.
    if (this.#genesis !== before) return undefined;
    const { changes } = checked.value;
    if (changes.length === this.changes.length) return UNKNOWN_PRODUCERS_MESSAGE;
    const bytes = this.#bytes + JSON.stringify(proof).length;
    if (bytes > ALL_PROOFS_MAX_BYTES) return "producers: have changed more often than the client supports";
    this.#genesis = { ...before, changes };
    this.#proofs = appendProof(this.#proofs, proof as ProducersProof);
    this.#bytes = bytes;
    return undefined;
  }

  /** Verifies and adds several proofs of producer changes. Returns the first error, or undefined if all are valid. */
  async addProofs(proofs: unknown): Promise<string | undefined> {
    if (!Array.isArray(proofs)) return "producers: is not a list of proofs";
    for (const proof of proofs) {
      const why = await this.addProof(proof);
      if (why !== undefined) return why;
    }
    return undefined;
  }
}

/**
 * Appends a proof of producer changes, and merges it into the previous proof if it fits. Otherwise a client that
 * follows a chain would store one proof for each change.
 */
function appendProof(proofs: readonly ProducersProof[], next: ProducersProof): readonly ProducersProof[] {
  const last = proofs.at(-1);
  if (last === undefined || last.changes.length + next.changes.length > CHANGES_MAX) return [...proofs, next];
  return [...proofs.slice(0, -1), { ...last, changes: [...last.changes, ...next.changes] }];
}
