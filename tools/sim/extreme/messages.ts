/**
 * Generates well-formed, correctly signed messages with extreme values. A kind that this file does not name is
 * drawn from its declaration.
 */
import { concatBytes, utf8 } from "../../../base/bytes.ts";
import type { Message } from "../../../base/codec.ts";
import { encodeList } from "../../../chain/block/byteList.ts";
import { computeSigningDigest } from "../../../chain/block/signing.ts";
import { producerChangeMessage } from "../../../chain/producers/producerChange.ts";
import { evidenceMessage } from "../../../consensus/bft/evidence.ts";
import { type MessageKind, MESSAGES } from "../../../consensus/replica/protocols.ts";
import { type NoticeKind, NOTICES, PEER_MESSAGES, encodeLivenessNotice } from "../../../consensus/peers/messages.ts";
import { encodeGossip, type GossipMessage, reportShape } from "../../../consensus/gossip/messages.ts";
import * as proposals from "../../../consensus/gossip/signedProposal.ts";
import { rangeProofMessage } from "../../../consensus/sync/blockRange.ts";
import { KIND as ADDRESSES_KIND, addressRecordsMessage } from "../../../net/transport/addressMessages.ts";
import { encodeEnvelope, envelopeMessage } from "../../../net/transport/envelope.ts";
import * as routes from "../../../net/transport/routeMessages.ts";
import {
  DOCUMENT_HOPS_MAX,
  documentQueryMessage,
  hashDocumentRequest,
  encodeDocumentMessage,
} from "../../../consensus/documents/messages.ts";
import * as tree from "../../../net/transport/plumtreeMessages.ts";
import { FRAME_BYTES, type Lane } from "../../../net/types.ts";
import { decodeFramePayload } from "../byzantine/messageBehaviours.ts";
import type { ByzantineToolkit, FrameParts } from "../byzantine/toolkit.ts";
import { drawExtremeBranch } from "./blocks.ts";
import { drawExtremeMessage, drawBoundaryInteger, drawJsonForShape } from "./fields.ts";
import { drawCertificate, type MemberSource } from "./chainFieldSource.ts";
import { drawExtremeBytes, drawExtremeText } from "./payloads.ts";
import { drawTransaction } from "./transactions.ts";
import { encodeTransactionForward } from "../../../consensus/mempool/messages.ts";
import { type MessageDeclaration, encodedBy } from "../../../consensus/messages/declaration.ts";
import {
  SIGNED_CONTENT_KINDS,
  type SignedContent,
  type SignedContentKind,
} from "../../../consensus/messages/engineMessages.ts";
import { encodeReadIndexReply, readIndexReplyMessage } from "../../../consensus/reads/messages.ts";
import { encodeCertificatePayload, encodeRangeResponsePayload } from "../../../consensus/sync/messages.ts";
import { helloMessage, isHello } from "../../../consensus/sync/streamMessages.ts";

export type ExtremeKind = MessageKind | routes.RoutingMessage["kind"] | tree.TreeMessage["kind"];

interface Frame {
  readonly lane: Lane;
  readonly parts: FrameParts;
}
/**
 * Generates a frame with boundary values for node `to`.
 * @param content the content of a real message of this kind, used as the template
 */
type DrawFrame = (source: MemberSource, to: number, content?: unknown) => Frame;
type DrawBytes = (source: MemberSource, content?: unknown) => Uint8Array;

function makeBytesGenerator<T>(codec: Message<T>, encode: (value: T, source: MemberSource) => Uint8Array): DrawBytes {
  return (source, content) => encode(drawExtremeMessage(source, codec, content as T | undefined), source);
}

/**
 * Wraps generated payloads in a routing envelope. Some envelopes have boundary values, address a third node, or use a
 * random channel.
 */
