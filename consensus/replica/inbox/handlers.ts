/**
 * One handler for each kind of message in an envelope. It says whether the message is worth taking, which signatures have to
 * be checked first, and what happens then.
 */
import { voucherClaim } from "../../../chain/block/bill.ts";
import { CAP_RULES } from "../../../chain/versions.ts";
import { toHex } from "../../../base/bytes.ts";
import type { PeerKey } from "../../../base/key.ts";
import type { Block } from "../../../chain/block/block.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import type { Delivery } from "../../../net/transport/types.ts";
import type { EvidenceError } from "../../bft/evidence.ts";
import type { SignedVote } from "../../bft/messages.ts";
import { type CertificateError, claimsOf } from "../../certificate.ts";
import {
  type ConsensusMessage,
  encodeCertificatePayload,
  type Payload,
  type SignedContentKind,
  type SyncMessage,
} from "../../messages.ts";
import { rootClaims } from "../../snapshotProof.ts";
import { openOffer, PIECE } from "../../sync/bulk/snapshotMessages.ts";
import type { MessageKind } from "./access.ts";
import { forwardClaims, rangeClaims, type VerifiedTransactions, type VoteDigests } from "./claims.ts";
import type { FaultClass } from "../peers/faults.ts";
import type { Parts } from "../parts.ts";

/** A valid frame, apart from the signatures in `claims`. */
export interface Validated {
  readonly claims: readonly SignatureClaim[];
  /** Delivers the message, given its original sender. Absent if the message is not for this node. */
  readonly take?: ((source: PeerKey) => void) | undefined;
  /** Called in place of blaming the neighbour when a signature is not valid. */
  readonly takeForged?: (source: PeerKey) => void;
  /** Whether a message that skipped verification as a duplicate is still a duplicate. */
  readonly isStillKnown?: () => boolean;
  /** Whether this node still waits for this answer, which then costs its sender nothing. */
  readonly isAwaited?: () => boolean;
  /** Ids of the forwarded transactions whose signatures are in `claims`. */
  readonly signedIds?: ReadonlySet<string> | undefined;
  /** Set if the signatures come again in certificates. */
  readonly isCertified?: boolean;
  /** The message, if it came on the chain lane. */
  readonly sync?: SyncMessage;
  /** The envelope, if it must be relayed to other nodes. */
  readonly onward?: Delivery;
  /** The node that sent the message first; undefined if that is the neighbour. */
  readonly source?: PeerKey;
  /** A block that came before its producer or signers were known. It is validated again before it passes. */
  readonly earlyBlock?: Block;
  /**
   * Set if the rules that judge a block are not known yet, and may ask for fewer signatures than `claims` has. Then an
   * invalid one is not a fault of the sender.
   */
  readonly mayAskTooMuch?: boolean;
}
/** A frame that is dropped, silently or as a fault of its sender. */
export type Refused = "drop" | { readonly fault: FaultClass; readonly detail: string };

/** The route by which a message arrived. */
interface Way {
  /** The neighbour that delivered the message. */
  readonly from: PeerKey;
  /** The message's original sender. In a relayed message this is only a claim, unless a signature proves it. */
  readonly source: PeerKey;
  /** Whether the whole message is also relayed to other nodes. */
  readonly isForOthers: boolean;
}

export type Enveloped = Exclude<Payload, { kind: "notice" }>;
export type Handlers = {
  readonly [K in Enveloped["kind"]]: (payload: Extract<Enveloped, { kind: K }>, way: Way) => Validated | Refused;
};

/** Checks that handlers share with the messages of the chain lane. */
interface Checks {
  readonly digests: VoteDigests;
  readonly transactions: Pick<VerifiedTransactions<unknown>, "has">;
  unverified(claims: readonly SignatureClaim[]): SignatureClaim[];
  certificate(from: PeerKey, bytes: Uint8Array): Validated | Refused;
}

/**
 * Messages that count unchecked if they come over their signer's own link [S14]. Only acks are ever shown to others, and are
 * checked before that.
 */
const PROVEN_BY_LINK: ReadonlySet<MessageKind> = new Set(["ack", "heartbeat", "heartbeatReply", "commitNotice"]);

