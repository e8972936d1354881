/** Raft's messages (docs/design/protocol.md, section 5; `proto/raft.proto`). Blocks take the place of AppendEntries. */
import { refMessage } from "../../chain/block/header.ts";
import { bool, type Decoded, hash, message, nested, optional, uint } from "../../base/codec.ts";
import { clockReadingMessage } from "./clockReading.ts";

/** Asks for a vote in `view`. A pre-vote only asks whether a vote would be given, and changes nothing. */
export const requestVoteMessage = message("RequestVote", {
  view: uint(1),
  head: nested(2, refMessage),
  preVote: bool(3),
  transfer: bool(4),
});
export type RequestVote = Decoded<typeof requestVoteMessage>;

/**
 * Answers a {@link requestVoteMessage}. Includes the candidate's key, so that a relay cannot reuse the vote for another
 * candidate [S8].
 */
export const voteMessage = message("Vote", {
  view: uint(1),
  candidate: hash(2),
  granted: bool(3),
  preVote: bool(4),
  clock: optional(nested(5, clockReadingMessage)),
});
export type Vote = Decoded<typeof voteMessage>;

export const heartbeatMessage = message("Heartbeat", {
  view: uint(1),
  round: uint(2),
  irreversibleHeight: uint(3),
  clock: optional(nested(4, clockReadingMessage)),
});
export type Heartbeat = Decoded<typeof heartbeatMessage>;

/** Asks `target` to start an election at once, for a leadership transfer. */
export const timeoutNowMessage = message("TimeoutNow", { view: uint(1), target: hash(2) });
export type TimeoutNow = Decoded<typeof timeoutNowMessage>;
