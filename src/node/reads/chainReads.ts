/**
 * The reads of a chain: blocks, forks, receipts and proofs. A subclass supplies only the newest blocks, which a running
 * node has in its ledger and a directory in chain.db. Methods throw StorageError.
 */
import { toHex } from "../../../base/bytes.ts";
import type { Block } from "../../../chain/block/block.ts";
import { type ByteList, getElement, listElements } from "../../../chain/block/byteList.ts";
import type { BlockRef } from "../../../chain/block/header.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { type EngineHistoryEntry, getEngineAt } from "../../../chain/producers/engineHistory.ts";
import type { ProducersProof } from "../../../consensus/proofs/producerChangeProof.ts";
import type { BlockProof, TransactionProof } from "../../../consensus/proofs/proofs.ts";
import { type StateProof, makeStateProof } from "../../../consensus/proofs/stateProof.ts";
import type { TransactionPlace } from "../../../consensus/mempool/context.ts";
import type { ForkView } from "../../api/chain.ts";
import type { BlockView, ProofAnswer, TransactionState } from "./types.ts";
import type { ProofBuilder } from "./proofBuilder.ts";
import { readProvenRange, refuseUnmigratedEntries } from "./provenRange.ts";
import { HistoryReader, decodeReceipts } from "../../storage/history/historyReader.ts";

export const PREFIX_MIN_DIGITS = 8;
const ID_DIGITS = 64;

/** A block of the fork tree, which need not hold its transactions. */
export interface ForkNode extends BlockRef, Partial<Pick<BlockNode, "invalid">> {
  readonly block: Pick<Block, "header"> & { readonly transactions: Pick<ByteList, "count"> };
  readonly parent: ForkNode | undefined;
  readonly children: ReadonlySet<ForkNode>;
}

export interface ForkTree {
  readonly irreversible: ForkNode;
  readonly head: ForkNode;
}

type RecentBlock = Pick<BlockNode, "block"> & Partial<Pick<BlockNode, "execution">>;

/** The end of the chain, as one read sees it. */
export interface ChainTip {
  readonly irreversibleHeight: number;
  readonly engines: readonly EngineHistoryEntry[];
  /** Finds a block of the best chain that the stored history may lack. */
  findByHeight(height: number): RecentBlock | undefined;
  /** Finds such a block on any branch. */
  findById(id: string): RecentBlock | undefined;
}

export abstract class ChainReads extends HistoryReader {
  protected abstract readonly genesisBlock: Block;
  protected abstract readonly proofs: ProofBuilder;
  #lastReceipts: { readonly height: number; readonly list: ByteList } | undefined;

  abstract readForkTree(): ForkTree;
  /** @param upTo the greatest height that the read asks for */
  protected abstract readTip(upTo: number): ChainTip;
  /** Finds the receipts of a block of the best chain, even if they are not stored yet. */
  protected abstract findReceipts(height: number): ByteList | undefined;
  protected onDamagedReceipts?(height: number): void;
  protected waitUntilStored?(height: number): Promise<void>;

  /** Finds "head", "irreversible", a height of the best chain, or an id prefix on any branch. */
  block(ref: string): BlockView | "ambiguous" | undefined {
    const height = /^\d{1,16}$/.test(ref) ? Number(ref) : undefined;
    const tip = this.readTip(height ?? 0);
    if (ref === "irreversible") return this.blockAt(tip.irreversibleHeight, tip);
    if (ref === "head") return this.#findBlockById(this.readForkTree().head.id, tip);
    if (height !== undefined) {
      const view = this.blockAt(height, tip);
      // A number above the head may be an id prefix that has only decimal digits.
      if (view !== undefined || height <= tip.irreversibleHeight) return view;
    }
    if (!/^[0-9a-f]+$/.test(ref) || ref.length < PREFIX_MIN_DIGITS || ref.length > ID_DIGITS) return undefined;
    const ids = this.findBlockIdsByPrefix(ref);
    if (this.genesisBlock.id.startsWith(ref)) ids.add(this.genesisBlock.id);
    const [id] = ids;
    return ids.size > 1 ? "ambiguous" : id === undefined ? undefined : this.#findBlockById(id, tip);
  }

  /** Yields the blocks of the best chain from a height on, up to the first that is missing. */
  *listBlocks(from: number, limit: number): Generator<BlockView, void, undefined> {
    const tip = this.readTip(from + limit - 1);
    for (let height = from; height < from + limit; height++) {
      const view = this.blockAt(height, tip);
      if (view === undefined) return;
      yield view;
    }
  }

  forks(): ForkView {
    const tree = this.readForkTree();
    const best = new Set(listBestBranch(tree));
    const toForkView = (node: ForkNode): ForkView => {
      const { height, parent, view, producer, time } = node.block.header;
      const block = { height, id: node.id, parent, view, producer, time, transactions: node.block.transactions.count };
      return {
        ...block,
        isHead: node === tree.head,
        onBestChain: best.has(node),
        ...(node.invalid && { invalid: `${node.invalid.code}: ${node.invalid.detail}` }),
        children: [...node.children].map(toForkView),
      };
    };
    return toForkView(tree.irreversible);
  }

