/**
 * Verifies and executes consecutive blocks from a starting state (the base). Shared by verification, restore, import
 * and entry history.
 */
import type { Block } from "../../../chain/block/block.ts";
import { REPLAY_BATCH_BYTES } from "../../../chain/execution/replayBatch.ts";
import { makeGenesisBlock } from "../../../chain/genesisBlock.ts";
import { hashReceipts } from "../../../chain/history/historyPage.ts";
import type { LoadedBlock } from "../exportChain.ts";
import { FaultFound, listCheckIfRangeNonEmpty, type VerificationReport } from "../verificationReport.ts";
import { AuditError } from "./resumableAudit.ts";
import type { ReplayBase } from "./replayStartState.ts";
import { ChainVerifier } from "./chainVerifier.ts";
import { BlockReexecutor } from "./blockReexecutor.ts";

/** Time after which an audit saves a checkpoint, ms. An interruption loses that much work. */
const CHECKPOINT_INTERVAL_MS = 2_000;
/** Memory for the results of uncommitted blocks. */
const UNCOMMITTED_MAX_BYTES = 8 * REPLAY_BATCH_BYTES;

/** Reads irreversible blocks starting at height `from`. The replay skips any lower blocks that it yields. */
export type BlockStreamReader = (from: number) => AsyncIterable<LoadedBlock> | Iterable<LoadedBlock>;

/** The receiver of a replay's results. Each handler may throw FaultFound. */
export interface ReplaySink {
  /** True to skip signature verification, when only the execution results are needed. */
  readonly ignoresSignatures?: boolean;
  onStart?(run: ChainReplay): Promise<void> | void;
  /** Called instead of raising a fault when an irreversible block has an invalid producer signature. */
  readonly onSpoiled?: ((height: number) => void) | undefined;
  /** Called after each transaction, and with an undefined index after a block's migration. */
  onTransaction?(run: ChainReplay, index: number | undefined): void;
  /** Called after each block. If the block was executed, `read` has the recomputed receipts. */
  onBlock?(run: ChainReplay, read: LoadedBlock): Promise<void> | void;
  /** Called before an audit saves a checkpoint. Every block so far is verified. */
  onCheckpoint?(): void;
  /** Called when the state of the last block is in its database. */
  onEnd?(run: ChainReplay): Promise<void> | void;
}

/**
 * Replays blocks and returns a report. Rejects with FaultFound for the first fault, an AuditError, a StorageError, or
 * an error from `blocks`.
 */
export async function replay(
  base: ReplayBase,
  blocks: BlockStreamReader,
  sink: ReplaySink,
): Promise<VerificationReport> {
  const genesisBlock = makeGenesisBlock(base.genesis, base.application);
  const verifier = new ChainVerifier(
    base.genesis,
    genesisBlock.block,
    base.start ?? base.anchor,
    sink.ignoresSignatures,
  );
  const { dir } = base;
  const reexecutor = dir === undefined ? undefined : await BlockReexecutor.start({ ...base, dir }, genesisBlock);
  const run = new ChainReplay(base, verifier, reexecutor, sink);
  try {
    if (base.audit?.anchor === undefined) reexecutor?.loadStateTree();
    if (reexecutor !== undefined) base.audit?.checkStateRoot(reexecutor);
    await sink.onStart?.(run);
    await run.replayAllBlocks(blocks);
    await sink.onEnd?.(run);
    await verifier.awaitSignatureChecks();
    return { ...run.buildReport(), signers: [...verifier.signers] };
  } catch (error) {
    // Signatures are verified asynchronously, so an invalid signature may precede this error and is reported first.
    const first = (await verifier.findSignatureFault()) ?? error;
    throw first instanceof FaultFound ? run.annotateFault(first) : first;
  } finally {
    await reexecutor?.close();
  }
}

export class ChainReplay {
  readonly verifier: ChainVerifier;
  readonly reexecutor: BlockReexecutor | undefined;
  readonly #base: ReplayBase;
  readonly #sink: ReplaySink;
  /** Heights of the first block that is checked, and of the first that is executed. */
  readonly #checkedFrom: number;
  readonly #executedFrom: number;
  #current: Block | undefined;
  #newestSpoiled = Number.NEGATIVE_INFINITY;

  constructor(base: ReplayBase, verifier: ChainVerifier, reexecutor: BlockReexecutor | undefined, sink: ReplaySink) {
    this.#base = base;
    this.verifier = verifier;
    this.reexecutor = reexecutor;
    this.#sink = sink;
    this.#checkedFrom = verifier.height + 1;
    this.#executedFrom = reexecutor ? (base.anchor?.block.header.height ?? 0) + 1 : Number.POSITIVE_INFINITY;
  }

