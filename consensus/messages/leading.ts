/** Messages that Raft and VSR share (docs/design/protocol.md, section 4; `proto/leading.proto`). */
import { type Decoded, hash, message, nested, optional, uint } from "../../base/codec.ts";
import { clockReadingMessage } from "./clockReading.ts";

/**
 * Acknowledges a block: the signer has it and its ancestors on disk, and is in view `view`. Raft sends this as
 * AppendEntries response, VSR as PrepareOk.
 */
export const ackMessage = message("Ack", { view: uint(1), height: uint(2), id: hash(3) });
export type Ack = Decoded<typeof ackMessage>;

/** Reply to a leader's heartbeat, which VSR calls a commit message. Echoes the heartbeat's round. */
export const heartbeatReplyMessage = message("HeartbeatReply", {
  view: uint(1),
  round: uint(2),
  clock: optional(nested(3, clockReadingMessage)),
});
export type HeartbeatReply = Decoded<typeof heartbeatReplyMessage>;
