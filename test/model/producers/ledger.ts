/** A ledger without transactions: the production fork database, whose best block becomes the head at once. */
import { err, ok, type Result } from "../../../base/result.ts";
import type { Block } from "../../../chain/block/block.ts";
import { type BlockNode, isAncestorOrEqual } from "../../../chain/blockNode.ts";
import { ForkDatabase } from "../../../chain/forkDatabase.ts";
import type { Frontier } from "../../../chain/history/merkle.ts";
import type { CommitFault } from "../../../chain/ledger.ts";
import type { EngineLedger } from "../../../consensus/engine.ts";
import type { Chain } from "./chain.ts";

const FRONTIER = Object.freeze({}) as Frontier;
const EXECUTION = Object.freeze({}) as BlockNode["execution"];

export class EmptyLedger implements EngineLedger {
  readonly isMigratingEarly = false;
  readonly forks: ForkDatabase;
  head: BlockNode;
  irreversible: BlockNode;
  readonly #chain: Chain;

  /** @param blocks the stored descendants of `oldest`, parents first */
  constructor(chain: Chain, oldest: Block, blocks: Iterable<Block>) {
    this.#chain = chain;
    this.forks = new ForkDatabase({ block: oldest, frontier: FRONTIER, producerSets: chain.producerSets });
    this.irreversible = this.forks.oldest;
    for (const block of blocks) this.add(block);
    this.head = this.forks.best;
  }

  get oldest(): BlockNode {
    return this.forks.oldest;
  }
  get committed(): BlockNode {
    return this.forks.committed;
  }
  get best(): BlockNode {
    return this.forks.best;
  }
  get nextLimits() {
    return this.#chain.genesis.limits;
  }
  get nextVersions() {
    return this.#chain.genesis.versions;
  }
  get(id: string): BlockNode | undefined {
    return this.forks.get(id);
  }
  listNodes(): IterableIterator<BlockNode> {
    return this.forks.listNodes();
  }
  isProducer(key: string): boolean {
    return this.forks.producerSets.isProducer(key);
  }
  isVoter(key: string): boolean {
    return this.forks.producerSets.isVoter(key);
  }
  isFormerProducerSet(hash: string): boolean {
    return this.forks.producerSets.isFormerProducerSet(hash);
  }
  restrictForkChoice(node: BlockNode, isAlone?: boolean): void {
    this.forks.restrictForkChoice(node, isAlone);
  }

  /** Adds a block whose parent is there. Throws if it breaks the engine's header rule. */
  add(block: Block): BlockNode {
    const parent = this.get(block.header.parent) as BlockNode;
    const fault = this.#chain.adapter.headerRule(block, parent, {
      getAncestorId: (height) => this.#chain.listBranch(parent.block)[height]?.id,
      findProducerSets: () => parent.setsAfter,
    });
    if (fault !== undefined) throw new Error(`an honest producer's block is invalid: ${fault.code}`);
    return Object.assign(this.forks.add(block, parent, FRONTIER), { execution: EXECUTION });
  }

  commit(node: BlockNode): Result<undefined, CommitFault> {
    if (isAncestorOrEqual(node, this.committed)) return ok(undefined);
    if (!isAncestorOrEqual(this.committed, node))
      return err({ code: "FINALITY_CONFLICT", own: this.committed.id, other: node.id });
    this.forks.commit(node);
    return ok(undefined);
  }
}
