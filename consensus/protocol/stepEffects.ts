/**
 * Collects the effects of a step. A step writes to disk at most once (`persist`). Votes and acks are sent only after
 * this write and all earlier ones are durable [S5].
 *
 * Each write has a token and gets two confirmations. `persisted`: the write is durable, so votes may be sent.
 * `onStored`, later: its blocks can be read from chain.db, so their memory may be freed.
 */
import { invariant } from "../../base/invariant.ts";
import type { DurableAction } from "../engine.ts";
import type { BlockNode } from "../../chain/blockNode.ts";
import { encodeFrontier } from "../../chain/history/merkle.ts";
import type { IrreversibleWrite, StoredBlock, StoredCertificate, StoredEvidence } from "../../chain/storedRecords.ts";
import type { CloseReason, Lane, LogLevel, PeerKey } from "../../net/types.ts";
import { shiftWhile } from "../../base/shiftWhile.ts";
import type { HaltReason } from "../reasonCodes.ts";
import type { CoreEffect } from "./effects.ts";

/**
 * Time for which the write of the irreversible height waits to be batched with another write, ms. A node that is killed
 * meanwhile learns the height again from its peers.
 */
export const IRREVERSIBLE_DELAY_MS = 100;
/** Batching delay for the write of the irreversible height while the engine waits for it, ms. */
export const AWAITED_RECORD_DELAY_MS = 5;
/**
 * Maximum number and size of outstanding writes: some seconds of the busiest chain. Beyond that the disk is full or
 * broken, and blocks must not pile up in memory.
 */
export const OUTSTANDING_PERSISTS_MAX = 2_048;
export const OUTSTANDING_BYTES_MAX = 256 * 1024 * 1024;
/** Time after which a write that has not ended counts as stuck, ms. */
export const DISK_STUCK_MS = 30_000;
/** Window over which the slowest disk write is tracked, ms. The previous window counts, too. */
export const DISK_LATENCY_WINDOW_MS = 30_000;

/** An action that runs once a write is durable. */
export type AfterPersist =
  | { readonly kind: "action"; readonly action: DurableAction }
  | { readonly kind: "irreversible"; readonly node: BlockNode };

export type AnyEffect = { readonly kind: string };

/** The content of the next write. */
interface NextWrite {
  readonly blocks: StoredBlock[];
  readonly evidence: StoredEvidence[];
  replaces: boolean;
  recordChanged: boolean;
  signedUpTo?: number;
  irreversible?: { readonly node: BlockNode; readonly persisted: IrreversibleWrite };
  /** Time at which `irreversible` is written even if nothing else is, ms. */
  dueAt: number;
}

function createNextWrite(): NextWrite {
  return { blocks: [], evidence: [], replaces: false, recordChanged: false, dueAt: Number.POSITIVE_INFINITY };
}

export class StepEffects<Own extends AnyEffect> {
  /** Number and size of the frames sent since the start. */
  sentFrames = 0;
  sentBytes = 0;
  readonly #now: () => number;
  #effects: (CoreEffect | Own)[] = [];
  #sends: { to: PeerKey; lane: Lane; parts: readonly Uint8Array[]; durable: boolean }[] = [];
  #next = createNextWrite();
  /** The last vote record that was written. */
  #record: Uint8Array | undefined;
  /** The newest write that records a block as irreversible. */
  #lastIrreversibleWrite: { readonly node: BlockNode; readonly recorded: Omit<IrreversibleWrite, "below"> } | undefined;
  /** Height of the newest certificate that was written. */
  #certifiedHeight = 0;
  /** Actions of this step that wait for all writes up to now. */
  #afterPersistActions: AfterPersist[] = [];
  /** Sequence number (token) of the last write. `#durableToken` is that of the last write that is on disk. */
  #token = 0;
  #durableToken = 0;
  /** The writes that are not durable yet, in order, with the size of their blocks. */
  readonly #writes: { readonly token: number; readonly bytes: number; begunAt: number }[] = [];
  #outstandingBytes = 0;
  /** Disk time of the slowest write since `since`, and of the slowest one in the period before, ms. */
  #slowestWrite = { since: 0, ms: 0, beforeMs: 0 };
  /** Irreversible blocks whose write cannot be read from chain.db yet, by token, ascending. */
  readonly #unstored: { readonly token: number; readonly node: BlockNode }[] = [];
  /**
   * Maps each block that is being written, or will be in this step, to the sequence number (token) of its write,
   * ascending.
   */
  readonly #tokenByBlock = new Map<string, number>();
  /**
   * Irreversible blocks that are not reported yet because their write is not durable, in batches ordered by that
   * write's sequence number.
   */
  readonly #unreported: { readonly token: number; readonly nodes: readonly BlockNode[] }[] = [];
  /** Actions of earlier steps that wait for a write, by token, ascending. */
  readonly #waitingActions: { readonly token: number; readonly after: readonly AfterPersist[] }[] = [];
  #halted: HaltReason | undefined;

