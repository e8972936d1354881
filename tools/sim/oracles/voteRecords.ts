/**
 * Oracle 5 for Raft and VSR: vote records never regress, even across restarts, and no message is sent before the vote
 * or ack in it is on disk. The oracle reads the frames (`wireDecoders.ts`) and the simulated disk, so it does not rely on what
 * a node reports.
 */
import { sha256Hex } from "../../../base/hash.ts";
import type { EngineName } from "../../../chain/producers/engineName.ts";
import { RuleBroken } from "../violation.ts";
import { detectRecordEngine, isCompleteVoteRecord, type WireMessage, type WireRecord } from "./wireDecoders.ts";

/** The durable blocks of a node. */
export interface DurableBlocks {
  has(id: string): boolean;
  /** Returns whether a block was ever on the disk, even if it has since been damaged or pruned. */
  wasEverStored(id: string): boolean;
  getParentId(id: string): string | undefined;
  isIrreversible(id: string): boolean;
  /**
   * Returns whether a block was on the disk and was discarded, because another block at its height became irreversible.
   */
  isPruned(id: string): boolean;
}

const DURABLE_FIRST_RULE = "no message leaves before its promise is on disk";
const MONOTONIC_RULE = "vote records are monotone, also across restarts";

const NOTHING_ACKED: WireRecord["acked"] = { view: -1, height: -1, id: "" };

type WireBlock = Extract<WireMessage, { kind: "block" }>;

interface DurablePromises {
  record: WireRecord;
  /** Votes that the disk of this node ever held, by view. */
  readonly votes: Map<number, string>;
}

export class VoteRecordOracle {
  readonly #keys: readonly string[];
  readonly #issued: (WireRecord | undefined)[] = [];
  readonly #durable: (DurablePromises | undefined)[] = [];
  /**
   * For each node, the blocks and acks that were on its disk when it first sent them. The node may resend these after a
   * disk loss, because peers return them.
   */
  readonly #sentPromises: Set<string>[];
  /** For each node, the last view that it reached under the previous engine. */
  readonly #pastViews: (number | undefined)[] = [];

  readonly #engineOf: (id: string) => EngineName;
  readonly #mayGiveUp: () => boolean;

  /**
   * Creates the oracle for the vote records of Raft and VSR.
   * @param keys public keys of the nodes, by index
   * @param engineOf returns the engine that commits a block. A Raft leader must have persisted a vote for itself, a VSR
   * leader only its view
   * @param mayGiveUp returns whether execution results may differ between nodes. A producer may then abandon a block
   * that it has acked [D1]
   */
  constructor(keys: readonly string[], engineOf: (id: string) => EngineName = () => "raft", mayGiveUp = () => false) {
    this.#mayGiveUp = mayGiveUp;
    this.#keys = keys;
    this.#engineOf = engineOf;
    this.#sentPromises = keys.map(() => new Set());
  }

