/** The guarantee of time under BFT: every committed block has a time near the honest producers' clocks, whoever made it. */
import type { Block } from "../../../../chain/block/block.ts";
import { GENESIS_DEFAULTS } from "../../../../chain/constants.ts";
import type { ChainLimits } from "../../../../chain/genesis.ts";
import { BLOCK_TIME_SKEW_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import { RuleBroken } from "../../violation.ts";

/**
 * Readings of the producers' accurate clocks, ms. Undefined while the nodes cannot yet tell which clocks are accurate.
 */
type Clocks = readonly number[] | undefined;

const RULE = `the time of a committed block is within ${BLOCK_TIME_SKEW_MAX_MS} ms of the honest producers' clocks`;

/**
 * Checks a block's timestamp against the honest clocks at the moment of its commit, in a synchronous network.
 * @returns the greatest difference between the timestamp and a clock, ms
 */
export function assertBlockTimeAtCommit(block: Block, clocks: readonly number[], node: number): number {
  const behindMs = Math.max(...clocks) - block.header.time;
  const aheadMs = block.header.time - Math.min(...clocks);
  assertBlockTimeWithinSkew(block, behindMs, aheadMs, node);
  return Math.max(behindMs, aheadMs);
}

/**
 * Checks block timestamps while faults can delay a commit indefinitely. A block must not be too old when the first
 * honest node accepts it, nor too far in the future when it commits.
 */
export class BlockTimeOracle {
  /**
   * For each uncommitted block id, the time of the slowest accurate clock when the first honest node accepted the
   * block, ms.
   */
  readonly #acceptedAt = new Map<string, number>();
  readonly #findLimits: (block: Block) => Pick<ChainLimits, "clockToleranceMs">;

  /** @param findLimits returns the limits under which a block was made */
  constructor(findLimits: (block: Block) => Pick<ChainLimits, "clockToleranceMs">) {
    this.#findLimits = findLimits;
  }

  onBlockAccepted(id: string, clocks: Clocks): void {
    if (clocks !== undefined) this.#acceptedAt.set(id, Math.min(...clocks));
  }

  onCommit(block: Block, parent: Block, clocks: Clocks, node: number): void {
    const takenAt = this.#acceptedAt.get(block.id);
    this.#acceptedAt.delete(block.id);
    if (takenAt === undefined || clocks === undefined) return;
    const fastest = Math.max(...clocks);
    // Skip the upper bound if the parent is already ahead: wrong clocks may have advanced the chain's time, which never
    // goes back.
    const aheadMs = parent.header.time > fastest ? 0 : block.header.time - fastest;
    // The guaranteed bound assumes the default clock tolerance, and grows with a larger one.
    const extraMs = Math.max(0, this.#findLimits(block).clockToleranceMs - GENESIS_DEFAULTS.clockToleranceMs);
    assertBlockTimeWithinSkew(block, takenAt - block.header.time - extraMs, aheadMs - extraMs, node);
  }
}

function assertBlockTimeWithinSkew({ header }: Block, behindMs: number, aheadMs: number, node: number): void {
  if (Math.max(behindMs, aheadMs) <= BLOCK_TIME_SKEW_MAX_MS) return;
  const off = behindMs > aheadMs ? `${behindMs} ms behind` : `${aheadMs} ms ahead`;
  const detail = `block ${header.view}/${header.height} of ${header.producer.slice(0, 8)} is ${off}`;
  throw new RuleBroken("times", RULE, detail, [node]);
}
