/**
 * The guarantee of no lasting damage under BFT: when the Byzantine nodes have gone, honest nodes work as before,
 * without an operator.
 */
import type { Effect } from "../../../../consensus/replica/types.ts";
import type { Coroutine, Simulation } from "../../simulation.ts";
import { RuleBroken } from "../../violation.ts";
import type { SimulatedNode } from "../../world/simulatedNode.ts";
import { assertStatesMatchModel } from "../convergence.ts";
import { decodeBftVoteRecord } from "../wireDecoders.ts";

const RULE = "when the Byzantine nodes have gone, every honest node syncs and votes as before";

/** Longest time until all honest nodes sync and vote again, ms. */
const RECOVERY_TIMEOUT_MS = 30_000;
/**
 * Interval between the transactions that are submitted during recovery, so that producers have blocks to vote for, ms.
 */
const WRITE_EVERY_MS = 1_000;

/** Checks that an honest node's step closes no link to another honest node. The network has no faults. */
export function assertNoHonestLinkClosed(
  simulation: Simulation,
  node: SimulatedNode,
  effects: readonly Effect[],
): void {
  for (const effect of effects) {
    if (effect.kind !== "disconnect") continue;
    const peer = simulation.node(simulation.indexOf(effect.peer));
    if (simulation.byzantineNodes.includes(peer)) continue;
    const detail = `${effect.reason}: ${effect.detail}`;
    throw new RuleBroken("conduct", "no link between honest nodes is closed", detail, [node.index, peer.index]);
  }
}

/**
 * Checks that the honest nodes recover once the Byzantine nodes are gone: without a restart, after all have restarted,
 * and after the followers have lost their disks.
 * @param replayMs the time that executing the whole chain takes, which a new follower gets in addition
 */
export function* checkNoLastingDamage(simulation: Simulation, replayMs = 0): Coroutine<void> {
  const { honest, oracles } = simulation;
  yield* awaitRecovery(simulation, "without the Byzantine nodes");
  for (const { index } of honest) simulation.crash(index);
  for (const { index } of honest) simulation.start(index);
  yield* awaitRecovery(simulation, "after a restart of all nodes");
  for (const node of honest.filter(({ isProducer }) => !isProducer)) {
    simulation.crash(node.index);
    node.damageDisk("disk");
    oracles.onDiskDamage(node, "disk");
    simulation.start(node.index);
  }
  yield* awaitRecovery(simulation, "with a new follower", replayMs);
  assertStatesMatchModel(simulation);
}

function* awaitRecovery(simulation: Simulation, when: string, replayMs = 0): Coroutine<void> {
  const { honest, oracles, workload, random } = simulation;
  const { height } = oracles.finality;
  for (let waitedMs = WRITE_EVERY_MS; ; waitedMs += WRITE_EVERY_MS) {
    const taking = honest.filter(({ replica }) => replica.isTimeKnown);
    if (taking.length > 0) workload.submitLongLivedTransaction(random.pick(taking));
    yield* simulation.sleep(WRITE_EVERY_MS);
    const unsound = honest.find((node) => explainNotRecovered(simulation, node, height) !== undefined);
    if (unsound === undefined) return;
    if (waitedMs < RECOVERY_TIMEOUT_MS + replayMs) continue;
    const detail = `${when}, node ${unsound.index} ${explainNotRecovered(simulation, unsound, height)}`;
    throw new RuleBroken("liveness", RULE, detail, [unsound.index]);
  }
}

/**
 * Returns why a node has not recovered from the attack, or undefined if it has.
 * @param height height above which the node must have an irreversible block and, if it is a producer, a commit vote
 */
function explainNotRecovered({ honest, network }: Simulation, node: SimulatedNode, height: number): string | undefined {
  const { sync, irreversible, peers } = node.replica.getStatus();
  const unlinked = honest.find((peer) => peer !== node && !network.isLinked(node.index, peer.index));
  if (unlinked !== undefined) return `has no link with node ${unlinked.index}`;
  if (honest.some(({ key }) => peers.some(({ peer, slowed }) => slowed && peer === key))) return "slows an honest peer";
  if (sync.state !== "synced") return `is ${sync.state}`;
  if (irreversible.height <= height) return `stays at height ${irreversible.height}`;
  const voted = node.disk.record && decodeBftVoteRecord(node.disk.record).committed;
  return node.isProducer && (voted?.height ?? 0) <= height ? "does not vote" : undefined;
}
