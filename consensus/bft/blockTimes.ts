/**
 * Which times a BFT producer accepts in the blocks that it prepares (docs/design/protocol.md, section 4, "Time"). A block that
 * is dated ahead would make all new transactions count as expired, and one that is dated back would revive expired ones
 * [B13].
 */
import type { BlockNode } from "../../chain/forkDatabase.ts";
import { AHEAD_TIME_STEP_MAX_MS } from "../constants.ts";
import { findReportedBlock } from "./certificates.ts";
import type { BftHost } from "./host.ts";
import { getMaxFaults } from "./rules.ts";

export class BlockTimes {
  readonly #host: BftHost;
  readonly #isJudged: (node: BlockNode) => boolean;
  /** Time at which a block that was ahead of the clocks was last accepted, ms. */
  #aheadAcceptedAt = 0;

  /** @param isJudged whether a quorum or this producer has accepted the time of a block before */
  constructor(host: BftHost, isJudged: (node: BlockNode) => boolean) {
    this.#host = host;
    this.#isJudged = isJudged;
  }

  /**
   * Checks the timestamp of a block that is about to be prepared.
   * @param timeoutMs time that a commit may take on this network
   * @returns 0 if it may be prepared; otherwise the time until the next attempt, ms. Clock readings and certificates
   * that arrive meanwhile may change the answer.
   */
  computeWaitMs(node: BlockNode, timeoutMs: number): number {
    if (this.#isJudged(node)) return 0;
    const { heartbeatMs } = this.#host.settings;
    if (this.#hasUnvotedParent(node) || this.#isLate(node, timeoutMs)) return heartbeatMs;
    const earlyByMs = this.#host.computeEarlyMs(node);
    if (earlyByMs === 0) return 0;
    // If block times are already ahead of the clocks, they may advance no faster than real time.
    const now = this.#host.now();
    const waitMs = this.#computeAheadDelayMs(node) - (now - this.#aheadAcceptedAt);
    if (waitMs > 0) return Math.min(waitMs, earlyByMs, heartbeatMs);
    this.#aheadAcceptedAt = now;
    return 0;
  }

  /**
   * Whether a block opens its view above blocks that nobody has voted for. They would commit with it, whatever their times.
   * An honest leader builds on a certified block.
   */
  #hasUnvotedParent(node: BlockNode): boolean {
    return node.parent !== undefined && opensAboveReports(node) && !this.#isJudged(node.parent);
  }

  /**
   * Whether a block's timestamp is older than network delay explains. If more leaders in a row have failed than can be
   * Byzantine, the clocks may disagree. Then each further view doubles the allowance, so that the chain goes on.
   */
  #isLate(node: BlockNode, timeoutMs: number): boolean {
    if (node.block.header.producer === this.#host.self) return false;
    const failedViews = node.view - this.#host.ledger.committed.view - 1;
    return this.#host.computeLateMs(node) > timeoutMs * 2 ** Math.max(0, failedViews - getMaxFaults(node.sets.current));
  }

  /**
   * Time that must pass before a block that is ahead of the clocks may be prepared, ms; Infinity if only the clocks can
   * make it right. It is the step from the newest ancestor whose time was judged: by a quorum, by this producer, or by
   * the clocks. If no block is ahead yet, only steps of one millisecond a block lead there.
   */
  #computeAheadDelayMs(node: BlockNode): number {
    let base = node.parent;
    while (base !== undefined && this.#host.computeEarlyMs(base) > 0 && !this.#isJudged(base)) base = base.parent;
    if (base === undefined) return Number.POSITIVE_INFINITY;
    const stepMs = node.block.header.time - base.block.header.time;
    const mayStep = this.#host.computeEarlyMs(base) > 0 || stepMs === node.height - base.height;
    return mayStep && stepMs <= AHEAD_TIME_STEP_MAX_MS ? stepMs : Number.POSITIVE_INFINITY;
  }
}

/** Whether a block opens its view, and its parent is higher than the greatest block that its entry reports. */
export function opensAboveReports({ block: { entry }, height }: BlockNode): boolean {
  const reported = entry && findReportedBlock(entry);
  return reported !== undefined && height - 1 > reported.height;
}
