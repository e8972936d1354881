/**
 * Builds a valid chain in one process, without a network. Signs blocks and acknowledgements with the producers' keys,
 * and uses the node's real ledger and stores.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { BlockBuilder } from "../../chain/blockBuilder.ts";
import type { Application } from "../../chain/execution/application.ts";
import { DuplicateWindow } from "../../chain/execution/duplicateWindow.ts";
import type { ExecutionEnvironment, TransactionRefusal } from "../../chain/execution/execution.ts";
import type { BlockNode } from "../../chain/blockNode.ts";
import type { OldestBlock } from "../../chain/forkDatabase.ts";
import { makeGenesisBlock } from "../../chain/genesisBlock.ts";
import { toBlockRef } from "../../chain/block/header.ts";
import { Ledger } from "../../chain/ledger.ts";
import { encodeFrontier } from "../../chain/history/merkle.ts";
import { makeInitialSetsHistory, type ProducerLookup, type SetsFrom } from "../../chain/producers/producerSets.ts";
import { computeSigningDigest } from "../../chain/block/signing.ts";
import { computeTransactionId } from "../../chain/block/transaction.ts";
import type { EngineEra } from "../../consensus/engines/engineChange.ts";
import { createEngineAdapter } from "../../consensus/engines/engineAdapters.ts";
import { fromTrustedHex } from "../../base/bytes.ts";
import { createKvApplication } from "../../src/kv/kv.ts";
import { type GenesisFile, toGenesis } from "../../src/directory/genesisFile.ts";
import type { NodeKey } from "../../src/directory/keys.ts";
import { getStateDbPath, toCoreStateReader } from "../../src/storage/derived/stateDatabase.ts";
import { FIRST_STATE_FILE } from "../../src/directory/genesisStateFile.ts";
import { importGenesisState } from "../../src/node/disk/rebuildState.ts";
import { ChainStore } from "../../src/storage/chain/chainStore.ts";
import { DerivedStore } from "../../src/storage/derived/derivedStore.ts";
import { computeGenesisFrontier } from "../../src/storage/chain/storedBlocks.ts";
import { toStoredBlock, toStoredProducerSets } from "../../chain/storedRecords.ts";
import { restoreState } from "../../consensus/replica/restoreState.ts";
import { StateFlusher } from "../../consensus/replica/stateFlusher.ts";
import { type OfflineConsensusSigner, createConsensusSigner } from "./offlineConsensusSigner.ts";

export interface ChainFillerOptions {
  /**
   * Directory of a node that has never run: chain.db holds only the initial vote record, and state.db at most
   * genesis.state.
   */
  readonly dir: string;
  readonly genesis: GenesisFile;
  /** The default is the built-in key-value store. */
  readonly application?: Application;
  /** Keys of the initial producers in genesis order, followed by the keys of producers that join later. */
  readonly keys: readonly NodeKey[];
  /** View of the first blocks. */
  readonly view: number;
  /** Time from one block to the next, ms; default 1. */
  readonly blockIntervalMs?: number;
  /** Under BFT, the leader rotates after this many blocks. Default: only at a producer change. */
  readonly turnBlocks?: number;
  /** Whether the store records the blocks' signatures as verified, as on a node that has run for long. */
  readonly isChecked?: boolean;
  /**
   * Encodes a transaction with a unique `name`, for a block at `time`. Required if {@link OfflineChainBuilder.makeBlock}
   * generates any.
   */
  readonly makeTransaction?: (name: string, time: number) => Uint8Array;
  /**
   * Called for each transaction that does not fit into its block. Without this callback, such a transaction throws an
   * error.
   */
  readonly onBlockFull?: () => void;
}

/** Adds a transaction to a block. Returns false for an expected refusal, and throws for any other. */
type PushTransaction = (bytes: Uint8Array, expected?: readonly TransactionRefusal["code"][]) => boolean;

export class OfflineChainBuilder {
  readonly #filling: ChainFillerOptions;
  readonly #chain: ChainStore;
  readonly #derived: DerivedStore;
  readonly #execution: ExecutionEnvironment;
  #ledger: Ledger;
  #flusher: StateFlusher;
  readonly #applied: AppliedHeightWaiter;
  #producers: OfflineConsensusSigner;
  /** Producer sets of the irreversible chain. */
  readonly #producerSets: SetsFrom[];
  #token = 0;

