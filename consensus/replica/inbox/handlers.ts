/**
 * One handler for each kind of enveloped message. A handler decides whether to accept the message, which signatures to
 * verify first, and how to deliver it.
 */
import { toVoucherSignatureClaim } from "../../../chain/block/usageBill.ts";
import { CAP_RULES } from "../../../chain/versions.ts";
import { toHex } from "../../../base/bytes.ts";
import type { PeerKey } from "../../../base/key.ts";
import type { Block } from "../../../chain/block/block.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import type { Delivery } from "../../../net/transport/types.ts";
import type { EvidenceError } from "../../bft/evidence.ts";
import type { SignedVote } from "../../messages/bft.ts";
import { type CertificateError, listCertificateSignatures } from "../../certificate.ts";
import {
  type ConsensusMessage,
  encodeCertificatePayload,
  type Payload,
  type SignedContentKind,
  type SyncMessage,
} from "../../messages.ts";
import { listSnapshotRootSignatures } from "../../snapshotProof.ts";
import { decodeOffer, PIECE_INDEX } from "../../sync/snapshotMessages.ts";
import type { MessageKind } from "./access.ts";
import { listRangeSignatures, type VoteDigestCache } from "./signatureClaims.ts";
import { listForwardedSignatures, type VerifiedTransactions } from "../../mempool/verifiedTransactions.ts";
import type { FaultClass } from "../../protocol/faults.ts";
import type { ReplicaParts } from "../replicaComponents.ts";
import { decodeCatchUpProof } from "../../sync/catchUpProof.ts";

/** A valid frame, apart from the signatures in `claims`. */
export interface ValidatedFrame {
  readonly claims: readonly SignatureClaim[];
  /** Delivers the message, given its original sender. Absent if the message is not for this node. */
  readonly take?: ((source: PeerKey) => void) | undefined;
  /** Called in place of blaming the neighbour when a signature is not valid. */
  readonly onInvalidSignature?: (source: PeerKey) => void;
  /** Whether a message that skipped verification as a duplicate is still a duplicate when it is delivered. */
  readonly isStillDuplicate?: () => boolean;
  /**
   * Whether this node is still waiting for this response, in which case it does not count against the sender's rate
   * limit.
   */
  readonly isResponseAwaited?: () => boolean;
  /** Ids of the forwarded transactions whose signatures are in `claims`. */
  readonly signedIds?: ReadonlySet<string> | undefined;
  /** True if the signatures will reappear in certificates, so that their verification is cached. */
  readonly isCertified?: boolean;
  /** The decoded message, if it is a block sync message (from the "chain" lane). */
  readonly sync?: SyncMessage;
  /** The envelope, if it must be relayed to other nodes. */
  readonly onward?: Delivery;
  /** The node that sent the message first; undefined if that is the neighbour. */
  readonly source?: PeerKey;
  /** A block that arrived before its producer or signers were known. It is validated again before delivery. */
  readonly earlyBlock?: Block;
  /**
   * True if the block's rules version is not known yet, and may require fewer signatures than `claims` lists. An
   * invalid signature then does not prove that the sender is faulty.
   */
  readonly mayAskTooMuch?: boolean;
}
/** A frame that is dropped, silently or as a fault of its sender. */
export type RefusedFrame = "drop" | { readonly fault: FaultClass; readonly detail: string };

/** The route by which a message arrived. */
interface MessageRoute {
  /** The neighbour that delivered the message. */
  readonly from: PeerKey;
  /** The message's original sender. In a relayed message this is only a claim, unless a signature proves it. */
  readonly source: PeerKey;
  /** Whether the whole message is also relayed to other nodes. */
  readonly isForOthers: boolean;
}

export type EnvelopedPayload = Exclude<Payload, { kind: "notice" }>;
export type Handlers = {
  readonly [K in EnvelopedPayload["kind"]]: (
    payload: Extract<EnvelopedPayload, { kind: K }>,
    way: MessageRoute,
  ) => ValidatedFrame | RefusedFrame;
};