function makeEnvelopeFrameGenerator(lane: Lane, draw: DrawBytes, broadcast = false): DrawFrame {
  return (source, to, content) => {
    const { random, toolkit } = source;
    const destinations = broadcast ? [] : [toolkit.getNodeKey(random.chance(0.1) ? random.pick(toolkit.others) : to)];
    const plausible = { source: toolkit.key, destinations, ttl: 8, broadcast };
    const envelope = random.chance(0.1) ? drawExtremeMessage(source, envelopeMessage, plausible) : plausible;
    const parts = encodeEnvelope(envelope, draw(source, content));
    return { lane: random.chance(0.1) ? random.pick(["urgent", "bulk"]) : lane, parts };
  };
}

/** Draws a message from its declared codec. A message without one needs a generator of its own. */
function makeDeclaredFrameGenerator(declared: Partial<MessageDeclaration>, lane: Lane = "urgent"): DrawFrame {
  const { codec, feature } = declared;
  if (codec === undefined || declared.encode === undefined) throw new Error("a message needs a codec or a generator");
  const draw = makeBytesGenerator(codec, declared.encode);
  if (feature === undefined && lane !== "chain")
    return makeEnvelopeFrameGenerator(lane, draw, declared.by === "broadcast");
  return (source, _, content) => ({ lane: feature?.lane ?? lane, parts: [draw(source, content)] });
}

function makeGossipFrameGenerator(draw: (source: MemberSource) => GossipMessage): DrawFrame {
  return (source) => {
    const { lane, frame } = encodeGossip(draw(source));
    return { lane, parts: [frame] };
  };
}

function makeBlockFrameGenerator(isRequested: boolean): DrawFrame {
  return (source) => {
    const { toolkit, random } = source;
    return {
      lane: "chain",
      parts: toolkit.encodeBlockFrame(random.pick(drawExtremeBranch(source, toolkit.ledger.head)), isRequested),
    };
  };
}

function makeSignedFrameGenerator(kind: SignedContentKind): DrawFrame {
  const sign = (content: unknown, source: MemberSource): Uint8Array => {
    const attachment = kind === "viewChange" || source.random.chance(0.2) ? drawCertificate(source) : undefined;
    return source.toolkit.signMessage({ kind, content } as SignedContent, attachment);
  };
  return makeEnvelopeFrameGenerator("urgent", makeBytesGenerator<unknown>(SIGNED_CONTENT_KINDS[kind].codec, sign));
}

function makeNoticeFrameGenerator(kind: NoticeKind): DrawFrame {
  const draw = makeBytesGenerator(NOTICES[kind].codec, (content, { toolkit }) =>
    encodeLivenessNotice(toolkit.chainId, { ...content, kind, signer: toolkit.key }, (digest) => toolkit.sign(digest)),
  );
  return makeEnvelopeFrameGenerator("urgent", draw, true);
}

function makeGeneratorsByKind<Kind extends string>(table: Record<Kind, unknown>, row: (kind: Kind) => DrawFrame) {
  return Object.fromEntries(Object.keys(table).map((kind) => [kind, row(kind as Kind)])) as Record<Kind, DrawFrame>;
}

function drawHealthReport(source: MemberSource): GossipMessage {
  const { toolkit } = source;
  const plausible = { at: toolkit.timeMs, name: "", version: "", height: toolkit.ledger.head.height, problems: [] };
  const content = utf8(JSON.stringify(drawJsonForShape(source, reportShape, plausible)));
  const signature = toolkit.sign(computeSigningDigest("nodeReport", toolkit.chainId, content));
  return { kind: "report", signer: toolkit.key, content, signature };
}

function drawProposal(source: MemberSource): GossipMessage {
  const { toolkit, random } = source;
  const { chainId, timeMs } = toolkit;
  const { proposal, approvals } = drawExtremeMessage(source, producerChangeMessage);
  const openedAt = random.chance(0.5) ? timeMs : drawBoundaryInteger(source, timeMs);
  const latest = Math.min(openedAt + proposals.LIFETIME_MAX_MS, Number.MAX_SAFE_INTEGER);
  const expiresAt = random.chance(0.7) ? latest : drawBoundaryInteger(source, openedAt);
  const signer = { publicKey: toolkit.key, sign: (digest: Uint8Array) => toolkit.sign(digest) };
  const expiring = random.chance(0.7) ? { ...proposal, expiresAt } : proposal;
  const change = source.sign(producerChangeMessage.name, { proposal: expiring, approvals });
  const opened = proposals.createSignedProposal(chainId, expiring, { openedAt, expiresAt }, signer);
  const signed = proposals.withApprovals(opened, change.approvals);
  return { kind: "proposal", signed: random.chance(0.2) ? proposals.withWithdrawal(chainId, signed, signer) : signed };
}