  /** Checks that a vote record that a node is about to write does not regress from the previous one. */
  onRecordWriteRequested(node: number, record: WireRecord): void {
    const before = this.#issued[node];
    if (before !== undefined) assertRecordMonotonic(node, before, record, this.#mayGiveUp());
    this.#issued[node] = record;
  }

  /** Checks a vote record that has reached the disk, and remembers it for the checks of sent messages. */
  onRecordDurable(node: number, record: WireRecord): void {
    const known = this.#durable[node];
    if (known !== undefined) assertRecordMonotonic(node, known.record, record, this.#mayGiveUp());
    const durable = known ?? { record, votes: new Map() };
    durable.record = record;
    if (record.votedFor !== undefined) recordVote(node, durable.votes, record.view, record.votedFor);
    this.#durable[node] = durable;
  }

  /** Resets a restarting node's last issued record to the record on its disk. */
  onRestart(node: number): void {
    this.#issued[node] = this.#durable[node]?.record;
  }

  /** Records that node `to` continues with the disk and vote history of node `from`. */
  onKeyRotation(from: number, to: number): void {
    this.#durable[to] = this.#durable[from];
    this.#sentPromises[to] = this.#getSentVotesAndAcks(from);
    this.#pastViews[to] = this.#pastViews[from];
  }

  /**
   * Forgets the vote records of a node that has lost its disk. Any vote that the node sends without a new record is a
   * violation.
   */
  onDiskLost(node: number): void {
    this.#durable[node] = this.#issued[node] = undefined;
  }

  /**
   * Clears the tracked vote and ack of a node that switches engines. The node must still not contradict its earlier
   * votes.
   */
  onEngineChange(node: number): void {
    const durable = this.#durable[node];
    if (durable !== undefined) {
      this.#pastViews[node] = durable.record.view;
      durable.record = { ...durable.record, votedFor: undefined, acked: NOTHING_ACKED };
    }
    this.#issued[node] = durable?.record;
  }

  /**
   * Records the blocks that remain on a node's disk after its vote record is lost. An isolated leader may send these
   * blocks for the first time after the loss, which is allowed because its view was on disk when it produced them.
   */
  onBlocksRetained(node: number, blocks: readonly Pick<WireBlock, "id" | "header">[]): void {
    for (const block of blocks) {
      try {
        this.#assertLeaderViewDurable(node, block);
      } catch (error) {
        if (!(error instanceof RuleBroken)) throw error;
      }
    }
  }

  /**
   * Records that a node's disk was replaced by an older copy. The node must still not contradict the later votes that
   * it has forgotten.
   */
  onDiskRestored(node: number, record: WireRecord | undefined): void {
    const durable = this.#durable[node];
    this.#issued[node] = record;
    if (durable === undefined || record === undefined) this.#durable[node] = undefined;
    else durable.record = record;
  }

  /** Checks that the vote, view or ack in an outgoing message is already on the sender's disk. */
  onSend(node: number, message: WireMessage, disk: DurableBlocks): void {
    const self = this.#keys[node] as string;
    switch (message.kind) {
      case "vote":
        if (message.signer !== self || !message.granted || message.preVote) return;
        return this.#assertVoteDurableOrViewLeft(node, message.view, message.candidate, "a vote");
      case "requestVote":
        if (message.signer === self && !message.preVote)
          this.#assertVoteDurableOrViewLeft(node, message.view, self, "a candidacy");
        return;
      case "doViewChange":
        if (message.signer !== self) return;
        this.#assertViewDurable(node, message.view, "a departure");
        return this.#assertBlockDurable(
          node,
          message.head.id,
          disk,
          `a departure with ${message.head.view}/${message.head.height}`,
        );
      case "commitNotice":
      case "recoveryResponse":
        if (message.signer === self) this.#assertViewDurable(node, message.view, `a ${message.kind}`);
        return;
      case "heartbeat":
        if (message.signer === self) this.#assertVoteDurable(node, message.view, self, "a heartbeat");
        return;
      case "ack":
        // Skip other nodes' acks, and the node's own acks from the previous engine, which it may still relay while they
        // are in flight.
        if (message.signer !== self || message.view <= (this.#pastViews[node] ?? -1)) return;
        this.#assertAckDurable(node, message, disk);
        this.#getSentVotesAndAcks(node).add(`ack ${message.id}`);
        return;
      case "block":
        return this.#assertLeaderViewDurable(node, message);
      case "certificate":
        return this.#assertOwnAckDurable(node, message, disk);
      default:
        return;
    }
  }

  /** Checks, once for each block, that a leader had its view on disk before it sent its block. */
  #assertLeaderViewDurable(node: number, { id, header }: Pick<WireBlock, "id" | "header">): void {
    const self = this.#keys[node] as string;
    if (header.producer !== self || this.#getSentVotesAndAcks(node).has(id)) return;
    if (this.#engineOf(id) === "raft") this.#assertVoteDurable(node, header.view, self, "a block");
    else if (this.#engineOf(id) === "vsr") this.#assertViewDurable(node, header.view, "a block");
    this.#getSentVotesAndAcks(node).add(id);
  }

  /**
   * Checks that a vote was persisted, or that the disk has skipped the vote's view. One step may vote and then enter a
   * higher view, so that only the higher view is persisted. The node then cannot vote for another candidate in the
   * earlier view.
   */
  #assertVoteDurableOrViewLeft(node: number, view: number, candidate: string, what: string): void {
    const durable = this.#durable[node];
    if (durable !== undefined && durable.record.view > view && !durable.votes.has(view)) return;
    this.#assertVoteDurable(node, view, candidate, what);
  }

  #assertVoteDurable(node: number, view: number, candidate: string, what: string): void {
    const voted = this.#durable[node]?.votes.get(view);
    if (voted === candidate) return;
    const detail = `${what} of view ${view} for ${candidate.slice(0, 8)}; on disk: ${voted?.slice(0, 8) ?? "no vote of that view"}`;
    throw new RuleBroken("promises", DURABLE_FIRST_RULE, detail, [node]);
  }

  #assertViewDurable(node: number, view: number, what: string): void {
    const entered = this.#durable[node]?.record.view;
    if (entered !== undefined && entered >= view) return;
    throw new RuleBroken(
      "promises",
      DURABLE_FIRST_RULE,
      `${what} of view ${view}; on disk: ${entered ?? "no record"}`,
      [node],
    );
  }

  #assertAckDurable(node: number, ack: Extract<WireMessage, { kind: "ack" }>, disk: DurableBlocks): void {
    const { acked } = this.#durable[node]?.record ?? { acked: { view: -1, height: -1 } };
    const recorded = acked.view !== ack.view ? acked.view > ack.view : acked.height >= ack.height;
    if (!recorded) {
      const detail = `an ack of ${ack.view}/${ack.height}; on disk: ${acked.view}/${acked.height}`;
      throw new RuleBroken("promises", DURABLE_FIRST_RULE, detail, [node]);
    }
    this.#assertBlockDurable(node, ack.id, disk, `an ack of ${ack.view}/${ack.height}`);
  }

  #assertBlockDurable(node: number, id: string, disk: DurableBlocks, what: string): void {
    for (let at: string | undefined = id; at === undefined || !disk.isIrreversible(at); at = disk.getParentId(at)) {
      if (at !== undefined && disk.isPruned(at)) return;
      if (at === undefined || !disk.has(at)) {
        throw new RuleBroken("promises", DURABLE_FIRST_RULE, `${what}: block ${at ?? `below ${id}`} is not on disk`, [
          node,
        ]);
      }
    }
  }

