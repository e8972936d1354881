/**
 * Defines each gossip message's first byte, lane (channel of the connection), feature name, encoder and decoder
 * (`proto/gossip.proto`). Gossip is sent without a routing envelope, to neighbours that list the feature. The first
 * bytes are unambiguous, because no envelope is long enough to begin with one of them.
 */
import { concatBytes, EMPTY_BYTES, fromTrustedHex, toHex, utf8 } from "../../base/bytes.ts";
import { HASH_BYTES } from "../../base/hash.ts";
import type { PeerKey } from "../../base/key.ts";
import { isPrintable } from "../../base/printable.ts";
import { PACKED_CODE_MAX_BYTES, PRODUCERS_MAX, PROPOSAL_MAX_CHARACTERS } from "../../chain/constants.ts";
import type { Lane } from "../../net/types.ts";
import { signedMessage } from "../messages.ts";
import { decodeDocumentMessage, type DocumentMessage, encodeDocumentMessage } from "../documents/messages.ts";
import { integer, list, object, optional, readJson, type ShapeValue, text } from "./jsonShape.ts";

export type GossipMessage =
  | DocumentMessage
  /**
   * A node's health report. `content` is JSON in {@link reportShape}, and is parsed only if this node accepts reports
   * from `signer`.
   */
  | { readonly kind: "report"; readonly signer: PeerKey; readonly content: Uint8Array; readonly signature: Uint8Array }
  | { readonly kind: "codeRequest"; readonly code: string }
  /** The application file whose hash is `code`. `file` is empty if the peer does not serve it. */
  | { readonly kind: "codeResponse"; readonly code: string; readonly file: Uint8Array }
  | { readonly kind: "position"; readonly position: string }
  | { readonly kind: "proposal"; readonly signed: SignedProposal };
export type GossipMessageByKind<Kind extends GossipMessage["kind"]> = Extract<GossipMessage, { kind: Kind }>;

/**
 * The gossip protocols, by the feature name that a node lists in its Init message. `decode` reads what follows the
 * first byte.
 */
export const PROTOCOLS = {
  "reports/1": { firstByte: 0xff, lane: "urgent", decode: decodeReport },
  "code/1": { firstByte: 0xfc, lane: "bulk", decode: decodeCode },
  "proposals/1": { firstByte: 0xf0, lane: "urgent", decode: decodeProposals },
  "documents/1": { firstByte: 0xfb, lane: "bulk", decode: decodeDocumentMessage },
} as const;
export type Feature = keyof typeof PROTOCOLS;
export const GOSSIP_FEATURES = Object.keys(PROTOCOLS) as readonly Feature[];

const BY_FIRST_BYTE = new Map<number | undefined, Feature>(
  GOSSIP_FEATURES.map((feature) => [PROTOCOLS[feature].firstByte, feature]),
);

/** Maximum size of a frame with a report. */
const REPORT_MAX_BYTES = 4 * 1024;
/**
 * Maximum number of paying members listed in a health report, and the length of their abbreviated keys. More might not
 * fit the frame.
 */
export const REPORTED_PAYER_LIMITS = { count: 16, digits: 16 } as const;
/** Maximum size of a frame with a governance position (producer set hash and number of changes). */
const POSITION_MAX_BYTES = 256;
/** Message kinds of the code exchange protocol, as encoded in the second byte of a frame. */
const CODE_KINDS = { codeRequest: 0, codeResponse: 1 } as const;

const countShape = integer(0);
const hashShape = text(64, (each) => /^[0-9a-f]{64}$/.test(each));
const signatureShape = text(86, (each) => /^[\w-]{86}$/.test(each));
const signaturesShape = list(object("refused", { producer: hashShape, signature: signatureShape }), PRODUCERS_MAX);
const payerShape = object("ignored", { payer: text(REPORTED_PAYER_LIMITS.digits), steps: countShape });