export function makeHandlers(parts: Parts, checks: Checks): Handlers {
  const { kit, ledger, catchUp, snapshotRoots, reads, start } = parts;
  const { chainId } = start.genesis;
  /** A producer's message must have its signer as the envelope's source. Any neighbour may bring it. */
  const notOf = (source: PeerKey, signer: PeerKey, kind: MessageKind): Refused | undefined => {
    // This node may have been a producer on a part of the chain that it does not have yet.
    if (signer === source) return signer === parts.start.self || ledger.isProducer(signer) ? undefined : "drop";
    return { fault: "refusedMessage", detail: `${kind} in another's name` };
  };
  const isKnown = (id: Uint8Array): boolean =>
    parts.mempool.get(toHex(id)) !== undefined || ledger.findTransaction(id) !== undefined;
  /**
   * Treats a checked certificate as if it had come by itself, and tells it to all neighbours. A node that is shown a change of the
   * producers waits for its blocks [J3]. Nobody would serve them if a Byzantine leader had shown the certificate to no other node.
   */
  const publish = (from: PeerKey, certificate: Uint8Array): void => {
    const validated = checks.certificate(from, certificate);
    if (validated === "drop") parts.certificates.spread(encodeCertificatePayload(certificate), from);
    else if (!("fault" in validated)) validated.take?.(from);
  };
  return {
    signed({ message, claim }, { from, source, isForOthers }) {
      const refused = notOf(source, message.signer, message.kind);
      if (refused !== undefined) return refused;
      const beside = kit().messageClaims(message);
      if (!beside.ok) return refusalOf(message.kind, beside.error);
      const isProven = message.signer === from && !isForOthers && PROVEN_BY_LINK.has(message.kind);
      const own = isProven && kit().trustsProducers ? [] : [claim];
      const isCertified = message.kind === "ack" || message.kind === "viewChange";
      const take = (): void => hear(parts, message, from);
      return { claims: [...own, ...checks.unverified(beside.value)], isCertified, take };
    },
    votes({ votes: { signer, votes: all } }, { from, source, isForOthers }) {
      const refused = notOf(source, signer, "votes");
      if (refused !== undefined) return refused;
      const last = all.at(-1);
      if (signer === from && last !== undefined) parts.sync.onVote(from, last.vote);
      const votes = isForOthers ? all : all.filter((vote) => parts.engine.bft?.isVoteNews(signer, vote) === true);
      if (votes.length === 0) return "drop";
      const isSurplus = (vote: SignedVote): boolean => parts.engine.bft?.isVoteSurplus(signer, vote) === true;
      const checked = new Set(signer === from && !isForOthers ? votes.filter((vote) => !isSurplus(vote)) : votes);
      const claims = Array.from(checked, (vote) => ({
        key: signer,
        digest: checks.digests.of(vote),
        signature: vote.signature,
      }));
      // The engine may forget a quorum while the message waits, and an unchecked vote must not count then.
      const take = (): void =>
        parts.engine.bft?.receiveVotes({ signer, votes: votes.filter((vote) => checked.has(vote) || isSurplus(vote)) });
      return { claims: checks.unverified(claims), isCertified: true, take };
    },
    certificate: ({ bytes }, { from }) => checks.certificate(from, bytes),
    evidence({ bytes }) {
      const evidence = kit().decodeEvidence(bytes);
      if (!evidence.ok) return refusalOf("evidence", evidence.error);
      if (!parts.evidence.isNews(evidence.value)) return "drop";
      return { claims: evidence.value.claims, take: (source) => parts.evidence.received(evidence.value, source) };
    },
    transactionForward({ transactions, vouchers = [] }, { from }) {
      // A node of earlier rules would blame this one for relaying vouchers.
      if (vouchers.length > 0 && parts.ledger.nextVersions.rules < CAP_RULES) return "drop";
      const findClaims = () => forwardClaims(chainId, transactions, isKnown, checks.transactions);
      const take = (source: PeerKey): void => parts.submissions.receiveForward(source, transactions, from, vouchers);
      const found = findClaims();
      for (const voucher of vouchers) found.claims.push(voucherClaim(chainId, voucher));
      return { ...found, isStillKnown: () => findClaims().claims.length === 0, take };
    },
    readIndex: ({ number }) => ({ claims: [], take: (source) => reads.receiveIndex(source, number) }),
    // A leader signs its answer and names the node that it is for, so the answer may come by any way.
    readIndexReply({ kind, answer: { reader, number, height }, claim }, { source }) {
      const take = reader === start.self ? () => reads.receiveReply(source, number, height) : undefined;
      return notOf(source, claim.key, kind) ?? { claims: [claim], take };
    },
    proofRequest: ({ above }) => ({ claims: [], take: (source) => catchUp.proofRequested(source, above) }),
    proofResponse({ steps }, { source }) {
      if (!catchUp.isProofDue(source)) return "drop";
      const opened = kit().openProof(steps, catchUp.shownBy(source));
      if (!opened.ok) return refusalOf("a proof", opened.error);
      const { chain, certificates } = opened.value;
      const take = (): void => {
        // Many answers to one request may have waited for their signatures together.
        if (!catchUp.isProofDue(source)) return;
        for (const certificate of certificates) parts.returned.certified(certificate);
        if (chain.ends.length > 0 && !kit().trustsProducers) publish(source, chain.newest.bytes);
        catchUp.shown(source, chain);
      };
      return {
        claims: checks.unverified(claimsOf(certificates)),
        isCertified: true,
        take,
        isAwaited: () => catchUp.isProofDue(source),
      };
    },
    rangeRequest: (request) => ({ claims: [], take: (source) => catchUp.requested(source, request) }),
    // Ranges that this node did not ask for are refused, because anybody could cause checks by the hundred.
    rangeResponse({ response }, { source }) {
      const { proof } = response;
      if (!catchUp.isRangeDue(source, proof)) return { fault: "unrequested", detail: `a range from ${proof.from}` };
      return {
        claims: rangeClaims(chainId, response),
        isAwaited: () => catchUp.isRangeDue(source, proof),
        take: () => catchUp.arrived(source, response),
        // The neighbour may be honest: releases up to 0.3.0 store and serve blocks with wrong signatures.
        takeForged: () => catchUp.arrived(source, { ...response, hasSpoiled: true }),
      };
    },
    historyRequest: (request) => ({ claims: [], take: (source) => catchUp.requested(source, request) }),
    historyPiece({ piece }, { source }) {
      const { backfill } = parts;
      if (!backfill.wasAsked(source, piece)) return { fault: "unrequested", detail: `history up to ${piece.to}` };
      return {
        claims: [],
        take: () => backfill.onPiece(source, piece),
        isAwaited: () => backfill.awaits(source, piece),
      };
    },
    snapshotRoot(payload) {
      const signed = snapshotRoots.newsIn(payload.signed);
      if (signed === undefined) return "drop";
      return { claims: rootClaims(chainId, signed), take: (source) => snapshotRoots.received(signed, source) };
    },
    snapshotRequest: (request) => ({ claims: [], take: (source) => catchUp.requested(source, request) }),
    snapshotPiece({ piece }, { source }) {
      const { joining } = catchUp;
      const { difference } = snapshotRoots;
      if (!joining.isPieceDue(source, piece) && !difference.isDue(piece))
        return { fault: "unrequested", detail: `piece ${piece.piece}` };
      const take = (): void =>
        difference.isDue(piece) ? difference.received(piece) : joining.pieceArrived(source, piece);
      if (piece.piece !== PIECE.offer) return { claims: [], take, isAwaited: () => joining.isPieceDue(source, piece) };
      const request = { height: piece.height, piece: piece.piece };
      if (piece.content.length === 0) return { claims: [], take: () => joining.offered(source, request, undefined) };
      const rules = { ...kit(), chainId, rootHeight: ledger.committed.height };
      const opened = openOffer(piece.content, rules, joining.findOfferBase(source));
      if (!opened.ok) return refusalOf("a snapshot's offer", opened.error);
      return {
        claims: checks.unverified(opened.value.claims),
        take: () => joining.offered(source, request, opened.value.offer),
      };
    },
  };
}

