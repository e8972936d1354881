/**
 * Decides when a leader produces a block: at once if all its blocks are committed or the block is full. A small block
 * follows one uncommitted block after the batching delay, and otherwise waits for a commit.
 *
 * Empty blocks are produced only to open or close a view, prove that a transaction expired, advance a full duplicate
 * window (duplicateWindowCapacity.ts), run scheduled calls (scheduledCallTiming.ts), or advance an idle chain's time
 * (idleBlocks.ts).
 */
import type { BlockBuilder } from "../../chain/blockBuilder.ts";
import { type BlockNode, listUncommittedViews } from "../../chain/blockNode.ts";
import type { Ledger } from "../../chain/ledger.ts";
import { computeSigningDigest } from "../../chain/block/signing.ts";
import type { Engine, NextBlock } from "../engine.ts";
import type { BlockSync } from "../sync/stream/blockSync.ts";
import type { Transport } from "../../net/transport/types.ts";
import { fromTrustedHex } from "../../base/bytes.ts";
import type { BlockIntake } from "../sync/stream/blockIntake.ts";
import { BlockWindow } from "./blockWindow.ts";
import {
  BLOCK_MAX_MS,
  BLOCK_BUDGET_MS,
  BLOCK_STEPS_MIN,
  EXECUTION_SLICE_TRANSACTIONS,
  STEP_BUDGET_MS,
} from "../protocol/stepTimer.ts";
import type { CertificateBroadcast } from "../sync/stream/certificateBroadcast.ts";
import { computeMsUntilScheduledCall } from "./scheduledCallTiming.ts";
import { computeIdleBlockDelayMs } from "./idleBlocks.ts";
import { AHEAD_TIME_STEP_MAX_MS, UNCOMMITTED_VIEWS_MAX } from "../constants.ts";
import { isAnonymousOnPrivateChain, pushNextTransaction } from "../mempool/nextTransaction.ts";
import type { MempoolContext } from "../mempool/context.ts";

/**
 * Steps that a throttled member must have available before a block is started for it. With less, each
 * block would hold a single transaction.
 */
const BLOCK_CREDIT_STEPS = 800_000;

/** Pipeline depth that keeps all producers busy: one block being filled, one being executed, and one being voted on. */
const PIPELINE_BLOCKS = 3;

/**
 * Number of uncommitted blocks from which a leader makes only full ones. Each block costs all producers a round of
 * votes. With a limit of one, every write that meets another would wait for its commit. Without a limit, a
 * moderate load on long links makes almost twice as many blocks, and its writes are only an eighth faster.
 */
const SMALL_BLOCKS_IN_FLIGHT = 2;

/**
 * Minimum execution time in a block that is finished early, ms: a few times the cost of the block's votes and disk
 * writes.
 */
const BLOCK_MIN_MS = 10;

/** Time after which work that has thrown is tried again, ms. The fault may pass, as a lack of memory does. */
const RETRY_MS = 1_000;

/**
 * Most steps of a transaction without a proven payer on a busy private BFT chain. Any member can send those to every
 * leader, so one must take well under half of a turn.
 */
const UNPROVEN_STEPS_MAX = 30_000_000;

export class BlockProducer {
  readonly #core: MempoolContext;
  readonly #transport: Transport;
  readonly #blockIntake: BlockIntake;
  readonly #certificates: CertificateBroadcast;
  readonly #sync: BlockSync;
  readonly #engine: () => Engine;
  readonly #window: BlockWindow;
  #deadline = Number.POSITIVE_INFINITY;
  /** Whether the unfinished block has a transaction that another node forwarded. */
  #hasForwarded = false;
  /** Whether the unfinished block has skipped a transaction. */
  #hasSkipped = false;
  /** When the unfinished block was begun, ms. */
  #begunAt = 0;
  /** Time spent so far on the unfinished block's submitted transactions, in earlier time slices, ms. */
  #workedMs = 0;
  /** Duration of the quickest transaction in the unfinished block, ms. */
  #quickestMs = BLOCK_MAX_MS;
  /** Number of pending transactions from which the batching delay is skipped. It is estimated from the last block. */
  #batchThreshold = Number.POSITIVE_INFINITY;
  /** When the last block was made, ms. */
  #lastProducedAt = Number.NEGATIVE_INFINITY;
  /** Whether a transaction waits because the duplicate window was full at the last block's time. */
  #isDuplicateWindowFull = false;
  /** Times before which an exception keeps this leader from running calls without priority, and from all blocks, ms. */
  readonly #retryAt = { calls: Number.NEGATIVE_INFINITY, blocks: Number.NEGATIVE_INFINITY };