  constructor(now: () => number) {
    this.#now = now;
  }

  /**
   * Current disk write latency, ms: that of the slowest recent write (last half minute or more), or of the running
   * write if that is longer. 0 if there was no recent write.
   */
  get diskMs(): number {
    const now = this.#now();
    const underWay = this.#writes[0];
    const { since, ms, beforeMs } = this.#slowestWrite;
    const slowestMs = now < since + 2 * DISK_LATENCY_WINDOW_MS ? Math.max(ms, beforeMs) : 0;
    return Math.max(slowestMs, underWay === undefined ? 0 : now - underWay.begunAt);
  }

  /** Number of writes that are not on disk yet. */
  get outstanding(): number {
    return this.#token - this.#durableToken;
  }

  /** True if so many writes are pending that the disk must be full or broken. */
  get isDiskBehind(): boolean {
    return this.outstanding > OUTSTANDING_PERSISTS_MAX || this.#outstandingBytes > OUTSTANDING_BYTES_MAX;
  }

  /**
   * Subtracts a slow step from the measured time of the running writes, whose confirmations waited for that step and
   * not for the disk.
   */
  onSlowStep(ms: number): void {
    for (const write of this.#writes) write.begunAt += ms;
  }

  /** True if a write has been under way for so long that the disk must be full or broken. */
  get isDiskStuck(): boolean {
    const oldest = this.#writes[0];
    return oldest !== undefined && this.#now() > oldest.begunAt + DISK_STUCK_MS;
  }

  add(effect: CoreEffect | Own): void {
    if (effect.kind === "send" && "parts" in effect) this.#countSent(effect.parts);
    this.#effects.push(effect);
  }

  log(level: LogLevel, layer: string, message: string, fields?: Record<string, unknown>): void {
    this.add({ kind: "log", level, layer, message, ...(fields && { fields }) });
  }

  disconnect(peer: PeerKey, reason: CloseReason, detail: string): void {
    this.log("warn", "net", "closes a link", { peer, reason, detail });
    this.add({ kind: "disconnect", peer, reason, detail });
  }

  /**
   * Halts the replica permanently, because this node or a quorum is broken.
   * @param certificates the certificates that contradict each other
   */
  halt(reason: HaltReason, certificates: readonly Uint8Array[] = []): void {
    if (this.#halted !== undefined) return;
    this.#halted = reason;
    this.add({ kind: "halt", reason, certificates });
  }

  /** Why the replica has halted; undefined while it runs. */
  get halted(): HaltReason | undefined {
    return this.#halted;
  }

  send(to: PeerKey, lane: Lane, parts: readonly Uint8Array[], durable: boolean): void {
    this.#countSent(parts);
    this.#sends.push({ to, lane, parts, durable });
  }

  #countSent(parts: readonly Uint8Array[]): void {
    this.sentFrames++;
    for (const { length } of parts) this.sentBytes += length;
  }

  persistBlock(block: StoredBlock): void {
    this.#next.blocks.push(block);
    this.#tokenByBlock.set(block.id, this.#token + 1);
  }
  /** Overwrites a wrongly signed stored block with a valid copy. */
  replaceBlock(block: StoredBlock): void {
    this.#next.blocks.push(block);
    this.#next.replaces = true;
  }
  persistRecord(): void {
    this.#next.recordChanged = true;
  }
  /** The vote record that was last given to the disk; undefined: none since the start. */
  get record(): Uint8Array | undefined {
    return this.#record;
  }
  /**
   * Records a block as irreversible, with the next write or after a short delay.
   * @param newest the newest known certificate, of this block or an ancestor
   */
  persistIrreversible(
    node: BlockNode,
    irreversible: Omit<IrreversibleWrite, "below">,
    newest?: StoredCertificate,
  ): void {
    const before = this.#next.irreversible?.persisted.producerSets ?? [];
    const producerSets = [...before, ...(irreversible.producerSets ?? [])];
    const isNews =
      irreversible.certificate.length === 0 && newest !== undefined && newest.height > this.#certifiedHeight;
    const persisted = {
      ...irreversible,
      ...(isNews && { below: newest }),
      ...(producerSets.length > 0 && { producerSets }),
    };
    const { producerSets: _, ...recorded } = irreversible;
    this.#lastIrreversibleWrite = { node, recorded };
    this.#next.irreversible = { node, persisted };
    this.#next.dueAt = Math.min(this.#next.dueAt, this.#now() + IRREVERSIBLE_DELAY_MS);
  }

  /**
   * Persists a certificate built after its block was recorded as irreversible. An earlier certificate is written
   * together with that record.
   */
  persistCertificate(certificate: StoredCertificate): void {
    const { node, recorded } = this.#lastIrreversibleWrite ?? {};
    if (node === undefined || recorded === undefined || node.height < certificate.height) return;
    const isOfNode = node.id === certificate.id;
    this.persistIrreversible(
      node,
      isOfNode ? { ...recorded, certificate: certificate.certificate } : recorded,
      certificate,
    );
  }

  /**
   * Persists the certificate of the replica's starting block. A node that starts from a snapshot has none, and an idle
   * chain causes no later write that would store one.
   */
  persistFirstCertificate(node: BlockNode, certificate: Uint8Array): void {
    if (this.#lastIrreversibleWrite !== undefined) return;
    const { height, id, frontier } = node;
    this.persistIrreversible(node, { height, id, certificate, frontier: encodeFrontier(frontier) });
  }

  /** Time at which the irreversible block has to be written, ms; Infinity if none waits. */
  get deadline(): number {
    return this.#next.dueAt;
  }
  /** Shortens the delay of writing the irreversible height, because the engine waits for it. */
  persistIrreversibleSooner(): void {
    this.#next.dueAt = Math.min(this.#next.dueAt, this.#now() + AWAITED_RECORD_DELAY_MS);
  }
  /** Writes the irreversible height without delay, because the replica or its engine is about to stop. */
  onStopping(): void {
    if (this.#next.irreversible !== undefined) this.#next.dueAt = this.#now();
  }
  persistEvidence(evidence: StoredEvidence): void {
    this.#next.evidence.push(evidence);
  }
  /** Records that the signatures of all irreversible blocks up to this height are valid. */
  persistVerifiedHeight(height: number): void {
    this.#next.signedUpTo = height;
  }
  whenDurable(after: AfterPersist): void {
    this.#afterPersistActions.push(after);
  }

  /**
   * Delays reporting irreversible blocks until they are on the local disk. {@link onPersisted} then returns them, in
   * order.
   * @returns false if they are already on disk
   */
  holdUntilPersisted(nodes: readonly BlockNode[]): boolean {
    const token = Math.max(
      this.#tokenByBlock.get((nodes.at(-1) as BlockNode).id) ?? 0,
      this.#unreported.at(-1)?.token ?? 0,
    );
    if (token > 0) this.#unreported.push({ token, nodes });
    return token > 0;
  }

  /**
   * Handles the confirmation that a write and all earlier ones are durable.
   * @returns the irreversible blocks and the actions that waited for these writes, in order
   */
  onPersisted(token: number): { readonly irreversible: readonly BlockNode[]; readonly after: readonly AfterPersist[] } {
    invariant(token <= this.#token, "the disk confirms only writes that it was given", { token, last: this.#token });
    this.#durableToken = Math.max(this.#durableToken, token);
    for (const { bytes } of drainUpTo(this.#writes, token)) this.#outstandingBytes -= bytes;
    for (const [id, writtenBy] of this.#tokenByBlock) {
      if (writtenBy > this.#durableToken) break;
      this.#tokenByBlock.delete(id);
    }
    return {
      irreversible: drainUpTo(this.#unreported, this.#durableToken).flatMap(({ nodes }) => nodes),
      after: drainUpTo(this.#waitingActions, this.#durableToken).flatMap(({ after }) => after),
    };
  }

  /**
   * Handles the confirmation that all writes up to this token can be read from chain.db.
   * @param diskMs the disk's own time for the write, which unlike the time until `persisted` excludes waits for the CPU
   * @returns the newest irreversible block that is readable there; undefined if unchanged
   */
  onStored(token: number, diskMs: number): BlockNode | undefined {
    invariant(token <= this.#token, "chain.db takes only writes that it was given", { token, last: this.#token });
    this.#recordDiskLatency(diskMs);
    return drainUpTo(this.#unstored, token).at(-1)?.node;
  }

  #recordDiskLatency(ms: number): void {
    const now = this.#now();
    const { since, ms: before } = this.#slowestWrite;
    if (now < since + DISK_LATENCY_WINDOW_MS) this.#slowestWrite.ms = Math.max(ms, before);
    else this.#slowestWrite = { since: now, ms, beforeMs: now < since + 2 * DISK_LATENCY_WINDOW_MS ? before : 0 };
  }

  /** Removes and returns this step's waiting actions if no write is outstanding. */
  drainReadyActions(): AfterPersist[] {
    if (this.#isDirty() || this.#token > this.#durableToken) return [];
    const after = this.#afterPersistActions;
    this.#afterPersistActions = [];
    return after;
  }

  /**
   * Ends the step.
   * @returns its effects, in the order in which they have to be carried out
   */
  finish(encodeRecord: () => Uint8Array): (CoreEffect | Own)[] {
    const effects: (CoreEffect | Own)[] = [];
    if (this.#isDirty()) {
      const { blocks, replaces, recordChanged, irreversible, evidence, signedUpTo } = this.#next;
      const token = ++this.#token;
      if (recordChanged) this.#record = encodeRecord();
      effects.push({
        kind: "persist",
        token,
        blocks,
        ...(replaces && { replaces }),
        ...(recordChanged && this.#record && { record: this.#record }),
        ...(irreversible && { irreversible: irreversible.persisted }),
        ...(evidence.length > 0 && { evidence }),
        ...(signedUpTo !== undefined && { signedUpTo }),
      });
      const bytes = blocks.reduce((sum, { header, body }) => sum + header.length + body.length, 0);
      this.#writes.push({ token, bytes, begunAt: this.#now() });
      this.#outstandingBytes += bytes;
      if (irreversible !== undefined) {
        const { node, persisted } = irreversible;
        this.#certifiedHeight =
          persisted.certificate.length > 0 ? node.height : (persisted.below?.height ?? this.#certifiedHeight);
        this.#afterPersistActions.push({ kind: "irreversible", node });
        this.#unstored.push({ token, node });
      }
      this.#next = createNextWrite();
    }
    if (this.#afterPersistActions.length > 0) {
      this.#waitingActions.push({ token: this.#token, after: this.#afterPersistActions });
      this.#afterPersistActions = [];
    }
    const pending = this.#token > this.#durableToken;
    for (const { to, lane, parts, durable } of this.#sends) {
      effects.push({ kind: "send", to, lane, parts, ...(durable && pending && { after: this.#token }) });
    }
    this.#sends = [];
    effects.push(...this.#effects);
    this.#effects = [];
    return effects;
  }

  /** Ends the step in which the replica has halted. The step's writes and messages are discarded. */
  finishHalted(): (CoreEffect | Own)[] {
    return this.#effects.splice(0).filter(({ kind }) => kind === "halt" || kind === "log" || kind === "pauseLane");
  }

  /** Ends a step of a halted replica. It returns the effects of gossip, and writes no blocks or votes. */
  finishWithGossipOnly(): (CoreEffect | Own)[] {
    return this.#effects.splice(0);
  }

  #isDirty(): boolean {
    if (this.#next.blocks.length > 0 || this.#next.evidence.length > 0 || this.#next.signedUpTo !== undefined)
      return true;
    return this.#next.recordChanged || this.#now() >= this.#next.dueAt;
  }
}

function drainUpTo<T extends { readonly token: number }>(entries: T[], token: number): T[] {
  return shiftWhile(entries, (each) => each.token <= token);
}
