/**
 * The resource guarantee under BFT: the uncertified blocks that an honest node stores, in memory and on disk, stay
 * within the quota per producer and view. This includes blocks that the node requested.
 */
import { type Block, estimateBlockBytes } from "../../../../chain/block/block.ts";
import { UNCERTIFIED_BLOCKS_MAX, UNCERTIFIED_BYTES_MAX } from "../../../../consensus/bft/guarantees.ts";
import { RuleBroken } from "../../violation.ts";

/** The count and total size of some blocks. */
export interface BlockUsage {
  readonly blocks: number;
  readonly bytes: number;
}

const QUOTA = `a node holds at most ${UNCERTIFIED_BLOCKS_MAX} blocks without a certificate of one producer and view, and ${UNCERTIFIED_BYTES_MAX} bytes before the last of them`;

export class ResourceOracle {
  readonly #blockOf: (id: string) => Block | undefined;
  /** Ids of the blocks that an honest node knows to be certified or committed, and of their ancestors. */
  readonly #certified = new Set<string>();

  constructor(blockOf: (id: string) => Block | undefined) {
    this.#blockOf = blockOf;
  }

  onCertified(id: string): void {
    for (let at = this.#blockOf(id); at !== undefined && !this.#certified.has(at.id);) {
      this.#certified.add(at.id);
      at = this.#blockOf(at.header.parent);
    }
  }

  /**
   * Checks a node's blocks in memory or on disk against the quota.
   * @returns the count and size of all uncertified blocks
   */
  checkQuota(node: number, where: "in memory" | "on disk", blocks: Iterable<Block>): BlockUsage {
    const turns = new Map<string, { blocks: number; bytes: number; largest: number }>();
    for (const block of blocks) {
      if (this.#certified.has(block.id)) continue;
      const name = `${block.header.producer.slice(0, 8)} in view ${block.header.view}`;
      const turn = turns.get(name) ?? { blocks: 0, bytes: 0, largest: 0 };
      turns.set(name, turn);
      turn.blocks++;
      turn.bytes += estimateBlockBytes(block);
      turn.largest = Math.max(turn.largest, estimateBlockBytes(block));
    }
    const all = { blocks: 0, bytes: 0 };
    for (const [name, { blocks, bytes, largest }] of turns) {
      if (exceedsQuota({ blocks, bytes: bytes - largest }))
        throw new RuleBroken("bounds", QUOTA, `${blocks} blocks with ${bytes} bytes of ${name} ${where}`, [node]);
      all.blocks += blocks;
      all.bytes += bytes;
    }
    return all;
  }
}

export function exceedsQuota({ blocks, bytes }: BlockUsage): boolean {
  return blocks > UNCERTIFIED_BLOCKS_MAX || bytes > UNCERTIFIED_BYTES_MAX;
}

/**
 * Checks that new evidence accuses a real producer. A Byzantine node can invent any number of keys, with evidence
 * against each.
 */
export function assertAccusedIsProducer(node: number, accused: string, producers: readonly string[]): void {
  if (producers.includes(accused)) return;
  const detail = `${accused.slice(0, 8)} has never been a producer`;
  throw new RuleBroken("bounds", "a node keeps evidence only against producers", detail, [node]);
}

/**
 * Checks the total of a node's uncertified blocks in a synchronous network with one Byzantine node. The limit is twice
 * the per-view quota, for the Byzantine node and an honest leader, because blocks of earlier views are dropped.
 */
export function assertUncertifiedTotalBounded(node: number, where: string, { blocks, bytes }: BlockUsage): void {
  if (!exceedsQuota({ blocks: blocks / 2, bytes: bytes / 2 })) return;
  const detail = `${blocks} blocks with ${bytes} bytes ${where}`;
  throw new RuleBroken("bounds", "blocks without a certificate do not pile up from turn to turn", detail, [node]);
}