  #getSentVotesAndAcks(node: number): Set<string> {
    return this.#sentPromises[node] as Set<string>;
  }

  /**
   * Checks that a node includes its own ack in an outgoing certificate only after the acked block has reached its disk.
   */
  #assertOwnAckDurable(
    node: number,
    { view, path, acks }: Extract<WireMessage, { kind: "certificate" }>,
    disk: DurableBlocks,
  ): void {
    const self = this.#keys[node] as string;
    for (const { signer, position } of acks) {
      if (signer !== self) continue;
      const id = sha256Hex(path[position] as Uint8Array);
      const told = this.#getSentVotesAndAcks(node);
      if (told.has(`ack ${id}`)) continue;
      if (disk.wasEverStored(id)) {
        told.add(`ack ${id}`);
        continue;
      }
      const detail = `a certificate of view ${view} with an ack of its own: block ${id} was never on disk`;
      throw new RuleBroken("promises", DURABLE_FIRST_RULE, detail, [node]);
    }
  }
}

/** Checks that an engine change does not clear the flag that marks a vote record as lost or outdated [S13]. */
export function assertRecordLossFlagKept(node: number, before: Uint8Array | undefined, after: Uint8Array): void {
  if (before === undefined || isCompleteVoteRecord(before) || !isCompleteVoteRecord(after)) return;
  const [from, to] = [detectRecordEngine(before), detectRecordEngine(after)];
  if (from !== to)
    throw new RuleBroken("promises", "a lost record stays lost when the engine changes [S13]", `${from} to ${to}`, [
      node,
    ]);
}

/** Notes a vote, and detects a second one in the same view, also when the record has forgotten the first. */
function recordVote(node: number, votes: Map<number, string>, view: number, candidate: string): void {
  const before = votes.get(view);
  if (before !== undefined && before !== candidate) {
    const detail = `view ${view}: for ${candidate.slice(0, 8)} after ${before.slice(0, 8)}`;
    throw new RuleBroken("promises", "a producer votes once in each view [R1]", detail, [node]);
  }
  votes.set(view, candidate);
}

function assertRecordMonotonic(node: number, before: WireRecord, after: WireRecord, mayGiveUp: boolean): void {
  const fail = (detail: string): never => {
    throw new RuleBroken("promises", MONOTONIC_RULE, detail, [node]);
  };
  if (after.view < before.view) fail(`view ${after.view} after ${before.view}`);
  if (after.view === before.view && before.votedFor !== undefined && after.votedFor !== before.votedFor) {
    fail(`vote of view ${after.view} for ${after.votedFor?.slice(0, 8)} after ${before.votedFor.slice(0, 8)}`);
  }
  const [now, then] = [after.acked, before.acked];
  const below = now.view !== then.view ? now.view < then.view : now.height < then.height;
  if (below && !mayGiveUp) fail(`acked head ${now.view}/${now.height} after ${then.view}/${then.height}`);
}