const drawEvidence = makeBytesGenerator(evidenceMessage, (value) =>
  PEER_MESSAGES.evidence.encode(evidenceMessage.encode(value)),
);
const drawReadIndexReply = makeBytesGenerator(readIndexReplyMessage, (answer, { toolkit }) =>
  encodeReadIndexReply(toolkit.chainId, toolkit.key, answer, (digest) => toolkit.sign(digest)),
);
const drawRange = makeBytesGenerator(rangeProofMessage, (proof, source) =>
  encodeRangeResponsePayload(drawExtremeBranch(source, source.toolkit.ledger.committed), proof),
);
const drawTransactionForward: DrawBytes = (source) =>
  encodeTransactionForward(encodeList(Array.from({ length: source.random.below(4) }, () => drawTransaction(source))));

/** The order of these kinds is part of what a seed draws. */
const GENERATORS: Partial<Record<ExtremeKind, DrawFrame>> = {
  ...makeGeneratorsByKind(SIGNED_CONTENT_KINDS, makeSignedFrameGenerator),
  ...makeGeneratorsByKind(NOTICES, makeNoticeFrameGenerator),
  hello: makeDeclaredFrameGenerator(MESSAGES.hello, "chain"),
  block: makeBlockFrameGenerator(false),
  blockResponse: makeBlockFrameGenerator(true),
  blockRequest: makeDeclaredFrameGenerator(MESSAGES.blockRequest, "chain"),
  blockAnnouncement: makeDeclaredFrameGenerator(MESSAGES.blockAnnouncement, "chain"),
  votes: makeDeclaredFrameGenerator(MESSAGES.votes),
  certificate: makeEnvelopeFrameGenerator("urgent", (source) => encodeCertificatePayload(drawCertificate(source))),
  evidence: makeEnvelopeFrameGenerator("urgent", drawEvidence),
  transactionForward: makeEnvelopeFrameGenerator("bulk", drawTransactionForward),
  transactionIds: makeDeclaredFrameGenerator(MESSAGES.transactionIds),
  readIndex: makeDeclaredFrameGenerator(MESSAGES.readIndex),
  readIndexReply: makeEnvelopeFrameGenerator("urgent", drawReadIndexReply),
  rangeRequest: makeDeclaredFrameGenerator(MESSAGES.rangeRequest),
  rangeResponse: makeEnvelopeFrameGenerator("bulk", drawRange),
  proofRequest: makeDeclaredFrameGenerator(MESSAGES.proofRequest),
  proofResponse: makeDeclaredFrameGenerator(MESSAGES.proofResponse, "bulk"),
  snapshotRoot: makeDeclaredFrameGenerator(MESSAGES.snapshotRoot),
  snapshotRequest: makeDeclaredFrameGenerator(MESSAGES.snapshotRequest),
  snapshotPiece: makeDeclaredFrameGenerator(MESSAGES.snapshotPiece, "bulk"),
  historyRequest: makeDeclaredFrameGenerator(MESSAGES.historyRequest, "bulk"),
  historyPiece: makeDeclaredFrameGenerator(MESSAGES.historyPiece, "bulk"),
  addresses: makeDeclaredFrameGenerator(encodedBy(ADDRESSES_KIND, addressRecordsMessage)),
  updates: makeDeclaredFrameGenerator(encodedBy(routes.KIND.updates, routes.routeUpdatesMessage)),
  routeRequest: makeDeclaredFrameGenerator(encodedBy(routes.KIND.routeRequest, routes.routeRequestMessage)),
  seqnoRequest: makeDeclaredFrameGenerator(encodedBy(routes.KIND.seqnoRequest, routes.seqnoRequestMessage)),
  announcement: makeDeclaredFrameGenerator(encodedBy(tree.KIND.announcement, tree.announcementMessage)),
  graft: makeDeclaredFrameGenerator(encodedBy(tree.KIND.graft, tree.graftMessage)),
  prune: makeDeclaredFrameGenerator(encodedBy(tree.KIND.prune, tree.pruneMessage)),
  report: makeGossipFrameGenerator(drawHealthReport),
  proposal: makeGossipFrameGenerator(drawProposal),
  position: makeGossipFrameGenerator(({ random }) => ({ kind: "position", position: drawExtremeText(random, 100) })),
  codeRequest: makeGossipFrameGenerator(({ random, hashes }) => ({ kind: "codeRequest", code: random.pick(hashes) })),
  documentRequest: (source) => {
    const { toolkit, random } = source;
    const holder = toolkit.getNodeKey(random.pick(toolkit.others));
    const drawn = { ...drawExtremeMessage(source, documentQueryMessage, undefined), asker: toolkit.key };
    const query = random.chance(0.2) ? drawn : { ...drawn, holder, time: Math.floor(toolkit.node.timeMs) };
    const signature = toolkit.sign(hashDocumentRequest(toolkit.chainId, query));
    const ttl = random.integer(0, DOCUMENT_HOPS_MAX);
    return { lane: "bulk", parts: [encodeDocumentMessage({ kind: "documentRequest", query, signature, ttl })] };
  },
  documentAnswer: makeDeclaredFrameGenerator(MESSAGES.documentAnswer),
  codeResponse: makeGossipFrameGenerator(({ random, hashes, maxBytes }) => ({
    kind: "codeResponse",
    code: random.pick(hashes),
    file: drawExtremeBytes(random, maxBytes),
  })),
};

