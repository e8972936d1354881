/** The messages of linearizable reads. */
import { type Decoded, hash, message, uint } from "../../base/codec.ts";
import { type Result, mapOk } from "../../base/result.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import { type FrameError, type MessageTable, encodedBy } from "../messages/declaration.ts";
import { type SignDigest, decodeSignedEnvelope, signAndEncode } from "../messages/signed.ts";

/** Asks the leader for a read index, for a linearizable read [R2]. The answer contains the same number. */
export const readIndexMessage = message("ReadIndex", { number: uint(1) });
/**
 * Read requests with a number from this value on ask each BFT producer for its height [B10]; lower numbers ask the
 * leader for a read index. A node that has missed an engine change thus cannot confuse the two kinds of reply.
 */
export const QUORUM_READ_ID_BASE = 2 ** 48;
/**
 * Answers a {@link readIndexMessage}. Includes the requester's key, because request numbers are unique only per node
 * [S8].
 */
export const readIndexReplyMessage = message("ReadIndexReply", {
  reader: hash(1),
  number: uint(2),
  /**
   * Height that covers everything committed when the request arrived; under BFT, everything that the signer had
   * committed.
   */
  height: uint(3),
});
export type ReadIndexReply = Decoded<typeof readIndexReplyMessage>;

export const READ_MESSAGES = {
  readIndex: { ...encodedBy(37, readIndexMessage), from: "anybody", while: "leader", by: "routes" },
  // A read index reply counts if it comes from the leader that was asked, even if that node has stepped down since.
  readIndexReply: { number: 38, decode: decodeReadIndexReply, from: "producers", by: "routes" },
} satisfies MessageTable;

/**
 * Signs and encodes the reply to a read index request.
 * @param signDigest signs 32 bytes with the key of `signer`
 */
export function encodeReadIndexReply(
  chainId: string,
  signer: string,
  answer: ReadIndexReply,
  signDigest: SignDigest,
): Uint8Array {
  const content = readIndexReplyMessage.encode(answer);
  return signAndEncode(READ_MESSAGES.readIndexReply.number, chainId, signer, "readIndexReply", content, signDigest);
}

function decodeReadIndexReply(
  content: Uint8Array,
  chainId: string,
): Result<{ answer: ReadIndexReply; claim: SignatureClaim }, FrameError> {
  const opened = decodeSignedEnvelope(chainId, "readIndexReply", readIndexReplyMessage, content);
  return mapOk(opened, ({ content: answer, claim }) => ({ answer, claim }));
}
