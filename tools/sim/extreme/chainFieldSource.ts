/**
 * Supplies the extreme-data generator with plausible values from a member's chain, and signs results with that member's
 * key.
 */
import { fromTrustedHex } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { headerMessage, toBlockRef } from "../../../chain/block/header.ts";
import { computeSigningDigest } from "../../../chain/block/signing.ts";
import { LIMIT_RANGES } from "../../../chain/constants.ts";
import { CLAUSE, formatClauses, getDedupExtensionMs } from "../../../chain/producers/clauses.ts";
import { configurationMessage } from "../../../chain/producers/configuration.ts";
import {
  computeApprovalDigest,
  PRODUCER_SET_KEY,
  type ProducerChange,
  readProducerSetRecord,
} from "../../../chain/producers/producerChange.ts";
import { quorumCertificateMessage } from "../../../consensus/bft/certificates.ts";
import { type SignedVote, type ViewChange, hashViewChange } from "../../../consensus/messages/bft.ts";
import { hashFollowerDecision, type SignedDecision } from "../../../consensus/membership/followerList.ts";
import { hashSnapshotRoot, type SignedRoot } from "../../../consensus/snapshotProof.ts";
import { snapshotOfferMessage } from "../../../consensus/sync/snapshotMessages.ts";
import { nodeAddressesMessage } from "../../../net/transport/addressMessages.ts";
import type { ByzantineToolkit } from "../byzantine/toolkit.ts";
import { drawExtremeMessage, drawBoundaryInteger, type PlausibleFieldSource } from "./fields.ts";
import { drawExtremeText } from "./payloads.ts";

export interface MemberSource extends PlausibleFieldSource {
  readonly toolkit: ByzantineToolkit;
}

/** Creates a source of plausible field values from the current head block of the Byzantine producer's replica. */
export function makeChainFieldSource(toolkit: ByzantineToolkit, maxBytes: number): MemberSource {
  const { head, committed, nextLimits } = toolkit.ledger;
  const limits = Object.values(nextLimits).filter((limit) => typeof limit === "number");
  const source: MemberSource = {
    toolkit,
    random: toolkit.random,
    maxBytes,
    distances: [...limits, getDedupExtensionMs(head.setsAfter.current)],
    hashes: [head.id, committed.id, toolkit.genesis.id, toolkit.chainId, head.sets.hash, ...head.setsAfter.members],
    getPlausibleValue: (message, field) => (SUGGESTIONS[`${message}.${field}`] ?? SUGGESTIONS[field])?.(source),
    sign: (message, value) => ({ ...value, ...SIGNATURES[message]?.(toolkit, value as never) }),
  };
  return source;
}

type FieldSuggester = (source: MemberSource) => unknown;

const getOwnKey: FieldSuggester = ({ toolkit }) => toolkit.key;
const getOwnIndex: FieldSuggester = ({ toolkit }) => Math.max(0, toolkit.ledger.head.sets.members.indexOf(toolkit.key));
const getOwnTime: FieldSuggester = ({ toolkit }) => toolkit.timeMs;
const getCommittedHeight: FieldSuggester = ({ toolkit }) => toolkit.ledger.committed.height;

/**
 * Generators of plausible field values, keyed by `Message.field` or by field name alone. A field that embeds an encoded
 * message may get one with boundary values.
 */
const SUGGESTIONS: Readonly<Record<string, FieldSuggester>> = {
  view: ({ toolkit, random }) => toolkit.ledger.head.view + random.below(2),
  height: ({ toolkit, random }) => toolkit.ledger.head.height + random.below(2),
  id: ({ toolkit }) => toolkit.ledger.head.id,
  highQc: ({ toolkit }) => toBlockRef(toolkit.ledger.committed),
  irreversibleHeight: getCommittedHeight,
  to: getCommittedHeight,
  anchorHeight: getCommittedHeight,
  anchorId: ({ toolkit }) => toolkit.ledger.committed.id,
  signer: getOwnKey,
  producer: getOwnKey,
  node: getOwnKey,
  asker: getOwnKey,
  "VoteSignature.signer": getOwnIndex,
  "TimeoutReport.signer": getOwnIndex,
  at: getOwnTime,
  time: getOwnTime,
  sequence: getOwnTime,
  "ClockReading.clock": getOwnTime,
  addresses: () => ["/ip4/127.0.0.1/tcp/1"],
  base: ({ toolkit }) => toolkit.ledger.head.setsAfter.current.hash,
  changesBefore: ({ toolkit }) => readProducerSetRecord(toolkit.ledger.state.read(PRODUCER_SET_KEY, "head")).changes,
  rulesVersion: ({ toolkit }) => toolkit.ledger.nextVersions.rules,
  applicationVersion: ({ toolkit }) => toolkit.ledger.nextVersions.application,
  clauses: drawClauses,
  "ProducerProposal.producers": ({ toolkit }) => toolkit.producers.map((key) => ({ key, name: "", address: "" })),
  header: drawHeader,
  certificate: drawCertificate,
  highest: drawCertificate,
  "ProofStep.producers": (source) => configurationMessage.encode(drawExtremeMessage(source, configurationMessage)),
  "AddressRecord.content": (source) => nodeAddressesMessage.encode(drawExtremeMessage(source, nodeAddressesMessage)),
  "SnapshotPiece.content": (source) => snapshotOfferMessage.encode(drawExtremeMessage(source, snapshotOfferMessage)),
};

