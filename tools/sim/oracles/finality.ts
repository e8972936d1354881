/**
 * Oracle 1: the irreversible chains of all nodes are prefixes of one another, including what a node reported before a
 * crash.
 */
import { RuleBroken } from "../violation.ts";

/** Returns the id of a node's block by height. */
type BlockIdLookup = (height: number) => string | undefined;

const PREFIX_RULE = "irreversible chains are prefixes of one another";
const NO_ROLLBACK_RULE = "a block that a node calls irreversible stays irreversible";

export class FinalityOracle {
  /** Ids of all blocks that any node has reported as irreversible, by height. */
  readonly #committed: string[];
  /** For each height, the node that first reported it as irreversible. */
  readonly #firstReporters: number[] = [-1];
  /** For each node, the greatest height that it has reported as irreversible. */
  readonly #reportedHeights: number[];
  readonly #extended: (height: number, id: string, node: number) => void;

  /** @param extended called once for each block that becomes irreversible, in order */
  constructor(genesisId: string, nodes: number, extended: (height: number, id: string, node: number) => void) {
    this.#committed = [genesisId];
    this.#reportedHeights = Array.from({ length: nodes }, () => 0);
    this.#extended = extended;
  }

  get height(): number {
    return this.#committed.length - 1;
  }
  getBlockId(height: number): string | undefined {
    return this.#committed[height];
  }
  getReportedHeight(node: number): number {
    return this.#reportedHeights[node] as number;
  }

  /** Checks the blocks that a node reports as irreversible, up to `height`, against all earlier reports. */
  onIrreversible(node: number, height: number, idAt: BlockIdLookup): void {
    const before = this.getReportedHeight(node);
    if (height <= before) throw new RuleBroken("finality", NO_ROLLBACK_RULE, `told ${height} after ${before}`, [node]);
    for (let at = before + 1; at <= height; at++) this.#assertSameBlock(node, at, idAt(at));
    this.#reportedHeights[node] = height;
  }

  /** Resets a node's reported irreversible height, because its disk is lost and it restarts from genesis. */
  onDiskLost(node: number): void {
    this.#reportedHeights[node] = 0;
  }

  /**
   * Checks a restarted node's irreversible blocks on disk against all earlier reports, because clients may have seen
   * these blocks. The disk may lack the last block that the node reported, so its reported height is reset to `height`.
   * @param firstHeight height of the first block on the disk
   */
  onRestart(node: number, height: number, idAt: BlockIdLookup, firstHeight = 1): void {
    for (let at = Math.max(Math.min(this.getReportedHeight(node), height), firstHeight); at <= height; at++)
      this.#assertSameBlock(node, at, idAt(at));
    this.#reportedHeights[node] = height;
  }

  #assertSameBlock(node: number, height: number, id: string | undefined): void {
    if (id === undefined)
      throw new RuleBroken("finality", NO_ROLLBACK_RULE, `no block at irreversible height ${height}`, [node]);
    if (height < this.#committed.length) {
      if (this.#committed[height] !== id) this.#throwConflict(node, height, id);
      return;
    }
    this.#committed.push(id);
    this.#firstReporters.push(node);
    this.#extended(height, id, node);
  }

  #throwConflict(node: number, height: number, id: string | undefined): never {
    const first = this.#firstReporters[height] as number;
    const detail = `height ${height}: ${id} at node ${node}, ${this.#committed[height]} at node ${first}`;
    throw new RuleBroken("finality", PREFIX_RULE, detail, [node, first]);
  }
}
