/** The checks before a recovery. They keep the new chain from contradicting the old chain, or another recovery. */
import { err, ok, type Result } from "../../base/result.ts";
import { type BlockRank, isRankGreater } from "../../chain/block/header.ts";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import { computeQuorumSize, hasQuorumInEachSet } from "../../chain/producers/producerSets.ts";
import { readLastRecoveryLogLine, type NodeDirectory } from "../directory/nodeDirectory.ts";
import { hasTwoHistories } from "../directory/twoHistoriesFile.ts";
import type { LastBlock } from "./lastBlock.ts";
import { finishDatabaseSwap } from "../snapshot/swapDatabases.ts";
import { replayJournal } from "../storage/chain/journalReplay.ts";
import { acquireLock } from "../storage/lock.ts";
import { type ProbedPeer, probePeers, type ProbeResult } from "../diagnosis/probePeers.ts";
import type { Recovery } from "./successorChain.ts";

/** Why a recovery must not be made. */
export type RecoveryRefusal =
  | { readonly code: "JOURNAL_UNUSABLE"; readonly fault: string }
  | { readonly code: "OWN_PRODUCER_LOST" }
  | { readonly code: "QUORUM_LEFT"; readonly left: number; readonly producers: number }
  /** `left` producers are neither stopped nor lost. */
  | { readonly code: "QUORUM_RUNS"; readonly left: number; readonly producers: number }
  | { readonly code: "TIME_NOT_AHEAD"; readonly time: number; readonly nowMs: number }
  /** `earlier` is the log entry of the previous recovery. */
  | { readonly code: "ALREADY_RECOVERED"; readonly earlier: string }
  | { readonly code: "LOST_PRODUCER_ANSWERS"; readonly node: NamedNode }
  | { readonly code: "PRODUCER_SILENT"; readonly node: NamedNode }
  | { readonly code: "HEIGHT_UNKNOWN"; readonly node: NamedNode; readonly why: string | undefined }
  | { readonly code: "BETTER_BLOCK"; readonly node: NamedNode; readonly theirs: BlockRank; readonly ours: BlockRank };

/** A node's key and name. The name is empty for followers, since the chain records only those of producers. */
export type NamedNode = Pick<ProducerEntry, "key" | "name">;

/**
 * Locks a stopped node's directory, finishes a pending database swap, replays the journal, and runs `work`. Rejects
 * with a StorageError.
 */
export async function withStoppedNode<T>(
  { dir, genesis }: NodeDirectory,
  work: () => Promise<T>,
): Promise<Result<T, RecoveryRefusal>> {
  using _lock = acquireLock(dir);
  finishDatabaseSwap(dir);
  const fault = replayJournal(dir, genesis.chainId, true);
  return fault === undefined ? ok(await work()) : err({ code: "JOURNAL_UNUSABLE", fault });
}

/**
 * Refuses the recovery if the remaining producers still form a quorum, or if this node's producer is listed as lost. A
 * quorum cannot continue a chain on which this node has signed two histories.
 * To reset the time, operators stop a quorum that they still have, so this stopped node does not count then.
 */
export function checkQuorumLost({
  node,
  last,
  lost,
  resetsTime = false,
}: Pick<Recovery, "node" | "last" | "lost" | "resetsTime">): RecoveryRefusal | undefined {
  if (lost.includes(node.key.publicKey)) return { code: "OWN_PRODUCER_LOST" };
  if (hasTwoHistories(node.dir)) return undefined;
  const isLeft = (key: string): boolean => !lost.includes(key) && !(resetsTime && key === node.key.publicKey);
  if (!hasQuorumInEachSet(last.sets, (set) => computeQuorumSize(node.genesis.engine, set), isLeft)) return undefined;
  const left = last.producers.filter(({ key }) => isLeft(key)).length;
  return { code: resetsTime ? "QUORUM_RUNS" : "QUORUM_LEFT", left, producers: last.producers.length };
}

