/** Answers questions about the chain (blocks, forks, transactions) from memory, chain.db, state.db, index.db and the archive. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Block } from "../../../chain/block/block.ts";
import { type ByteList, getElement, listElements } from "../../../chain/block/byteList.ts";
import { getEngineAt, type EngineHistoryEntry } from "../../../chain/producers/engineHistory.ts";
import { findAncestorAt, type BlockNode, isAncestorOrEqual } from "../../../chain/forkDatabase.ts";
import type { ChainLimits } from "../../../chain/genesis.ts";
import { TREE_RULES } from "../../../chain/state/stateRoot.ts";
import { equalBytes, fromHex } from "../../../base/bytes.ts";
import type { BlockProof, HeadProof, TransactionProof } from "../../../consensus/proofs/proofs.ts";
import { makeStateProof, type StateProof } from "../../../consensus/proofs/stateProof.ts";
import type { Replica } from "../../../consensus/replica/replica.ts";
import type { TransactionPlace } from "../../../consensus/replica/types.ts";
import type { PredecessorChains } from "./predecessorTransactions.ts";
import type { BlockView, ProofAnswer, RawBlock, TransactionState } from "../api.ts";
import type { ForkView } from "../../api/chain.ts";
import type { ProducersProof } from "../../../consensus/proofs/producerChangeProof.ts";
import { decodeReceipts, HistoryReader } from "../../storage/history/historyReader.ts";
import type { StoredCertificate } from "../../../chain/storedRecords.ts";
import { NO_TREE, ProofBuilder, createStoredProofSource } from "./proofBuilder.ts";
import { readProvenRange, type RangeLimits, refuseUnmigratedEntries } from "./provenRange.ts";
import type { ChainReader } from "../../storage/chain/chainReader.ts";
import type { ChangesPage, ChangesPlace } from "../../storage/types.ts";
import type { DerivedStore } from "../../storage/derived/derivedStore.ts";
import { getDedupExtensionMs } from "../../../chain/producers/clauses.ts";
import type { Archive } from "../../storage/archive.ts";

const ID_DIGITS = 64;
export const PREFIX_MIN_DIGITS = 8;
/** Maximum time that a proof waits for the disk, which may be full, and the polling interval, ms. */
const STORE_WAIT_TIMEOUT_MS = 2_000;
const STORE_WAIT_POLL_MS = 5;

export class ChainQueryService extends HistoryReader {
  readonly #replica: Replica;
  readonly #derived: DerivedStore;
  readonly #genesis: Block;
  /** Longest time between a block and the expiry of its transactions, ms. */
  readonly #expiryAheadMs: number;
  readonly #earlier: PredecessorChains | undefined;
  readonly #engines: () => readonly EngineHistoryEntry[];
  readonly #proofs: ProofBuilder;
  #lastReceipts: { readonly height: number; readonly list: ByteList } | undefined;

