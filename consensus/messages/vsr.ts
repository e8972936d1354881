/** VSR's messages (docs/design/protocol.md, section 6; `proto/vsr.proto`). */
import { refMessage } from "../../chain/block/header.ts";
import { PRODUCERS_MAX } from "../../chain/constants.ts";
import { bool, type Decoded, hash, message, nested, optional, repeated, uint } from "../../base/codec.ts";
import { clockReadingMessage } from "./clockReading.ts";

/** Maximum number of incarnations in a message: one for each producer of two sets. */
export const INCARNATIONS_MAX = 2 * PRODUCERS_MAX;

/** Asks all replicas to move to this view. Sending it does not bind the sender, so it is not persisted. */
export const startViewChangeMessage = message("StartViewChange", { view: uint(1) });

/** Incarnation of a replica: a number that grows whenever the replica comes back without its record. */
export const incarnationMessage = message("Incarnation", { replica: hash(1), number: uint(2) });
export type Incarnation = Decoded<typeof incarnationMessage>;

/**
 * Informs the primary of `view` that the signer has left all lower views, and reports the signer's head [V1]. No other
 * replica may use the message [S8].
 */
export const doViewChangeMessage = message("DoViewChange", {
  view: uint(1),
  head: nested(2, refMessage),
  /** Incarnations that the signer knows, including its own. Messages of earlier incarnations do not count [V2]. */
  incarnations: repeated(nested(3, incarnationMessage), INCARNATIONS_MAX),
  /** Primary of the new view, according to the sender. Replicas with different producer sets may disagree on it. */
  primary: hash(4),
  /**
   * Hash of the producer sets that vote on the head's children. The message counts only if the same sets vote on the
   * new view's first block.
   */
  config: hash(5),
  clock: optional(nested(6, clockReadingMessage)),
});
export type DoViewChange = Decoded<typeof doViewChangeMessage>;

/** Heartbeat of the primary, with the newest irreversible block. */
export const commitNoticeMessage = message("CommitNotice", {
  view: uint(1),
  /** Number of the heartbeat in its view, from 1. Older ones are ignored. */
  round: uint(2),
  height: uint(3),
  id: hash(4),
  clock: optional(nested(5, clockReadingMessage)),
});
export type CommitNotice = Decoded<typeof commitNoticeMessage>;

/**
 * Asks the other replicas which views and blocks the signer may have voted for before it lost its vote record. The
 * nonce becomes its incarnation number. A nonce of 0 only queries the nonces used before.
 */
export const recoveryMessage = message("Recovery", {
  nonce: uint(1),
  /**
   * Set if the operator has confirmed that other replicas also lost their vote records. Replicas in a view change then
   * respond, too.
   */
  lostWithOthers: optional(bool(2)),
});
export type Recovery = Decoded<typeof recoveryMessage>;

/** Responds to a Recovery message. Includes the requester's key, because nonces are unique only per replica [S8]. */
export const recoveryResponseMessage = message("RecoveryResponse", {
  replica: hash(1),
  /**
   * Nonce of the request. A greater value means that the recovering replica must ask again, with a nonce above that
   * value.
   */
  nonce: uint(2),
  view: uint(3),
  /**
   * Head of the primary of `view`; only the primary sends it. The recovering replica may have acknowledged all blocks
   * up to it.
   */
  head: optional(nested(4, refMessage)),
  /** Incarnations that the signer knows. The recovering replica needs them to count the messages of a view change. */
  incarnations: repeated(nested(5, incarnationMessage), INCARNATIONS_MAX),
});
export type RecoveryResponse = Decoded<typeof recoveryResponseMessage>;