/** The schema of a node's health report, which `proto/gossip.proto` describes. Later releases may add fields. */
export const reportShape = object("ignored", {
  at: countShape,
  name: text(64, isPrintable),
  version: text(32, isPrintable),
  understands: optional(object("ignored", { rules: countShape, application: countShape })),
  notVotingBecause: optional(text(200, isPrintable)),
  height: countShape,
  snapshot: optional(object("ignored", { height: countShape, time: countShape })),
  disk: optional(object("ignored", { freeBytes: countShape, totalBytes: countShape })),
  clockAheadMs: optional(integer()),
  application: optional(object("ignored", { version: countShape, code: hashShape, installed: list(hashShape, 16) })),
  problems: list(text(40, isPrintable), 32),
  included: optional(object("ignored", { payers: list(payerShape, REPORTED_PAYER_LIMITS.count) })),
});
export type NodeReport = ShapeValue<typeof reportShape>;

const signedProposalShape = object("refused", {
  proposal: text(PROPOSAL_MAX_CHARACTERS),
  proposer: hashShape,
  openedAt: countShape,
  expiresAt: countShape,
  signature: signatureShape,
  approvals: signaturesShape,
  withdrawals: signaturesShape,
});
export type SignedProposal = ShapeValue<typeof signedProposalShape>;

/** Schema of a proposals frame, which has exactly one of these fields. */
export const proposalsShape = object("refused", {
  position: optional(text(100)),
  signed: optional(signedProposalShape),
});

/** The protocol to which a frame belongs; undefined if the frame is not gossip. */
export function findFrameFeature(lane: Lane, frame: Uint8Array): Feature | undefined {
  const feature = BY_FIRST_BYTE.get(frame[0]);
  return feature !== undefined && PROTOCOLS[feature].lane === lane ? feature : undefined;
}

/** @returns undefined for a frame that no correct node sends */
export function decodeGossip(feature: Feature, frame: Uint8Array): GossipMessage | undefined {
  return PROTOCOLS[feature].decode(frame.subarray(1));
}

/** A gossip message as it goes over a link. */
export interface GossipFrame {
  readonly lane: Lane;
  readonly frame: Uint8Array;
}

export function encodeGossip(message: GossipMessage): GossipFrame {
  switch (message.kind) {
    case "report":
      return buildFrame("reports/1", signedMessage.encode({ ...message, attachment: EMPTY_BYTES }));
    case "codeRequest":
      return buildFrame("code/1", Uint8Array.of(CODE_KINDS.codeRequest), fromTrustedHex(message.code));
    case "codeResponse":
      return buildFrame("code/1", Uint8Array.of(CODE_KINDS.codeResponse), fromTrustedHex(message.code), message.file);
    case "documentRequest":
    case "documentAnswer":
      return buildFrame("documents/1", encodeDocumentMessage(message));
    case "position":
      return buildFrame("proposals/1", utf8(JSON.stringify({ position: message.position })));
    case "proposal":
      return buildFrame("proposals/1", utf8(JSON.stringify({ signed: message.signed })));
  }
}

function buildFrame(feature: Feature, ...parts: readonly Uint8Array[]): GossipFrame {
  const { firstByte, lane } = PROTOCOLS[feature];
  return { lane, frame: concatBytes(Uint8Array.of(firstByte), ...parts) };
}

function decodeReport(bytes: Uint8Array): GossipMessage | undefined {
  const signed = bytes.length < REPORT_MAX_BYTES ? signedMessage.decode(bytes) : undefined;
  if (signed?.ok !== true) return undefined;
  const { signer, content, signature } = signed.value;
  return { kind: "report", signer, content, signature };
}

function decodeCode(bytes: Uint8Array): GossipMessage | undefined {
  const file = bytes.subarray(1 + HASH_BYTES);
  if (bytes.length < 1 + HASH_BYTES || file.length > PACKED_CODE_MAX_BYTES) return undefined;
  const code = toHex(bytes.subarray(1, 1 + HASH_BYTES));
  if (bytes[0] === CODE_KINDS.codeResponse) return { kind: "codeResponse", code, file };
  return bytes[0] === CODE_KINDS.codeRequest && file.length === 0 ? { kind: "codeRequest", code } : undefined;
}

function decodeProposals(bytes: Uint8Array): GossipMessage | undefined {
  const { position, signed } = readJson(proposalsShape, bytes) ?? {};
  if (position === undefined) return signed && { kind: "proposal", signed };
  return signed === undefined && bytes.length < POSITION_MAX_BYTES ? { kind: "position", position } : undefined;
}
