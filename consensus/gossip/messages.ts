/** The messages of gossip (`proto/gossip.proto`). Each of its three exchanges is a feature of its own. */
import { concatBytes, EMPTY_BYTES, fromTrustedHex, toHex, utf8 } from "../../base/bytes.ts";
import { HASH_BYTES } from "../../base/hash.ts";
import type { PeerKey } from "../../base/key.ts";
import { isPrintable } from "../../base/printable.ts";
import { PACKED_CODE_MAX_BYTES, PRODUCERS_MAX, PROPOSAL_MAX_CHARACTERS } from "../../chain/constants.ts";
import type { Lane } from "../../net/types.ts";
import { signedMessage } from "../messages/signed.ts";
import { integer, list, object, optional, readJson, type ShapeValue, text } from "./jsonShape.ts";
import { type Result, ok } from "../../base/result.ts";
import {
  type Feature,
  type FrameError,
  type MessageOf,
  type MessageTable,
  failUndecodable,
} from "../messages/declaration.ts";

export const REPORTS_FEATURE: Feature = { name: "reports/1", firstByte: 0xff, lane: "urgent" };
export const CODE_FEATURE: Feature = { name: "code/1", firstByte: 0xfc, lane: "bulk" };
export const PROPOSALS_FEATURE: Feature = { name: "proposals/1", firstByte: 0xf0, lane: "urgent" };

/** Maximum size of a frame with a report. */
const REPORT_MAX_BYTES = 4 * 1024;
/**
 * Maximum number of paying members listed in a health report, and the length of their abbreviated keys. More might not
 * fit the frame.
 */
export const REPORTED_PAYER_LIMITS = { count: 16, digits: 16 } as const;
/** Maximum number of a producer's starts in a health report. More might not fit the frame. */
export const REPORTED_RESTARTS_MAX = 8;
/** Maximum size of a frame with a governance position (producer set hash and number of changes). */
const POSITION_MAX_BYTES = 256;
/** Message kinds of the code exchange protocol, as encoded in the second byte of a frame. */
const CODE_KINDS = { codeRequest: 0, codeResponse: 1 } as const;

const countShape = integer(0);
const hashShape = text(64, (each) => /^[0-9a-f]{64}$/.test(each));
const signatureShape = text(86, (each) => /^[\w-]{86}$/.test(each));
const signaturesShape = list(object("refused", { producer: hashShape, signature: signatureShape }), PRODUCERS_MAX);
const payerShape = object("ignored", { payer: text(REPORTED_PAYER_LIMITS.digits), steps: countShape });
const placeShape = object("ignored", { height: countShape, view: countShape, time: countShape });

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
  restarts: optional(object("ignored", { blocks: list(placeShape, REPORTED_RESTARTS_MAX) })),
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

/** A health report. `content` is JSON in {@link reportShape}, and is parsed only if this node accepts `signer`. */
type SignedReport = { signer: PeerKey; content: Uint8Array; signature: Uint8Array };
/** The application file whose hash is `code`. `file` is empty if the peer does not serve it. */
type CodeFile = { code: string; file: Uint8Array };

export const GOSSIP_MESSAGES = {
  report: declareGossip(REPORTS_FEATURE, decodeReport, (report) => [
    signedMessage.encode({ ...report, attachment: EMPTY_BYTES }),
  ]),
  codeRequest: {
    ...declareGossip(CODE_FEATURE, decodeCodeRequest, ({ code }) => [
      Uint8Array.of(CODE_KINDS.codeRequest),
      fromTrustedHex(code),
    ]),
    requests: 1,
  },
  codeResponse: declareGossip(CODE_FEATURE, decodeCodeFile, ({ code, file }) => [
    Uint8Array.of(CODE_KINDS.codeResponse),
    fromTrustedHex(code),
    file,
  ]),
  position: declareGossip(PROPOSALS_FEATURE, decodePosition, ({ position }) => [utf8(JSON.stringify({ position }))]),
  proposal: declareGossip(PROPOSALS_FEATURE, decodeProposal, ({ signed }) => [utf8(JSON.stringify({ signed }))]),
} satisfies MessageTable;
export type GossipMessage = MessageOf<typeof GOSSIP_MESSAGES>;
export type GossipMessageByKind<Kind extends GossipMessage["kind"]> = Extract<GossipMessage, { kind: Kind }>;

/** A gossip message as it goes over a link. */
export interface GossipFrame {
  readonly lane: Lane;
  readonly frame: Uint8Array;
}

export function encodeGossip(message: GossipMessage): GossipFrame {
  const { feature, encode } = GOSSIP_MESSAGES[message.kind];
  return { lane: feature.lane, frame: encode(message as never) };
}

/**
 * Declares a message without a codec. Anybody may send it, because reports and proposals are signed by their authors, and
 * code is verified by its hash. A halted node still accepts it.
 */
function declareGossip<T>(
  feature: Feature,
  read: (bytes: Uint8Array) => T | undefined,
  write: (value: T) => Uint8Array[],
) {
  const encode = (value: T): Uint8Array => concatBytes(Uint8Array.of(feature.firstByte), ...write(value));
  const decode = (bytes: Uint8Array): Result<T, FrameError> => {
    const value = read(bytes);
    return value === undefined ? failUndecodable(feature.name) : ok(value);
  };
  return { feature, encode, decode, from: "anybody", while: "always" } as const;
}

function decodeReport(bytes: Uint8Array): SignedReport | undefined {
  const signed = bytes.length < REPORT_MAX_BYTES ? signedMessage.decode(bytes) : undefined;
  if (signed?.ok !== true) return undefined;
  const { signer, content, signature } = signed.value;
  return { signer, content, signature };
}

function decodeCodeRequest(bytes: Uint8Array): { code: string } | undefined {
  if (bytes[0] !== CODE_KINDS.codeRequest || bytes.length !== 1 + HASH_BYTES) return undefined;
  return { code: toHex(bytes.subarray(1)) };
}

function decodeCodeFile(bytes: Uint8Array): CodeFile | undefined {
  const file = bytes.subarray(1 + HASH_BYTES);
  if (bytes.length < 1 + HASH_BYTES || file.length > PACKED_CODE_MAX_BYTES) return undefined;
  return bytes[0] === CODE_KINDS.codeResponse ? { code: toHex(bytes.subarray(1, 1 + HASH_BYTES)), file } : undefined;
}

function decodePosition(bytes: Uint8Array): { position: string } | undefined {
  const { position, signed } = (bytes.length < POSITION_MAX_BYTES && readJson(proposalsShape, bytes)) || {};
  return position !== undefined && signed === undefined ? { position } : undefined;
}

function decodeProposal(bytes: Uint8Array): { signed: SignedProposal } | undefined {
  const { position, signed } = readJson(proposalsShape, bytes) ?? {};
  return signed !== undefined && position === undefined ? { signed } : undefined;
}