/** Validation helpers that these handlers share with the validation of block sync messages. */
interface SharedChecks {
  readonly digests: VoteDigestCache;
  readonly transactions: Pick<VerifiedTransactions<unknown>, "has">;
  filterUnverified(claims: readonly SignatureClaim[]): SignatureClaim[];
  validateCertificate(from: PeerKey, bytes: Uint8Array): ValidatedFrame | RefusedFrame;
}

/**
 * Message kinds accepted without a signature check if they arrive directly over their signer's connection [S14]. Of
 * these, only acks are ever passed to other nodes, and they are verified first.
 */
const PROVEN_BY_LINK: ReadonlySet<MessageKind> = new Set(["ack", "heartbeat", "heartbeatReply", "commitNotice"]);

export function makeHandlers(parts: ReplicaParts, checks: SharedChecks): Handlers {
  const { getEngineAdapter: kit, ledger, catchUp, snapshotRoots, reads, start } = parts;
  const { chainId } = start.genesis;
  /** Refuses a producer's message unless its signer is the envelope's source. Any neighbour may relay the message. */
  const refuseIfNotSigner = (source: PeerKey, signer: PeerKey, kind: MessageKind): RefusedFrame | undefined => {
    // Accept this node's own messages too: it may have been a producer on a part of the chain that it does not have
    // yet.
    if (signer === source) return signer === parts.start.self || ledger.isProducer(signer) ? undefined : "drop";
    return { fault: "refusedMessage", detail: `${kind} in another's name` };
  };
  const isKnown = (id: Uint8Array): boolean =>
    parts.mempool.get(toHex(id)) !== undefined || ledger.findTransaction(id) !== undefined;
  /**
   * Applies a chain proof's verified certificate as if it had arrived separately, and relays it to all neighbours. This
   * node waits for the blocks of a certified producer change [J3], and no peer would serve them if a Byzantine leader
   * had sent the certificate only to this node.
   */
  const publish = (from: PeerKey, certificate: Uint8Array): void => {
    const validated = checks.validateCertificate(from, certificate);
    if (validated === "drop") parts.certificates.sendToPeers(encodeCertificatePayload(certificate), from);
    else if (!("fault" in validated)) validated.take?.(from);
  };
  return {
    signed({ message, claim }, { from, source, isForOthers }) {
      const refused = refuseIfNotSigner(source, message.signer, message.kind);
      if (refused !== undefined) return refused;
      const beside = kit().listEmbeddedSignatures(message);
      if (!beside.ok) return toRefusal(message.kind, beside.error);
      const isProven = message.signer === from && !isForOthers && PROVEN_BY_LINK.has(message.kind);
      const own = isProven && kit().trustsProducers ? [] : [claim];
      const isCertified = message.kind === "ack" || message.kind === "viewChange";
      const take = (): void => deliverToEngine(parts, message, from);
      return { claims: [...own, ...checks.filterUnverified(beside.value)], isCertified, take };
    },
    votes({ votes: { signer, votes: all } }, { from, source, isForOthers }) {
      const refused = refuseIfNotSigner(source, signer, "votes");
      if (refused !== undefined) return refused;
      const last = all.at(-1);
      if (signer === from && last !== undefined) parts.sync.onVote(from, last.vote);
      const votes = isForOthers ? all : all.filter((vote) => parts.engine.bft?.isNewVote(signer, vote) === true);
      if (votes.length === 0) return "drop";
      const isSurplus = (vote: SignedVote): boolean => parts.engine.bft?.isVoteBeyondQuorum(signer, vote) === true;
      const checked = new Set(signer === from && !isForOthers ? votes.filter((vote) => !isSurplus(vote)) : votes);
      const claims = Array.from(checked, (vote) => ({
        key: signer,
        digest: checks.digests.get(vote),
        signature: vote.signature,
      }));
      // Votes beyond a quorum skipped verification. Filter again at delivery: if the engine has dropped that quorum
      // meanwhile, they must not count.
      const take = (): void =>
        parts.engine.bft?.onVotes({ signer, votes: votes.filter((vote) => checked.has(vote) || isSurplus(vote)) });
      return { claims: checks.filterUnverified(claims), isCertified: true, take };
    },
    certificate: ({ bytes }, { from }) => checks.validateCertificate(from, bytes),
    evidence({ bytes }) {
      const evidence = kit().decodeEvidence(bytes);
      if (!evidence.ok) return toRefusal("evidence", evidence.error);
      if (!parts.evidence.isNew(evidence.value)) return "drop";
      return { claims: evidence.value.claims, take: (source) => parts.evidence.onEvidence(evidence.value, source) };
    },
    transactionForward({ transactions, vouchers = [] }, { from }) {
      // Drop transactions with vouchers until the chain's rules support usage caps, because a node on earlier rules
      // would penalize this node for relaying them.
      if (vouchers.length > 0 && parts.ledger.nextVersions.rules < CAP_RULES) return "drop";
      const findClaims = () => listForwardedSignatures(chainId, transactions, isKnown, checks.transactions);
      const take = (source: PeerKey): void =>
        parts.submissions.onForwardedTransactions(source, transactions, from, vouchers);
      const found = findClaims();
      for (const voucher of vouchers) found.claims.push(toVoucherSignatureClaim(chainId, voucher));
      return { ...found, isStillDuplicate: () => findClaims().claims.length === 0, take };
    },
    transactionIds: ({ ids }) => ({ claims: [], take: (source) => parts.reminders.onTransactionIds(source, ids) }),
    readIndex: ({ number }) => ({ claims: [], take: (source) => reads.onReadIndexRequest(source, number) }),
    // The reply is signed and identifies its recipient, so it may arrive by any route.
    readIndexReply({ kind, answer: { reader, number, height }, claim }, { source }) {
      const take = reader === start.self ? () => reads.onReadIndexReply(source, number, height) : undefined;
      return refuseIfNotSigner(source, claim.key, kind) ?? { claims: [claim], take };
    },
    proofRequest: ({ above }) => ({ claims: [], take: (source) => catchUp.onProofRequest(source, above) }),
    proofResponse({ steps }, { source }) {
      if (!catchUp.awaitsProof(source)) return "drop";
      const opened = decodeCatchUpProof(steps, kit().getKnownSigners(), kit().decoderOf, catchUp.getPeerChain(source));
      if (!opened.ok) return toRefusal("a proof", opened.error);
      const { chain, certificates } = opened.value;
      const take = (): void => {
        // Check again that the proof is still awaited: several responses to one request may have been queued for
        // verification together.
        if (!catchUp.awaitsProof(source)) return;
        for (const certificate of certificates) parts.returned.onCertificate(certificate);
        if (chain.ends.length > 0 && !kit().trustsProducers) publish(source, chain.newest.bytes);
        catchUp.onChainProof(source, chain);
      };
      return {
        claims: checks.filterUnverified(listCertificateSignatures(certificates)),
        isCertified: true,
        take,
        isResponseAwaited: () => catchUp.awaitsProof(source),
      };
    },
    rangeRequest: (request) => ({ claims: [], take: (source) => catchUp.onBulkRequest(source, request) }),
    // Unrequested ranges are refused, because any peer could otherwise cause hundreds of signature checks.
    rangeResponse({ response }, { source }) {
      const { proof } = response;
      if (!catchUp.awaitsRange(source, proof)) return { fault: "unrequested", detail: `a range from ${proof.from}` };
      return {
        claims: listRangeSignatures(chainId, response),
        isResponseAwaited: () => catchUp.awaitsRange(source, proof),
        take: () => catchUp.onRangeResponse(source, response),
        // Do not penalize the neighbour, which may be honest: releases up to 0.3.0 store and serve blocks with wrong
        // signatures.
        onInvalidSignature: () => catchUp.onRangeResponse(source, { ...response, hasSpoiled: true }),
      };
    },
    historyRequest: (request) => ({ claims: [], take: (source) => catchUp.onBulkRequest(source, request) }),
    historyPiece({ piece }, { source }) {
      const { backfill } = parts;
      if (!backfill.wasRequested(source, piece)) return { fault: "unrequested", detail: `history up to ${piece.to}` };
      return {
        claims: [],
        take: () => backfill.onChunk(source, piece),
        isResponseAwaited: () => backfill.awaitsChunk(source, piece),
      };
    },
    snapshotRoot(payload) {
      const signed = snapshotRoots.filterNewSignatures(payload.signed);
      if (signed === undefined) return "drop";
      return {
        claims: listSnapshotRootSignatures(chainId, signed),
        take: (source) => snapshotRoots.onSignedRoot(signed, source),
      };
    },
    snapshotRequest: (request) => ({ claims: [], take: (source) => catchUp.onBulkRequest(source, request) }),
    snapshotPiece({ piece }, { source }) {
      const { joining } = catchUp;
      const { difference } = snapshotRoots;
      if (!joining.awaitsResponse(source, piece) && !difference.awaitsPartHashes(piece))
        return { fault: "unrequested", detail: `piece ${piece.piece}` };
      const take = (): void =>
        difference.awaitsPartHashes(piece) ? difference.onPartHashes(piece) : joining.onSnapshotResponse(source, piece);
      if (piece.piece !== PIECE_INDEX.offer)
        return { claims: [], take, isResponseAwaited: () => joining.awaitsResponse(source, piece) };
      const request = { height: piece.height, piece: piece.piece };
      if (piece.content.length === 0) return { claims: [], take: () => joining.onOffer(source, request, undefined) };
      const rules = { ...kit(), chainId, rootHeight: ledger.committed.height };
      const opened = decodeOffer(piece.content, rules, joining.findOfferProofBase(source));
      if (!opened.ok) return toRefusal("a snapshot's offer", opened.error);
      return {
        claims: checks.filterUnverified(opened.value.claims),
        take: () => joining.onOffer(source, request, opened.value.offer),
      };
    },
  };
}

