/**
 * Vote record of a Raft producer (docs/design/protocol.md, section 5; `proto/raft.proto`), and the messages that depend on it.
 */
import { refMessage } from "../../chain/block/header.ts";
import { bool, type Decoded, hash, message, nested, optional, uint } from "../../base/codec.ts";
import type { ConsensusMessage } from "../messages/engineMessages.ts";
import { getRecordStatus } from "../record/recordStatus.ts";
import { isAckUnrecorded, isBindingVote, type VoteRecordRules } from "../record/voteRecord.ts";

export const raftRecordMessage = message("RaftRecord", {
  view: uint(1),
  votedFor: optional(hash(2)),
  ackedHead: nested(3, refMessage),
  /** True for a record that was restored from an old backup, and so may lack later votes and acks. */
  outdated: optional(bool(4)),
  /**
   * Set when an operator has confirmed that the record was lost. Votes and acks in views up to this one are unknown.
   */
  unknownUpTo: optional(uint(5)),
  /** True in a record that replaces a lost record, until this producer votes again. */
  replacesLost: optional(bool(6)),
});
export type RaftRecord = Decoded<typeof raftRecordMessage>;

/** Whether a vote or ack that this producer signed is missing from its vote record. */
function isMissingFromRecord(message: ConsensusMessage, record: RaftRecord, rootHeight: number): boolean {
  if (message.kind === "ack") return isAckUnrecorded(message.content, record, rootHeight);
  if (message.kind !== "requestVote" && message.kind !== "vote") return false;
  const { view } = message.content;
  if (!isBindingVote(message) || view !== record.view) return isBindingVote(message) && view > record.view;
  return record.votedFor !== (message.kind === "vote" ? message.content.candidate : message.signer);
}

/** Moves a replacement for a lost vote record above all views in which the producer may have voted. */
function advanceViewPastLostVotes(record: RaftRecord, view: number): Partial<RaftRecord> {
  return getRecordStatus(record) !== "confirmedLost" || view < record.view
    ? {}
    : { view: view + 1, votedFor: undefined };
}

/**
 * Creates Raft's rules for detecting and handling votes that the vote record lacks.
 * @param rootHeight height of the block from which the engine starts
 */
export function createRaftVoteRecordRules(rootHeight: number): VoteRecordRules<RaftRecord> {
  return {
    engine: "raft",
    isMissingFromRecord: (message, record) => isMissingFromRecord(message, record, rootHeight),
    advanceViewPastLostVotes,
  };
}