  /** @param engines returns the chain's consensus engines, ending with the current one */
  constructor(
    replica: Replica,
    chainStore: ChainReader,
    { derived, archive }: { readonly derived: DerivedStore; readonly archive: Archive },
    genesis: Block,
    { expiryAheadMs }: Pick<ChainLimits, "expiryAheadMs">,
    earlier: PredecessorChains | undefined,
    engines: () => readonly EngineHistoryEntry[],
  ) {
    super(chainStore, archive, derived);
    this.#replica = replica;
    this.#derived = derived;
    this.#genesis = genesis;
    this.#expiryAheadMs = expiryAheadMs;
    this.#earlier = earlier;
    this.#engines = engines;
    this.#proofs = new ProofBuilder(genesis.header.parent, {
      ...createStoredProofSource(chainStore, genesis),
      findCertificate: (height) => chainStore.findCertificate(height) ?? this.#findInMemoryCertificate(height),
      readNewestCertificate: () => {
        const stored = chainStore.readNewestCertificate();
        return this.#findInMemoryCertificate((stored?.height ?? 0) + 1) ?? stored;
      },
    });
  }

  /**
   * Returns the newest in-memory certificate, if it certifies a stored block at or above `height`. A certificate that
   * arrives after its block was stored may reach the disk only with the next block.
   */
  #findInMemoryCertificate(height: number): StoredCertificate | undefined {
    const { newestCertificate: newest, ledger } = this.#replica;
    if (newest === undefined || newest.height < height || newest.height > ledger.oldest.height) return undefined;
    return { height: newest.height, id: newest.id, certificate: newest.bytes };
  }

  findBlock(ref: string): BlockView | "ambiguous" | undefined {
    const { ledger } = this.#replica;
    if (ref === "head") return this.#toBlockView(ledger.head);
    if (ref === "irreversible") return this.#toBlockView(ledger.irreversible);
    // Treat digits as a height only up to the head, because an id prefix may also consist of decimal digits only.
    if (/^\d{1,16}$/.test(ref) && Number(ref) <= ledger.head.height) return this.#findBlockByHeight(Number(ref));
    if (!/^[0-9a-f]+$/.test(ref) || ref.length < PREFIX_MIN_DIGITS || ref.length > ID_DIGITS) return undefined;
    const ids = this.#findIdsByPrefix(ref);
    return ids.length > 1 ? "ambiguous" : ids[0] === undefined ? undefined : this.#findBlockById(ids[0]);
  }

  listBlocks(from: number, limit: number): BlockView[] {
    const views: BlockView[] = [];
    for (let height = from; views.length < limit; height++) {
      const view = this.#findBlockByHeight(height);
      if (view === undefined) break;
      views.push(view);
    }
    return views;
  }

  override rawBlock(height: number): RawBlock | undefined {
    const { ledger } = this.#replica;
    const held =
      height > ledger.oldest.height ? findAncestorAt(ledger.irreversible, height) : ledger.unflushed.at(height);
    if (held !== undefined) return { id: held.id, header: held.block.headerBytes, body: held.block.body };
    return super.rawBlock(height);
  }

  buildForkTree(): ForkView {
    const { ledger } = this.#replica;
    const toForkView = (node: BlockNode): ForkView => {
      const { header, transactions } = node.block;
      return {
        height: node.height,
        id: node.id,
        parent: header.parent,
        view: node.view,
        producer: header.producer,
        time: header.time,
        transactions: transactions.count,
        isHead: node === ledger.head,
        onBestChain: isAncestorOrEqual(node, ledger.head),
        ...(node.invalid && { invalid: `${node.invalid.code}: ${node.invalid.detail}` }),
        children: [...node.children].map(toForkView),
      };
    };
    return toForkView(ledger.irreversible);
  }

  /** Builds the inclusion proof of the transaction at a position returned by {@link findTransaction}. */
  async proveTransaction({ height, index }: TransactionPlace): Promise<ProofAnswer<TransactionProof>> {
    await this.#waitUntilStored(height);
    const view = this.#findBlockByHeight(height);
    if (view === undefined) return { refused: "this node does not hold its block any more", lasting: true };
    return this.#proofs.proveTransaction(view, index);
  }

  async proveBlock(view: BlockView): Promise<ProofAnswer<BlockProof>> {
    await this.#waitUntilStored(view.block.header.height);
    return this.#proofs.proveBlock(view);
  }

  proveProducerChanges(above: number): Promise<ProofAnswer<ProducersProof>> {
    return this.#proofs.proveProducerChanges(above);
  }

  /**
   * Builds a proof for the newest certified block. An older block would let a light client accept a state that lacks
   * confirmed writes.
   */
  async proveHead(from: BlockView): Promise<ProofAnswer<HeadProof>> {
    await this.#waitUntilStored(Math.max(from.block.header.height, this.#getCertifiedHeight()));
    return this.#proofs.proveHead(from);
  }

  #getCertifiedHeight(): number {
    return Math.min(this.#replica.ledger.irreversible.height, this.#replica.newestCertificate?.height ?? 0);
  }

  /**
   * Proves the entries of a key range, or its first entries, as of the newest certified block.
   * @param end undefined for no upper bound
   */
  async proveState(
    start: Uint8Array,
    end: Uint8Array | undefined,
    limits: RangeLimits,
  ): Promise<ProofAnswer<StateProof>> {
    const { ledger } = this.#replica;
    const until = performance.now() + STORE_WAIT_TIMEOUT_MS;
    // Wait briefly, because a block's certificate can arrive shortly after the block became irreversible.
    while (this.#getCertifiedHeight() < ledger.oldest.height && performance.now() < until)
      await sleep(STORE_WAIT_POLL_MS);
    const height = this.#getCertifiedHeight();
    const state = ledger.getProvableState(height);
    const view = this.#findBlockByHeight(height);
    if (state === undefined || view === undefined) return this.#explainMissingState(height);
    const proven = readProvenRange(state, start, end, limits);
    const refusal = ledger.hasSchedule ? refuseUnmigratedEntries(state, proven.range) : undefined;
    const block = refusal ?? (await this.proveBlock(view));
    return "proof" in block ? { proof: makeStateProof(block.proof, proven.range, proven.tree) } : block;
  }

  #explainMissingState(height: number): ProofAnswer<never> {
    const { ledger } = this.#replica;
    if (height < ledger.oldest.height || ledger.getVersionsAt("irreversible").rules >= TREE_RULES)
      return { refused: "no certificate of a new block has arrived yet", lasting: false };
    return NO_TREE;
  }

  /** Waits until chain.db has stored a block as irreversible, with the certificate that proofs need. */
  async #waitUntilStored(height: number): Promise<void> {
    const { ledger } = this.#replica;
    const until = performance.now() + STORE_WAIT_TIMEOUT_MS;
    const isThere = (): boolean => {
      if (height > ledger.oldest.height) return false;
      const isProven = (this.#replica.newestCertificate?.height ?? -1) >= height;
      return !isProven || (this.chain.findCertificate(height) ?? this.#findInMemoryCertificate(height)) !== undefined;
    };
    while (height <= ledger.irreversible.height && !isThere() && performance.now() < until)
      await sleep(STORE_WAIT_POLL_MS);
  }

  readStateChanges(place: ChangesPlace): Promise<ChangesPage | undefined> {
    return this.#derived.readChanges(place);
  }

  async findTransaction(id: string): Promise<TransactionState> {
    const idBytes = fromHex(id);
    if (idBytes?.length !== 32) return { status: "unknown" };
    const { ledger, mempool } = this.#replica;
    // On a node that catches up, a block can leave the duplicate window before a flush has brought it to the index.
    const recent = ledger.findTransaction(idBytes) ?? ledger.unflushed.findTransaction(idBytes, ledger.duplicatesFrom);
    const found = recent && this.#findTransactionAt(recent, idBytes);
    if (found !== undefined) return found;
    const earlier = this.#earlier?.find(idBytes);
    if (earlier !== undefined) return { status: "earlier", ...earlier };
    const pooled = mempool.get(id);
    if (pooled !== undefined) return { status: "pending", transaction: pooled.bytes };
    // Captures these values before the asynchronous index lookup, because the chain and the backfill may advance during
    // it.
    const { height, time } = ledger.irreversible.block.header;
    const [first, absentFrom] = [this.firstHeight(), this.#computeMinIndexedExpiry()];
    const isSearched = recent === undefined && this.#isIndexedUpTo(ledger.duplicatesFrom - 1);
    const { indexedFrom = 0, queuedHeight } = this.#derived;
    const isIndexing =
      indexedFrom > Math.max(1, first) || (this.#derived.getIndexedHeight() ?? Infinity) < queuedHeight;
    const unknown = { status: "unknown", ...(isIndexing && { isIndexing }) } as const;
    const places = [...(await this.#derived.lookupTransaction(id)), ...this.archive.lookupTransaction(id)];
    for (const place of places) {
      const state = this.#findTransactionAt(place, idBytes);
      if (state !== undefined) return state;
    }
    // The index stores only a prefix of the id, so a match in a pruned block cannot be confirmed. Returns `unknown`
    // with the first retained height.
    if (places.some((place) => place.height < first)) return { status: "unknown", keptFrom: first };
    const isHeld = places.every((place) => this.#findBlockByHeight(place.height) !== undefined);
    if (!isSearched || !isHeld) return unknown;
    const absentIfExpired = { from: Math.max(absentFrom, this.#earlier?.absentFrom ?? 0), to: time };
    if (absentIfExpired.from === 0) return { status: "unknown", absentThrough: { height, time }, absentIfExpired };
    return absentIfExpired.from < time ? { ...unknown, absentIfExpired } : unknown;
  }

  /**
   * Returns a time (ms) such that every transaction of this chain that expires at or after it is indexed; 0 if the
   * index is complete.
   */
  #computeMinIndexedExpiry(): number {
    const { indexedFrom, indexedFromTime } = this.#derived;
    if (indexedFrom === 1) return 0;
    const first = indexedFrom && this.#findBlockByHeight(Math.max(indexedFrom, this.firstHeight()));
    const time = indexedFromTime ?? (first ? first.block.header.time : Number.POSITIVE_INFINITY);
    // A transaction expires at most this long after the time of its block.
    return time + this.#expiryAheadMs + getDedupExtensionMs(this.#replica.ledger.head.setsAfter.current);
  }

  /** Reads the receipt of a transaction in the best chain; undefined if it is unavailable. */
  readReceipt({ height, index }: TransactionPlace): Uint8Array | undefined {
    const { ledger } = this.#replica;
    const node = height > ledger.oldest.height ? ledger.getOnHeadBranch(height) : ledger.unflushed.at(height);
    const receipts = node === undefined ? this.#readStoredReceipts(height) : node.execution?.receipts;
    return receipts && getElement(receipts, index);
  }

  /** Whether the index has every transaction up to a height. */
  #isIndexedUpTo(height: number): boolean {
    return height <= Math.min(this.#derived.getIndexedHeight() ?? 0, this.#derived.readAppliedHeight() ?? 0);
  }

  /** Returns the transaction at a block position, if it has the given id. */
  #findTransactionAt(place: TransactionPlace, id: Uint8Array): TransactionState | undefined {
    const view = this.#findBlockByHeight(place.height);
    if (view === undefined || place.index >= view.block.transactions.count) return undefined;
    const { block, receipts } = view;
    if (!equalBytes(block.transactionIds.subarray(32 * place.index, 32 * place.index + 32), id)) return undefined;
    return {
      status: view.status === "irreversible" ? "irreversible" : "included",
      place,
      blockId: block.id,
      transaction: getElement(block.transactions, place.index),
      receipt: receipts?.[place.index],
    };
  }

  #findIdsByPrefix(prefix: string): string[] {
    const ids = this.findBlockIdsByPrefix(prefix);
    for (const node of this.#replica.ledger.listNodes()) if (node.id.startsWith(prefix)) ids.add(node.id);
    if (this.#genesis.id.startsWith(prefix)) ids.add(this.#genesis.id);
    return [...ids];
  }

  #findBlockById(id: string): BlockView | undefined {
    const { ledger } = this.#replica;
    const node = ledger.get(id);
    if (node !== undefined && node.height > ledger.irreversible.height) return this.#toBlockView(node);
    if (id === this.#genesis.id) return this.#findBlockByHeight(0);
    const height = node?.height ?? this.chain.readBlockById(id)?.height ?? this.archive.findHeight(id);
    const view = height === undefined ? undefined : this.#findBlockByHeight(height);
    // Compare the id, because the ledger and the disk retain the blocks of an abandoned branch for a while.
    return view?.block.id === id ? view : undefined;
  }

  #findBlockByHeight(height: number): BlockView | undefined {
    const { ledger } = this.#replica;
    if (height > ledger.head.height) return undefined;
    if (height >= ledger.oldest.height) {
      const node = findAncestorAt(ledger.head, height);
      return node && this.#toBlockView(node);
    }
    if (height === 0) return this.#buildBlockView(this.#genesis, "irreversible", undefined);
    const unflushed = ledger.unflushed.at(height);
    if (unflushed !== undefined) return this.#toBlockView(unflushed);
    const stored = this.readBlock(height);
    return stored && this.#buildBlockView(stored, "irreversible", undefined);
  }

  #toBlockView(node: BlockNode): BlockView {
    const status = node.height <= this.#replica.ledger.irreversible.height ? "irreversible" : "pending";
    return this.#buildBlockView(node.block, status, node.execution?.receipts);
  }

  #buildBlockView(block: Block, status: BlockView["status"], receipts: ByteList | undefined): BlockView {
    const { height } = block.header;
    const isEmpty = block.transactions.count === 0;
    const list = receipts ?? (status === "irreversible" && !isEmpty ? this.#readStoredReceipts(height) : undefined);
    const certificate = status === "irreversible" ? this.#findCertificate(height) : undefined;
    const engine = getEngineAt(this.#engines(), height);
    return { block, status, engine, receipts: isEmpty ? [] : list && listElements(list), certificate };
  }

  #findCertificate(height: number): Uint8Array | undefined {
    if (height <= this.#replica.ledger.oldest.height) return this.readCertificate(height);
    const { newestCertificate } = this.#replica;
    return newestCertificate !== undefined && newestCertificate.height >= height ? newestCertificate.bytes : undefined;
  }

  /**
   * Reads the receipts of an irreversible block. The last result is cached, because clients often ask for many
   * transactions of one block.
   */
  #readStoredReceipts(height: number): ByteList | undefined {
    if (this.#lastReceipts?.height === height) return this.#lastReceipts.list;
    const bytes = this.readReceipts(height);
    const list = bytes && decodeReceipts(bytes);
    this.#lastReceipts = list && { height, list };
    return list;
  }
}
