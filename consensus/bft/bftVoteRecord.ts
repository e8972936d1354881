/**
 * Vote record of a BFT producer (docs/design/protocol.md, section 7; `proto/bft.proto`), and the messages that depend on it.
 */
import { type BlockRef, isRankGreater, refMessage } from "../../chain/block/header.ts";
import { bool, bytes, type Decoded, message, nested, optional, uint } from "../../base/codec.ts";
import type { ConsensusMessage } from "../messages/engineMessages.ts";
import { getRecordStatus } from "../record/recordStatus.ts";
import type { VoteRecordRules } from "../record/voteRecord.ts";
import { QC_MAX_BYTES, type SignedVote } from "../messages/bft.ts";

export const bftRecordMessage = message("BftRecord", {
  view: uint(1),
  viewChangeSent: uint(2),
  lastPrepared: optional(nested(3, refMessage)),
  highQc: nested(4, refMessage),
  /** Certificate of `highQc`; empty for block 0. */
  highQcBytes: bytes(5, QC_MAX_BYTES),
  lastCommitted: optional(nested(6, refMessage)),
  ackedHead: nested(7, refMessage),
  /** True if the record was restored from an old backup, and may therefore lack later votes. */
  outdated: optional(bool(8)),
  /** Set when an operator has confirmed that the record was lost. Votes in views up to this one are unknown. */
  unknownUpTo: optional(uint(9)),
  /** True in a record that replaces a lost record, until this producer participates in consensus again. */
  replacesLost: optional(bool(10)),
  /** Lowest view in which this producer may vote, after it lost its record or switched to a new engine [E3]. */
  votesFrom: optional(uint(11)),
  /**
   * The view that this producer had reached under Raft or VSR, if BFT began at a lower view. Retained for a switch back
   * to those engines [E3].
   */
  earlierView: optional(uint(12)),
});
export type BftRecord = Decoded<typeof bftRecordMessage>;

/** Creates the vote record of a producer that has never voted. */
export function createBftRecord(genesis: BlockRef): BftRecord {
  return {
    view: 0,
    viewChangeSent: 0,
    highQc: genesis,
    highQcBytes: new Uint8Array(0),
    ackedHead: genesis,
  };
}

/**
 * Whether a view change that this producer signed is missing from its vote record. View changes up to `votesFrom` are
 * ignored, because they cannot contradict a future vote.
 */
function isMissingFromRecord(message: ConsensusMessage, { viewChangeSent, votesFrom = 0 }: BftRecord): boolean {
  return message.kind === "viewChange" && message.content.view > Math.max(viewChangeSent, votesFrom);
}

/** Whether a vote that this producer signed is missing from its vote record. */
export function isVoteUnrecorded({ commit, vote }: SignedVote, record: BftRecord): boolean {
  const { lastPrepared, lastCommitted, votesFrom = 0 } = record;
  if (vote.view < votesFrom) return false;
  const last = commit ? lastCommitted : lastPrepared;
  if (last === undefined || isRankGreater(vote, last)) return true;
  return vote.view === last.view && vote.height === last.height && vote.id !== last.id;
}

/**
 * Advances the record's view past a vote that this producer signed but the record lacks. After a lost record, also
 * forbids commit votes below the new view, because the producer may have signed a view change [B6].
 */
function advanceViewPastLostVotes(record: BftRecord, promised: number): Partial<BftRecord> {
  const view = Math.max(record.view, promised + 1);
  if (getRecordStatus(record) !== "confirmedLost") return { view };
  return { view, viewChangeSent: Math.max(record.viewChangeSent, promised + 1) };
}

/**
 * Returns the highest view that peers reported, but at most f + 2 above the (f + 1)th highest, which is as far as an
 * honest producer can be ahead. Otherwise a Byzantine producer could stop a recovering producer from voting by
 * reporting a huge view.
 */
function findHighestCredibleView(views: readonly number[]): number {
  const faults = Math.floor(views.length / 3);
  const [highest, known] = [0, faults].map((index) => [...views].sort((a, b) => b - a)[index] as number);
  return Math.min(highest as number, (known as number) + faults + 2);
}

export const BFT_PROMISE_RULES: VoteRecordRules<BftRecord> = {
  engine: "bft",
  isMissingFromRecord,
  advanceViewPastLostVotes,
  findHighestCredibleView,
};
