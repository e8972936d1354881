/**
 * Checks consecutive blocks after a base, and executes them. Verifications, restores, imports and the history of an entry
 * differ only in their base, their blocks and their sink.
 */
import type { Block } from "../../../chain/block/block.ts";
import { makeGenesisBlock } from "../../../chain/genesisBlock.ts";
import { hashReceipts } from "../../../chain/history/historyPage.ts";
import type { ReadBlock } from "../exportChain.ts";
import { FaultFound, listCheck, type Report } from "../report.ts";
import { AuditError } from "./audit.ts";
import type { Base } from "./base.ts";
import { ChainVerifier } from "./chainVerifier.ts";
import { Reexecution } from "./reexecution.ts";

/** Time after which an audit saves a checkpoint, ms. An interruption loses that much work. */
const CHECKPOINT_EVERY_MS = 2_000;

/** Reads irreversible blocks from a height on. Lower ones are ignored. */
export type ReadBlocks = (from: number) => AsyncIterable<ReadBlock> | Iterable<ReadBlock>;

/** The receiver of a replay's results. Each handler may throw FaultFound. */
export interface Sink {
  /** True if only the results of execution are wanted. */
  readonly ignoresSignatures?: boolean;
  onStart?(run: Replay): Promise<void> | void;
  /** Called, in place of a fault, for an irreversible block whose producer's signature is wrong. */
  readonly onSpoiled?: ((height: number) => void) | undefined;
  /** Called after each transaction, and with an undefined index after a block's migration. */
  onTransaction?(run: Replay, index: number | undefined): void;
  /** Called after each block. If it was executed, the receipts are the results of that. */
  onBlock?(run: Replay, read: ReadBlock): Promise<void> | void;
  /** Called when the state of the last block is in its database. */
  onEnd?(run: Replay): Promise<void> | void;
}

/** Rejects with FaultFound for the first thing that is wrong, with an AuditError, a StorageError, or the error of the blocks. */
export async function replay(base: Base, blocks: ReadBlocks, sink: Sink): Promise<Report> {
  const genesisBlock = makeGenesisBlock(base.genesis, base.application);
  const verifier = new ChainVerifier(
    base.genesis,
    genesisBlock.block,
    base.start ?? base.anchor,
    sink.ignoresSignatures,
  );
  const { dir } = base;
  const execution = dir === undefined ? undefined : await Reexecution.start({ ...base, dir }, genesisBlock);
  const run = new Replay(base, verifier, execution, sink);
  try {
    if (base.audit?.anchor === undefined) execution?.openTree();
    if (execution !== undefined) base.audit?.checkState(execution);
    await sink.onStart?.(run);
    await run.addAll(blocks);
    await sink.onEnd?.(run);
    await verifier.signaturesChecked();
    return { ...run.report(), signers: [...verifier.signers] };
  } catch (error) {
    // Wrong signatures are found late, so one of them may be the first fault.
    const first = (await verifier.findSignatureFault()) ?? error;
    throw first instanceof FaultFound ? run.locate(first) : first;
  } finally {
    await execution?.close();
  }
}

export class Replay {
  readonly verifier: ChainVerifier;
  readonly execution: Reexecution | undefined;
  readonly #base: Base;
  readonly #sink: Sink;
  /** Heights of the first block that is checked, and of the first that is executed. */
  readonly #from: number;
  readonly #executedFrom: number;
  #current: Block | undefined;
  #newestSpoiled = Number.NEGATIVE_INFINITY;

  constructor(base: Base, verifier: ChainVerifier, execution: Reexecution | undefined, sink: Sink) {
    this.#base = base;
    this.verifier = verifier;
    this.execution = execution;
    this.#sink = sink;
    this.#from = verifier.height + 1;
    this.#executedFrom = execution ? (base.anchor?.block.header.height ?? 0) + 1 : Number.POSITIVE_INFINITY;
  }

