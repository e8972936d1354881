/**
 * Under BFT a leader may be dead or censoring, and only producers that know of pending work replace it. So a node with
 * waiting transactions rebroadcasts them to all producers: soon if no block arrives, and otherwise every view timeout
 * (docs/design/protocol.md, section 4, "Transactions").
 *
 * Normally one transaction is sent, which is enough to signal pending work; a batch after each block would fill a slow
 * connection. Only a follower sends its overdue transactions as a batch, also to neighbouring followers, because its
 * routes may lead through a Byzantine node.
 */
import { listBlockAndChildVoters } from "../../../chain/producers/producerSets.ts";
import { HOPS_MAX } from "../../../net/transport/constants.ts";
import type { Transport } from "../../../net/transport/types.ts";
import { REBROADCAST_DELAY_SHARE } from "../../bft/leaderTurnTimer.ts";
import { FORWARD_MAX_BYTES } from "../../constants.ts";
import type { Engine } from "../../engine.ts";
import type { PoolEntry } from "../../mempool/mempool.ts";
import { ANONYMOUS_PAYER } from "../../mempool/fairScheduler.ts";
import type { BlockSync } from "../../sync/blockSync.ts";
import type { CatchUp } from "../catchUp/catchUp.ts";
import type { Core } from "../replicaContext.ts";
import { encodeForwardedBatch } from "./payerVouchers.ts";
import { chooseRelaySource, NO_SOURCE } from "../peers/payers.ts";

/** Size above which a rebroadcast of transactions is repeated only once they are overdue. */
const LARGE_BATCH_BYTES = FORWARD_MAX_BYTES / 16;

export class TransactionRebroadcast {
  readonly #core: Core;
  readonly #transport: Transport;
  readonly #sync: BlockSync;
  readonly #catchUp: CatchUp;
  readonly #engine: () => Engine;
  /** Time since which transactions wait and no block has come, ms; undefined while none waits. */
  #silentSince: number | undefined;
  #headId = "";
  /**
   * Time of the next rebroadcast because no block has arrived, ms. `#overdueAt` is the time of the next periodic
   * rebroadcast of overdue transactions.
   */
  #stallRebroadcastAt = Number.POSITIVE_INFINITY;
  #overdueAt = Number.POSITIVE_INFINITY;
  #wasLarge = false;
  /** The transaction of the last rebroadcast, if this node is a producer and has it from another node. */
  #relayedId: string | undefined;

  constructor(core: Core, transport: Transport, sync: BlockSync, catchUp: CatchUp, engine: () => Engine) {
    this.#core = core;
    this.#transport = transport;
    this.#sync = sync;
    this.#catchUp = catchUp;
    this.#engine = engine;
  }

