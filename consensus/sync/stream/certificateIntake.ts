/** Applies certificates to the ledger, and halts the node or reports a fork if one contradicts its chain. */
import { toBase64Url } from "../../../base/base64url.ts";
import type { Result } from "../../../base/result.ts";
import { findAncestorAt } from "../../../chain/blockNode.ts";
import type { CommitFault } from "../../../chain/ledger.ts";
import type { Certificate } from "../../certificate.ts";
import type { Engine } from "../../engine.ts";
import type { StaleVoteRecordDetector } from "../../peers/staleVoteRecordDetector.ts";
import { LOG_MESSAGES } from "../../protocol/logMessages.ts";
import { toInvalidBlockHaltReason } from "../../reasonCodes.ts";
import type { SyncContext } from "../context.ts";

export class CertificateIntake {
  readonly #core: SyncContext;
  readonly #staleRecordDetector: Pick<StaleVoteRecordDetector, "onCertificate">;
  readonly #getEngine: () => Engine;
  /** Hashes of former producer sets that have contradicted the chain. */
  readonly #byzantineFormerSets = new Set<string>();

  constructor(
    core: SyncContext,
    staleRecordDetector: Pick<StaleVoteRecordDetector, "onCertificate">,
    getEngine: () => Engine,
  ) {
    this.#core = core;
    this.#staleRecordDetector = staleRecordDetector;
    this.#getEngine = getEngine;
  }

  /** Applies a certificate with valid signatures. @returns whether it was new */
  apply(certificate: Certificate): boolean {
    const { height, id, header, bytes, isFinal } = certificate;
    const { finality, effects } = this.#core;
    if (!isFinal) return this.#getEngine().bft?.onPrepareCertificate({ ...certificate, bytes: bytes.slice() }) === true;
    this.#staleRecordDetector.onCertificate(certificate);
    if (this.#contradictsChain(certificate)) {
      const own = this.getIrreversibleId(height) as string;
      effects.halt({ code: "FINALITY_CONFLICT", own, other: id }, [...finality.certificates, bytes.slice()]);
      return false;
    }
    if (this.#isNewForkByFormerProducers(certificate)) this.#reportForkByFormerProducers(certificate);
    if (!finality.isNewCertificate(height, id)) return false;
    // Copy the bytes: a view would keep the whole frame in memory.
    const { view, historyRoot, configuration } = header;
    this.haltOnError(finality.addCertificate({ height, id, view, historyRoot, configuration, bytes: bytes.slice() }));
    const { oldest } = this.#core.ledger;
    if (id === oldest.id) effects.persistFirstCertificate(oldest, bytes.slice());
    return true;
  }

  /** Whether a certificate is useful enough to verify its signatures. */
  isNew(certificate: Certificate): boolean {
    if (this.#core.finality.isNewCertificate(certificate.height, certificate.id)) return true;
    // Raft and VSR assume no Byzantine producers, so they do not verify a certificate that contradicts the chain.
    return (
      !this.#core.getEngineAdapter().trustsProducers &&
      (this.#contradictsChain(certificate) || this.#isNewForkByFormerProducers(certificate))
    );
  }

  haltOnError(outcome: Result<undefined, CommitFault>): void {
    if (outcome.ok) return;
    const { error } = outcome;
    this.#core.effects.halt(
      error.code === "FINALITY_CONFLICT" ? error : toInvalidBlockHaltReason(error.node),
      this.#core.finality.certificates,
    );
  }

  /**
   * Returns the id of this chain's block at a height up to the committed height; undefined if it is not stored locally.
   */
  getIrreversibleId(height: number): string | undefined {
    const { ledger, options } = this.#core;
    return height < ledger.oldest.height
      ? options.blockLog.getIdAt(height)
      : findAncestorAt(ledger.committed, height)?.id;
  }

  /**
   * Whether current producers have certified a block as irreversible at a height where this node has a different block.
   * Certificates of former producers do not count [P2].
   */
  #contradictsChain(certificate: Certificate): boolean {
    return (
      !this.#core.ledger.isFormerProducerSet(certificate.header.configuration) &&
      this.#certifiesConflictingBlock(certificate)
    );
  }

  #certifiesConflictingBlock({ height, id, isFinal }: Certificate): boolean {
    if (!isFinal || height > this.#core.ledger.committed.height) return false;
    const mine = this.getIrreversibleId(height);
    return mine !== undefined && mine !== id;
  }

  /** Whether this is the first certificate by which a former producer set contradicts the chain. */
  #isNewForkByFormerProducers(certificate: Certificate): boolean {
    const { configuration } = certificate.header;
    const isFormer =
      this.#core.ledger.isFormerProducerSet(configuration) && !this.#byzantineFormerSets.has(configuration);
    return isFormer && this.#certifiesConflictingBlock(certificate);
  }

  #reportForkByFormerProducers({ height, id, header, bytes, claims }: Certificate): void {
    this.#byzantineFormerSets.add(header.configuration);
    this.#core.effects.log("warn", "consensus", LOG_MESSAGES.formerProducersBlock, {
      height,
      id,
      irreversible: this.getIrreversibleId(height),
      producers: [...new Set(claims.map(({ key }) => key))],
      certificate: toBase64Url(bytes),
    });
  }
}
