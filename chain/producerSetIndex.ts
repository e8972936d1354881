/** Finds the producer sets of the blocks in the fork database, and the recent sets below its oldest block. */
import type { Header } from "./block/header.ts";
import { type BlockNode, findAncestorAt, listBranch, walkSubtree } from "./blockNode.ts";
import { getDedupExtensionMs } from "./producers/clauses.ts";
import type { Configuration } from "./producers/configuration.ts";
import {
  isMember,
  listConfigurations,
  makeSingleSet,
  type ProducerSets,
  type SetsFrom,
} from "./producers/producerSets.ts";

/**
 * Maximum number of former producer sets to retain. They are needed to verify late certificates for blocks that they
 * voted on.
 */
const PAST_SETS_MAX = 8;

/** The fork database, which tells the index of each change. */
interface BlockTree {
  readonly oldest: BlockNode;
  readonly committed: BlockNode;
  listNodes(): Iterable<BlockNode>;
}

/** The index without the methods by which the fork database updates it. */
export type ProducerSetLookups = Omit<ProducerSetIndex, `on${string}`>;

export class ProducerSetIndex {
  readonly #tree: BlockTree;
  /** Producer sets of the irreversible chain up to the children of the oldest block, ascending by height. */
  #pastSets: readonly SetsFrom[] = [];
  /**
   * Heights at which the duplicate window was extended ({@link getDedupExtensionMs}), ascending. Each entry needs an
   * approved proposal.
   */
  readonly #windowExtensions: { readonly from: number; readonly ms: number }[] = [];
  /** Producer sets of the blocks in memory and of their children, by hash. */
  #sets: Map<string, ProducerSets>;
  /** The entries of `#sets` that vote on blocks above the committed block. */
  #setsAboveCommit: Map<string, ProducerSets>;
  /**
   * Hashes of the producer sets that only unvalidated blocks propose. Their members do not count as producers, because
   * a Byzantine leader can propose any keys in an invalid block.
   */
  readonly #unverifiedSetHashes = new Set<string>();

  /**
   * @param tree has only its oldest block so far
   * @param history the producer sets up to the children of that block
   */
  constructor(tree: BlockTree, history: readonly SetsFrom[]) {
    const { oldest } = tree;
    this.#tree = tree;
    this.#recordPastSets(history);
    this.#sets = collectProducerSets([oldest]);
    this.#setsAboveCommit = new Map([[oldest.setsAfter.hash, oldest.setsAfter]]);
  }

