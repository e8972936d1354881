/** Decides which blocks enter the ledger, live or proven by a certificate. Also applies the operator's rejections. */
import type { Block } from "../../../chain/block/block.ts";
import type { Header } from "../../../chain/block/header.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { AddOutcome } from "../../../chain/ledger.ts";
import type { Engine } from "../../engine.ts";
import type { BlockSync } from "./blockSync.ts";
import { CertificateIntake } from "./certificateIntake.ts";
import { DeferredBlockSenders } from "./deferredBlockSenders.ts";
import type { PeerKey } from "../../../base/key.ts";
import { isTimestampFarAhead, isOverQuota, lacksCertificateBelow } from "./uncommittedBlockQuota.ts";
import type { StaleVoteRecordDetector } from "../../peers/staleVoteRecordDetector.ts";
import { toStoredBlock } from "../../../chain/storedRecords.ts";
import { toRefusedBlockHaltReason } from "../../reasonCodes.ts";
import { LOG_MESSAGES } from "../../protocol/logMessages.ts";
import { HEAD_OVERDUE_MS } from "../../protocol/stepTimer.ts";
import type { SyncContext } from "../context.ts";

/** Dependencies that are constructed later, and used only while the replica runs. */
interface IntakeDependencies {
  readonly getEngine: () => Engine;
  readonly getSync: () => BlockSync;
  /** Whether blocks are ignored, because this node is about to restore a snapshot or is still choosing its chain. */
  readonly shouldIgnoreBlocks: () => boolean;
  /** Whether a block would raise this node's view further than a single producer is allowed to. */
  readonly isViewTooHigh: (header: Header) => boolean;
}

/** Outcomes after which a block may enter the ledger later. */
const DEFERRED_OUTCOMES: ReadonlySet<AddOutcome["kind"]> = new Set(["surplus", "orphan", "ofNextEngine"]);

export class BlockIntake {
  readonly certificates: CertificateIntake;
  readonly #core: SyncContext;
  readonly #later: IntakeDependencies;
  readonly #senders = new DeferredBlockSenders();
  /** Certified blocks of the next consensus engine, which are added to the ledger once that engine starts. */
  #nextEngineBlocks: readonly Block[] = [];

  constructor(
    core: SyncContext,
    staleRecordDetector: Pick<StaleVoteRecordDetector, "onCertificate">,
    later: IntakeDependencies,
  ) {
    this.#core = core;
    this.certificates = new CertificateIntake(core, staleRecordDetector, later.getEngine);
    this.#later = later;
  }

  isKnown(id: string): boolean {
    const { ledger } = this.#core;
    return ledger.get(id) !== undefined || ledger.isOrphan(id);
  }

  /** Loads the stored blocks into the ledger. They were verified before they were written. */
  restore(): void {
    const { ledger, effects, finality, options, getEngineAdapter, stepTime } = this.#core;
    for (const block of options.blocks) {
      // Exclude blocks dated far in the future, which releases up to 0.4.0 may have stored.
      const outcome = ledger.add(block, isTimestampFarAhead);
      if (outcome.kind === "rejected")
        effects.log("error", "storage", LOG_MESSAGES.invalidStoredBlock, { ...outcome.reason });
    }
    // Under BFT, limit the execution time at startup, since a Byzantine leader's blocks can take hours. The remaining
    // blocks are executed after startup, so that a later view can replace them.
    const isLong = (): boolean => !getEngineAdapter().trustsProducers && stepTime.lastedMs >= HEAD_OVERDUE_MS;
    for (let more = true; more && !isLong();) more = ledger.executeBlocks(Number.POSITIVE_INFINITY, isLong).more;
    // Apply the newest commit certificate in the stored blocks, since the irreversible height on disk may lag.
    // Otherwise former producers could certify another chain [P1].
    let proving: BlockNode | undefined = ledger.best;
    while (proving !== undefined && proving.block.proof === undefined) proving = proving.parent;
    if (proving !== undefined) this.certificates.haltOnError(finality.onBlockAdded(proving));
  }

  /** Adds a streamed or requested block with a valid signature to the ledger. */
  add(from: PeerKey, block: Block): AddOutcome {
    const isIgnored = this.#later.shouldIgnoreBlocks() || this.#later.isViewTooHigh(block.header);
    // This check needs no parent, so that the rest of such a stream is not held as orphans.
    const isUnproven = this.#later.getEngine().bft === undefined && lacksCertificateBelow(this.#core, block);
    const outcome: AddOutcome =
      isIgnored || isUnproven ? { kind: "surplus" } : this.#core.ledger.add(block, this.#isSurplus);
    if (outcome.kind === "ofNextEngine") this.#finalizeLastBlockOfEngine(block);
    if (outcome.kind === "added") this.#onBlocksAdded(outcome.nodes);
    else if (outcome.kind === "rejected") this.#senders.remove(block.id);
    // The block may enter the ledger later.
    else if (DEFERRED_OUTCOMES.has(outcome.kind)) this.#senders.add(block.id, from);
    else this.#creditEarlierSenders(block);
    return outcome;
  }

