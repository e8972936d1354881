/**
 * Oracle 1: the irreversible chains of all nodes are prefixes of one another. What a node said before a crash counts,
 * too.
 */
import { RuleBroken } from "../violation.ts";

/** Returns the id of a node's block by height. */
type IdAt = (height: number) => string | undefined;

const PREFIX = "irreversible chains are prefixes of one another";
const NEVER_BACK = "a block that a node calls irreversible stays irreversible";

export class FinalityOracle {
  /** Ids of all blocks that any node has called irreversible, by height. */
  readonly #committed: string[];
  /** Node that first called each height irreversible. */
  readonly #first: number[] = [-1];
  /** Highest block that each node has called irreversible. */
  readonly #told: number[];
  readonly #extended: (height: number, id: string, node: number) => void;

  /** @param extended called once for each block that becomes irreversible, in order */
  constructor(genesisId: string, nodes: number, extended: (height: number, id: string, node: number) => void) {
    this.#committed = [genesisId];
    this.#told = Array.from({ length: nodes }, () => 0);
    this.#extended = extended;
  }

  get height(): number {
    return this.#committed.length - 1;
  }
  idAt(height: number): string | undefined {
    return this.#committed[height];
  }
  heightOf(node: number): number {
    return this.#told[node] as number;
  }

  /** Checks a chain that a node calls irreversible up to `height`. */
  calledIrreversible(node: number, height: number, idAt: IdAt): void {
    const before = this.heightOf(node);
    if (height <= before) throw new RuleBroken("finality", NEVER_BACK, `told ${height} after ${before}`, [node]);
    for (let at = before + 1; at <= height; at++) this.#compare(node, at, idAt(at));
    this.#told[node] = height;
  }

  /** Forgets what a node has called irreversible. Its disk is lost, and it starts from nothing. */
  lost(node: number): void {
    this.#told[node] = 0;
  }

  /**
   * Checks a node after a restart. The irreversible blocks on its disk count as reported, because clients may have
   * heard of them. The last reported block may be missing there: other nodes report it again.
   * @param firstHeight height of the first block that the disk has
   */
  restarted(node: number, height: number, idAt: IdAt, firstHeight = 1): void {
    for (let at = Math.max(Math.min(this.heightOf(node), height), firstHeight); at <= height; at++)
      this.#compare(node, at, idAt(at));
    this.#told[node] = height;
  }

  #compare(node: number, height: number, id: string | undefined): void {
    if (id === undefined)
      throw new RuleBroken("finality", NEVER_BACK, `no block at irreversible height ${height}`, [node]);
    if (height < this.#committed.length) {
      if (this.#committed[height] !== id) this.#conflict(node, height, id);
      return;
    }
    this.#committed.push(id);
    this.#first.push(node);
    this.#extended(height, id, node);
  }

  #conflict(node: number, height: number, id: string | undefined): never {
    const first = this.#first[height] as number;
    const detail = `height ${height}: ${id} at node ${node}, ${this.#committed[height]} at node ${first}`;
    throw new RuleBroken("finality", PREFIX, detail, [node, first]);
  }
}