function drawHeader(source: MemberSource): Uint8Array {
  const { ledger, key } = source.toolkit;
  return headerMessage.encode(
    drawExtremeMessage(source, headerMessage, { ...ledger.head.block.header, producer: key }),
  );
}

/**
 * Returns the node's newest certificate, or a certificate with boundary values. The latter is invalid, since one
 * producer cannot forge a quorum's signatures.
 */
export function drawCertificate(source: MemberSource): Uint8Array {
  const bytes = source.toolkit.node.replica.newestCertificate?.bytes;
  if (bytes !== undefined && source.random.chance(0.5)) return bytes;
  const decoded = bytes && quorumCertificateMessage.decode(bytes);
  // Keep the fields short, because the certificate must fit message fields that are limited to 32 KiB.
  const short = { ...source, maxBytes: Math.min(source.maxBytes, 256) };
  const drawn = drawExtremeMessage(short, quorumCertificateMessage, decoded?.ok === true ? decoded.value : undefined);
  return quorumCertificateMessage.encode(drawn);
}

function drawClauses(source: MemberSource): string {
  const { random, hashes } = source;
  const [limit, range] = random.pick(Object.entries(LIMIT_RANGES));
  const word = drawExtremeText(random, 64).toWellFormed();
  const kind = random.pick([...Object.values(CLAUSE), CLAUSE.limit, CLAUSE.limit]);
  const subject = random.chance(0.2) ? word : kind === CLAUSE.limit ? limit : random.pick(hashes);
  const value = random.pick([
    random.pick(range),
    drawBoundaryInteger(source, random.pick(range)),
    random.pick(hashes),
    word,
    "",
  ]);
  return formatClauses([[kind.endsWith("/") ? kind + subject : kind, String(value)]]);
}

type FieldSigner = (toolkit: ByzantineToolkit, value: never) => object;

const signViewChange: FieldSigner = (toolkit, { viewChange }: { viewChange: ViewChange }) => ({
  signature: toolkit.sign(hashViewChange(toolkit.chainId, viewChange)),
});
const signRouteSeqno: FieldSigner = (toolkit, { seqno }: { seqno: Uint8Array }) => ({
  signature: toolkit.sign(computeSigningDigest("seqno", toolkit.chainId, seqno)),
});

/** Functions that compute the signature fields of each signed message type, by message name. */
const SIGNATURES: Readonly<Record<string, FieldSigner>> = {
  SignedVote: (toolkit, { commit, vote }: SignedVote) => toolkit.signVote(commit, vote),
  SignedViewChange: signViewChange,
  LessReported: signViewChange,
  RouteUpdate: signRouteSeqno,
  SeqnoRequest: signRouteSeqno,
  SignedHeader: (toolkit, { header }: { header: Uint8Array }) => ({
    signature: toolkit.sign(computeSigningDigest("block", toolkit.chainId, fromTrustedHex(sha256Hex(header)))),
  }),
  AddressRecord: (toolkit, { content }: { content: Uint8Array }) => ({
    signature: toolkit.sign(computeSigningDigest("addresses", toolkit.chainId, content)),
  }),
  SignedSnapshotRoot: (toolkit, { root, signatures }: SignedRoot) => {
    const own = { signer: toolkit.key, signature: toolkit.sign(hashSnapshotRoot(toolkit.chainId, root)) };
    return { signatures: signatures.map(() => own) };
  },
  FollowerDecision: (toolkit, decision: SignedDecision) => ({
    signature: toolkit.sign(hashFollowerDecision(toolkit.chainId, decision)),
  }),
  ProducerChange: (toolkit, { proposal, approvals }: ProducerChange) => {
    const own = { producer: toolkit.key, signature: toolkit.sign(computeApprovalDigest(toolkit.chainId, proposal)) };
    return { approvals: isOneApprovalEnough(toolkit) ? [] : approvals.map(() => own) };
  },
};

/**
 * Returns whether a single approval suffices for a governance change. A boundary-value proposal could then legitimately
 * halt the chain, so the Byzantine producer approves nothing.
 */
function isOneApprovalEnough({ ledger }: ByzantineToolkit): boolean {
  return ledger.nextLimits.producerApproval === "anyProducer" || ledger.head.setsAfter.current.producers.length === 1;
}
