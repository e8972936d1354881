/**
 * Decides whether to accept a hello, a block or a certificate, and which of its signatures have to be verified first. Known
 * ones are recognised before anything expensive is done.
 */
import { toHex } from "../../base/bytes.ts";
import { HASH_BYTES } from "../../base/hash.ts";
import type { PeerKey } from "../../base/key.ts";
import { ok, type Result } from "../../base/result.ts";
import type { Block } from "../../chain/block/block.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import { listBlockSignatures } from "../../chain/blockValidity.ts";
import { getProducerSetVersions } from "../../chain/producers/producerSets.ts";
import { mayBeProducerChange } from "../../chain/producers/transactionSignatures.ts";
import type { Certificate, CertificateError } from "../certificate.ts";
import type { Engine } from "../engine.ts";
import type { PeerScore } from "../peers/peerScore.ts";
import type { StaleVoteRecordDetector } from "../peers/staleVoteRecordDetector.ts";
import { areOutOfOrder, showsOtherOwnHistory } from "../peers/twoHistories.ts";
import { type RefusedFrame, type ValidatedFrame, toRefusal } from "../protocol/protocol.ts";
import type { CatchUp } from "./catchUp/catchUp.ts";
import type { SyncContext } from "./context.ts";
import { encodeCertificatePayload } from "./messages.ts";
import type { BlockIntake } from "./stream/blockIntake.ts";
import type { BlockSync } from "./stream/blockSync.ts";
import type { CertificateBroadcast } from "./stream/certificateBroadcast.ts";
import type { DeferredCertificateChecks } from "./stream/deferredCertificateChecks.ts";
import type { SyncMessage } from "./streamMessages.ts";

/** The first rules version. Later versions may require more signatures, but never fewer. */
const FIRST_RULES = 1;

export interface StreamFrame extends ValidatedFrame {
  /** The decoded message, if it is a block sync message (from the "chain" lane). */
  readonly sync?: SyncMessage;
  /** A block that arrived before its producer or signers were known. It is validated again before delivery. */
  readonly earlyBlock?: Block;
  /**
   * True if the block's rules version is not known yet, and may require fewer signatures than `claims` lists. An
   * invalid signature then does not prove that the sender is faulty.
   */
  readonly mayAskTooMuch?: boolean;
}

/** The transactions whose signatures were verified when they entered the mempool. */
type PooledTransactions = { readonly count: number; get(id: string): unknown };

interface Parts extends SyncContext {
  readonly mempool: PooledTransactions;
  readonly peerScore: PeerScore;
  readonly staleRecordDetector: StaleVoteRecordDetector;
  readonly deferredChecks: DeferredCertificateChecks;
  readonly blockIntake: BlockIntake;
  readonly certificates: CertificateBroadcast;
  readonly sync: BlockSync;
  readonly catchUp: CatchUp;
  readonly getEngine: () => Engine;
  /** Returns whether no message awaits signature verification. */
  readonly isInboxIdle: () => boolean;
}

