/**
 * Refused blocks: followers compute a different result for a leader's block (docs/design/protocol.md, section 4,
 * "Disputes").
 *
 * A refusal is sent as a heartbeat reply with an impossible round number: the height of the refused block plus
 * {@link REFUSAL_ROUND_BASE}.
 */
import { type BlockNode, listBranch, isAncestorOrEqual } from "../../chain/blockNode.ts";
import { EXECUTION_DIFFERS, GIVEN_UP } from "../../chain/ledger.ts";
import { hasMajority } from "../../chain/producers/producerSets.ts";
import type { EngineHost } from "../engine.ts";
import type { BaseVoteRecord, VoteRecord } from "../record/voteRecord.ts";

/** Lowest heartbeat round number that encodes the refusal of a block. Real round numbers never get this high. */
const REFUSAL_ROUND_BASE = 2 ** 48;

/** Notifies the leader if this producer rejects a block on the leader's branch. */
export function sendBlockRefusal<R extends BaseVoteRecord>(
  host: EngineHost,
  record: VoteRecord<R>,
  leader: string,
): void {
  if (leader === host.self || !record.isKnown || record.isRecovering) return;
  const refused = findRefusedBlock(host, record);
  if (refused === undefined) return;
  const content = { view: record.view, round: REFUSAL_ROUND_BASE + refused.height };
  host.unicast(leader, { kind: "heartbeatReply", content }, { durable: true });
}

/**
 * Finds the lowest block that this producer rejects on the branch of its view. A block that it has acknowledged is
 * never rejected, even if a later execution gives a different result [D1].
 */
function findRefusedBlock<R extends BaseVoteRecord>(
  { ledger }: EngineHost,
  record: VoteRecord<R>,
): BlockNode | undefined {
  for (const node of ledger.listNodes()) {
    if (node.view !== record.view || node.invalid === undefined) continue;
    let lowest = node;
    while (lowest.parent?.invalid !== undefined) lowest = lowest.parent;
    if (lowest.invalid?.code === GIVEN_UP) return lowest;
    const acked = ledger.get(record.content.ackedHead.id);
    const isAcked = acked !== undefined && isAncestorOrEqual(lowest, acked);
    return lowest.invalid?.code === EXECUTION_DIFFERS && !isAcked ? lowest : undefined;
  }
  return undefined;
}

/** Tracks which of a leader's blocks the followers have rejected. */
export class BlockRefusals {
  /** Height of the lowest block that a producer refuses, by the producer's key. */
  readonly #heights = new Map<string, number>();

  /** Records a heartbeat reply that refuses a block. @returns false for an ordinary reply */
  onReply(signer: string, round: number): boolean {
    if (round < REFUSAL_ROUND_BASE) return false;
    this.#heights.set(signer, round - REFUSAL_ROUND_BASE);
    return true;
  }

  /**
   * Clears a producer's rejection once it acknowledges the block, as it can after its application code was replaced.
   */
  onAck(signer: string, height: number): void {
    if (height >= (this.#heights.get(signer) ?? Number.POSITIVE_INFINITY)) this.#heights.delete(signer);
  }

  /**
   * Finds the lowest uncommitted block that cannot get a majority of acks any more, for itself or a descendant [D1].
   * For blocks of earlier views only explicit rejections count, because earlier leaders may have received acks that
   * this leader does not know.
   * @param mayAck whether a producer that has not rejected a block of this view has acknowledged it, or still may
   */
  findUncommittable(
    { ledger, self }: Pick<EngineHost, "ledger" | "self">,
    view: number,
    mayAck: (key: string, node: BlockNode) => boolean,
  ): BlockNode | undefined {
    const { head, committed } = ledger;
    if (this.#heights.size === 0 || !isAncestorOrEqual(committed, head)) return undefined;
    let lowest: BlockNode | undefined;
    for (const node of listBranch(committed, head).reverse()) {
      const mayHold = (key: string): boolean => {
        if (node.height >= (this.#heights.get(key) ?? Number.POSITIVE_INFINITY)) return false;
        return key === self || node.view !== view || mayAck(key, node);
      };
      // If this block can be committed, so can all blocks below it, whatever their producer sets are.
      if (hasMajority(node.sets, mayHold)) break;
      lowest = node;
    }
    return lowest;
  }

  /**
   * Among the producers that reject a block, the producer that accepts the longest prefix of the branch. It can lead
   * without the rejected blocks.
   */
  get successor(): string | undefined {
    return [...this.#heights].sort(([, a], [, b]) => b - a)[0]?.[0];
  }
}
