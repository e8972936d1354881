/**
 * Proof of the newest block for a node that is far behind (docs/design/protocol.md, section 3, "Far behind"). That node
 * does not know the current producers, so it cannot verify their certificate directly. The proof therefore has one
 * certificate per producer change, each signed by an already known set and committing to the next set. The newest
 * certificate comes last. A long proof is split into consecutive pages.
 */
import { bytes, type Decoded, message, nested, optional, repeated, uint } from "../../base/codec.ts";
import { ok, type Result } from "../../base/result.ts";
import {
  type Configuration,
  CONFIGURATION_MAX_BYTES,
  decodeConfiguration,
  encodeConfiguration,
} from "../../chain/producers/configuration.ts";
import { getDedupExtensionMs } from "../../chain/producers/clauses.ts";
import { SNAPSHOT_CHANGES_MAX } from "../../chain/snapshot.ts";
import {
  type RangeAnchor,
  type Certificate,
  CERTIFICATE_MAX_BYTES,
  type CertificateDecoder,
  type CertificateError,
  failInvalid,
  type ProducerSetEnd,
} from "../certificate.ts";
import type { KnownCertificate } from "../finalityTracker.ts";
import { applyProducerHandover, checkHandoverCertificate, type KnownSigners } from "../proofs/signerTransitions.ts";
import type { ChainSummary } from "./chainComparison.ts";

/** Maximum number of certificates in one page. For most of them, the answering node must read a block from its disk. */
export const PROOF_STEPS_MAX = 16;

/** Maximum size of an encoded page, the same as for a range. Three steps with the largest producer sets fit. */
export const PROOF_MAX_BYTES = 512 * 1024;

/** Proof size above which the producers' keys are dropped to save memory. Only messages to the operator use them. */
const RETAIN_KEYS_MAX_BYTES = 2 * 1024 * 1024;

/**
 * Interval at which a long proof's verification state is saved as a checkpoint, in producer changes or bytes. A
 * snapshot offer must have capacity for two intervals plus two pages.
 */
const CHECKPOINT_CHANGES = 96;
const CHECKPOINT_BYTES = 384 * 1024;

/** Maximum encoding overhead (tags and lengths) of one certificate entry in a proof, in bytes. */
const STEP_FRAME_BYTES = 16;

export const proofRequestMessage = message("ProofRequest", {
  /** Height of the irreversible block of the node that asks. */
  above: uint(1),
});

export const proofStepMessage = message("ProofStep", {
  certificate: bytes(1, CERTIFICATE_MAX_BYTES),
  /** The encoded next producer set, if the certified header references it by hash. */
  producers: optional(bytes(2, CONFIGURATION_MAX_BYTES)),
});
export type ProofStep = Decoded<typeof proofStepMessage>;

export const proofResponseMessage = message("ProofResponse", {
  /** The proof's certificates, by ascending height. */
  steps: repeated(nested(1, proofStepMessage), PROOF_STEPS_MAX),
});

/** A certificate that this node has, with the next producer set at its block. */
export interface StoredProof {
  /** Height of the certified block. */
  readonly height: number;
  readonly certificate: Uint8Array;
  readonly producers: Configuration | undefined;
}

/**
 * Builds a page of a catch-up proof, from a height up to the newest certificate or the page's limits.
 * @param changeProving returns the proof of the first producer change that is certified above a height
 */
export function buildCatchUpProof(
  above: number,
  changeProving: (height: number) => StoredProof | undefined,
  newest: StoredProof | undefined,
  maxSteps = PROOF_STEPS_MAX,
): ProofStep[] {
  const steps: ProofStep[] = [];
  let room = PROOF_MAX_BYTES;
  for (let height = above; steps.length < maxSteps;) {
    const held = changeProving(height) ?? newest;
    if (held === undefined || held.height <= height) break;
    const step = { certificate: held.certificate, producers: held.producers && encodeConfiguration(held.producers) };
    room -= computeStepBytes(step);
    if (room < 0) break;
    steps.push(step);
    height = held.height;
  }
  return steps;
}

/** Producers that vote after the changes in a proof. */
export interface ProvenProducers {
  readonly known: KnownSigners;
  /** Blocks at which the earlier producer sets have ended. */
  readonly ends: readonly ProducerSetEnd[];
  /** Certificates of the proof, lowest first. Their signatures are not checked. */
  readonly certificates: readonly Certificate[];
}

/** A neighbour's chain as shown by its catch-up proof, with the certificate of its newest block. */
export interface ProvenChain extends ChainSummary {
  readonly newest: KnownCertificate;
  /** Verification state from which the next page continues. Present only if the proof stops at a producer change. */
  readonly continuation?: Checkpoint;
  /**
   * The last two saved verification states of a long proof, newer first. Snapshot offers prove the producer changes
   * from the older one.
   */
  readonly checkpoints?: readonly Checkpoint[];
}