  private constructor(
    filling: ChainFillerOptions,
    stores: { chain: ChainStore; derived: DerivedStore; applied: AppliedHeightWaiter },
    execution: ExecutionEnvironment,
  ) {
    this.#filling = filling;
    this.#chain = stores.chain;
    this.#derived = stores.derived;
    this.#applied = stores.applied;
    const genesis = toGenesis(filling.genesis);
    const { block } = makeGenesisBlock(genesis, execution.application);
    this.#execution = execution;
    this.#producerSets = [...makeInitialSetsHistory(genesis.configuration)];
    this.#ledger = this.#createLedger(
      { block, frontier: computeGenesisFrontier(block), producerSets: this.#producerSets },
      undefined,
    );
    this.#flusher = new StateFlusher(this.#ledger, { isSnapshotDue: () => false });
    this.#producers = createConsensusSigner(genesis, filling.keys, filling.view);
  }

  get ledger(): Pick<Ledger, "head" | "state"> {
    return this.#ledger;
  }

  /**
   * Creates a ledger that starts from the block `oldest`.
   * @param era the consensus engine for the blocks after `oldest`; default: the genesis engine
   */
  #createLedger(oldest: OldestBlock, era: EngineEra | undefined): Ledger {
    const genesis = toGenesis(this.#filling.genesis);
    const lookup: ProducerLookup = {
      findProducerSets: (hash, height) => ledger.producerSets.findProducerSets(hash, height),
      isProducer: (key) => ledger.isProducer(key),
      listSetsInForce: () => ledger.producerSets.inForce,
    };
    const genesisId = makeGenesisBlock(genesis, this.#execution.application).block.id;
    const ledger: Ledger = new Ledger(
      this.#execution,
      oldest,
      createEngineAdapter(genesis, genesisId, lookup, era).headerRule,
    );
    return ledger;
  }

  static async open(filling: ChainFillerOptions): Promise<OfflineChainBuilder> {
    const { dir, genesis: file } = filling;
    const genesis = toGenesis(file);
    const application = filling.application ?? createKvApplication();
    const onError = (error: Error): void => {
      throw error;
    };
    const { chainId } = file;
    if (!existsSync(getStateDbPath(dir)))
      await importGenesisState(dir, genesis, application, join(dir, FIRST_STATE_FILE));
    const applied = new AppliedHeightWaiter();
    const chain = await ChainStore.open(dir, { onPersisted: () => undefined, onError }, { chainId });
    const events = { onStateApplied: (height: number) => applied.onStateApplied(height), onError };
    const derived = await DerivedStore.open(dir, events, { chainId, index: true });
    try {
      const { block } = makeGenesisBlock(genesis, application);
      const steps = restoreState({
        genesis,
        application,
        reader: toCoreStateReader(derived),
        appliedHeight: file.firstState === undefined ? -1 : 0,
        irreversibleHeight: 0,
        readBlock: () => block,
        duplicates: new DuplicateWindow(1),
        producerSets: makeInitialSetsHistory(genesis.configuration),
      });
      let step = steps.next();
      for (; step.done !== true; step = steps.next()) {
        derived.apply(step.value);
        await applied.waitFor(step.value.height);
      }
      return new OfflineChainBuilder(filling, { chain, derived, applied }, step.value);
    } catch (error) {
      await Promise.all([derived.close(), chain.close()]);
      throw error;
    }
  }

  /**
   * Builds and executes the next block in memory, without persisting it.
   * @param transactions number of transactions to generate with `ChainFillerOptions.transaction`
   * @param more returns further encoded transactions
   * @param at timestamp of the block
   */
  makeBlock(
    transactions: number,
    more: (time: number, head: BlockNode) => readonly Uint8Array[] = () => [],
    at?: number,
  ): BlockNode {
    const { blockIntervalMs = 1, makeTransaction, onBlockFull } = this.#filling;
    const { head } = this.#ledger;
    const time = at ?? head.block.header.time + blockIntervalMs;
    const names = Array.from({ length: transactions }, (_, index) => `${head.height + 1}.${index}`);
    return this.buildBlock(time, (push) => {
      const made = names.map((name) => (makeTransaction as NonNullable<typeof makeTransaction>)(name, time));
      for (const bytes of [...made, ...more(time, head)])
        if (!push(bytes, onBlockFull && ["BLOCK_FULL"])) onBlockFull?.();
    });
  }

  /** Builds the next block from the scheduled calls that are due and the transactions that `fill` pushes. */
  buildBlock(time: number, fill: (push: PushTransaction) => void): BlockNode {
    const { genesis, turnBlocks } = this.#filling;
    const { head } = this.#ledger;
    const { leader, ...place } = this.#producers.getConsensusFields(head);
    const closing = turnBlocks !== undefined && (head.height + 1) % turnBlocks === 0;
    this.#ledger.startBlock({ ...place, time, producer: leader.publicKey, closing });
    const builder = this.#ledger.blockBuilder as BlockBuilder;
    while (builder.pushScheduledCall() === "pushed");
    fill((bytes, expected = []) => {
      const pushed = builder.pushTransaction(bytes, computeTransactionId(bytes));
      if (pushed.ok || expected.includes(pushed.error.code)) return pushed.ok;
      throw new Error(`a transaction of block ${head.height + 1} is refused: ${pushed.error.code}`);
    });
    const node = this.#ledger.finishBlock((id) =>
      leader.sign(computeSigningDigest("block", genesis.chainId, fromTrustedHex(id))),
    );
    this.#ledger.executeBlocks(Number.POSITIVE_INFINITY);
    return node;
  }