  get deadline(): number {
    return Math.min(this.#stallRebroadcastAt, this.#overdueAt);
  }

  /** Rebroadcasts waiting transactions if that is due. Called at the end of every step. */
  onStepEnd(): void {
    const { ledger, mempool } = this.#core;
    const { head } = ledger;
    const networkMs = this.#engine().bft?.networkMs;
    // Do not rebroadcast while far behind: the transactions may already be committed, and would delay this node's block
    // requests.
    if (networkMs === undefined || this.#catchUp.pullsOldBlocks || !mempool.hasWork(head.block.header.time)) {
      this.#silentSince = undefined;
      this.#wasLarge = false;
      this.#stallRebroadcastAt = this.#overdueAt = Number.POSITIVE_INFINITY;
      return;
    }
    const now = this.#core.now();
    if (this.#silentSince === undefined || head.id !== this.#headId) {
      this.#headId = head.id;
      this.#silentSince = now;
      this.#stallRebroadcastAt = now + REBROADCAST_DELAY_SHARE * networkMs;
      this.#overdueAt = Math.min(this.#overdueAt, now + networkMs);
    }
    if (now < this.deadline) return;
    const isOverdue = now >= this.#overdueAt;
    const isSilent = now >= this.#stallRebroadcastAt;
    if (isOverdue) this.#overdueAt = now + networkMs;
    // The interval doubles, until the periodic rebroadcast of overdue transactions takes over.
    const silentMs = now - this.#silentSince;
    if (isSilent) this.#stallRebroadcastAt = 2 * silentMs < networkMs ? now + silentMs : Number.POSITIVE_INFINITY;
    // Once a relayed large transaction is gone, a producer sends the next one to the leader without delay. An honest
    // leader that lacks it would otherwise idle while this node counts that time against its turn [B12]. A node's own
    // ones are on their way to the leader already, and a copy of each would fill a slow connection.
    const isRelayedGone = this.#relayedId !== undefined && mempool.get(this.#relayedId)?.state !== "pending";
    if (isOverdue || !this.#wasLarge || isRelayedGone) this.#rebroadcast(isSilent ? now : now - networkMs, isOverdue);
  }

  /** Sends transactions that had arrived by a certain time, ms. */
  #rebroadcast(arrivedBy: number, isOverdue: boolean): void {
    const { ledger, mempool, start } = this.#core;
    const producers = listBlockAndChildVoters(ledger.head);
    const isProducer = producers.includes(start.self);
    const isBatch = isOverdue && !isProducer;
    const due = (isOwn: boolean): Batch | undefined =>
      buildBatch(
        this.#core,
        mempool.listWaiting(ledger.head.block.header.time, isOwn),
        arrivedBy,
        isBatch ? FORWARD_MAX_BYTES : 0,
      );
    const [own, relayed] = [due(true), due(false)];
    const leader = this.#engine().bft?.nextProducer;
    const receivers = this.#wasLarge && !isOverdue ? producers.filter((key) => key === leader) : producers;
    this.#wasLarge = (own?.payload.length ?? 0) + (relayed?.payload.length ?? 0) > LARGE_BATCH_BYTES;
    this.#relayedId = isProducer && own === undefined ? relayed?.firstId : undefined;
    for (const batch of isProducer ? [own ?? relayed] : [own, relayed]) {
      if (batch === undefined) continue;
      const { payload, source = start.self } = batch;
      const followers = isBatch
        ? [...this.#sync.getConnections().keys()].filter((key) => !producers.includes(key))
        : [];
      const all = [...receivers, ...followers];
      this.#transport.forward({ source, payload, onward: all.filter((key) => key !== source), ttl: HOPS_MAX }, "bulk");
      // Send the original source a copy without a source: it may have lost the transactions in a crash, and it drops
      // frames that carry its own key as source.
      if (all.includes(source))
        this.#transport.forward({ source: NO_SOURCE, payload, onward: [source], ttl: HOPS_MAX }, "bulk");
    }
  }
}

interface Batch {
  readonly firstId: string;
  readonly payload: Uint8Array;
  /**
   * The source that the batch is sent under, so that this node's member is not charged for other nodes' transactions;
   * undefined for this node itself.
   */
  readonly source: string | undefined;
}

/**
 * Builds a batch from the first entries that arrived by `arrivedBy`: as many as fit in `maxBytes`, and at least one.
 */
function buildBatch(core: Core, entries: Iterable<PoolEntry>, arrivedBy: number, maxBytes: number): Batch | undefined {
  const batch: PoolEntry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    if (entry.arrivedAt > arrivedBy) continue;
    bytes += entry.bytes.length;
    if (batch.length > 0 && bytes > maxBytes) break;
    batch.push(entry);
  }
  const [first] = batch;
  if (first === undefined) return undefined;
  // Keep the original source only if it is authenticated: another member can also admit this member's follower, and
  // then send transactions that claim that follower as source.
  const isProven = batch.every(
    ({ source = "", payer }) =>
      source === first.source && payer !== ANONYMOUS_PAYER && chooseRelaySource(core, source, payer) === source,
  );
  const source = first.source === undefined || isProven ? first.source : NO_SOURCE;
  return { firstId: first.id, source, payload: encodeForwardedBatch(core, batch) };
}
