/** The follower's side of Raft and VSR: acks of blocks, and replies to heartbeats. */
import type { BlockNode } from "../../chain/blockNode.ts";
import { isRankAtLeast } from "../../chain/block/header.ts";
import { isMember } from "../../chain/producers/producerSets.ts";
import type { EngineHost } from "../engine.ts";
import type { BaseVoteRecord, VoteRecord } from "../record/voteRecord.ts";
import { toAckContent } from "./ackTable.ts";
import type { Leadership } from "./leadership.ts";
import { sendBlockRefusal } from "./blockRefusals.ts";

export class FollowerRole<R extends BaseVoteRecord> {
  readonly #host: EngineHost;
  readonly #record: VoteRecord<R>;
  readonly #lead: Leadership;
  /** The newest heartbeat that was answered. Rounds are counted anew in each view. */
  #lastHeartbeat = { view: 0, round: 0 };

  constructor(host: EngineHost, record: VoteRecord<R>, lead: Leadership) {
    this.#host = host;
    this.#record = record;
    this.#lead = lead;
  }

  /**
   * Acknowledges a block of this producer's view [S4]. The record is written first. The ack is sent, or counted by a
   * leader itself, only when the record is on disk [S5].
   */
  acknowledge(node: BlockNode): void {
    const { isKnown, isRecovering, view, content } = this.#record;
    if (!isKnown || isRecovering || node.view !== view) return;
    if (!isMember(node.sets, this.#host.self)) return;
    // Never acknowledge a block below the last acknowledged block. A leader that has abandoned a block thus commits
    // nothing more in that view.
    if (!isRankAtLeast(node, content.ackedHead)) return;
    const { producer } = node.block.header;
    const isLeading = this.#lead.term !== undefined;
    // Skip the ack if this node made the block but has stopped leading: only a view's leader counts that view's acks.
    if (producer === this.#host.self && !isLeading) return;
    this.#record.recordAck(node);
    if (isLeading) this.#host.whenDurable({ kind: "ownAck", view, height: node.height, id: node.id });
    else if (producer !== this.#host.self) this.#host.unicast(producer, toAckContent(node), { durable: true });
  }

  /**
   * Answers a heartbeat of the current view.
   * @param committedHeight height up to which the leader needs no more acks
   * @returns false if the heartbeat is not newer than the last answered heartbeat
   */
  onHeartbeat(leader: string, round: number, committedHeight: number): boolean {
    const { view } = this.#record;
    if (view === this.#lastHeartbeat.view && round <= this.#lastHeartbeat.round) return false;
    this.#lastHeartbeat = { view, round };
    this.sendHeartbeatReply(leader, round);
    sendBlockRefusal(this.#host, this.#record, leader);
    // Repeat the ack until the block is committed: it may have been lost with a link, or not sent before a restart.
    const { head } = this.#host.ledger;
    if (head.height > committedHeight) this.acknowledge(head);
    return true;
  }

  /**
   * Sends the leader this producer's view and the heartbeat's round (0 for a heartbeat of an earlier view). Sends
   * nothing after a loss of the vote record, because the view is then unknown and could mislead the leader. The reply
   * does not wait for the disk: linearizable reads rely only on votes being durable [R2].
   */
  sendHeartbeatReply(leader: string, round: number): void {
    const { isKnown, awaited, view } = this.#record;
    if (!isKnown || awaited.length > 0) return;
    this.#host.unicast(leader, { kind: "heartbeatReply", content: { view, round } }, { durable: false });
  }
}
