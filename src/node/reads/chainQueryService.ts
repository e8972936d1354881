/** The reads of a running node, which has its newest blocks, receipts and certificates in memory. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Block } from "../../../chain/block/block.ts";
import type { ByteList } from "../../../chain/block/byteList.ts";
import type { EngineHistoryEntry } from "../../../chain/producers/engineHistory.ts";
import { findAncestorAt } from "../../../chain/blockNode.ts";
import type { ChainLimits } from "../../../chain/genesis.ts";
import { TREE_RULES } from "../../../chain/state/stateRoot.ts";
import { fromHex, toHex } from "../../../base/bytes.ts";
import type { HeadProof } from "../../../consensus/proofs/proofs.ts";
import type { StateProof } from "../../../consensus/proofs/stateProof.ts";
import type { Replica } from "../../../consensus/replica/replica.ts";
import type { TransactionPlace } from "../../../consensus/mempool/context.ts";
import type { PredecessorChains } from "./predecessorTransactions.ts";
import type { BlockView, ProofAnswer, RawBlock, TransactionState } from "./types.ts";
import type { StoredCertificate } from "../../../chain/storedRecords.ts";
import { NO_TREE, ProofBuilder, createStoredProofSource } from "./proofBuilder.ts";
import type { RangeLimits } from "./provenRange.ts";
import type { ChainReader } from "../../storage/chain/chainReader.ts";
import type { ChangesPage, ChangesPlace } from "../../storage/types.ts";
import type { DerivedStore } from "../../storage/derived/derivedStore.ts";
import { getDedupExtensionMs } from "../../../chain/producers/clauses.ts";
import type { Archive } from "../../storage/archive.ts";
import { ChainReads, type ChainTip, type ForkTree, getTransactionId } from "./chainReads.ts";

/** Maximum time that a proof waits for the disk, which may be full, and the polling interval, ms. */
const STORE_WAIT_TIMEOUT_MS = 2_000;
const STORE_WAIT_POLL_MS = 5;

const NO_NEW_CERTIFICATE = { refused: "no certificate of a new block has arrived yet", lasting: false };

export class ChainQueryService extends ChainReads {
  readonly #replica: Replica;
  readonly #derived: DerivedStore;
  protected readonly genesisBlock: Block;
  /** Longest time between a block and the expiry of its transactions, ms. */
  readonly #expiryAheadMs: number;
  readonly #predecessors: PredecessorChains | undefined;
  readonly #engines: () => readonly EngineHistoryEntry[];
  protected readonly proofs: ProofBuilder;

