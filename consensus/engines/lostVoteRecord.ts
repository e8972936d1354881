/**
 * Builds a new vote record, at the operator's request, for a producer that has lost its record or has only an old
 * backup (docs/design/protocol.md, section 4).
 *
 * The producer's earlier votes are unknown. So the new record forbids voting in all views found on its disk, and later
 * in the views that the other producers report [S13]. The other producers open a later view without this producer.
 * Where a quorum needs this producer, they only request that view [S18].
 */
import type { EngineName } from "../../chain/genesis.ts";
import type { BlockRef } from "../../chain/block/header.ts";
import {
  changesEngine,
  computeQuorumSize,
  listConfigurations,
  type ProducerSets,
} from "../../chain/producers/producerSets.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { bftRecordMessage, createBftRecord } from "../bft/bftVoteRecord.ts";
import { raftRecordMessage } from "../raft/raftVoteRecord.ts";
import { vsrRecordMessage } from "../vsr/vsrVoteRecord.ts";
import { getLostRecordStatusFields, getRecordStatus } from "../record/recordStatus.ts";
import type { BaseVoteRecord } from "../record/voteRecord.ts";

/** The data that remains in a producer's directory after its vote record was lost. */
export interface SurvivingData {
  readonly firstEngine: EngineName;
  /** The producer sets that vote on the child of the irreversible block. */
  readonly sets: ProducerSets;
  /** Highest view of any block on disk. */
  readonly view: number;
  readonly head: BlockRef;
  readonly genesis: BlockRef;
  /** The vote record; undefined if there is none that can be read. */
  readonly old: BaseVoteRecord | undefined;
}

export type LossRefusal =
  | { readonly code: "RECORD_IS_WHOLE" }
  /** The engine is changing, and the others of one set cannot commit blocks without this one. */
  | { readonly code: "OTHERS_ARE_TOO_FEW"; readonly producers: number }
  /** The stored chain lists no other producer, but it may lack the blocks that added producers. */
  | { readonly code: "SEEMS_ALONE"; readonly producers: number };

export interface ConfirmedLoss {
  readonly engine: EngineName;
  /** Highest view of any block or old record on disk. */
  readonly unknownUpTo: number;
  /** The encoded record. */
  readonly record: Uint8Array;
}

/**
 * Builds a vote record after a loss, or refuses to. Shared by the operator's command and the simulator.
 * @param isAlone true if the operator confirms that there is no other producer
 */
export function buildRecordAfterLoss(
  { firstEngine, sets, head, genesis, old, ...left }: SurvivingData,
  isAlone: boolean,
): Result<ConfirmedLoss, LossRefusal> {
  const { engine = firstEngine } = sets.current;
  const producers = sets.members.length;
  const memory = getRecordStatus(old);
  // A sole producer may confirm the loss twice, because it may learn that it is alone only after the first
  // confirmation.
  if (memory === "whole" || (memory === "confirmedLost" && producers > 1)) return err({ code: "RECORD_IS_WHOLE" });
  if (producers === 1 && !isAlone) return err({ code: "SEEMS_ALONE", producers });
  const areTooFew = listConfigurations(sets).some(
    (each) => computeQuorumSize(engine, each) > each.producers.length - 1,
  );
  // VSR is exempt: the other replicas report the missing state, even if they are too few to open a view.
  if (engine !== "vsr" && producers > 1 && areTooFew && changesEngine(sets))
    return err({ code: "OTHERS_ARE_TOO_FEW", producers });
  const view = Math.max(left.view, old?.view ?? 0);
  const record = encodeReplacementRecord(engine, { view, head, root: genesis }, producers === 1);
  return ok({ engine, unknownUpTo: view, record });
}

/**
 * Encodes a vote record that replaces a lost record.
 * @param known the highest view and the best block on disk, and a certified block
 * @param isAlone true for a sole producer, whose earlier votes no other node relies on
 */
export function encodeReplacementRecord(
  engine: EngineName,
  known: { readonly view: number; readonly head: BlockRef; readonly root: BlockRef },
  isAlone = false,
): Uint8Array {
  const { view, head: ackedHead, root } = known;
  const memory = isAlone ? {} : getLostRecordStatusFields(engine);
  if (engine === "vsr") return vsrRecordMessage.encode({ view, ackedHead, incarnations: [], ...memory });
  const fresh = { view: view + 1, ackedHead, ...memory, ...(!isAlone && { unknownUpTo: view }) };
  if (engine === "raft") return raftRecordMessage.encode(fresh);
  // A sole producer signs the votes for its head again when it starts. No peer has the prepare certificate that it needs
  // to open a view.
  const votes = isAlone && ackedHead.height > 0 ? { lastPrepared: ackedHead, lastCommitted: ackedHead } : {};
  return bftRecordMessage.encode({ ...createBftRecord(root), ...fresh, ...votes, viewChangeSent: view + 1 });
}
