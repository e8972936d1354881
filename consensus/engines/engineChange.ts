/**
 * A change of the consensus engine: the block from which the next engine starts, and the conversion of vote records
 * (docs/design/protocol.md, section 4, "Engines").
 */
import { type DecodeError } from "../../base/codec.ts";
import { mapOk, ok, type Result } from "../../base/result.ts";
import { buildEngineHistory } from "../../chain/producers/engineHistory.ts";
import type { EngineName } from "../../chain/producers/engineName.ts";
import type { BlockRef } from "../../chain/block/header.ts";
import type { SetsFrom } from "../../chain/producers/producerSets.ts";
import { type BftRecord, bftRecordMessage, createBftRecord } from "../bft/bftVoteRecord.ts";
import { type RaftRecord, raftRecordMessage } from "../raft/raftVoteRecord.ts";
import { encodeReplacementRecord } from "./lostVoteRecord.ts";
import { LOST_FIELDS, getRecordStatus } from "../record/recordStatus.ts";
import { type VsrRecord, vsrRecordMessage } from "../vsr/vsrVoteRecord.ts";

/** An engine and its root block: block 0, or the previous engine's last block [E2]. */
export interface EngineEra {
  readonly engine: EngineName;
  readonly root: BlockRef;
}

/**
 * Finds the engine, and its root block, that applies above a height.
 * @param first the era of the genesis
 * @param history producer sets of the irreversible chain, from block 0 on
 * @param refAt finds an irreversible block; undefined if it was deleted
 */
export function findEngineAboveHeight(
  height: number,
  first: EngineEra,
  history: readonly SetsFrom[],
  refAt: (height: number) => BlockRef | undefined,
): EngineEra {
  const since = buildEngineHistory(first.engine, history).findLast(({ from }) => from <= height + 1);
  if (since === undefined || since.from === 0) return first;
  const last = since.from - 1;
  // If the engine's root block was pruned, use a placeholder id and view. No node that can still participate needs the
  // real values.
  return { engine: since.engine, root: refAt(last) ?? { ...first.root, height: last } };
}

/**
 * On a switch to BFT, the maximum number of views by which a producer may start above the view of the last commit.
 * Under Raft or VSR, one producer can push another producer's view so high that the others would never reach it under
 * BFT.
 */
const ENTRY_VIEWS_MAX = 5;

/** A decoded vote record of any engine. */
export type EngineRecord =
  | { readonly engine: "raft"; readonly content: RaftRecord }
  | { readonly engine: "vsr"; readonly content: VsrRecord }
  | { readonly engine: "bft"; readonly content: BftRecord };

/** Decodes a vote record of any engine. Records do not name their engine, but their encodings are disjoint. */
export function decodeVoteRecord(bytes: Uint8Array): Result<EngineRecord, DecodeError> {
  const raft = raftRecordMessage.decode(bytes);
  if (raft.ok) return ok({ engine: "raft", content: raft.value });
  const vsr = vsrRecordMessage.decode(bytes);
  if (vsr.ok) return ok({ engine: "vsr", content: vsr.value });
  return mapOk(bftRecordMessage.decode(bytes), (content) => ({ engine: "bft", content }));
}

/**
 * Builds a producer's first vote record for a new engine. The record allows votes only in views above those in which
 * the producer has participated, unless a switch to BFT exceeds {@link ENTRY_VIEWS_MAX} [E3]. If the old record was
 * marked as lost, so is the new record.
 * @param old the producer's record under the previous engine
 * @param committedIn the newest view in which a quorum is known to have committed a block
 */
export function buildVoteRecordForNewEngine(
  { engine, root }: EngineEra,
  old: EngineRecord["content"],
  committedIn = root.view,
): Uint8Array {
  const unknown = Math.max(
    "unknownUpTo" in old ? (old.unknownUpTo ?? 0) : 0,
    "votesFrom" in old ? (old.votesFrom ?? 1) - 1 : 0,
  );
  const reached = Math.max(old.view, root.view, unknown, "earlierView" in old ? (old.earlierView ?? 0) : 0);
  const isFar = engine === "bft" && reached > committedIn + ENTRY_VIEWS_MAX;
  const past = isFar ? committedIn : reached;
  // Under BFT, a producer in the root block's view stays there: the next leader opens the next view without a view
  // change, and voting begins in that view.
  const view = engine === "bft" && reached === root.view ? past : past + 1;
  const memory = getRecordStatus(old);
  // For VSR, ignore the operator's confirmation of a lost record: VSR producers recover automatically, and a
  // confirmation there would mean that other producers lost their records, too.
  if (memory === "confirmedLost" && engine !== "vsr")
    return encodeReplacementRecord(engine, { view: past, head: root, root });
  const promised = { view, ackedHead: root, ...(memory !== "whole" && LOST_FIELDS) };
  switch (engine) {
    case "raft":
      return raftRecordMessage.encode(promised);
    case "vsr":
      return vsrRecordMessage.encode({ ...promised, incarnations: [] });
    case "bft":
      return bftRecordMessage.encode({
        ...createBftRecord(root),
        ...promised,
        votesFrom: past + 1,
        ...(isFar && { earlierView: reached }),
      });
  }
}