  /**
   * Makes blocks irreversible and writes them. Flushes the state periodically, and always if `isLast`. If the last
   * block completes an engine change, switches to the new engine.
   */
  async commitBlocks(run: readonly BlockNode[], isLast: boolean): Promise<void> {
    const last = run.at(-1) as BlockNode;
    const made = this.#ledger.commit(last);
    if (!made.ok) throw new Error(`block ${last.height} cannot be committed: ${made.error.code}`);
    this.#ledger.executeBlocks(Number.POSITIVE_INFINITY);
    const { height, id, frontier } = last;
    const certificate = this.#producers.makeCertificate(last);
    const changing = run.filter((each) => each.setsAfter !== each.sets);
    const producerSets = changing.map(toStoredProducerSets);
    this.#producerSets.push(
      ...changing.map((each) => ({ from: each.height + 1, sets: each.setsAfter.successor ?? each.setsAfter })),
    );
    this.#persist(run, { height, id, certificate, frontier: encodeFrontier(frontier), producerSets });
    this.#ledger.pruneBelow(last);
    const { isEngineOver } = this.#ledger;
    const isWhole = isLast || isEngineOver;
    if (isWhole) this.#flusher.onStopping(0);
    this.#flusher.onStateChanged(0);
    const flush = this.#flusher.pollFlush(isWhole ? Number.MAX_SAFE_INTEGER : 0);
    if (flush !== undefined) {
      this.#derived.apply(flush);
      await this.#applied.waitFor(flush.height);
      this.#ledger.onFlushed();
    }
    if (isEngineOver) this.#switchEngine(last, { height, bytes: Uint8Array.from(certificate) });
  }

  /** Switches to the next engine, starting from the previous engine's last block. */
  #switchEngine(last: BlockNode, certified: { readonly height: number; readonly bytes: Uint8Array }): void {
    const genesis = toGenesis(this.#filling.genesis);
    const { engine = genesis.engine } = (this.#producerSets.at(-1) as SetsFrom).sets.current;
    const { block, frontier } = last;
    this.#ledger = this.#createLedger(
      { block, frontier, producerSets: this.#producerSets },
      { engine, root: toBlockRef(last) },
    );
    this.#flusher = new StateFlusher(this.#ledger, { isSnapshotDue: () => false });
    this.#producers = createConsensusSigner(genesis, this.#filling.keys, this.#filling.view, { engine, certified });
  }

  /** Persists blocks without committing them, so that they stay reversible. */
  persistUncommittedBlocks(run: readonly BlockNode[]): void {
    this.#persist(run);
  }

  async close(): Promise<void> {
    await this.#derived.flushIndex();
    await this.#derived.close();
    await this.#chain.close();
  }

  #persist(run: readonly BlockNode[], irreversible?: Parameters<ChainStore["persist"]>[0]["irreversible"]): void {
    this.#chain.persist({
      token: ++this.#token,
      blocks: run.map(({ block }) => toStoredBlock(block)),
      record: this.#producers.makeVoteRecord(run.at(-1) as BlockNode),
      ...(irreversible !== undefined && { irreversible }),
      ...(irreversible !== undefined && this.#filling.isChecked === true && { signedUpTo: irreversible.height }),
    });
  }
}

/** Waits until the state database has applied a given height. */
class AppliedHeightWaiter {
  #height = -1;
  #waiter: { readonly height: number; readonly resolve: () => void } | undefined;

  onStateApplied(height: number): void {
    this.#height = height;
    if (this.#waiter !== undefined && this.#waiter.height <= height) this.#waiter.resolve();
  }

  waitFor(height: number): Promise<void> {
    if (this.#height >= height) return Promise.resolve();
    return new Promise((resolve) => (this.#waiter = { height, resolve }));
  }
}