  constructor(
    core: MempoolContext,
    transport: Transport,
    blockIntake: BlockIntake,
    certificates: CertificateBroadcast,
    sync: BlockSync,
    engine: () => Engine,
  ) {
    this.#core = core;
    this.#transport = transport;
    this.#blockIntake = blockIntake;
    this.#certificates = certificates;
    this.#sync = sync;
    this.#engine = engine;
    core.mempool.scheduler.ownsTurn = (payer) =>
      payer === core.options.self && engine().bft !== undefined && core.ledger.head.setsAfter.members.length > 1;
    this.#window = new BlockWindow(core, transport);
    core.mempool.scheduler.computeSlowStepsMax = (payer, isAlone) => {
      const { bft } = engine();
      if (bft === undefined) return Number.POSITIVE_INFINITY;
      const steps = bft.computeSlowStepsMax(payer, isAlone);
      return isAlone || !isAnonymousOnPrivateChain(core, payer) ? steps : Math.min(steps, UNPROVEN_STEPS_MAX);
    };
  }

  /** Time at which the batching delay is over, ms; Infinity if no transaction waits for it. */
  get deadline(): number {
    return this.#deadline;
  }

  /** Clears the deadline, because another {@link step} follows soon anyway. */
  clearDeadline(): void {
    this.#deadline = Number.POSITIVE_INFINITY;
  }

