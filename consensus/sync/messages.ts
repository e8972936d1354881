/** The messages by which nodes spread certificates and catch up. Those of the block stream are in `streamMessages.ts`. */
import type { Result } from "../../base/result.ts";
import { CERTIFICATE_MAX_BYTES } from "../certificate.ts";
import {
  type FrameError,
  type MessageTable,
  createFieldDecoder,
  encodedAsBytes,
  encodedBy,
  encodedInField,
  failUndecodable,
} from "../messages/declaration.ts";
import { signedRootMessage } from "../snapshotProof.ts";
import {
  type BlockParts,
  type RangeProof,
  decodeRangeResponse,
  encodeRangeResponse,
  rangeRequestMessage,
} from "./blockRange.ts";
import {
  PROOF_MAX_BYTES,
  PROOF_STEPS_MAX,
  type ProofStep,
  proofRequestMessage,
  proofResponseMessage,
} from "./catchUpProof.ts";
import { historyPieceMessage, historyRequestMessage } from "./historyMessages.ts";
import { snapshotPieceMessage, snapshotRequestMessage } from "./snapshotMessages.ts";

/** Any peer may ask, and the answer takes a read from the disk. */
const REQUEST = { from: "anybody", requests: 1 } as const;

export const SYNC_MESSAGES = {
  certificate: { ...encodedAsBytes(32, CERTIFICATE_MAX_BYTES), from: "anybody", by: "both" },
  rangeRequest: { ...encodedInField(35, "request", rangeRequestMessage), ...REQUEST },
  // A range is verified against a block that this node already trusts.
  rangeResponse: {
    number: 36,
    decode: createFieldDecoder("response", { decode: decodeRangeResponse }),
    from: "identified",
  },
  proofRequest: { ...encodedBy(41, proofRequestMessage), from: "anybody", requests: PROOF_STEPS_MAX },
  // Only a requested proof is read. A neighbour whose hello contradicts this node's chain stays a stranger, and its proof
  // may show a history that this producer has forgotten [S17].
  proofResponse: { ...encodedBy(42, proofResponseMessage), decode: decodeProofResponse, from: "anybody" },
  // Snapshot roots carry their producers' signatures, so anybody may relay them.
  snapshotRoot: { ...encodedInField(43, "signed", signedRootMessage), from: "anybody", by: "both" },
  // Snapshots and history are verified by their hashes. Any sender is allowed, because a new neighbour is asked before
  // its hello message may have been checked.
  snapshotRequest: { ...encodedInField(44, "request", snapshotRequestMessage), ...REQUEST },
  snapshotPiece: { ...encodedInField(45, "piece", snapshotPieceMessage), from: "anybody" },
  historyRequest: { ...encodedInField(46, "request", historyRequestMessage), ...REQUEST },
  historyPiece: { ...encodedInField(47, "piece", historyPieceMessage), from: "anybody" },
} satisfies MessageTable;

export const encodeCertificatePayload = SYNC_MESSAGES.certificate.encode;

export function encodeRangeResponsePayload(blocks: readonly BlockParts[], proof: RangeProof): Uint8Array {
  return encodeRangeResponse(blocks, proof, SYNC_MESSAGES.rangeResponse.number);
}

function decodeProofResponse(content: Uint8Array): Result<{ steps: readonly ProofStep[] }, FrameError> {
  return content.length <= PROOF_MAX_BYTES ? proofResponseMessage.decode(content) : failUndecodable("size");
}
