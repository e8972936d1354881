/** The messages of the feature `documents/1` (`proto/documents.proto`). */
import { concatBytes, fromTrustedHex } from "../../base/bytes.ts";
import { bool, bytes, type Decoded, fixedBytes, hash, message, nested, text, uint } from "../../base/codec.ts";
import { computeSigningDigest } from "../../chain/block/signing.ts";
import { PART_BYTES } from "../../chain/documents/records.ts";
import type { Result } from "../../base/result.ts";
import {
  type Feature,
  type FrameError,
  type MessageOf,
  type MessageTable,
  encodedInFeature,
  failUndecodable,
} from "../messages/declaration.ts";

/** Maximum number of links that a request crosses. */
export const DOCUMENT_HOPS_MAX = 8;

/** The values of the bytes that answer a probe. */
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

export const DOCUMENTS_FEATURE: Feature = { name: "documents/1", firstByte: 0xfb, lane: "bulk" };
const requestEncoding = encodedInFeature(DOCUMENTS_FEATURE, 0, documentRequestMessage);

export const DOCUMENT_MESSAGES = {
  // The requester signs a request, and the node that stores the document checks the permission in the state. Relays
  // resend it hop by hop, so it counts as a direct message.
  documentRequest: {
    ...requestEncoding,
    decode(content): Result<DocumentRequest, FrameError> {
      const request = requestEncoding.decode(content);
      return request.ok && request.value.ttl > DOCUMENT_HOPS_MAX ? failUndecodable("too many hops") : request;
    },
    from: "anybody",
    requests: 1,
  },
  documentAnswer: { ...encodedInFeature(DOCUMENTS_FEATURE, 1, documentAnswerMessage), from: "anybody" },
} satisfies MessageTable;
export type DocumentMessage = MessageOf<typeof DOCUMENT_MESSAGES>;

export function encodeDocumentMessage(sent: DocumentMessage): Uint8Array {
  return DOCUMENT_MESSAGES[sent.kind].encode(sent as never);
}

/** Computes the digest that the requester signs. The answer references the request by this digest. */
export function hashDocumentRequest(chainId: string, query: DocumentQuery): Uint8Array {
  return computeSigningDigest("documentRequest", chainId, documentQueryMessage.encode(query));
}

/** Computes the digest that a node signs when it reports whether it stores a copy of a document, or lacks a file. */
export function hashProbeResponse(chainId: string, request: string, data: Uint8Array): Uint8Array {
  return computeSigningDigest("documentCopy", chainId, concatBytes(fromTrustedHex(request), data));
}