  async addAll(blocks: ReadBlocks): Promise<void> {
    const { verifier } = this;
    const { audit, anchor } = this.#base;
    // The block of a checkpoint is read again, because it may be the last one.
    let isBound = audit?.anchor === undefined;
    const from = isBound ? this.#from : this.#from - 1;
    let flushedAt = performance.now();
    for await (const read of blocks(from)) {
      const { height } = read.block.header;
      if (height < from && this.#current === undefined) continue;
      if (!isBound) this.#bindCheckpoint(read);
      isBound = true;
      if (height < this.#from && this.#current === undefined) continue;
      const receipts = await this.add(read, true);
      if (height >= this.#executedFrom) audit?.addBlock(read.block);
      await this.#sink.onBlock?.(this, { ...read, receipts });
      if (verifier.isBusy) await verifier.pause();
      const isDue = audit !== undefined && performance.now() > flushedAt + CHECKPOINT_EVERY_MS;
      if (!isDue && this.execution?.runIsFull !== true) continue;
      await this.#flush();
      flushedAt = performance.now();
    }
    if (!isBound) throw this.#refuseAudit("the blocks here end before it");
    if (anchor !== undefined && verifier.height < anchor.block.header.height)
      throw new FaultFound("chain row", "the blocks end before that of the snapshot", { height: verifier.height });
    await this.settle();
  }

  /** Resolves when the state after the last block is in its database. */
  async settle(): Promise<void> {
    await this.#flush();
    await this.execution?.settled();
  }

  /** Checks and executes the next block. `onEnd` can add uncommitted blocks, which state.db does not get. @returns its receipts */
  async add({ block, certificate, receipts }: ReadBlock, isIrreversible: boolean): Promise<Uint8Array | undefined> {
    const { verifier } = this;
    const { id } = block;
    const { height, receiptRoot } = block.header;
    const { anchor } = this.#base;
    this.#current = block;
    verifier.add(block, isIrreversible && this.#sink.onSpoiled ? () => this.#onSpoiled(height) : undefined);
    if (certificate !== undefined) verifier.offerCertificate(certificate);
    if (receipts !== undefined && hashReceipts(receipts) !== receiptRoot)
      throw new FaultFound("receipts", "they do not have the root in the block's header", { height, id });
    if (height === anchor?.block.header.height) verifier.addAnchor(anchor);
    if (height < this.#executedFrom) return receipts;
    const outcome = this.execution?.execute(block, (index) => this.#sink.onTransaction?.(this, index));
    // The code that a block names runs only when the signatures of its approvals have been checked.
    if (block.nextConfiguration?.code !== undefined) await verifier.signaturesChecked();
    return outcome?.receipts.buffer;
  }

  /** Reports what has been checked so far. */
  report(height = this.verifier.height): Report {
    const checks = [
      ...listCheck("signatures", this.#from, Math.min(height, this.#executedFrom - 1)),
      ...(this.#base.anchor?.checks ?? []),
      ...listCheck("executed", this.#executedFrom, height),
    ];
    return { ok: true, ...this.verifier.counts, checks };
  }

  /** Adds the last good height and the report so far to a fault. */
  locate(found: FaultFound): FaultFound {
    const { verifier } = this;
    const { id, height } = found.fault;
    const isRefused = id !== undefined && id === this.#current?.id && verifier.block !== this.#current;
    const below = isRefused || height === undefined ? verifier.height : Math.min(verifier.height, height - 1);
    // An altered header looks like a mere bad signature, until the next block fails to link to it.
    found.lastGood = below === this.#newestSpoiled ? below - 1 : below;
    found.report = { ...this.report(found.lastGood), ok: false, fault: found.fault };
    return found;
  }

  #onSpoiled(height: number): void {
    this.#newestSpoiled = Math.max(this.#newestSpoiled, height);
    this.#sink.onSpoiled?.(height);
  }

  async #flush(): Promise<void> {
    const { audit } = this.#base;
    if (audit === undefined || this.execution === undefined) return this.execution?.endRun();
    await this.verifier.signaturesChecked();
    await audit.save(this.verifier, this.execution);
  }

  /** Checks that the first block is that of the checkpoint, or its child. */
  #bindCheckpoint({ block: { id, header }, certificate }: ReadBlock): void {
    const { height, block } = this.verifier;
    if (header.height > height + 1) throw this.#refuseAudit(`the blocks here begin with ${header.height}`);
    const found = header.height === height ? id : header.parent;
    if (found !== block.id) {
      const detail =
        "the audit has executed another block at this height. Keep both, and compare them with other nodes";
      throw new FaultFound("block id", detail, { height, expected: block.id, found });
    }
    if (certificate !== undefined) this.verifier.offerCertificate(certificate);
  }

  #refuseAudit(why: string): AuditError {
    const remedy = "Use a node or backup that has that block, or name a new folder";
    return new AuditError(
      `the audit in ${this.#base.audit?.folder} is at block ${this.#from - 1}, and ${why}. ${remedy}`,
    );
  }
}
