/**
 * Checks the BFT guarantees at each step of a run in a synchronous network, and records how close each comes to being
 * violated.
 */
import type { Block } from "../../../chain/block/block.ts";
import { EMPTY_BLOCKS_MAX } from "../../../consensus/bft/guarantees.ts";
import type { PersistEffect } from "../../../consensus/replica/driver.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import type { Lane } from "../../../net/types.ts";
import { assertBlockTimeAtCommit } from "../oracles/guarantees/blockTimes.ts";
import { assertNoHonestLinkClosed } from "../oracles/guarantees/noLastingDamage.ts";
import { InclusionOracle } from "../oracles/guarantees/inclusion.ts";
import { assertUncertifiedTotalBounded, type BlockUsage } from "../oracles/guarantees/resources.ts";
import { assertNoViewChange } from "../oracles/guarantees/throughput.ts";
import type { Listener } from "../oracles/oracles.ts";
import type { Simulation } from "../simulation.ts";
import { RuleBroken } from "../violation.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";

export class GuaranteeMonitor implements Listener {
  readonly inclusion: InclusionOracle;
  /** False while an honest node restarts. The checks of committed blocks are then skipped. */
  isTimely = true;
  /** True while all producers are honest and running. Any view change then counts as a violation. */
  forbidsViewChanges = false;
  /** Greatest difference between a block's timestamp and an honest node's clock when the block is committed, ms. */
  timeOffMs = 0;
  /** Peak count and size of the uncertified blocks that an honest node has stored, in memory or on disk. */
  held: BlockUsage = { blocks: 0, bytes: 0 };
  readonly #simulation: Simulation;
  /**
   * The view of the last committed block, and the number of empty blocks committed in that view, excluding its first
   * and last.
   */
  #turn = { view: 0, empty: 0 };

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    this.inclusion = new InclusionOracle(() => simulation.nowMs);
  }

  onStep(node: SimulatedNode, _: Input, effects: readonly Effect[]): void {
    if (!this.#isHonest(node)) return;
    this.inclusion.onStep(effects);
    assertNoHonestLinkClosed(this.#simulation, node, effects);
  }

  onSend(node: SimulatedNode, _: number, lane: Lane, parts: readonly Uint8Array[]): void {
    if (this.forbidsViewChanges && lane === "urgent" && this.#isHonest(node)) assertNoViewChange(node.index, parts);
  }

  onPersist(node: SimulatedNode, { blocks }: PersistEffect): void {
    if (blocks.length === 0 || !node.isUp || !this.#isHonest(node)) return;
    for (const where of ["in memory", "on disk"] as const) {
      const held = this.#simulation.oracles.measureUncertifiedBlocks(node, where);
      this.held = { blocks: Math.max(this.held.blocks, held.blocks), bytes: Math.max(this.held.bytes, held.bytes) };
      assertUncertifiedTotalBounded(node.index, where, held);
    }
  }

  onCommit(block: Block, node: number): void {
    if (!this.isTimely) return;
    const clocks = this.#simulation.honest.filter(({ isProducer }) => isProducer).map(({ clockMs }) => clockMs);
    this.timeOffMs = Math.max(this.timeOffMs, assertBlockTimeAtCommit(block, clocks, node));
    const { view, closing } = block.header;
    if (view !== this.#turn.view) this.#turn = { view, empty: 0 };
    else if (block.transactions.count === 0 && !closing && ++this.#turn.empty > EMPTY_BLOCKS_MAX) {
      const rule = `a turn adds at most ${EMPTY_BLOCKS_MAX} empty blocks to the chain`;
      throw new RuleBroken("bounds", rule, `${this.#turn.empty} in view ${view}`, [node]);
    }
  }

  /** Compares by index, because a Byzantine node's duplicate process is a different object with the same index. */
  #isHonest({ index }: SimulatedNode): boolean {
    return this.#simulation.byzantineNodes.every((byzantine) => byzantine.index !== index);
  }
}
