/** The messages of the feature `documents/1` (`proto/documents.proto`). */
import { concatBytes, fromTrustedHex } from "../../base/bytes.ts";
import { bool, bytes, type Decoded, fixedBytes, hash, message, nested, text, uint } from "../../base/codec.ts";
import { computeSigningDigest } from "../../chain/block/signing.ts";
import { PART_BYTES } from "../../chain/documents/records.ts";

/** Maximum number of links that a request crosses. */
export const DOCUMENT_HOPS_MAX = 8;
/** Message kinds, as encoded in the second byte of a frame. */
const KINDS = { documentRequest: 0, documentAnswer: 1 } as const;

/** The values of the bytes that answer a probe. Release 0.5.0 refuses a probe for an erased document. */
export const PROBE_MARKS = { none: 0, copy: 1, erased: 2 } as const;

export const documentQueryMessage = message("DocumentQuery", {
  asker: hash(1),
  holder: hash(2),
  via: hash(3),
  path: uint(4),
  organisation: text(5, 40),
  id: text(6, 105),
  file: uint(7),
  piece: uint(8),
  isProbe: bool(9),
  time: uint(10),
  nonce: uint(11),
});
export type DocumentQuery = Decoded<typeof documentQueryMessage>;

export const documentRequestMessage = message("DocumentRequest", {
  query: nested(1, documentQueryMessage),
  signature: fixedBytes(2, 64),
  ttl: uint(3),
});
export type DocumentRequest = Decoded<typeof documentRequestMessage>;

export const documentAnswerMessage = message("DocumentAnswer", {
  request: hash(1),
  data: bytes(2, PART_BYTES),
  signature: bytes(3, 64),
});
export type DocumentAnswer = Decoded<typeof documentAnswerMessage>;

export type DocumentMessage =
  ({ readonly kind: "documentRequest" } & DocumentRequest) | ({ readonly kind: "documentAnswer" } & DocumentAnswer);

/** Computes the digest that the requester signs. The answer references the request by this digest. */
export function hashDocumentRequest(chainId: string, query: DocumentQuery): Uint8Array {
  return computeSigningDigest("documentRequest", chainId, documentQueryMessage.encode(query));
}

/** Computes the digest that a node signs when it reports whether it stores a copy of a document, or lacks a file. */
export function hashProbeResponse(chainId: string, request: string, data: Uint8Array): Uint8Array {
  return computeSigningDigest("documentCopy", chainId, concatBytes(fromTrustedHex(request), data));
}

export function encodeDocumentMessage(sent: DocumentMessage): Uint8Array {
  return sent.kind === "documentRequest"
    ? documentRequestMessage.encodeAs(KINDS.documentRequest, sent)
    : documentAnswerMessage.encodeAs(KINDS.documentAnswer, sent);
}

export function decodeDocumentMessage(encoded: Uint8Array): DocumentMessage | undefined {
  if (encoded[0] === KINDS.documentAnswer) {
    const answer = documentAnswerMessage.decode(encoded.subarray(1));
    return answer.ok ? { kind: "documentAnswer", ...answer.value } : undefined;
  }
  if (encoded[0] !== KINDS.documentRequest) return undefined;
  const request = documentRequestMessage.decode(encoded.subarray(1));
  if (!request.ok || request.value.ttl > DOCUMENT_HOPS_MAX) return undefined;
  return { kind: "documentRequest", ...request.value };
}