  /** Works on the next block for one time slice. @returns whether there is more to do at once */
  step(): boolean {
    this.#deadline = Number.POSITIVE_INFINITY;
    const { ledger, effects, commonTime } = this.#core;
    this.#window.update();
    // While the disk is stuck, produce no block on top of an uncommitted block: the commit may need the disk, and
    // blocks would pile up.
    const waitsForDisk = effects.isDiskBehind || (effects.isDiskStuck && ledger.head.height > ledger.committed.height);
    const allowed = waitsForDisk || ledger.isEngineOver ? undefined : this.#engine().lead.planNextBlock();
    // Produce nothing until a quorum's clock readings are known. The election may not have supplied them, and the local
    // clock may be wrong.
    const permit = allowed && commonTime.agreed !== undefined ? allowed : undefined;
    this.#core.mempool.scheduler.refillTimeBudgets(
      this.#core.now(),
      permit !== undefined,
      this.#core.stepTime.slowness,
    );
    const current = ledger.blockBuilder;
    const goesOn =
      current !== undefined &&
      current.template.view === permit?.view &&
      (permit.closing === true || !current.template.closing) &&
      ledger.isIdle;
    // Abort the unfinished block and requeue its transactions. This also covers a block that the ledger dropped in
    // favour of a better branch.
    if (!goesOn) this.#abort();
    if (permit === undefined) {
      this.#isDuplicateWindowFull = false;
      return false;
    }
    if (ledger.blockBuilder === undefined) {
      // A full window holds back no block that opens or closes a view. Such a block gets no submitted transactions.
      if (ledger.isMigratingEarly || (this.#window.blockBytes === 0 && !permit.opening && permit.closing !== true))
        return false;
      if (!ledger.isIdle || this.#shouldDelayNewView(permit) || !this.#isBlockDue(permit.opening)) return false;
      if (this.#startBlock(permit) === undefined) return this.#onException();
    }
    if (ledger.head.setsAfter.successor === undefined) return this.#fillBlock(permit);
    // Blocks after an engine's last block serve only to commit that block, so they contain no transactions [E1].
    return this.#finishBlock({ ...permit, opening: true });
  }

  /**
   * Handles an exception that no single submitted transaction has thrown. The leader first leaves out the calls without
   * priority, and then searches among the transactions. If it has nothing to leave out, it pauses and lets another lead.
   */
  #onException(): true {
    const { mempool, stepTime, now } = this.#core;
    const isStuck = this.#isRetry && !mempool.suspectReserved();
    this.#abort();
    this.#retryAt.calls = now() + Math.ceil(stepTime.lastedMs) + RETRY_MS;
    if (isStuck) {
      this.#retryAt.blocks = this.#retryAt.calls;
      this.#engine().lead.onBlockFailed?.();
    }
    return true;
  }

  /** Whether the unfinished block was begun shortly after an exception. */
  get #isRetry(): boolean {
    return this.#begunAt < this.#retryAt.calls;
  }

  /**
   * Whether to delay opening a view, because no quorum has the blocks of many earlier uncommitted views. If votes get
   * through but blocks do not, each new view would add blocks that no node can drop.
   */
  #shouldDelayNewView({ view }: NextBlock): boolean {
    const { ledger, getEngineAdapter, options } = this.#core;
    const { head } = ledger;
    if (view === head.view) return false;
    const oldest = listUncommittedViews(head, ledger.committed).at(-UNCOMMITTED_VIEWS_MAX);
    if (oldest === undefined) return false;
    const links = this.#sync.getConnections();
    // Only direct neighbours report their views, so assume that a producer reached through relays is up to date.
    const keepsUp = (key: string): boolean =>
      key === options.self || (links.get(key)?.peerView ?? (this.#transport.canReach(key) ? view : 0)) >= oldest;
    return !getEngineAdapter().hasQuorum(head.setsAfter, keepsUp);
  }

  #isBlockDue(opening: boolean): boolean {
    // Produce at most one block per millisecond. Block times strictly increase, so a higher rate would outrun the
    // clocks.
    const at = Math.max(opening ? 0 : this.#wantedAt, this.#lastProducedAt + 1, this.#retryAt.blocks);
    if (this.#core.now() >= at) return true;
    this.#deadline = at;
    return false;
  }

  /** Time at which the next block is due, ms; Infinity if no block is needed, or it waits for a commit. */
  get #wantedAt(): number {
    const { ledger, mempool, options } = this.#core;
    const { settings } = options;
    const { pendingCount, pendingBytes, pendingSince } = mempool;
    if (pendingCount === 0) return this.#computeEmptyBlockTime(ledger.head);
    if (!mempool.hasTimeBudget(BLOCK_CREDIT_STEPS))
      return Math.min(
        this.#computeEmptyBlockTime(ledger.head),
        this.#core.now() + STEP_BUDGET_MS * this.#core.stepTime.slowness,
      );
    const inFlight = ledger.head.height - ledger.committed.height;
    if (
      inFlight === 0 ||
      settings.batchDelayMs === 0 ||
      this.#isDuplicateWindowFull ||
      pendingCount >= this.#batchThreshold ||
      pendingBytes >= Math.min(this.#window.blockBytes, ledger.nextLimits.blockBytes) ||
      pendingCount >= Math.min(settings.blockTransactions, ledger.nextLimits.blockTransactions)
    )
      return 0;
    if (inFlight >= SMALL_BLOCKS_IN_FLIGHT) return Number.POSITIVE_INFINITY;
    return (pendingSince as number) + settings.batchDelayMs;
  }

  /**
   * Time at which an empty block above `parent` is due, ms. Any node can request empty blocks, so those are spaced one
   * heartbeat apart.
   * @param callsFrom time before which scheduled calls need no block, ms
   */
  #computeEmptyBlockTime(parent: BlockNode, callsFrom = Number.NEGATIVE_INFINITY): number {
    const { mempool, options } = this.#core;
    const callAt = Math.max(callsFrom, this.#core.now() + computeMsUntilScheduledCall(this.#core, this.#chainRestMs));
    // While transactions wait for their share, reminders keep coming, so the blocks that they ask for are rarer.
    const pauseMs = mempool.pendingCount > 0 ? options.settings.viewTimeoutMs / 2 : options.settings.heartbeatMs;
    if (mempool.needsBlockAfterTime(parent.block.header.time)) return Math.min(callAt, this.#lastProducedAt + pauseMs);
    return Math.min(callAt, this.#core.now() + computeIdleBlockDelayMs(this.#core));
  }

  get #chainRestMs(): number {
    return this.#engine().bft?.migrationRestMs ?? 0;
  }

  #startBlock({ view, closing = false, entry, parent, irreversible: proven }: NextBlock): BlockBuilder | undefined {
    const { ledger, options } = this.#core;
    const { head, irreversible } = ledger;
    const { header } = head.block;
    const passedMs = Math.floor(this.#core.now() - this.#lastProducedAt);
    const stepMs = this.#isDuplicateWindowFull ? Math.min(passedMs, AHEAD_TIME_STEP_MAX_MS) : 1;
    const time = Math.max(header.time + Math.max(1, stepMs), this.#core.getCommonTime());
    this.#isDuplicateWindowFull = false;
    this.#hasSkipped = false;
    this.#begunAt = this.#core.now();
    this.#workedMs = 0;
    this.#quickestMs = BLOCK_MAX_MS;
    const irreversibleHeight = proven?.height ?? Math.max(header.irreversibleHeight, irreversible.height);
    const proof = proven?.proof;
    const template = { view, time, producer: options.self, irreversibleHeight, closing, entry, proof };
    return ledger.tryBuilding(() => ledger.startBlock(template, parent));
  }

  #runMigrationAndCalls(builder: BlockBuilder, isLate: boolean): "unfinished" | "none" | "full" {
    const { ledger, mempool, options } = this.#core;
    if (!builder.runPreBlockStep()) return "unfinished";
    const uncommitted = builder.parent.height - ledger.committed.height;
    const load = {
      isLate,
      isRetry: this.#isRetry,
      othersWait: mempool.pendingCount > 0,
      uncommitted,
      chainRestMs: this.#chainRestMs,
    };
    let called = builder.pushScheduledCall(load);
    for (let i = 1; called === "pushed"; i++) {
      if (i === EXECUTION_SLICE_TRANSACTIONS || this.#core.stepTime.isLong()) return "unfinished";
      called = builder.pushScheduledCall({
        ...load,
        isLate: isLate || builder.bytes >= options.settings.blockBytes,
      });
    }
    return called;
  }

  #fillBlock(permit: NextBlock): boolean {
    const { ledger, options } = this.#core;
    const { settings } = options;
    const builder = ledger.blockBuilder as NonNullable<Ledger["blockBuilder"]>;
    const isLate = this.#core.now() >= this.#begunAt + this.#computeBlockBudgetMs(permit, builder.steps);
    const called = ledger.tryBuilding(() => this.#runMigrationAndCalls(builder, isLate));
    if (called === undefined) return this.#onException();
    if (called === "unfinished") return true;
    // The block size settings count only submitted transactions, so that scheduled calls cannot crowd them out forever.
    const { calls } = builder;
    const { blockBytes } = this.#window;
    const bytesMax = permit.isLateInTurn === true ? this.#window.promptBytes : undefined;
    if (called === "full" && builder.count === 0) this.#isDuplicateWindowFull = true;
    // End a block that is out of time even if it has only skipped transactions, so that rejected transactions cannot
    // keep it open.
    let full = called === "full" || (isLate && (builder.count > calls.count || this.#hasSkipped));
    const began = this.#core.stepTime.lastedMs;
    const share = this.#computePipelinedBlockSize(builder);
    for (let i = 0; i < EXECUTION_SLICE_TRANSACTIONS && !full && !this.#core.stepTime.isSliceOver(); i++) {
      const count = builder.count - calls.count;
      if (builder.bytes - calls.bytes >= blockBytes || count >= settings.blockTransactions) full = true;
      if (count >= share && this.#shouldFinishEarly(builder, began)) full = true;
      const before = this.#core.stepTime.lastReadingMs;
      const pushed = full ? "full" : pushNextTransaction(this.#core, builder, bytesMax);
      // The transaction might miss the deadline on these links, so the next leader gets it with a whole turn.
      if (pushed === "tooLarge") return this.#finishBlock({ ...permit, opening: true, closing: true });
      // An exception aborted the block. The next call starts the block again, without that transaction.
      if (pushed === "aborted") return true;
      if (pushed === "passed") this.#hasSkipped = true;
      if (pushed === "crowded") this.#isDuplicateWindowFull = true;
      if (typeof pushed === "string") full = pushed !== "passed";
      else {
        this.#hasForwarded ||= pushed.source !== undefined;
        this.#quickestMs = Math.min(this.#quickestMs, this.#core.stepTime.lastedMs - before);
      }
    }
    this.#workedMs += this.#core.stepTime.lastedMs - began;
    if (!full) return true;
    return this.#finishBlock(blockBytes === 0 && permit.closing === true ? { ...permit, opening: true } : permit);
  }

  /**
   * Returns how many of the uncommitted transactions should go into one block; Infinity for a single producer. With all
   * of them in one block, leader and voters would not execute in parallel. A throttled member's backlog does not count,
   * or a flood would put all transactions of the others into one block.
   */
  #computePipelinedBlockSize({ count, parent }: BlockBuilder): number {
    const { ledger, mempool } = this.#core;
    if (parent.setsAfter.members.length === 1) return Number.POSITIVE_INFINITY;
    let all = count + mempool.scheduler.countUnthrottled();
    for (let at: BlockNode | undefined = parent; at && at.height > ledger.committed.height; at = at.parent)
      all += at.block.transactions.count;
    // Allow at least two transactions: a node that is catching up executes a single-transaction block on arrival, and
    // reads no other input meanwhile.
    return Math.max(2, Math.floor(all / PIPELINE_BLOCKS));
  }

  /**
   * Whether the unfinished block has enough work to end early, and enough transactions are pending for the next block.
   * @param began time within this time slice at which work on the block was resumed, ms
   */
  #shouldFinishEarly(block: BlockBuilder, began: number): boolean {
    const { mempool, stepTime } = this.#core;
    return (
      2 * mempool.pendingCount >= block.count && this.#computeRatioToMinBlockWork(block, stepTime.lastedMs - began) >= 1
    );
  }

  /**
   * Returns a block's work as a multiple of the minimum for a block. A lack of CPU inflates the measured time, so the
   * result is capped by an estimate from the block's execution steps or its quickest transaction.
   * @param moreMs time spent on the block in the current time slice
   */
  #computeRatioToMinBlockWork({ count, steps }: BlockBuilder, moreMs = 0): number {
    const unstretched = steps > 0 ? steps / BLOCK_STEPS_MIN : (count * this.#quickestMs) / BLOCK_MIN_MS;
    return Math.min((this.#workedMs + moreMs) / BLOCK_MIN_MS, unstretched);
  }

  /**
   * Returns the time allowed for the unfinished block, ms. Under BFT the voters must execute the block within the
   * leader's time limit, and wait only briefly for a view's first block.
   * @param steps execution steps that sandboxed code has used for the block so far
   */
  #computeBlockBudgetMs({ entry }: NextBlock, steps: number): number {
    if (entry === undefined && steps > 0 && steps < BLOCK_STEPS_MIN) return BLOCK_MAX_MS * this.#core.stepTime.slowness;
    const { head, committed } = this.#core.ledger;
    if (this.#core.getEngineAdapter().trustsProducers)
      return head.height > committed.height ? BLOCK_MAX_MS : BLOCK_BUDGET_MS;
    return entry === undefined ? BLOCK_BUDGET_MS : BLOCK_BUDGET_MS / 4;
  }

  /** @returns whether there is more to do at once */
  #finishBlock({ opening, closing }: NextBlock): boolean {
    const { ledger, mempool, options, commonTime } = this.#core;
    const builder = ledger.blockBuilder as NonNullable<Ledger["blockBuilder"]>;
    const emptyAt = this.#computeEmptyBlockTime(builder.parent, this.#retryAt.calls);
    const isAhead = commonTime.computeBlockTimeAheadMs(builder.template.time) > 0;
    const emptyEveryMs = Math.min(AHEAD_TIME_STEP_MAX_MS, options.settings.heartbeatMs);
    const makesRoom = this.#isDuplicateWindowFull && isAhead && this.#core.now() >= this.#lastProducedAt + emptyEveryMs;
    if (builder.count === 0 && !opening && this.#core.now() < emptyAt && !makesRoom) {
      // A delay of 0 would repeat this attempt without a pause, although only time can change its result.
      const retryAt = this.#core.now() + Math.max(1, options.settings.batchDelayMs);
      this.#deadline = this.#isDuplicateWindowFull || mempool.pendingCount > 0 ? retryAt : emptyAt;
      this.#abort();
      return false;
    }
    if (builder.count > 0) this.#batchThreshold = builder.count / this.#computeRatioToMinBlockWork(builder);
    const sign = (id: string): Uint8Array =>
      options.sign(computeSigningDigest("block", options.genesis.chainId, fromTrustedHex(id)));
    const node = ledger.tryBuilding(() => ledger.finishBlock(sign, closing));
    if (node === undefined) return this.#onException();
    this.#lastProducedAt = this.#core.now();
    this.#window.onBlockProduced(node);
    mempool.onBlockBuilt(this.#lastProducedAt);
    if (this.#hasForwarded) this.#certificates.markForImmediateBroadcast(node);
    this.#certificates.onProduced(node);
    this.#hasForwarded = false;
    this.#transport.links.onOwnMessage(node.id);
    // This node is the source of the new view's blocks. Stream them over all links; peers prune the links that they do
    // not need.
    if (node.view !== node.parent?.view) this.#transport.links.activateAll();
    this.#blockIntake.onBlockAdded(node);
    this.#engine().lead.onBlockProduced(node);
    return false;
  }

  #abort(): void {
    this.#core.ledger.abortBlock();
    this.#core.mempool.requeueAll(this.#core.now());
  }
}
