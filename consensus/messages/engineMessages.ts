/** The messages among the engines of producers (`proto/consensus.proto`). */
import { EMPTY_BYTES } from "../../base/bytes.ts";
import type { Decoded } from "../../base/codec.ts";
import { type Result, ok } from "../../base/result.ts";
import { type SignatureClaim, computeSigningDigest } from "../../chain/block/signing.ts";
import { VIEW_MAX } from "../../chain/constants.ts";
import { type Votes, summaryMessage, viewChangeMessage, votesMessage } from "./bft.ts";
import type { ClockReading } from "./clockReading.ts";
import {
  type FrameError,
  type MessageDeclaration,
  type MessageTable,
  createFieldDecoder,
  encodedBy,
  failUndecodable,
} from "./declaration.ts";
import { ackMessage, heartbeatReplyMessage } from "./leading.ts";
import { heartbeatMessage, requestVoteMessage, timeoutNowMessage, voteMessage } from "./raft.ts";
import { type SignDigest, decodeSignedEnvelope, signAndEncode } from "./signed.ts";
import {
  commitNoticeMessage,
  doViewChangeMessage,
  recoveryMessage,
  recoveryResponseMessage,
  startViewChangeMessage,
} from "./vsr.ts";

/** The signed messages between producers: the first byte and the codec of each kind, and any narrower access. */
export const SIGNED_CONTENT_KINDS = {
  requestVote: { number: 16, codec: requestVoteMessage },
  vote: { number: 17, codec: voteMessage },
  ack: { number: 18, codec: ackMessage, while: "leader" },
  heartbeat: { number: 19, codec: heartbeatMessage },
  // Every running node accepts heartbeat replies, because a reply with a higher view moves the receiver to that view.
  heartbeatReply: { number: 20, codec: heartbeatReplyMessage },
  timeoutNow: { number: 21, codec: timeoutNowMessage, from: "leader", while: "follower" },
  viewChange: { number: 22, codec: viewChangeMessage },
  summary: { number: 23, codec: summaryMessage },
  startViewChange: { number: 24, codec: startViewChangeMessage },
  doViewChange: { number: 25, codec: doViewChangeMessage },
  commitNotice: { number: 26, codec: commitNoticeMessage },
  recovery: { number: 27, codec: recoveryMessage },
  recoveryResponse: { number: 28, codec: recoveryResponseMessage },
} as const;

export type SignedContentKind = keyof typeof SIGNED_CONTENT_KINDS;

export type SignedContent = {
  [Kind in SignedContentKind]: {
    readonly kind: Kind;
    readonly content: Decoded<(typeof SIGNED_CONTENT_KINDS)[Kind]["codec"]>;
  };
}[SignedContentKind];

/** A signed message of a producer. Its signature is checked before an engine receives it. */
export type ConsensusMessage = SignedContent & {
  readonly signer: string;
  readonly signature: Uint8Array;
  readonly attachment: Uint8Array;
};

type DecodedSigned = Result<{ kind: "signed"; message: ConsensusMessage; claim: SignatureClaim }, FrameError>;

/** Every producer that is asked may vote. The node that tallies the votes decides which of them count [S11]. */
const ACCESS = { from: "producers", by: "routes" } as const;

export const ENGINE_MESSAGES = {
  ...(Object.fromEntries(
    Object.entries(SIGNED_CONTENT_KINDS).map(([kind, row]) => {
      const decode = (bytes: Uint8Array, chainId: string) => decodeSigned(chainId, kind as SignedContentKind, bytes);
      return [kind, { ...ACCESS, ...row, decode }];
    }),
  ) as Record<SignedContentKind, MessageDeclaration & { decode(bytes: Uint8Array, chainId: string): DecodedSigned }>),
  votes: { ...encodedBy(39, votesMessage), decode: createFieldDecoder("votes", { decode: decodeVotes }), ...ACCESS },
} satisfies MessageTable;

export const encodeVotes = ENGINE_MESSAGES.votes.encode;

/** Adds a clock reading, if this kind of message has a field for it. */
export function withClockReading(signed: SignedContent, read: () => ClockReading): SignedContent {
  if (!("clock" in SIGNED_CONTENT_KINDS[signed.kind].codec.fields)) return signed;
  return { ...signed, content: { ...signed.content, clock: read() } } as SignedContent;
}

/** Digest that a producer signs for this content. */
export function hashSignedContent(chainId: string, { kind, content }: SignedContent): Uint8Array {
  return computeSigningDigest(kind, chainId, SIGNED_CONTENT_KINDS[kind].codec.encode(content as never));
}

/**
 * Signs and encodes a consensus message.
 * @param signDigest signs 32 bytes with the key of `signer`
 */
export function encodeSigned(
  chainId: string,
  signer: string,
  { kind, content }: SignedContent,
  signDigest: SignDigest,
  attachment: Uint8Array = EMPTY_BYTES,
): Uint8Array {
  const { number, codec } = SIGNED_CONTENT_KINDS[kind];
  return signAndEncode(number, chainId, signer, kind, codec.encode(content as never), signDigest, attachment);
}

function decodeSigned(chainId: string, kind: SignedContentKind, bytes: Uint8Array): DecodedSigned {
  const opened = decodeSignedEnvelope<unknown>(chainId, kind, SIGNED_CONTENT_KINDS[kind].codec, bytes);
  if (!opened.ok) return opened;
  const { claim, ...signed } = opened.value;
  const message = { kind, ...signed } as ConsensusMessage;
  if ("view" in message.content && message.content.view > VIEW_MAX) return failUndecodable("view out of range");
  return ok({ kind: "signed", message, claim });
}

function decodeVotes(content: Uint8Array): Result<Votes, FrameError> {
  const votes = votesMessage.decode(content);
  const isOutOfRange = votes.ok && votes.value.votes.some(({ vote }) => vote.view > VIEW_MAX);
  return isOutOfRange ? failUndecodable("view out of range") : votes;
}
