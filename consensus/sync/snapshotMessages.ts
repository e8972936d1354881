/**
 * Messages for fetching a snapshot (docs/design/protocol.md, section 8): its signed description (the "offer"), the
 * hashes of its parts, and the parts.
 */
import { bytes, type Decoded, message, nested, repeated, uint } from "../../base/codec.ts";
import { HASH_BYTES, sha256Hex } from "../../base/hash.ts";
import { ok, type Result } from "../../base/result.ts";
import { HEADER_MAX_BYTES } from "../../chain/constants.ts";
import { type Header, headerMessage } from "../../chain/block/header.ts";
import type { Configuration } from "../../chain/producers/configuration.ts";
import { makeSingleSet } from "../../chain/producers/producerSets.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import { SNAPSHOT_PARTS_MAX } from "../../chain/snapshot.ts";
import { type CertificateError, failInvalid, listCertificateSignatures, type ProducerSetEnd } from "../certificate.ts";
import { listSnapshotRootSignatures, type SignedRoot, signedRootMessage } from "../snapshotProof.ts";
import type { ChainSummary } from "./chainComparison.ts";
import { type Checkpoint, type ProofStep, proofStepMessage, verifyProducerChanges } from "./catchUpProof.ts";
import type { EngineAdapter } from "../engines/engineAdapters.ts";

/**
 * Maximum number of producer changes in a snapshot offer, and its maximum size. Earlier changes are sent in a catch-up
 * proof.
 */
export const OFFER_STEPS_MAX = 256;
export const OFFER_MAX_BYTES = 2 * 1024 * 1024;

/**
 * Values of a snapshot request's `piece` field: the offer, the list of part hashes, and the parts, numbered from
 * `parts` on.
 */
export const PIECE_INDEX = { offer: 0, hashes: 1, parts: 2 } as const;

export const snapshotRequestMessage = message("SnapshotRequest", {
  /** Height of the snapshot; 0 asks for an offer of the newest one. */
  height: uint(1),
  piece: uint(2),
  /** In a request for an offer: height up to which the requester knows the producer sets. */
  above: uint(3),
});
export type SnapshotRequest = Decoded<typeof snapshotRequestMessage>;

export const snapshotPieceMessage = message("SnapshotPiece", {
  /** Height of the snapshot, as in the request. */
  height: uint(1),
  piece: uint(2),
  /** The requested offer, hash list or chunk; empty if the sender does not have it. */
  content: bytes(3, SNAPSHOT_PARTS_MAX * HASH_BYTES),
});
export type SnapshotPiece = Decoded<typeof snapshotPieceMessage>;

export const snapshotOfferMessage = message("SnapshotOffer", {
  signed: nested(1, signedRootMessage),
  /** Encoded header of the snapshot's block. */
  header: bytes(2, HEADER_MAX_BYTES),
  /** Height of the first block that must be fetched with the snapshot. */
  firstHeight: uint(3),
  /** One certificate for each change of the producers above the height in the request. */
  steps: repeated(nested(4, proofStepMessage), OFFER_STEPS_MAX),
});

/** A snapshot offer that is valid except for its signatures, which are checked separately. */
export interface SnapshotOffer {
  readonly signed: SignedRoot;
  /** The producers of whom a quorum has signed. */
  readonly producerSet: Configuration;
  readonly header: Header;
  readonly firstHeight: number;
  /** Changes of the producers up to the snapshot's block. */
  readonly chain: ChainSummary;
}

export interface OfferRules extends Pick<EngineAdapter, "decoderOf" | "getKnownSigners" | "hasQuorum"> {
  /** The proof of the producer changes, if it comes apart from the offer. */
  readonly steps?: readonly ProofStep[] | undefined;
  readonly chainId: string;
  /** Height of the irreversible block up to which this node knows the producers. */
  readonly rootHeight: number;
}

/**
 * The point in a catch-up proof from which a snapshot offer must prove the producer changes, with the changes up to
 * that point.
 */
export interface OfferBase extends Checkpoint {
  readonly ends: readonly ProducerSetEnd[];
}

export interface DecodedOffer {
  /** Undefined if the snapshot is older than this node's chain. Its signers are not checked then. */
  readonly offer: SnapshotOffer | undefined;
  readonly claims: readonly SignatureClaim[];
}

export function decodeOffer(
  content: Uint8Array,
  rules: OfferRules,
  base?: OfferBase,
): Result<DecodedOffer, CertificateError> {
  const decoded = snapshotOfferMessage.decode(content);
  if (!decoded.ok) return failInvalid(decoded.error.detail);
  const { signed, header: headerBytes, firstHeight, steps } = decoded.value;
  const { root, signatures } = signed;
  const header = headerMessage.decode(headerBytes);
  if (!header.ok || sha256Hex(headerBytes) !== root.id || header.value.height !== root.height)
    return failInvalid("the header is of another block");
  if (firstHeight < 1 || firstHeight > root.height || root.parts < 1 || root.parts > SNAPSHOT_PARTS_MAX)
    return failInvalid("numbers that no snapshot has");
  if (root.height <= Math.max(rules.rootHeight, base?.height ?? 0)) return ok({ offer: undefined, claims: [] });
  const proven = verifyProducerChanges(rules.steps ?? steps, base?.known ?? rules.getKnownSigners(), rules.decoderOf);
  if (!proven.ok) return proven;
  const signers = new Set(signatures.map(({ signer }) => signer));
  // Snapshots are not taken during a producer change, so only the newest set's quorum is checked [T2].
  const set = proven.value.known.inForce.at(-1);
  if (set === undefined || !rules.hasQuorum(makeSingleSet(set), (key) => signers.has(key)))
    return failInvalid("no quorum of the producers has signed it");
  const newest = { height: root.height, id: root.id, historyRoot: header.value.historyRoot };
  return ok({
    offer: {
      signed,
      producerSet: set,
      header: header.value,
      firstHeight,
      chain: { ends: [...(base?.ends ?? []), ...proven.value.ends], newest },
    },
    claims: [
      ...listCertificateSignatures(proven.value.certificates),
      ...listSnapshotRootSignatures(rules.chainId, signed),
    ],
  });
}
