/**
 * Vote record of a VSR replica (docs/design/protocol.md, section 6; `proto/vsr.proto`), and the messages that depend on it.
 */
import { refMessage } from "../../chain/block/header.ts";
import { bool, type Decoded, hash, message, nested, optional, repeated, uint } from "../../base/codec.ts";
import type { ConsensusMessage } from "../messages/engineMessages.ts";
import { isAckUnrecorded, type BaseVoteRecord, type VoteRecordRules } from "../record/voteRecord.ts";
import { incarnationMessage, INCARNATIONS_MAX } from "../messages/vsr.ts";

/**
 * The persistent state of a VSR replica. It does not contain the last open view, because that is the view of the head
 * [S2].
 */
export const vsrRecordMessage = message("VsrRecord", {
  view: uint(1),
  ackedHead: nested(2, refMessage),
  /**
   * True for a record that was restored from an old backup. Votes and acks sent after the backup are unknown until a
   * recovery ends.
   */
  outdated: optional(bool(3)),
  /** Newest incarnation of each replica, including this one. */
  incarnations: repeated(nested(4, incarnationMessage), INCARNATIONS_MAX),
  /**
   * Primary to which this replica sent its DoViewChange for `view`. Persisted so that primaries of different producer
   * sets cannot both open the view.
   */
  departedTo: optional(hash(5)),
  /**
   * True if the record was lost and the operator has confirmed that other replicas have lost theirs, too. The recovery
   * then needs answers only from the replicas that still have their records.
   */
  lostWithOthers: optional(bool(6)),
});
export type VsrRecord = Decoded<typeof vsrRecordMessage>;

/** Whether an ack or DoViewChange that this replica signed is missing from its vote record. */
function isMissingFromRecord(message: ConsensusMessage, record: BaseVoteRecord, rootHeight: number): boolean {
  if (message.kind === "ack") return isAckUnrecorded(message.content, record, rootHeight);
  return message.kind === "doViewChange" && message.content.view > record.view;
}

/** @param rootHeight height of the block from which the engine starts */
export function createVsrVoteRecordRules(rootHeight: number): VoteRecordRules<BaseVoteRecord> {
  return { engine: "vsr", isMissingFromRecord: (message, record) => isMissingFromRecord(message, record, rootHeight) };
}
