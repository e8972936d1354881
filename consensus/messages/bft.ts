/** BFT's messages (docs/design/protocol.md, section 7; `proto/bft.proto`). */
import { type BlockRef, refMessage } from "../../chain/block/header.ts";
import { bool, type Decoded, fixedBytes, hash, message, nested, optional, repeated, uint } from "../../base/codec.ts";
import { SIGNATURE_BYTES } from "../../chain/constants.ts";
import { type SignatureClaim, computeSigningDigest } from "../../chain/block/signing.ts";
import { clockReadingMessage } from "./clockReading.ts";
import { WINDOW_BLOCKS } from "../constants.ts";

/** Content that a producer signs to prepare or to commit a block. */
export const phaseVoteMessage = message("PhaseVote", { view: uint(1), height: uint(2), id: hash(3) });

/** A signed vote: a prepare or a commit. */
export const signedVoteMessage = message("SignedVote", {
  commit: bool(1),
  vote: nested(2, phaseVoteMessage),
  signature: fixedBytes(3, SIGNATURE_BYTES),
});
export type SignedVote = Decoded<typeof signedVoteMessage>;

/**
 * Maximum number of votes in one message: a prepare and a commit for each block in flight, doubled because lost votes
 * are resent together with new votes.
 */
export const VOTES_MAX = 4 * WINDOW_BLOCKS;

/** Votes of one producer, ascending by height. All votes cast while handling one input are sent together. */
export const votesMessage = message("Votes", {
  signer: hash(1),
  votes: repeated(nested(2, signedVoteMessage), VOTES_MAX),
});
export type Votes = Decoded<typeof votesMessage>;

/**
 * Requests a view (PBFT: view-change message). The certificate of `highQc` is attached outside the signature, and each
 * receiver verifies it before counting the message.
 */
export const viewChangeMessage = message("ViewChange", {
  view: uint(1),
  /** Highest prepared block that the signer knows [B7]. */
  highQc: nested(2, refMessage),
});
export type ViewChange = Decoded<typeof viewChangeMessage>;

/** A signed view change. */
const signedViewChangeMessage = message("SignedViewChange", {
  viewChange: nested(1, viewChangeMessage),
  signature: fixedBytes(2, SIGNATURE_BYTES),
});

/**
 * Response to a restarted producer, containing that producer's newest votes and view change, so that it can detect an
 * outdated vote record. These carry the restarted producer's own signatures, so a relay cannot alter them.
 */
export const recoveryAnswerMessage = message("PromisesHeard", {
  /** The recovering producer, and the id of its request. */
  asker: hash(1),
  question: uint(2),
  /** The newest prepare and commit votes that the responder has received from the recovering producer. */
  votes: repeated(nested(3, signedVoteMessage), 2),
  viewChange: optional(nested(4, signedViewChangeMessage)),
});
export type RecoveryAnswer = Decoded<typeof recoveryAnswerMessage>;

/**
 * Status message with a producer's view and irreversible height. It is sent when a link comes up, and every few
 * heartbeats.
 */
export const summaryMessage = message("Summary", {
  view: uint(1),
  irreversibleHeight: uint(2),
  clock: optional(nested(3, clockReadingMessage)),
  /**
   * Id of a recovery request, by which a restarted producer asks for its own newest votes. Each start uses a new id.
   */
  question: optional(uint(4)),
  answer: optional(nested(5, recoveryAnswerMessage)),
});
export type Summary = Decoded<typeof summaryMessage>;

/** Maximum size of a certificate. With two sets of 200 producers it has 134 signatures of each. */
export const QC_MAX_BYTES = 32 * 1024;

/** Digest that a producer signs to prepare or to commit a block, 32 bytes. */
export function hashVote(chainId: string, commit: boolean, { view, height, id }: BlockRef): Uint8Array {
  return computeSigningDigest(commit ? "commit" : "prepare", chainId, phaseVoteMessage.encode({ view, height, id }));
}

export function hashViewChange(chainId: string, { view, highQc }: ViewChange): Uint8Array {
  return computeSigningDigest("viewChange", chainId, viewChangeMessage.encode({ view, highQc }));
}

/** Lists the signatures to verify in a recovery response. All are the recovering producer's own. */
export function listRecoverySignatures(
  chainId: string,
  { asker, votes, viewChange }: RecoveryAnswer,
): SignatureClaim[] {
  const claims = votes.map(({ commit, vote, signature }) => ({
    key: asker,
    digest: hashVote(chainId, commit, vote),
    signature,
  }));
  if (viewChange === undefined) return claims;
  const digest = hashViewChange(chainId, viewChange.viewChange);
  return [...claims, { key: asker, digest, signature: viewChange.signature }];
}
