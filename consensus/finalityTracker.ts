/**
 * Tracks which block is known to be committed, and the certificates that prove it. Certificates arrive from other
 * nodes, separately or in blocks. No engine trusts the claim of a single producer [S9].
 *
 * Retains the newest certificate, the newest certificate whose block is stored locally, and some whose blocks are
 * missing. A node thus makes progress even if certificates arrive before their blocks.
 */
import { findAncestorAt, type BlockNode, isAncestorOrEqual } from "../chain/blockNode.ts";
import type { Block } from "../chain/block/block.ts";
import type { CommitFault, Ledger } from "../chain/ledger.ts";
import type { RangeAnchor } from "./certificate.ts";
import { err, ok, type Result } from "../base/result.ts";

/** A certificate whose signatures were checked. */
export interface KnownCertificate extends RangeAnchor {
  /** Hash of the producer sets that signed the certificate. */
  readonly configuration: string;
  /** View of the certified block. */
  readonly view: number;
  readonly bytes: Uint8Array;
}

/** Maximum number of older certificates that wait for their blocks. */
export const WAITING_CERTIFICATES_MAX = 32;

/** Result of a commit. An error means that this node or a quorum is faulty, and the replica halts. */
type FinalityResult = Result<undefined, CommitFault>;

export class FinalityTracker {
  readonly #ledger: Ledger;
  #newest: KnownCertificate | undefined;
  #newestHere: KnownCertificate | undefined;
  /** Superseded certificates whose blocks are still missing, lowest first. */
  #waitingCertificates: readonly KnownCertificate[] = [];

  /** @param oldest certificate of the oldest block in memory, if there is one */
  constructor(ledger: Ledger, oldest: KnownCertificate | undefined) {
    this.#ledger = ledger;
    this.#newest = this.#newestHere = oldest;
  }

  get newest(): KnownCertificate | undefined {
    return this.#newest;
  }

  /** The newest certificate whose block is stored locally. */
  get newestHere(): KnownCertificate | undefined {
    return this.#newestHere;
  }

  /** Certificates older than the newest certificate whose blocks have not arrived yet. */
  get waiting(): readonly KnownCertificate[] {
    return this.#waitingCertificates;
  }

  /** The newest certificates, which serve as evidence if the node detects conflicting commits. */
  get certificates(): Uint8Array[] {
    return [...new Set([this.#newestHere?.bytes, this.#newest?.bytes])].filter((each) => each !== undefined);
  }

  /** Returns the certificate of exactly this block; undefined if it is not retained. */
  findCertificate(id: string): Uint8Array | undefined {
    return [this.#newest, this.#newestHere].find((each) => each?.id === id)?.bytes;
  }

  /**
   * The certificate that this node advertises in Hello messages: preferably a certificate whose block is stored
   * locally.
   */
  get shown(): Uint8Array | undefined {
    return (this.#newestHere ?? this.#newest)?.bytes;
  }

  /**
   * Whether a certificate for this block would be useful. The newest certificate is useful even if its block is already
   * committed, because it is relayed to peers and proves blocks to clients. False if it contradicts the committed chain
   * [P2].
   */
  isNewCertificate(height: number, id: string): boolean {
    const { committed } = this.#ledger;
    const isNewest = height > this.#newestHeight;
    if (height <= committed.height) return isNewest && findAncestorAt(committed, height)?.id === id;
    return isNewest || (id !== this.#newest?.id && this.#ledger.get(id) !== undefined);
  }

  /**
   * Commits a block. Fails if the newest certificate is for a conflicting block at or below that height. If former
   * producers signed that certificate, it is dropped instead [P2].
   */
  commit(node: BlockNode): FinalityResult {
    const outcome = this.#ledger.commit(node);
    const newest = this.#newest;
    const { committed } = this.#ledger;
    if (!outcome.ok || newest === undefined) return outcome;
    const mine = newest.height <= committed.height ? findAncestorAt(committed, newest.height) : undefined;
    if (mine?.id === newest.id) return outcome;
    if (this.#ledger.isFormerProducerSet(newest.configuration)) this.#newest = this.#newestHere;
    else if (mine !== undefined) return err({ code: "FINALITY_CONFLICT", own: mine.id, other: newest.id });
    return outcome;
  }

  /** Records a certificate for which {@link isNewCertificate} is true, and commits its block if that is present. */
  addCertificate(certificate: KnownCertificate): FinalityResult {
    if (certificate.height > this.#newestHeight) {
      const { height } = this.#ledger.committed;
      const known =
        this.#newest === undefined ? this.#waitingCertificates : [...this.#waitingCertificates, this.#newest];
      this.#waitingCertificates = known.filter((each) => each.height > height).slice(0, WAITING_CERTIFICATES_MAX);
      this.#newest = certificate;
    }
    const node = this.#ledger.get(certificate.id);
    return node === undefined ? ok(undefined) : this.#commitCertified(node, certificate);
  }

  /**
   * Drops the newest certificate if it conflicts with blocks that a later producer set has certified. Former producers
   * can still certify any block at their old heights [P2], and a node that catches up does not know yet that they were
   * replaced.
   */
  dropSupersededCertificate(later: KnownCertificate, blocks: readonly Block[]): void {
    const newest = this.#newest;
    if (newest === undefined || newest.configuration === later.configuration) return;
    const proven = blocks.find(({ header }) => header.height === newest.height);
    if (proven !== undefined && proven.id !== newest.id) this.#newest = this.#newestHere;
  }

  /** Reports a new block. It may prove an ancestor committed, and a certificate may have waited for it. */
  onBlockAdded(node: BlockNode): FinalityResult {
    const { header, proof } = node.block;
    // The header rules have checked that the proof certifies the ancestor at this height. Without a proof, the height
    // is not trusted [S9].
    const proven = proof === undefined ? undefined : findAncestorAt(node, header.irreversibleHeight);
    if (proven !== undefined && node.invalid === undefined) {
      const outcome = this.commit(proven);
      if (!outcome.ok) return outcome;
    }
    if (this.#newest?.id === node.id) return this.#commitCertified(node, this.#newest);
    const waited = this.#waitingCertificates.find(({ id }) => id === node.id);
    // Ignore the buffered certificate if its signers were replaced while it waited for its block [P1].
    if (waited === undefined || this.#ledger.isFormerProducerSet(waited.configuration)) return ok(undefined);
    return this.#commitCertified(node, waited);
  }

  /**
   * Whether a block is known to be committed: it is the ledger's committed block, the newest certified block, or an
   * ancestor of either.
   */
  isCertified(node: BlockNode): boolean {
    if (isAncestorOrEqual(node, this.#ledger.committed)) return true;
    const certified = this.#newest && this.#ledger.get(this.#newest.id);
    return certified !== undefined && findAncestorAt(certified, node.height) === node;
  }

  get #newestHeight(): number {
    return this.#newest?.height ?? 0;
  }

  #commitCertified(node: BlockNode, certificate: KnownCertificate): FinalityResult {
    const outcome = this.commit(node);
    if (outcome.ok && certificate.height > (this.#newestHere?.height ?? 0)) this.#newestHere = certificate;
    return outcome;
  }
}