/** Delivers a signed message to the engine, and records its signer's liveness and clock. */
function deliverToEngine(parts: ReplicaParts, message: ConsensusMessage, from: PeerKey): void {
  if (message.signer === parts.start.self) return parts.returned.onOwnVoteReturned(message);
  if (parts.catchUp.mayBeSuperseded || !isSignerAllowed(message, parts)) return;
  if ("view" in message.content && shouldIgnoreView(parts, message.content.view)) return;
  // A relayed message may be a replay, so only a direct one shows liveness. Other producers show theirs by periodic
  // announcements.
  if (from === message.signer) {
    parts.watch.onSignedMessage(from);
    if ("clock" in message.content && message.content.clock !== undefined)
      parts.commonTime.onClockReading(from, message.content.clock);
  }
  parts.engine.onMessage(message);
}

function shouldIgnoreView({ catchUp, effects, engine }: ReplicaParts, view: number): boolean {
  // Ignore higher views while the disk is behind. Each new view needs a write, and elections that wait for a full disk
  // would repeat forever.
  return catchUp.isViewTooHigh(view) || (effects.isDiskBehind && view > engine.state.view);
}

/** Leader heartbeats, which suppress elections. */
const HEARTBEAT_KINDS: ReadonlySet<SignedContentKind> = new Set(["heartbeat", "commitNotice"] as const);

/**
 * Whether the signer may still send this message. A former producer can neither raise nor lead a view. In the view in
 * which it made the last block, it may still hand over to the next leader [P3].
 */
function isSignerAllowed({ kind, signer, content }: ConsensusMessage, { ledger, engine }: ReplicaParts): boolean {
  if (ledger.isVoter(signer) || !("view" in content)) return true;
  if (HEARTBEAT_KINDS.has(kind)) return false;
  const { view } = engine.state;
  const isLeader = ledger.head.view === view && ledger.head.block.header.producer === signer;
  return isLeader ? content.view <= view + 1 : content.view <= view && kind !== "timeoutNow";
}

/**
 * Converts a decoding error to a refusal. Data signed by an unknown producer set is dropped without a penalty, because
 * it may be valid.
 */
export function toRefusal(what: string, { code, detail }: CertificateError | EvidenceError): RefusedFrame {
  return code === "PRODUCERS_UNKNOWN" ? "drop" : { fault: "invalidCertificate", detail: `${what}: ${detail}` };
}