export const EXTREME_MESSAGES = {
  ...GENERATORS,
  ...makeGeneratorsByKind(MESSAGES, (kind) => GENERATORS[kind] ?? makeDeclaredFrameGenerator(MESSAGES[kind])),
} as Readonly<Record<ExtremeKind, DrawFrame>>;

/** Generates a boundary-value message, and sends it unless it exceeds the frame size limit of its channel (lane). */
export function sendExtremeMessage(source: MemberSource, kind: ExtremeKind, to: number, content?: unknown): void {
  const { lane, parts } = EXTREME_MESSAGES[kind](source, to, content);
  if (parts.reduce((sum, { length }) => sum + length, 0) <= FRAME_BYTES[lane])
    source.toolkit.node.sendFrame(to, lane, parts);
}

/**
 * Decodes a real outgoing message as the template for a boundary-value message. Covers the kinds that a receiver
 * matches against an earlier message, such as responses.
 */
export function decodeResponseAsTemplate(
  toolkit: ByzantineToolkit,
  { lane, parts }: Frame,
): { readonly kind: ExtremeKind; readonly content: unknown } | undefined {
  if (lane === "chain") {
    const hello = isHello(parts[0] as Uint8Array) ? helloMessage.decode(concatBytes(...parts).subarray(1)) : undefined;
    return hello?.ok === true ? { kind: "hello", content: hello.value } : undefined;
  }
  const payload = decodeFramePayload(toolkit, parts);
  switch (payload?.kind) {
    case "signed":
      return payload.message.signer === toolkit.key ? payload.message : undefined;
    case "readIndexReply":
      return { kind: payload.kind, content: payload.answer };
    case "rangeResponse":
      return { kind: payload.kind, content: payload.response.proof };
    case "proofResponse":
      return { kind: payload.kind, content: payload };
    case "snapshotRoot":
      return { kind: payload.kind, content: payload.signed };
    case "historyPiece":
    case "snapshotPiece":
      return { kind: payload.kind, content: toolkit.random.chance(0.5) ? payload.piece : undefined };
    default:
      return undefined;
  }
}