  onAdded({ sets, setsAfter }: BlockNode): void {
    if (setsAfter === sets) return;
    if (!this.#sets.has(setsAfter.hash)) this.#unverifiedSetHashes.add(setsAfter.hash);
    this.#sets.set(setsAfter.hash, setsAfter);
    if (this.#setsAboveCommit.has(sets.hash)) this.#setsAboveCommit.set(setsAfter.hash, setsAfter);
  }

  onValidated(node: BlockNode): void {
    this.#unverifiedSetHashes.delete(node.setsAfter.hash);
  }

  /** @param previous the block that was committed before `node` */
  onCommitted(node: BlockNode, previous: BlockNode): void {
    if (this.#unverifiedSetHashes.size > 0) for (const each of listBranch(previous, node)) this.onValidated(each);
    if (this.#setsAboveCommit.size > 1 || !this.#setsAboveCommit.has(node.setsAfter.hash)) {
      this.#setsAboveCommit = new Map([...walkSubtree(node)].map(({ setsAfter: sets }) => [sets.hash, sets]));
    }
  }

  /** @param successor the producer sets of the engine that has started above the committed block */
  onEngineSwitched(successor: ProducerSets): void {
    this.#unverifiedSetHashes.delete(successor.hash);
    this.#pastSets = this.#pastSets.map(({ from, sets }) => ({ from, sets: sets.successor ?? sets }));
    this.#sets = collectProducerSets(this.#tree.listNodes());
    this.#setsAboveCommit = new Map([[successor.hash, successor]]);
  }

  /** @param changes the sets that began between the previous oldest block and the present one */
  onPruned(changes: readonly SetsFrom[]): void {
    this.#recordPastSets(changes);
    if (changes.length > 0 || this.#sets.size > 1) this.#sets = collectProducerSets(this.#tree.listNodes());
    for (const hash of this.#unverifiedSetHashes) if (!this.#sets.has(hash)) this.#unverifiedSetHashes.delete(hash);
  }

  /**
   * Finds the producer sets with this hash that may vote on a block at this height. Above the committed block only
   * current and later sets qualify, because the keys of former producers are not trusted [P1]. At or below it, exactly
   * one set qualifies.
   */
  findProducerSets(hash: string, height: number): ProducerSets | undefined {
    if (height <= this.#tree.committed.height) {
      const judge =
        findAncestorAt(this.#tree.committed, height)?.sets ??
        this.#pastSets.findLast(({ from }) => from <= height)?.sets;
      return judge?.hash === hash ? judge : undefined;
    }
    const { next } = this.#tree.committed.setsAfter;
    if (next?.configuration.hash === hash && next.height <= this.#tree.committed.height)
      return makeSingleSet(next.configuration);
    return this.#setsAboveCommit.get(hash);
  }

  /**
   * Finds {@link getDedupExtensionMs} for a block of this chain; undefined for a future block whose producer sets are
   * not known yet.
   */
  findDedupExtensionMs({ configuration, height }: Header): number | undefined {
    if (height <= this.#tree.oldest.height)
      return this.#windowExtensions.findLast(({ from }) => from <= height)?.ms ?? 0;
    const sets = this.findProducerSets(configuration, height);
    return sets && getDedupExtensionMs(sets.current);
  }

  /** Finds producer sets by their hash alone, whether or not they may still vote. */
  findKnownProducerSets(hash: string): ProducerSets | undefined {
    return this.#sets.get(hash) ?? this.#pastSets.find(({ sets }) => sets.hash === hash)?.sets;
  }

  /** Whether the producer sets with this hash voted on irreversible blocks and have been replaced since. */
  isFormerProducerSet(hash: string): boolean {
    const isKnown = this.findKnownProducerSets(hash) !== undefined;
    return isKnown && this.findProducerSets(hash, this.#tree.committed.height + 1) === undefined;
  }

  /** Producer sets whose quorums count: the current one, and a proposed one once its proposal is committed. */
  get inForce(): readonly Configuration[] {
    const { setsAfter: sets } = this.#tree.committed;
    const isProposed = sets.next !== undefined && sets.next.height <= this.#tree.committed.height;
    return isProposed ? listConfigurations(sets) : [sets.current];
  }

  /** Whether a producer votes on blocks above the committed one, according to the blocks in memory. */
  isVoter(key: string): boolean {
    for (const sets of this.#setsAboveCommit.values())
      if (!this.#unverifiedSetHashes.has(sets.hash) && isMember(sets, key)) return true;
    return false;
  }

  /** Whether a key belongs to a recent producer set, or to one that a valid block in memory proposes. */
  isProducer(key: string): boolean {
    for (const sets of this.#sets.values())
      if (!this.#unverifiedSetHashes.has(sets.hash) && isMember(sets, key)) return true;
    return this.#pastSets.some(({ sets }) => isMember(sets, key));
  }

  #recordPastSets(changes: readonly SetsFrom[]): void {
    this.#pastSets = [...this.#pastSets, ...changes].slice(-PAST_SETS_MAX);
    for (const { from, sets } of changes) {
      const ms = getDedupExtensionMs((sets.successor ?? sets).current);
      if (ms > (this.#windowExtensions.at(-1)?.ms ?? 0)) this.#windowExtensions.push({ from, ms });
    }
  }
}

function collectProducerSets(nodes: Iterable<BlockNode>): Map<string, ProducerSets> {
  const sets = new Map<string, ProducerSets>();
  for (const node of nodes) {
    sets.set(node.sets.hash, node.sets);
    sets.set(node.setsAfter.hash, node.setsAfter);
  }
  return sets;
}