  /** @param engines returns the chain's consensus engines, ending with the current one */
  constructor(
    replica: Replica,
    chainStore: ChainReader,
    { derived, archive }: { readonly derived: DerivedStore; readonly archive: Archive },
    genesis: Block,
    { expiryAheadMs }: Pick<ChainLimits, "expiryAheadMs">,
    predecessors: PredecessorChains | undefined,
    engines: () => readonly EngineHistoryEntry[],
  ) {
    super(chainStore, archive, derived);
    this.#replica = replica;
    this.#derived = derived;
    this.genesisBlock = genesis;
    this.#expiryAheadMs = expiryAheadMs;
    this.#predecessors = predecessors;
    this.#engines = engines;
    this.proofs = new ProofBuilder(genesis.header.parent, {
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

  readForkTree(): ForkTree {
    return this.#replica.ledger;
  }

  protected readTip(): ChainTip {
    const { ledger } = this.#replica;
    return {
      irreversibleHeight: ledger.irreversible.height,
      engines: this.#engines(),
      findByHeight: (height) =>
        height >= ledger.oldest.height ? findAncestorAt(ledger.head, height) : ledger.unflushed.at(height),
      findById: (id) => ledger.get(id),
    };
  }

  protected findReceipts(height: number): ByteList | undefined {
    const { ledger } = this.#replica;
    const node = height > ledger.oldest.height ? ledger.getOnHeadBranch(height) : ledger.unflushed.at(height);
    return node === undefined ? this.loadReceipts(height) : node.execution?.receipts;
  }

  override findBlockIdsByPrefix(prefix: string): Set<string> {
    const ids = super.findBlockIdsByPrefix(prefix);
    for (const node of this.#replica.ledger.listNodes()) if (node.id.startsWith(prefix)) ids.add(node.id);
    return ids;
  }

  override readCertificate(height: number): Uint8Array | undefined {
    if (height <= this.#replica.ledger.oldest.height) return super.readCertificate(height);
    const { newestCertificate } = this.#replica;
    return newestCertificate !== undefined && newestCertificate.height >= height ? newestCertificate.bytes : undefined;
  }

  override rawBlock(height: number): RawBlock | undefined {
    const { ledger } = this.#replica;
    const held =
      height > ledger.oldest.height ? findAncestorAt(ledger.irreversible, height) : ledger.unflushed.at(height);
    if (held !== undefined) return { id: held.id, header: held.block.headerBytes, body: held.block.body };
    return super.rawBlock(height);
  }

  /**
   * Builds a proof for the newest certified block. An older block would let a light client accept a state that lacks
   * confirmed writes.
   */
  async proveHead(from: BlockView): Promise<ProofAnswer<HeadProof>> {
    await this.waitUntilStored(Math.max(from.block.header.height, this.#getCertifiedHeight()));
    return this.proofs.proveHead(from);
  }

  #getCertifiedHeight(): number {
    return Math.min(this.#replica.ledger.irreversible.height, this.#replica.newestCertificate?.height ?? 0);
  }

  /**
   * Proves the entries of a key range, or its first entries, as of the newest certified block.
   * @param end undefined for no upper bound
   * @param minHeight the oldest block whose state will do
   */
  async proveState(
    start: Uint8Array,
    end: Uint8Array | undefined,
    limits: RangeLimits,
    minHeight = 0,
  ): Promise<ProofAnswer<StateProof>> {
    const { ledger } = this.#replica;
    const until = performance.now() + STORE_WAIT_TIMEOUT_MS;
    // Wait briefly, because a block's certificate can arrive shortly after the block became irreversible.
    while (this.#getCertifiedHeight() < Math.max(minHeight, ledger.oldest.height) && performance.now() < until)
      await sleep(STORE_WAIT_POLL_MS);
    const height = this.#getCertifiedHeight();
    if (height < minHeight) return NO_NEW_CERTIFICATE;
    const state = ledger.state.getProvableState(height);
    const view = this.blockAt(height);
    if (state === undefined || view === undefined) return this.#explainMissingState(height);
    return this.proveRange(view, ledger.hasSchedule, state, start, end, limits);
  }

  #explainMissingState(height: number): ProofAnswer<never> {
    const { ledger } = this.#replica;
    if (height < ledger.oldest.height || ledger.state.getVersionsAt("irreversible").rules >= TREE_RULES)
      return NO_NEW_CERTIFICATE;
    return NO_TREE;
  }

  /** Waits until chain.db has stored a block as irreversible, with the certificate that proofs need. */
  protected override async waitUntilStored(height: number): Promise<void> {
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
    const earlier = this.#predecessors?.find(idBytes);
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
    const unrecordedBefore = this.#predecessors?.absentFrom ?? 0;
    const missing = { status: "unknown", ...(unrecordedBefore > 0 && { unrecordedBefore }) } as const;
    const unknown = { ...missing, ...(isIndexing && { isIndexing }) };
    const places = [...(await this.#derived.lookupTransaction(id)), ...this.archive.lookupTransaction(id)];
    for (const place of places) {
      const state = this.#findTransactionAt(place, idBytes);
      if (state !== undefined) return state;
    }
    // The index stores only a prefix of the id, so a match in a pruned block cannot be confirmed. Returns `unknown`
    // with the first retained height.
    if (places.some((place) => place.height < first)) return { status: "unknown", keptFrom: first };
    const isHeld = places.every((place) => this.blockAt(place.height) !== undefined);
    if (!isSearched || !isHeld) return unknown;
    const absentIfExpired = { from: Math.max(absentFrom, unrecordedBefore), to: time };
    if (absentIfExpired.from === 0) return { ...missing, absentThrough: { height, time }, absentIfExpired };
    return absentIfExpired.from < time ? { ...unknown, absentIfExpired } : unknown;
  }

  /**
   * Returns a time (ms) such that every transaction of this chain that expires at or after it is indexed; 0 if the
   * index is complete.
   */
  #computeMinIndexedExpiry(): number {
    const { indexedFrom, indexedFromTime } = this.#derived;
    if (indexedFrom === 1) return 0;
    const first = indexedFrom && this.blockAt(Math.max(indexedFrom, this.firstHeight()));
    const time = indexedFromTime ?? (first ? first.block.header.time : Number.POSITIVE_INFINITY);
    // A transaction expires at most this long after the time of its block.
    return time + this.#expiryAheadMs + getDedupExtensionMs(this.#replica.ledger.head.setsAfter.current);
  }

  /** Whether the index has every transaction up to a height. */
  #isIndexedUpTo(height: number): boolean {
    return height <= Math.min(this.#derived.getIndexedHeight() ?? 0, this.#derived.readAppliedHeight() ?? 0);
  }

  /** Returns the transaction at a block position, if it has the given id. */
  #findTransactionAt(place: TransactionPlace, id: Uint8Array): TransactionState | undefined {
    const view = this.blockAt(place.height);
    const isThere = view !== undefined && getTransactionId(view.block, place.index) === toHex(id);
    return isThere ? this.toTransactionState(view, place.index) : undefined;
  }
}
