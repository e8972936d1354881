/** The honest clients in an attack run. The inclusion oracle tracks each of their transactions. */
import { toHex } from "../../../base/bytes.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import type { InclusionOracle } from "../oracles/guarantees/inclusion.ts";
import { measureRate } from "../oracles/guarantees/throughput.ts";
import type { Coroutine, Simulation } from "../simulation.ts";
import type { SeededRandom } from "../world/seededRandom.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";

/**
 * Pauses between single writes, ms. During the long ones the chain goes idle and its latest timestamp becomes stale.
 */
const PAUSES_MS = [100, 400, 400, 1_000, 1_000, 2_500, 7_000];
/** Fraction of the occasional writes that are large. Half of the large writes have the maximum transaction size. */
const LARGE_SHARE = 0.15;

export class HonestClients {
  readonly #simulation: Simulation;
  readonly #nodes: readonly SimulatedNode[];
  /**
   * The nodes at which throughput is measured: one producer and one follower. Each extra node adds seconds to a run.
   */
  readonly #loadedNodes: readonly SimulatedNode[];
  readonly #inclusion: InclusionOracle;
  readonly #random: SeededRandom;

  /** @param nodes the nodes that stay honest */
  constructor(
    simulation: Simulation,
    nodes: readonly SimulatedNode[],
    inclusion: InclusionOracle,
    random: SeededRandom,
  ) {
    this.#simulation = simulation;
    this.#nodes = nodes;
    this.#loadedNodes = [true, false].map((produces) =>
      random.pick(nodes.filter(({ isProducer }) => isProducer === produces)),
    );
    this.#inclusion = inclusion;
    this.#random = random;
  }

  /** Submits single writes of any size to any node, with pauses. */
  *writeOccasionally(durationMs: number): Coroutine<void> {
    const random = this.#random;
    const { transactionBytes } = this.#simulation.genesis.limits;
    for (let leftMs = durationMs; leftMs > 0;) {
      const pauseMs = Math.min(leftMs, random.drawInterval(random.pick(PAUSES_MS)));
      yield* this.#simulation.sleep(pauseMs);
      leftMs -= pauseMs;
      const largeBytes = random.pick([transactionBytes, random.below(transactionBytes)]);
      this.#write(random.pick(this.#nodes), random.chance(LARGE_SHARE) ? largeBytes : 0);
    }
  }

  /**
   * Lets two clients write as fast as they can, one transaction after the other.
   * @returns the rate of all together, in transactions per second
   */
  *writeContinuously(durationMs: number): Coroutine<number> {
    const { queue } = this.#simulation;
    const end = queue.now + 1000 * durationMs;
    let count = 0;
    const writeOn = (node: SimulatedNode): void =>
      this.#write(node, 0, () => {
        count++;
        if (queue.now < end) queue.schedule(queue.now, () => writeOn(node));
      });
    this.#loadedNodes.forEach(writeOn);
    return yield* measureRate(this.#simulation, durationMs, () => count);
  }

  /**
   * Waits until every submitted write has an outcome. The transaction inclusion checker fails the run if that takes too
   * long.
   */
  *awaitAllWrites(): Coroutine<void> {
    while (!this.#inclusion.isIdle) yield* this.#simulation.sleep(50);
  }

  #write(node: SimulatedNode, bytes: number, done?: () => void): void {
    const { workload } = this.#simulation;
    const transaction = workload.makeSizedTransaction(node, bytes);
    this.#inclusion.onSubmit(node.index, toHex(computeTransactionId(transaction)), transaction.length, done);
    workload.submit(node, [transaction]);
  }
}
