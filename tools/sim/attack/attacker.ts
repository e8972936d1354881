/**
 * A Byzantine node, with the helpers that attack moves use. The node also runs a correct replica to follow the chain.
 */
import type { Block } from "../../../chain/block/block.ts";
import type { Header } from "../../../chain/block/header.ts";
import { type ParentBlock, type BlockContent, forgeBlock } from "../byzantine/forgery.ts";
import type { ByzantineProducer } from "../byzantine/producer.ts";
import type { ByzantineToolkit } from "../byzantine/toolkit.ts";
import type { Simulation } from "../simulation.ts";
import { START_TIME_MS } from "../world/clocks.ts";
import type { SimulatedNode } from "../world/simulatedNode.ts";

/**
 * An audience is a bit mask of target nodes. Bits 0 to 2 are the three producers that follow the attacker in leader
 * order, and bit 3 is all other nodes.
 */
export const FULL_AUDIENCE = 0b1111;

/**
 * Limits on what an attacker may send in a run. Each exceeds the protocol limit that it attacks, but is low enough for
 * a run to take only seconds.
 */
const BUDGET = { blocks: 4_000, transactions: 120_000, bytes: 96 * 1024 * 1024 };

/** A view that the attacker leads. */
export interface Turn {
  readonly view: number;
  /** The block on which the attacker builds. */
  top: ParentBlock;
  /** Ancestors of `top` from which the attacker can fork, lowest first. */
  readonly below: ParentBlock[];
  /** Encoded proof that the attacker may start the view. Attached to a block whose parent is from an earlier view. */
  readonly entry: Uint8Array | undefined;
  /** A child of `top` that the attacker has not sent yet. */
  hidden?: ParentBlock | undefined;
}

/** One kind of attacker action, used as a step of an attack program. */
export interface AttackMove {
  /**
   * Privilege that the move requires. "nothing": a follower can perform it. "key": a producer's signing key. "turn":
   * being the leader; the move then produces the blocks in place of the attacker's replica.
   */
  readonly needs: "nothing" | "key" | "turn";
  /** If true, the move is performed once and stays in effect until the attack ends. */
  readonly lasts?: true;
  /**
   * Values from which the move's `amount` parameter is drawn. Mutations of a program stay between their minimum and
   * maximum.
   */
  readonly amounts: readonly number[];
  perform(attacker: Attacker, amount: number, audience: readonly number[]): void;
}

export class Attacker {
  readonly simulation: Simulation;
  readonly node: SimulatedNode;
  readonly toolkit: ByzantineToolkit;
  readonly byzantine: ByzantineProducer;
  /** The last view that the attacker has led. */
  turn: Turn | undefined;
  readonly #left = { ...BUDGET };
  #isOver = false;

  constructor(simulation: Simulation, node: SimulatedNode) {
    this.simulation = simulation;
    this.node = node;
    this.byzantine = simulation.corrupt(node);
    this.toolkit = simulation.createByzantineToolkit(node);
    node.executesAtOnce = true;
  }

  /** Simulated time without any clock skew, ms since the epoch. */
  get timeMs(): number {
    return START_TIME_MS + Math.floor(this.simulation.nowMs);
  }

  /** The last view that the attacker has led, or undefined once a later view has committed a block. */
  get openTurn(): Turn | undefined {
    const { turn } = this;
    return turn !== undefined && this.toolkit.ledger.committed.view <= turn.view ? turn : undefined;
  }

  /** Returns the indices of the nodes that the bit mask `audience` selects. */
  listTargetNodes(audience: number): number[] {
    const count = this.toolkit.producers.length;
    const own = this.node.isProducer ? this.node.index : count - 1;
    const getAudienceBit = (index: number): number => (index < count ? (index - own - 1 + count) % count : 3);
    return this.toolkit.others.filter((index) => (audience >> Math.min(3, getAudienceBit(index))) % 2 === 1);
  }

  /** Deducts blocks or transactions from the attacker's budget. @returns false when too little is left */
  trySpendBudget(what: "blocks" | "transactions", count: number, bytesEach = 0): boolean {
    if (this.#left[what] < count || this.#left.bytes < count * bytesEach) return false;
    this.#left[what] -= count;
    this.#left.bytes -= count * bytesEach;
    return true;
  }

  /**
   * Forges a block in the view that the attacker leads. The timestamp is the true time plus `offsetMs`, but always
   * after the parent's.
   */
  forgeChildBlock(
    turn: Turn,
    parent: ParentBlock,
    offsetMs: number,
    fields: Partial<Header> = {},
    content: BlockContent = {},
  ): ParentBlock {
    const { view, entry } = turn;
    const { header } = parent.block;
    const time = Math.max(header.time + 1, this.timeMs + offsetMs);
    const opening = header.view < view && entry !== undefined ? { entry } : {};
    return forgeBlock(this.toolkit, parent, { view, time, ...fields }, { ...content, ...opening });
  }

  /** Sends the block `top` to `audience`, and makes it the parent of the attacker's next forged block. */
  sendNextBlockOfTurn(turn: Turn, top: ParentBlock, audience: readonly number[]): void {
    turn.below.push(turn.top);
    turn.top = top;
    turn.hidden = undefined;
    this.sendBlock(top.block, audience);
  }

  /**
   * Sends a block to the nodes in `audience`.
   * @param requested whether the block is sent as the response to a request
   */
  sendBlock(block: Block, audience: readonly number[], requested = false): void {
    for (const to of audience) this.node.sendFrame(to, "chain", this.toolkit.encodeBlockFrame(block, requested));
  }

  sendPayload(payload: Uint8Array, audience: readonly number[], lane: "urgent" | "bulk" = "urgent"): void {
    for (const to of audience) this.toolkit.sendPayload(to, lane, payload);
  }

  /** Runs a callback later, unless the attack is over by then. */
  schedule(ms: number, run: () => void): void {
    const { queue } = this.simulation;
    queue.schedule(queue.now + 1000 * ms, () => this.#isOver || run());
  }

  /** Ends the attack and crashes the attacker's node. */
  stop(): void {
    this.#isOver = true;
    this.byzantine.end();
    this.simulation.crash(this.node.index, true);
  }
}