/** The verification state at the end of a proof page, from which the next page continues. */
export interface Checkpoint {
  readonly height: number;
  readonly known: KnownSigners;
  /** Number of producer changes in the pages so far. The field `bytes` is the total size of these pages. */
  readonly changes: number;
  readonly bytes: number;
}

/** Whether an anchor block includes the bytes of its certificate. */
export function hasCertificateBytes(anchor: RangeAnchor): anchor is KnownCertificate {
  return "bytes" in anchor;
}

export interface DecodedProof {
  readonly chain: ProvenChain;
  /** Certificates of the proof, lowest first. Their signatures are not checked. */
  readonly certificates: readonly Certificate[];
}

/**
 * Verifies a page of a catch-up proof, except for its signatures.
 * @param before the result of this neighbour's previous page. If it is incomplete, only its continuation is accepted: a
 * repeated page could be mistaken for a first page if an earlier producer set is in force again.
 */
export function decodeCatchUpProof(
  steps: readonly ProofStep[],
  known: KnownSigners,
  decoderOf: CertificateDecoder,
  before?: ProvenChain,
): Result<DecodedProof, CertificateError> {
  const from = before?.ends.length === 0 ? undefined : before?.continuation;
  const page = verifyProducerChanges(steps, from?.known ?? known, decoderOf);
  return page.ok ? appendProofPage(steps, page.value, from && before) : page;
}

function appendProofPage(
  steps: readonly ProofStep[],
  page: ProvenProducers,
  before?: ProvenChain,
): Result<DecodedProof, CertificateError> {
  const { certificates, known } = page;
  const last = certificates.at(-1);
  if (last === undefined) return failInvalid("no certificate");
  const { height, id, header, bytes: certificate } = last;
  // The certificate is copied, because a subarray would keep the whole message in memory.
  const { view, historyRoot, configuration } = header;
  const newest = { height, id, view, historyRoot, configuration, bytes: certificate.slice() };
  const size = steps.reduce((sum, step) => sum + computeStepBytes(step), before?.continuation?.bytes ?? 0);
  const ends = (before?.ends ?? []).concat(
    size > RETAIN_KEYS_MAX_BYTES ? page.ends.map(withoutProducerKeys) : page.ends,
  );
  const reached = { height, known, changes: (before?.continuation?.changes ?? 0) + page.ends.length, bytes: size };
  // Stop at the maximum number of changes that a snapshot can hold, because former producers can forge any number. The
  // node fetches the blocks up to there before it continues.
  const mayContinue = ends.at(-1)?.id === id && ends.length <= SNAPSHOT_CHANGES_MAX;
  const { checkpoints = [] } = before ?? {};
  const chain = mayContinue
    ? { ends, newest, continuation: reached, checkpoints: addCheckpoint(checkpoints, reached) }
    : { ends, newest, checkpoints };
  return ok({ chain, certificates });
}

function withoutProducerKeys({ height, id, of, next, keptLongerMs: ms, isJoint }: ProducerSetEnd): ProducerSetEnd {
  return { height, id, of, next: { hash: next.hash }, keptLongerMs: ms, isJoint };
}

function addCheckpoint(checkpoints: readonly Checkpoint[], reached: Checkpoint): readonly Checkpoint[] {
  const [last = { changes: 0, bytes: 0 }] = checkpoints;
  const isDue = reached.changes >= last.changes + CHECKPOINT_CHANGES || reached.bytes >= last.bytes + CHECKPOINT_BYTES;
  return isDue ? [reached, ...checkpoints.slice(0, 1)] : checkpoints;
}

function computeStepBytes({ certificate, producers }: ProofStep): number {
  return STEP_FRAME_BYTES + certificate.length + (producers?.length ?? 0);
}

/**
 * Follows the changes of the producers through the certificates of a proof.
 * @param first producers that this node knows from its own chain, or from earlier pages
 */
export function verifyProducerChanges(
  steps: readonly ProofStep[],
  first: KnownSigners,
  decoderOf: CertificateDecoder,
): Result<ProvenProducers, CertificateError> {
  let known = first;
  const certificates: Certificate[] = [];
  const ends: ProducerSetEnd[] = [];
  for (const step of steps) {
    const next = step.producers && decodeConfiguration(step.producers);
    if (step.producers !== undefined && next === undefined) return failInvalid("producers that are not a set");
    const checked = checkHandoverCertificate(known, step.certificate, next, decoderOf);
    if (!checked.ok) return checked;
    const { certificate, handover } = checked.value;
    const { height, id, claims } = certificate;
    if (height <= (certificates.at(-1)?.height ?? -1)) return failInvalid("blocks that do not ascend");
    certificates.push(certificate);
    if (handover === undefined) continue;
    ends.push({
      height,
      id,
      of: handover.old.hash,
      next: handover.next,
      keptLongerMs: getDedupExtensionMs(handover.next),
      isJoint: handover.isJoint,
      signers: claims.map(({ key }) => key),
    });
    known = applyProducerHandover(handover);
  }
  return ok({ known, ends, certificates });
}