export class StreamValidator {
  readonly #parts: Parts;
  readonly #chainId: string;
  /** Each neighbour's last certificate whose producer sets are not known locally yet [H5]. */
  readonly #earlyCertificates = new Map<PeerKey, Uint8Array>();

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#chainId = parts.options.genesis.chainId;
  }

  /** Number of certificates that are held back until this node knows the producer set that signed them. */
  get earlyCertificates(): number {
    return this.#earlyCertificates.size;
  }

  /** Returns the certificates whose producers were unknown when they came, with their senders, and forgets them. */
  drainEarlyCertificates(): readonly (readonly [PeerKey, Uint8Array])[] {
    const early = [...this.#earlyCertificates];
    this.#earlyCertificates.clear();
    return early;
  }

  onPeerDown(peer: PeerKey): void {
    this.#earlyCertificates.delete(peer);
  }

  accept(sync: SyncMessage, certificate?: Certificate): StreamFrame {
    return { sync, claims: [], take: (from) => this.#parts.sync.onMessage(from, sync, certificate) };
  }

  validateBlock(
    from: PeerKey,
    message: Extract<SyncMessage, { kind: "block" | "blockResponse" }>,
  ): StreamFrame | RefusedFrame {
    const { block } = message;
    if (message.kind === "blockResponse" && !this.#parts.sync.wasRequested(block.id))
      return { fault: "unrequested", detail: `block ${block.id}` };
    const { catchUp, blockIntake, ledger, mempool } = this.#parts;
    const isStillDuplicate = (): boolean =>
      catchUp.isChoosing || blockIntake.isKnown(block.id) || block.header.height <= ledger.oldest.height;
    const taken = { ...this.accept(message), isStillDuplicate };
    // A block at or below the irreversible height never enters the ledger, so it is not verified. The sync state
    // machine still learns that the peer has it.
    const isIrreversible = block.header.height <= this.#parts.ledger.oldest.height;
    const isKnown = this.#parts.blockIntake.isKnown(block.id);
    if (isIrreversible || isKnown) this.#parts.peerScore.onDuplicate(from);
    else this.#parts.peerScore.onNewMessage();
    if (isIrreversible || isKnown || this.#parts.catchUp.isChoosing) return taken;
    if (this.#parts.effects.isDiskBehind) {
      // Disconnect, because dropping the block leaves a gap in the stream. The peer reconnects and restarts it once the
      // disk has caught up.
      this.#parts.effects.disconnect(from, "overloaded", "the disk is full or too slow");
      return "drop";
    }
    const attached = this.#parts.getEngineAdapter().listAttachmentSignatures(block);
    const refusal = attached.ok ? undefined : toRefusal("a block's attachment", attached.error);
    // Unknown signers are not a fault: the block's consensus data is verified once they are known.
    if (refusal !== undefined && refusal !== "drop") return refusal;
    // The producer or signers may be unknown only because the earlier blocks that define them still await verification.
    const isEarly = !attached.ok || !this.#parts.ledger.isProducer(block.header.producer);
    const refused = isEarly && this.#parts.isInboxIdle() ? this.validateDeferredBlock(from, block) : undefined;
    if (refused !== undefined) return refused;
    const rules = this.#findRulesVersion(block);
    // The producer's signature is stored in the chain, so it is verified even if it arrives over the producer's own
    // link [S16].
    const own = listUncertifiedBlockSignatures(this.#chainId, block, rules, mempool);
    const mayAskTooMuch =
      rules === undefined &&
      own.length > listUncertifiedBlockSignatures(this.#chainId, block, FIRST_RULES, mempool).length;
    return {
      ...taken,
      claims: [...own, ...(attached.ok ? this.#parts.verified.filterUnverified(attached.value) : [])],
      ...(isEarly && { earlyBlock: block }),
      ...(mayAskTooMuch && { mayAskTooMuch }),
    };
  }

  /**
   * Returns the rules version that applies to a block; undefined until the blocks that define it have entered the
   * ledger.
   */
  #findRulesVersion({ header }: Block): number | undefined {
    const { options, ledger } = this.#parts;
    const sets = ledger.producerSets.findProducerSets(header.configuration, header.height);
    return sets && getProducerSetVersions(sets, options.genesis.versions).rules;
  }

  /**
   * Validates a block that arrived before its producer or signers were known, once all earlier blocks from that
   * connection are processed. Its parent may still be missing. Its consensus data is checked when it enters the ledger.
   * @returns the fault of its sender; undefined if the block passes
   */
  validateDeferredBlock(from: PeerKey, block: Block): Exclude<RefusedFrame, "drop"> | undefined {
    const { producer, parent } = block.header;
    const { ledger, deferredChecks } = this.#parts;
    if (!ledger.isProducer(producer)) {
      if (ledger.get(parent) !== undefined)
        return { fault: "invalidBlock", detail: `a block of ${producer}, no producer` };
      // Without the parent the block's producer set is unknown, so report a fault only if no honest peer would have
      // sent the block [H4].
      if (!this.#isMissingParentPlausible(from, block))
        return { fault: "unrequested", detail: `a block of ${producer}, whose parent is not here` };
    }
    deferredChecks.markUnchecked(block);
    return undefined;
  }

  /**
   * Whether an honest peer may have sent this block although its parent is missing: this node may have dropped the
   * parent while it chose a chain to sync to, or had too many blocks. A parent at or below the irreversible height is
   * no excuse, because its signature was never checked.
   */
  #isMissingParentPlausible(from: PeerKey, { id, header: { parent } }: Block): boolean {
    const { blockIntake, ledger, sync } = this.#parts;
    const last = sync.getConnections().get(from)?.lastReceived;
    const continuesStream = last?.id === parent && last.height > ledger.oldest.height;
    return continuesStream || blockIntake.isKnown(parent) || sync.wasRequested(id);
  }

  validateHello(from: PeerKey, message: Extract<SyncMessage, { kind: "hello" }>): StreamFrame | RefusedFrame {
    const { certificate, certified } = message.hello;
    const decoded = certificate && this.#parts.getEngineAdapter().decodeCertificate(certificate);
    if (decoded?.ok === false && decoded.error.code === "PRODUCERS_UNKNOWN") {
      this.#parts.catchUp.onUnknownProducers(certified.height);
      if (this.#mayBeOtherOwnHistory(decoded.error.header)) this.#parts.catchUp.requestProof(from);
    }
    if (certificate === undefined || decoded === undefined) return this.accept(message);
    const opened = this.#dropKnownCertificate(decoded);
    if (opened === "drop") {
      const check = this.#checkForForgottenVote(decoded.ok ? decoded.value : certificate);
      if (check === undefined) return this.accept(message);
      const take = (source: PeerKey): void => {
        check.take();
        this.#parts.sync.onMessage(source, message, undefined);
      };
      return { sync: message, claims: check.claims, take };
    }
    if ("fault" in opened) return opened;
    return { ...this.accept(message, opened), claims: this.#parts.verified.filterUnverified(opened.claims) };
  }

  /**
   * Accepts a certificate that the chain has no use for, if it can show a history that this producer has forgotten: far
   * ahead, or under producers that it has replaced since it forgot [S17].
   * @param dropped the bytes of the certificate, if its producers do not vote at its height on this chain
   */
  #checkForForgottenVote(dropped: Certificate | Uint8Array): (StreamFrame & { take(): void }) | undefined {
    const { ledger, staleRecordDetector, verified, getEngineAdapter } = this.#parts;
    const decoded =
      "claims" in dropped
        ? ok(dropped)
        : getEngineAdapter().decoderOf((hash) => ledger.producerSets.findKnownProducerSets(hash))(dropped);
    if (!decoded.ok || !this.#mayShowForgottenVote(decoded.value)) return undefined;
    const claims = verified.filterUnverified(decoded.value.claims);
    return { claims, take: () => staleRecordDetector.onCertificate(decoded.value) };
  }

  #mayShowForgottenVote(certificate: Certificate): boolean {
    const { ledger, options } = this.#parts;
    const { isFinal, height, id, claims } = certificate;
    if (!isFinal || !claims.some(({ key }) => key === options.self)) return false;
    const isUnordered = height > ledger.committed.height && ledger.get(id) === undefined;
    return isUnordered || showsOtherOwnHistory(this.#parts, certificate);
  }

  /** Whether a block is ahead of the clocks, so that this producer's new blocks are in order with it on any history. */
  #isDatedAhead({ time }: Block["header"]): boolean {
    return this.#parts.commonTime.computeBlockTimeAheadMs(time) > 0;
  }

  /**
   * Whether a block of unknown producers can be off this producer's chain. The producers may then have changed in a history
   * that it has forgotten, and only the proof of that change shows its signature [S17].
   */
  #mayBeOtherOwnHistory(header: Block["header"] | undefined): boolean {
    const { ledger, options } = this.#parts;
    const own = ledger.committed.block.header;
    if (header === undefined || !ledger.isVoter(options.self)) return false;
    return header.height <= own.height || areOutOfOrder(header, own) || this.#isDatedAhead(header);
  }

  /** Validates a standalone certificate. It is never resent, so it is retained while its producers are unknown. */
  validateCertificate(from: PeerKey, bytes: Uint8Array): StreamFrame | RefusedFrame {
    const decoded = this.#parts.getEngineAdapter().decodeCertificate(bytes);
    // The bytes are copied: a view would keep the whole frame in memory.
    if (!decoded.ok && decoded.error.code === "PRODUCERS_UNKNOWN") this.#earlyCertificates.set(from, bytes.slice());
    const certificate = this.#dropKnownCertificate(decoded);
    if (certificate === "drop") return this.#checkForForgottenVote(decoded.ok ? decoded.value : bytes) ?? "drop";
    if ("fault" in certificate) return certificate;
    const take = (source: PeerKey): void => {
      if (this.#parts.blockIntake.certificates.apply(certificate) && certificate.isFinal)
        this.#parts.certificates.sendToPeers(encodeCertificatePayload(certificate.bytes), source);
    };
    return { claims: this.#parts.verified.filterUnverified(certificate.claims), isCertified: true, take };
  }

  /** Drops a certificate that proves nothing new, so that its signatures are not verified needlessly. */
  #dropKnownCertificate(decoded: Result<Certificate, CertificateError>): Certificate | RefusedFrame {
    if (!decoded.ok) return toRefusal("a certificate", decoded.error);
    return this.#isNewCertificate(decoded.value) ? decoded.value : "drop";
  }

  #isNewCertificate(certificate: Certificate): boolean {
    const { getEngine, catchUp, blockIntake } = this.#parts;
    if (!certificate.isFinal) return getEngine().bft?.isNewCertificate(certificate) === true;
    if (showsOtherOwnHistory(this.#parts, certificate)) return true;
    // Ignore the certificate if it is far ahead, or if this node may have missed a producer change. The node then
    // compares its neighbours' chain proofs instead.
    return !catchUp.isFarAhead(certificate) && !catchUp.mayBeSuperseded && blockIntake.certificates.isNew(certificate);
  }
}

/**
 * Lists the signatures to verify in a block that no certificate proves yet.
 * @param rules rules version that applies to the block; undefined if not known yet
 * @param pool the mempool, whose transactions are skipped: they were verified on entry, and an id covers the signature.
 * Producer changes are verified again, because their approvals depend on the rules.
 */
export function listUncertifiedBlockSignatures(
  chainId: string,
  block: Block,
  rules: number | undefined,
  pool: PooledTransactions,
): SignatureClaim[] {
  const { transactions, transactionIds } = block;
  const { buffer, offsets } = transactions;
  const isPooled = (i: number): boolean =>
    pool.count > 0 && pool.get(toHex(transactionIds.subarray(HASH_BYTES * i, HASH_BYTES * (i + 1)))) !== undefined;
  const isChange = (i: number): boolean =>
    mayBeProducerChange(buffer, offsets[2 * i] as number, offsets[2 * i + 1] as number);
  return listBlockSignatures(chainId, block, rules, (i) => isPooled(i) && !isChange(i));
}