  receiptAt({ height, index }: TransactionPlace): Uint8Array | undefined {
    const receipts = this.findReceipts(height);
    return receipts && getElement(receipts, index);
  }

  /** Adds a block's receipts if they are not stored. In a directory, that can take as long as a node's start. */
  withReceipts(view: BlockView): BlockView {
    if (view.receipts !== undefined || view.status !== "irreversible") return view;
    const receipts = this.findReceipts(view.block.header.height);
    return { ...view, receipts: receipts && listElements(receipts) };
  }

  async proveTransaction({ height, index }: TransactionPlace): Promise<ProofAnswer<TransactionProof>> {
    await this.waitUntilStored?.(height);
    const view = this.blockAt(height);
    if (view === undefined) return { refused: "this node does not hold its block any more", lasting: true };
    return this.proofs.proveTransaction(this.withReceipts(view), index);
  }

  async proveBlock(view: BlockView): Promise<ProofAnswer<BlockProof>> {
    await this.waitUntilStored?.(view.block.header.height);
    return this.proofs.proveBlock(view);
  }

  proveProducerChanges(above: number): Promise<ProofAnswer<ProducersProof>> {
    return this.proofs.proveProducerChanges(above);
  }

  /** Proves the entries of a key range, or its first entries, in the state after a block. */
  protected async proveRange(
    view: BlockView,
    mayMigrate: boolean,
    ...[state, ...asked]: Parameters<typeof readProvenRange>
  ): Promise<ProofAnswer<StateProof>> {
    const { range, tree } = readProvenRange(state, ...asked);
    const refusal = mayMigrate ? refuseUnmigratedEntries(state, range) : undefined;
    const block = refusal ?? (await this.proveBlock(view));
    return "proof" in block ? { proof: makeStateProof(block.proof, range, tree) } : block;
  }

  protected blockAt(height: number, tip = this.readTip(height)): BlockView | undefined {
    const recent = tip.findByHeight(height);
    if (recent !== undefined || height > tip.irreversibleHeight) return recent && this.#toBlockView(recent, tip);
    const block = height === 0 ? this.genesisBlock : this.readBlock(height);
    return block && this.#toBlockView({ block }, tip);
  }

  protected toTransactionState({ block, status, receipts }: BlockView, index: number): TransactionState {
    const place = { height: block.header.height, index };
    return {
      status: status === "irreversible" ? status : "included",
      place,
      blockId: block.id,
      transaction: getElement(block.transactions, index),
      receipt: receipts?.[index] ?? (status === "irreversible" ? this.receiptAt(place) : undefined),
    };
  }

  /** Reads an irreversible block's receipts. The last are cached, because clients often ask for many of one block. */
  protected loadReceipts(height: number, recompute?: () => Uint8Array | undefined): ByteList | undefined {
    if (this.#lastReceipts?.height === height) return this.#lastReceipts.list;
    const bytes = this.readReceipts(height) ?? recompute?.();
    const list = bytes && decodeReceipts(bytes);
    if (bytes !== undefined && list === undefined) this.onDamagedReceipts?.(height);
    this.#lastReceipts = list && { height, list };
    return list;
  }

  #findBlockById(id: string, tip: ChainTip): BlockView | undefined {
    if (id === this.genesisBlock.id) return this.blockAt(0, tip);
    const recent = tip.findById(id);
    const height = (recent?.block.header ?? this.chain.readBlockById(id))?.height ?? this.archive.findHeight(id);
    if (height === undefined) return undefined;
    const view = recent && height > tip.irreversibleHeight ? this.#toBlockView(recent, tip) : this.blockAt(height, tip);
    // The ids can differ, because the ledger and the disk retain the blocks of an abandoned branch for a while.
    return view?.block.id === id ? view : undefined;
  }

  #toBlockView({ block, execution }: RecentBlock, { irreversibleHeight, engines }: ChainTip): BlockView {
    const { height } = block.header;
    const [isIrreversible, isEmpty] = [height <= irreversibleHeight, block.transactions.count === 0];
    const receipts = execution?.receipts ?? (isIrreversible && !isEmpty ? this.loadReceipts(height) : undefined);
    return {
      block,
      status: isIrreversible ? "irreversible" : "pending",
      engine: getEngineAt(engines, height),
      receipts: isEmpty ? [] : receipts && listElements(receipts),
      certificate: isIrreversible ? this.readCertificate(height) : undefined,
    };
  }
}

/** Lists the blocks from the irreversible block up to the head. */
export function listBestBranch({ irreversible, head }: ForkTree): ForkNode[] {
  const branch: ForkNode[] = [];
  for (let at: ForkNode | undefined = head; at && at.height >= irreversible.height; at = at.parent) branch.push(at);
  return branch.reverse();
}

/** Returns the id of a block's transaction in hex; empty if there is none at that index. */
export function getTransactionId({ transactionIds }: Block, index: number): string {
  return toHex(transactionIds.subarray(32 * index, 32 * index + 32));
}
