/** The flooding member: generates its transactions, and delivers them to the other producers over the planned paths. */
import { toHex } from "../../../base/bytes.ts";
import { encodeList } from "../../../chain/block/byteList.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import { PRODUCERS_MAX } from "../../../chain/constants.ts";
import { STEPS_PER_MS } from "../../../chain/execution/isolationLimits.ts";
import { computeApprovalDigest, encodeProducerChange } from "../../../chain/producers/producerChange.ts";
import { encodeTransactionForward } from "../../../consensus/mempool/messages.ts";
import { encodeEnvelope } from "../../../net/transport/envelope.ts";
import { Attacker } from "../attack/attacker.ts";
import { PERSISTENT_MOVES } from "../attack/persistentMoves.ts";
import { ProposalFlood } from "../byzantine/proposalFlood.ts";
import type { Simulation } from "../simulation.ts";
import { SeededRandom } from "../world/seededRandom.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";
import { computeStepCosts, encodeCostPayload } from "./application.ts";
import { encodeSchedulePayload } from "./scheduledCallWorkload.ts";
import { buildRemovalProposal } from "./honestMembers.ts";
import type { FloodPlan } from "./plan.ts";
import { wasteLeaderTurns } from "./flooderLeaderTurns.ts";

/**
 * Interval between the flooder's transaction batches, ms. A CPU-heavy batch takes twice this long to check and execute.
 */
const BATCH_MS = 250;
const LARGE_BYTES = 200_000;
/** Number of transactions per batch for flood kinds whose cost is not measured in steps. */
const BATCH_COUNTS: Partial<Record<FloodPlan["kind"], number>> = { large: 1, badlySigned: 50, proposals: 4, calls: 1 };
/** Range of the indices of the simulated author keys with which the flooder signs transactions. */
const AUTHORS = [100, 120] as const;

export class Flooder {
  /** Number of transactions that the flooder has generated, and of views that it has wasted as leader. */
  readonly counts = { offered: 0, wastedTurns: 0 };
  readonly #simulation: Simulation;
  readonly #plan: FloodPlan;
  readonly #node: SimulatedNode;
  readonly #victims: readonly SimulatedNode[];
  readonly #followers: readonly SimulatedNode[];
  readonly #random: SeededRandom;
  readonly #payload: Uint8Array;

  /** Starts the flood. A flooder that only submits transactions runs an unmodified node, which all oracles check. */
  constructor(simulation: Simulation, plan: FloodPlan, node: SimulatedNode) {
    this.#simulation = simulation;
    this.#plan = plan;
    this.#node = node;
    this.#victims = simulation.nodes.filter((each) => each.isProducer && each !== node);
    this.#followers = simulation.nodes.filter((each) => !each.isProducer);
    this.#random = SeededRandom.createNamedStream(plan.seed, "flooder");
    this.#payload = this.#makePayload();
    this.#flood();
    if (plan.turns === "honest" && !plan.withholdsVotes && plan.ways.every((way) => way === "submitted")) return;
    const attacker = new Attacker(simulation, node);
    // If the flood is submitted at the flooder's own node, let that node execute instantly, so that it accepts more
    // transactions. In other floods, instant execution would only help the honest members.
    node.executesAtOnce = plan.ways.includes("submitted");
    for (const follower of this.#followers) simulation.corrupt(follower);
    if (plan.withholdsVotes)
      for (const habit of [PERSISTENT_MOVES.holdVotes, PERSISTENT_MOVES.holdViewChanges])
        habit.perform(attacker, 0, attacker.toolkit.others);
    if (plan.turns !== "honest") wasteLeaderTurns(attacker, plan.turns, () => this.counts.wastedTurns++);
    if (plan.kind === "proposals") new ProposalFlood(simulation, node, this.#random).isLarge = true;
  }

  #flood(): void {
    const { queue } = this.#simulation;
    const sendBatches = (): void => {
      for (const way of this.#plan.ways) this.#send(way);
      this.#flood();
    };
    queue.schedule(queue.now + 1_000 * BATCH_MS, sendBatches, this.#node);
  }

  #send(way: FloodPlan["ways"][number]): void {
    const { workload, network, keys } = this.#simulation;
    if (way === "submitted") return void workload.submit(this.#node, this.#makeBatch());
    for (const victim of this.#victims) {
      const sender = way === "followers" ? this.#random.pick(this.#followers) : this.#node;
      if (!network.isLinked(sender.index, victim.index)) continue;
      const others = this.#victims.filter((each) => each !== victim).map(({ key }) => key);
      const source =
        way === "relayed" ? this.#random.pick([...others, keys.makeKey(`${this.#random.nextSeed()}`)]) : sender.key;
      const payload = encodeTransactionForward(encodeList(this.#makeBatch()));
      const envelope = { source, destinations: [victim.key], ttl: 4, broadcast: false };
      sender.sendFrame(victim.index, "bulk", encodeEnvelope(envelope, payload));
    }
  }

  #makeBatch(): Uint8Array[] {
    const { workload, oracles } = this.#simulation;
    const { kind, work } = this.#plan;
    const length = BATCH_COUNTS[kind] ?? Math.ceil((2 * BATCH_MS * STEPS_PER_MS) / (work.check + work.execute));
    this.counts.offered += length;
    return Array.from({ length }, (_, index) => {
      const lifeMs = kind === "expiring" ? this.#random.pick([0, 50, 300]) : undefined;
      // Give each transaction new keys for its scheduled calls, because a call with the same key would replace the
      // pending one.
      const payload = kind === "calls" ? this.#makePayload() : this.#payload;
      const bytes = workload.makeSignedTransaction(this.#node, payload, this.#random.integer(...AUTHORS), lifeMs);
      // Do not register a badly signed transaction with the oracles, so that they fail any block that includes it.
      if (kind === "badlySigned" && index === length - 1) return bytes.fill(0, -8);
      oracles.transactions.onSubmit(toHex(computeTransactionId(bytes)));
      return bytes;
    });
  }

  #makePayload(): Uint8Array {
    const { kind, work } = this.#plan;
    switch (kind) {
      case "heavy":
      case "expiring":
        return encodeCostPayload(work);
      case "failing":
        return encodeCostPayload({ ...work, failsIn: "execute" });
      case "refused":
        return encodeCostPayload({ ...work, failsIn: "check" });
      case "large":
        return encodeCostPayload({ ...computeStepCosts(1), bytes: LARGE_BYTES });
      case "badlySigned":
        return encodeCostPayload(computeStepCosts(1));
      case "calls":
        return encodeSchedulePayload({
          schedule: this.#plan.calls.map((call) => ({ ...call, key: `${call.key}/${this.counts.offered}` })),
        });
      case "proposals":
        return this.#makeBogusProducerChange();
    }
  }

  /**
   * Creates a producer change with the maximum number of validly signed approvals, all from keys that are not
   * producers.
   */
  #makeBogusProducerChange(): Uint8Array {
    const { keys, genesis } = this.#simulation;
    const proposal = buildRemovalProposal(this.#simulation, this.#random.pick(this.#victims));
    const digest = computeApprovalDigest(genesis.chainId, proposal);
    const signers = Array.from({ length: PRODUCERS_MAX }, (_, index) => keys.makeKey(`approver ${index}`));
    const approvals = signers.map((producer) => ({ producer, signature: keys.sign(producer, digest) }));
    return encodeProducerChange({ proposal, approvals });
  }
}