  async replayAllBlocks(blocks: BlockStreamReader): Promise<void> {
    const { verifier } = this;
    const { audit, anchor } = this.#base;
    // A resumed audit rereads its checkpoint's block to confirm that it is on this chain, since no child may exist yet.
    let isBound = audit?.anchor === undefined;
    const from = isBound ? this.#checkedFrom : this.#checkedFrom - 1;
    let flushedAt = performance.now();
    for await (const read of blocks(from)) {
      const { height } = read.block.header;
      if (height < from && this.#current === undefined) continue;
      if (!isBound) this.#checkContinuesCheckpoint(read);
      isBound = true;
      if (height < this.#checkedFrom && this.#current === undefined) continue;
      const receipts = await this.add(read, true);
      if (height >= this.#executedFrom) audit?.addBlock(read.block);
      await this.#sink.onBlock?.(this, { ...read, receipts });
      if (verifier.isBusy) await verifier.awaitSignatureQueueCapacity();
      const isDue = audit !== undefined && performance.now() > flushedAt + CHECKPOINT_INTERVAL_MS;
      if (!isDue && (this.reexecutor?.batchBytes ?? 0) < REPLAY_BATCH_BYTES) continue;
      await this.#flush();
      flushedAt = performance.now();
    }
    if (!isBound) throw this.#createAuditError("the blocks here end before it");
    if (anchor !== undefined && verifier.height < anchor.block.header.height)
      throw new FaultFound("chain row", "the blocks end before that of the snapshot", { height: verifier.height });
    await this.awaitFlushed();
  }

  /** Resolves when the state after the last block is in its database. */
  async awaitFlushed(): Promise<void> {
    await this.#flush();
    await this.reexecutor?.awaitFlushed();
  }

  /**
   * Verifies and executes the next block. `onEnd` may also add uncommitted blocks, which are not written to state.db.
   * Their results stay in memory, so those beyond {@link UNCOMMITTED_MAX_BYTES} are only verified.
   * @returns the block's receipts
   */
  async add({ block, certificate, receipts }: LoadedBlock, isIrreversible: boolean): Promise<Uint8Array | undefined> {
    const { verifier } = this;
    const { id } = block;
    const { height, receiptRoot } = block.header;
    const { anchor } = this.#base;
    this.#current = block;
    verifier.add(
      block,
      isIrreversible && this.#sink.onSpoiled ? () => this.#onInvalidBlockSignature(height) : undefined,
    );
    if (certificate !== undefined) verifier.addCertificateIfForBlock(certificate);
    if (receipts !== undefined && hashReceipts(receipts) !== receiptRoot)
      throw new FaultFound("receipts", "they do not have the root in the block's header", { height, id });
    if (height === anchor?.block.header.height) verifier.adoptStartingCheckpoint(anchor);
    if (height < this.#executedFrom) return receipts;
    if (!isIrreversible && (this.reexecutor?.batchBytes ?? 0) > UNCOMMITTED_MAX_BYTES) return receipts;
    const outcome = this.reexecutor?.execute(block, (index) => this.#sink.onTransaction?.(this, index));
    // Before running application code that this block introduces, waits until its approval signatures are verified.
    if (block.nextConfiguration?.code !== undefined) await verifier.awaitSignatureChecks();
    return outcome?.receipts.buffer;
  }

  /** Reports what has been checked so far. */
  buildReport(height = this.verifier.height): VerificationReport {
    const executedTo = Math.min(height, this.reexecutor?.height ?? height);
    const checks = [
      ...listCheckIfRangeNonEmpty("signatures", this.#checkedFrom, Math.min(height, this.#executedFrom - 1)),
      ...(this.#base.anchor?.checks ?? []),
      ...listCheckIfRangeNonEmpty("executed", this.#executedFrom, executedTo),
      ...listCheckIfRangeNonEmpty("signatures", executedTo + 1, height),
    ];
    const { lastException } = this.reexecutor ?? {};
    return { ok: true, ...this.verifier.counts, checks, ...(lastException !== undefined && { lastException }) };
  }

  /** Adds the last good height and the report so far to a fault. */
  annotateFault(found: FaultFound): FaultFound {
    const { verifier } = this;
    const { id, height } = found.fault;
    const isRefused = id !== undefined && id === this.#current?.id && verifier.block !== this.#current;
    const below = isRefused || height === undefined ? verifier.height : Math.min(verifier.height, height - 1);
    // A last block with an invalid signature does not count as good: its header may be altered, and no verified child
    // confirms its hash.
    found.lastGood = below === this.#newestSpoiled ? below - 1 : below;
    found.report = { ...this.buildReport(found.lastGood), ok: false, fault: found.fault };
    return found;
  }

  #onInvalidBlockSignature(height: number): void {
    this.#newestSpoiled = Math.max(this.#newestSpoiled, height);
    this.#sink.onSpoiled?.(height);
  }

  async #flush(): Promise<void> {
    const { audit } = this.#base;
    if (audit === undefined || this.reexecutor === undefined) return this.reexecutor?.flushBatch();
    await this.verifier.awaitSignatureChecks();
    this.#sink.onCheckpoint?.();
    await audit.saveCheckpoint(this.verifier, this.reexecutor);
  }

  /** Checks that the first block read is the audit checkpoint's block, or its child. */
  #checkContinuesCheckpoint({ block: { id, header }, certificate }: LoadedBlock): void {
    const { height, block } = this.verifier;
    if (header.height > height + 1) throw this.#createAuditError(`the blocks here begin with ${header.height}`);
    const found = header.height === height ? id : header.parent;
    if (found !== block.id) {
      const detail =
        "the audit has executed another block at this height. Keep both, and compare them with other nodes";
      throw new FaultFound("block id", detail, { height, expected: block.id, found });
    }
    if (certificate !== undefined) this.verifier.addCertificateIfForBlock(certificate);
  }

  #createAuditError(why: string): AuditError {
    const remedy = "Use a node or backup that has that block, or name a new folder";
    return new AuditError(
      `the audit in ${this.#base.audit?.folder} is at block ${this.#checkedFrom - 1}, and ${why}. ${remedy}`,
    );
  }
}