/** Refuses to reset a time that is not ahead of this machine's clock, which may still be wrong. */
export function checkTimeAhead({ time }: LastBlock, nowMs: number): RecoveryRefusal | undefined {
  return time > nowMs ? undefined : { code: "TIME_NOT_AHEAD", time, nowMs };
}

/** Refuses a second recovery from the same directory, because the two new chains would conflict. */
export function checkNoPreviousRecovery(dir: string): RecoveryRefusal | undefined {
  const earlier = readLastRecoveryLogLine(dir);
  return earlier === undefined ? undefined : { code: "ALREADY_RECOVERED", earlier };
}

export interface NodeSurvey {
  readonly nodes: readonly SurveyedNode[];
  readonly refusal: RecoveryRefusal | undefined;
}

/** Asks the other nodes of the old chain for their last blocks. Rejects with a LinkError. */
export async function probeOldChainNodes({ node, application, last, lost }: Recovery): Promise<NodeSurvey> {
  const probed = await probePeers({
    node,
    version: application.version,
    engine: last.sets.current.engine ?? node.genesis.engine,
    irreversibleHeight: last.height - last.uncommitted,
    producers: last.producers,
    expected: last.producers.map(({ key }) => key).filter((key) => key !== node.key.publicKey && !lost.includes(key)),
  });
  return {
    nodes: listProbedNodes(node, last, lost, probed),
    refusal: checkProbeResults(node, last, lost, probed.answering),
  };
}

/**
 * Refuses the recovery if a lost producer answers, another producer does not, or a node has a higher-ranked or unknown
 * last block.
 */
function checkProbeResults(
  { key }: NodeDirectory,
  last: LastBlock,
  lost: readonly string[],
  answering: readonly ProbedPeer[],
): RecoveryRefusal | undefined {
  const { producers } = last;
  const named = ({ key: of }: ProbedPeer): NamedNode =>
    producers.find((each) => each.key === of) ?? { key: of, name: "" };
  const alive = answering.find((each) => lost.includes(each.key));
  if (alive !== undefined) return { code: "LOST_PRODUCER_ANSWERS", node: named(alive) };
  const known = new Set([key.publicKey, ...lost, ...answering.map((each) => each.key)]);
  const silent = producers.find((each) => !known.has(each.key));
  if (silent !== undefined) return { code: "PRODUCER_SILENT", node: silent };
  let best: { readonly node: NamedNode; readonly theirs: BlockRank } | undefined;
  for (const each of answering) {
    if (each.last === undefined) return { code: "HEIGHT_UNKNOWN", node: named(each), why: each.why };
    if (isRankGreater(each.last, best?.theirs ?? last)) best = { node: named(each), theirs: each.last };
  }
  return best && { code: "BETTER_BLOCK", ...best, ours: last };
}

/** A node of the old chain. */
export interface SurveyedNode {
  readonly name: string;
  readonly key: string;
  readonly role: "producer" | "follower";
  readonly state: "this directory" | "answers" | "no answer" | "lost";
  /** Height of the node's last block, from which a recovery would continue; undefined if the node did not report it. */
  readonly height: number | undefined;
  /** The multiaddr at which the node was reached. */
  readonly reachedAt?: string | undefined;
}

function listProbedNodes(
  { key }: NodeDirectory,
  { height, producers }: LastBlock,
  lost: readonly string[],
  { answering, asked }: ProbeResult,
): SurveyedNode[] {
  const found = ({ key: of, name }: NamedNode, role: SurveyedNode["role"]): SurveyedNode => {
    if (of === key.publicKey) return { name, key: of, role, state: "this directory", height };
    const answer = answering.find((each) => each.key === of);
    if (answer !== undefined)
      return { name, key: of, role, state: "answers", height: answer.last?.height, reachedAt: answer.reachedAt };
    return { name, key: of, role, state: lost.includes(of) ? "lost" : "no answer", height: undefined };
  };
  const others = asked
    .filter((each) => producers.every((producer) => producer.key !== each))
    .map((each) => ({ key: each, name: answering.find((answer) => answer.key === each)?.name ?? "" }));
  return [...producers.map((each) => found(each, "producer")), ...others.map((each) => found(each, "follower"))];
}
