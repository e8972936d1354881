/** The honest members of a run with a flood: their clients, and their decision to remove the flooder. */
import { toHex } from "../../../base/bytes.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import { computeApprovalDigest, type ProducerProposal } from "../../../chain/producers/producerChange.ts";
import { mayBeProducerChange } from "../../../chain/producers/transactionSignatures.ts";
import { createSignedProposal, withApprovals } from "../../../consensus/gossip/signedProposal.ts";
import type { InclusionOracle } from "../oracles/guarantees/inclusion.ts";
import type { Simulation } from "../simulation.ts";
import type { SeededRandom } from "../world/seededRandom.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";
import { computeStepCosts, encodeCostPayload } from "./application.ts";
import { drawSchedulePayload, encodeSchedulePayload } from "./scheduledCallWorkload.ts";
import type { FloodPlan } from "./plan.ts";

const PROPOSAL_LIFE_MS = 3_600_000;
/**
 * Interval between a quiet client's transactions, ms. It is long enough for a leader to stop treating the member as
 * active.
 */
const QUIET_MS = 2_900;

/** Submits transactions at a member's node, for the rest of the run. */
export function beginHonestLoad(
  { queue, workload }: Simulation,
  node: SimulatedNode,
  { load: { underWay, operations }, isQuiet }: FloodPlan,
  inclusion: InclusionOracle,
): void {
  const payload = encodeCostPayload(computeStepCosts(operations));
  const due: Uint8Array[] = [];
  const write = (): void => {
    const bytes = workload.makeSignedTransaction(node, payload, node.index);
    inclusion.onSubmit(node.index, toHex(computeTransactionId(bytes)), bytes.length, isQuiet ? () => {} : write);
    if (isQuiet) queue.schedule(queue.now + 1_000 * QUIET_MS, write, node);
    if (due.push(bytes) === 1) queue.schedule(queue.now, () => workload.submit(node, due.splice(0)), node);
  };
  for (let i = 0; i < underWay; i++) write();
}

/**
 * Submits transactions that schedule, cancel and retry scheduled calls at a member's node, at random intervals until
 * the run ends.
 */
export function beginScheduledCallLoad(simulation: Simulation, node: SimulatedNode, random: SeededRandom): void {
  const { queue, workload } = simulation;
  const order = (): void => {
    workload.submit(node, [
      workload.makeSignedTransaction(node, encodeSchedulePayload(drawSchedulePayload(random, node.index)), node.index),
    ]);
    beginScheduledCallLoad(simulation, node, random);
  };
  queue.schedule(queue.now + 1_000 * random.below(QUIET_MS), order, node);
}

export function buildRemovalProposal(
  { genesis: { configuration } }: Simulation,
  removed: SimulatedNode,
): ProducerProposal {
  const staying = configuration.producers.filter((key) => key !== removed.key);
  return {
    base: configuration.hash,
    changesBefore: 0,
    producers: staying.map((key) => ({ key, name: "", address: "" })),
  };
}

/** Publishes, at `node`, a proposal to remove the producer `removed`, approved by all other producers. */
export function publishRemovalProposal(simulation: Simulation, node: SimulatedNode, removed: SimulatedNode): void {
  const { keys, genesis, queue } = simulation;
  const proposal = buildRemovalProposal(simulation, removed);
  const signer = { publicKey: node.key, sign: (digest: Uint8Array) => keys.sign(node.key, digest) };
  const times = { openedAt: node.clockMs, expiresAt: node.clockMs + PROPOSAL_LIFE_MS };
  const digest = computeApprovalDigest(genesis.chainId, proposal);
  const approvals = proposal.producers.map(({ key }) => ({ producer: key, signature: keys.sign(key, digest) }));
  const signed = withApprovals(createSignedProposal(genesis.chainId, proposal, times, signer), approvals);
  queue.schedule(queue.now, () => node.publishProposal(signed), node);
  // Nodes submit approved proposals themselves, so register these transactions with the oracle when they commit.
  simulation.listeners.push({
    onCommit({ transactions }) {
      const all = Array.from({ length: transactions.count }, (_, index) => getElement(transactions, index));
      for (const bytes of all)
        if (mayBeProducerChange(bytes, 0, bytes.length))
          simulation.oracles.transactions.onSubmit(toHex(computeTransactionId(bytes)));
    },
  });
}