  /** Records the sender of a dropped block, because the block may enter the ledger later. */
  onBlockDropped(from: PeerKey, { id }: Block): void {
    this.#senders.add(id, from);
  }

  onPeerDown(peer: PeerKey): void {
    this.#senders.onPeerDown(peer);
  }

  /**
   * Handles a newly added block and the orphans that it has connected to the chain. Each block may have come from
   * several peers.
   */
  #onBlocksAdded(nodes: readonly BlockNode[]): void {
    for (const node of nodes) this.onBlockAdded(node);
    for (const { block } of nodes) this.#creditEarlierSenders(block);
    for (const node of nodes)
      for (const first of this.#core.ledger.listNextEngineBlocks(node)) this.#finalizeLastBlockOfEngine(first);
  }

  #creditEarlierSenders(block: Block): void {
    const before = this.#senders.remove(block.id);
    if (before.length > 0) this.#later.getSync().onBlockAcceptedLate(before, block);
  }

  /** Adds and commits blocks with valid signatures that are ancestors of a certified block. */
  addCertifiedBlocks(blocks: readonly Block[]): void {
    const { ledger, effects } = this.#core;
    const proven = new Set(blocks.map(({ id }) => id));
    for (const [index, block] of blocks.entries()) {
      const outcome = ledger.add(block, (each, parent) => !proven.has(each.id) && this.#isSurplus(each, parent));
      if (outcome.kind === "ofNextEngine") {
        this.#nextEngineBlocks = blocks.slice(index);
        return this.#finalizeLastBlockOfEngine(block);
      }
      if (outcome.kind === "added") this.#onBlocksAdded(outcome.nodes);
      else if (outcome.kind !== "known") {
        const unlinked = { code: "NOT_LINKED", detail: `it does not extend this node's chain (${outcome.kind})` };
        return effects.halt(
          toRefusedBlockHaltReason(block.id, outcome.kind === "rejected" ? outcome.reason : unlinked),
        );
      }
    }
    const top = blocks.at(-1) as Block;
    const last = ledger.get(top.id);
    if (last !== undefined) this.certificates.haltOnError(ledger.commit(last));
  }

  /**
   * Applies the certificate in the next engine's first block, which makes the current engine's last block irreversible
   * [E2].
   */
  #finalizeLastBlockOfEngine(first: Block): void {
    const { getEngineAdapter, options } = this.#core;
    const proof = getEngineAdapter().readBlockProof(first);
    // The signatures are verified here, because their producer set may have been unknown when the block arrived.
    if (proof?.id === first.header.parent && proof.claims.every(options.verify)) this.certificates.apply(proof);
  }

  /** Adds the blocks of the new engine that arrived before it started. */
  onEngineChanged(): void {
    this.#onBlocksAdded(this.#core.ledger.addNextEngineBlocks(this.#isSurplus));
    const proven = this.#nextEngineBlocks;
    this.#nextEngineBlocks = [];
    if (proven.length > 0) this.addCertifiedBlocks(proven);
  }

  /**
   * Stores a block that has entered the ledger, reports it to the engine, and applies the commit certificate that it
   * contains.
   */
  onBlockAdded(node: BlockNode): void {
    this.#core.effects.persistBlock(toStoredBlock(node.block));
    this.#later.getEngine().onHeader(node.block.header, node);
    const proof = this.#core.getEngineAdapter().readBlockProof(node.block);
    if (proof !== undefined) this.certificates.apply(proof);
    this.certificates.haltOnError(this.#core.finality.onBlockAdded(node));
  }

  /** Marks a block as invalid at the operator's request. */
  reject(id: string): void {
    const { ledger, effects } = this.#core;
    const rejected = ledger.reject(id);
    if (!rejected.ok) return effects.log("error", "chain", "a block cannot be rejected", { ...rejected.error });
    const node = rejected.value;
    effects.log("warn", "chain", "the operator rejected a block", { id, ...(node && { height: node.height }) });
    if (node !== undefined) this.#later.getEngine().onBlockRejected();
  }

  readonly #isSurplus = (block: Block, parent: BlockNode): boolean => {
    const { bft } = this.#later.getEngine();
    return bft === undefined ? isTimestampFarAhead(block, parent) : isOverQuota(this.#core, bft, block, parent);
  };
}