/** Delivers a signed message to the engine, and records its signer's liveness and clock. */
function hear(parts: Parts, message: ConsensusMessage, from: PeerKey): void {
  if (message.signer === parts.start.self) return parts.returned.received(message);
  if (parts.catchUp.mayBeSuperseded || !isHeard(message, parts)) return;
  if ("view" in message.content && ignoresView(parts, message.content.view)) return;
  // A relayed message may be a replay, so only a direct one shows liveness. Notices cover the other producers.
  if (from === message.signer) {
    parts.watch.heard(from);
    if ("clock" in message.content && message.content.clock !== undefined)
      parts.commonTime.heard(from, message.content.clock);
  }
  parts.engine.receive(message);
}

function ignoresView({ catchUp, effects, engine }: Parts, view: number): boolean {
  // Each new view needs a write, and elections that wait for a full disk go on without end.
  return catchUp.doubtsView(view) || (effects.isDiskBehind && view > engine.state.view);
}

/** Leader heartbeats, which suppress elections. */
const OF_LEADERS: ReadonlySet<SignedContentKind> = new Set(["heartbeat", "commitNotice"] as const);

/**
 * Whether the signer may still send this message. A former producer can neither raise nor lead a view. In the view in
 * which it made the last block, it may still hand over to the next leader [P3].
 */
function isHeard({ kind, signer, content }: ConsensusMessage, { ledger, engine }: Parts): boolean {
  if (ledger.isVoter(signer) || !("view" in content)) return true;
  if (OF_LEADERS.has(kind)) return false;
  const { view } = engine.state;
  const isLeader = ledger.head.view === view && ledger.head.block.header.producer === signer;
  return isLeader ? content.view <= view + 1 : content.view <= view && kind !== "timeoutNow";
}

/** A proof by producers whom this node does not know (yet) is ignored, because its sender may be right. */
export function refusalOf(what: string, { code, detail }: CertificateError | EvidenceError): Refused {
  return code === "PRODUCERS_UNKNOWN" ? "drop" : { fault: "invalidCertificate", detail: `${what}: ${detail}` };
}
