/**
 * Under BFT a leader may be dead or censoring, and only producers that know of pending work replace it. So a node with
 * waiting transactions rebroadcasts them to all producers: soon if no block arrives, and otherwise every view timeout
 * (docs/design/protocol.md, section 4, "Transactions").
 *
 * One transaction is enough to signal pending work. Only a follower names all its overdue ones, also to neighbouring
 * followers, because its routes may lead through a Byzantine node. A reminder carries ids, and the receiver asks for what
 * it lacks. An id is no work for a voter, which could not show the transaction to the leader.
 */
import { fromTrustedHex } from "../../base/bytes.ts";
import type { PeerKey } from "../../base/key.ts";
import { REMINDER_RULES } from "../../chain/versions.ts";
import { listBlockAndChildVoters } from "../../chain/producers/producerSets.ts";
import { HOPS_MAX } from "../../net/transport/constants.ts";
import type { Transport } from "../../net/transport/types.ts";
import { REBROADCAST_DELAY_SHARE } from "../bft/leaderTurnTimer.ts";
import { FORWARD_MAX_BYTES, FORWARD_RETRY_MS, ANONYMOUS_PAYER } from "../constants.ts";
import type { Engine } from "../engine.ts";
import type { PoolEntry } from "./mempool.ts";
import { REMINDER_IDS_MAX, type TransactionIds, MEMPOOL_MESSAGES } from "./messages.ts";
import { computeCrossingMs } from "../linkCapacity.ts";
import type { BlockSync } from "../sync/stream/blockSync.ts";
import type { CatchUp } from "../sync/catchUp/catchUp.ts";
import { encodeForwardedBatch } from "./payerVouchers.ts";
import { chooseRelaySource, NO_SOURCE } from "../peers/payers.ts";
import type { MempoolContext } from "./context.ts";

/** Size up to which a reminder carries the bytes, which cross the slowest link faster than a usual round trip takes. */
const SMALL_BYTES = 4_096;
/** Number of view timeouts after which a transaction of any size is overdue. With a turn, it bounds censorship. */
const OVERDUE_TIMEOUTS_MAX = 4;

/** Records that a node is sent a transaction. @returns false if an earlier copy of a large one may be on its way */
export function recordCopy(entry: PoolEntry, to: PeerKey, now: number): boolean {
  if (entry.bytes.length <= SMALL_BYTES) return true;
  entry.copies ??= new Map();
  if (now < (entry.copies.get(to) ?? 0)) return false;
  entry.copies.set(to, now + FORWARD_RETRY_MS + computeCrossingMs(entry.bytes.length));
  return true;
}

export class TransactionRebroadcast {
  readonly #core: MempoolContext;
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
  /** For each link, the ids of the last reminders. The neighbour may ask for each once. */
  readonly #offers = new WeakMap<object, Set<string>>();

  constructor(core: MempoolContext, transport: Transport, sync: BlockSync, catchUp: CatchUp, engine: () => Engine) {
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
    this.#remind(isSilent ? now : now - networkMs, isOverdue, networkMs);
  }

  onTransactionIds(from: PeerKey, { waiting, missing }: TransactionIds): void {
    const { ledger, mempool } = this.#core;
    if (this.#engine().bft === undefined || ledger.nextVersions.rules < REMINDER_RULES) return;
    const open = waiting.filter((id) => ledger.findTransaction(fromTrustedHex(id)) === undefined);
    // A voter's clock runs while the bytes travel, so the leader owes it a block.
    if (open.length > 0 && ledger.isVoter(from) && this.#engine().state.status === "leader")
      mempool.setBlockRequested();
    const unknown = open.filter((id) => mempool.get(id) === undefined);
    if (unknown.length > 0) this.#sendIds(from, { waiting: [], missing: unknown });
    const link = this.#sync.getConnections().get(from);
    const offered = link && this.#offers.get(link);
    const batch = missing.flatMap((id) => (offered?.delete(id) === true && mempool.get(id)) || []);
    this.#sendBytes(
      batch.filter(({ state }) => state !== "included"),
      [from],
    );
  }

  /** @param arrivedBy the latest arrival of a transaction that is named, ms */
  #remind(arrivedBy: number, isOverdue: boolean, networkMs: number): void {
    const { ledger, mempool, options, now } = this.#core;
    const producers = listBlockAndChildVoters(ledger.head);
    const isProducer = producers.includes(options.self);
    const isBatch = isOverdue && !isProducer;
    const all = isBatch ? [...new Set([...producers, ...this.#sync.getConnections().keys()])] : producers;
    const { bft, state } = this.#engine();
    let hasReminded = false;
    for (const isOwn of [true, false]) {
      const batch: PoolEntry[] = [];
      let bytes = 0;
      let first: PoolEntry | undefined;
      for (const entry of mempool.listWaiting(ledger.head.block.header.time, isOwn)) {
        if (entry.arrivedAt > arrivedBy) continue;
        first ??= entry;
        bytes += entry.bytes.length;
        // Bytes are overdue once the slowest link could have carried them to the leader, and back in a block.
        const waitMs = Math.min(OVERDUE_TIMEOUTS_MAX * networkMs, networkMs + 2 * computeCrossingMs(bytes));
        // The sender of a transaction that exceeds a frame leaves it to this node, so the next leaders need it at once.
        const isDue = isOwn
          ? now() >= (entry.forwardedAt ?? entry.arrivedAt) + waitMs
          : isOverdue || bytes > FORWARD_MAX_BYTES;
        if ((bytes > SMALL_BYTES && !isDue) || (entry !== first && bytes > FORWARD_MAX_BYTES)) break;
        if (batch.push(entry) === (isBatch ? REMINDER_IDS_MAX : 1)) break;
      }
      // One small reminder is enough for a producer, but it can be stuck behind a large transaction.
      if (first === undefined || (isProducer && hasReminded && bytes <= SMALL_BYTES)) continue;
      // A leader's uncommitted block is work for all, and needs the links.
      if (state.status === "leader" && ledger.head.height > ledger.committed.height && bytes > SMALL_BYTES) return;
      if (batch.length > 0) this.#offer(batch, all);
      // An honest leader that lacks the transaction would idle while this node counts the time against it [B12].
      else if (isProducer)
        this.#offer(
          [first],
          producers.filter((key) => key === bft?.nextProducer),
        );
      hasReminded = true;
    }
  }

  /** Sends ids to the neighbours that understand them, and the bytes to the other receivers. */
  #offer(batch: readonly PoolEntry[], receivers: readonly PeerKey[]): void {
    const { ledger } = this.#core;
    const isLarge = batch.reduce((sum, { bytes }) => sum + bytes.length, 0) > SMALL_BYTES;
    const links = isLarge && ledger.nextVersions.rules >= REMINDER_RULES ? this.#sync.getConnections() : undefined;
    const waiting = batch.map(({ id }) => id);
    for (const to of receivers) {
      const link = links?.get(to);
      if (link === undefined) continue;
      const earlier = [...(this.#offers.get(link) ?? [])];
      this.#offers.set(link, new Set([...earlier.slice(-REMINDER_IDS_MAX), ...waiting]));
      this.#sendIds(to, { waiting, missing: [] });
    }
    this.#sendBytes(
      batch,
      receivers.filter((to) => links?.has(to) !== true),
    );
  }

  #sendIds(to: PeerKey, ids: TransactionIds): void {
    this.#transport.sendToNeighbour(to, "urgent", MEMPOOL_MESSAGES.transactionIds.encode(ids));
  }

  #sendBytes(entries: readonly PoolEntry[], receivers: readonly PeerKey[]): void {
    const { options, now } = this.#core;
    const [needed, all] = [new Set<PoolEntry>(), new Set<PeerKey>()];
    let bytes = 0;
    for (const entry of entries) {
      if (bytes > 0 && bytes + entry.bytes.length > FORWARD_MAX_BYTES) break;
      for (const to of receivers) {
        if (to === options.self || !recordCopy(entry, to, now())) continue;
        needed.add(entry);
        all.add(to);
      }
      if (needed.has(entry)) bytes += entry.bytes.length;
    }
    if (bytes === 0) return;
    const source = chooseSource(this.#core, [...needed]);
    const payload = encodeForwardedBatch(this.#core, [...needed]);
    // Send the original source a copy without a source: it may have lost the transactions in a crash, and it drops
    // frames that carry its own key as source.
    if (all.delete(source))
      this.#transport.forward({ source: NO_SOURCE, payload, onward: [source], ttl: HOPS_MAX }, "bulk");
    this.#transport.forward({ source, payload, onward: [...all], ttl: HOPS_MAX }, "bulk");
  }
}

/** Chooses the source that a batch is sent under, so that this node's member is not charged for other nodes' transactions. */
function chooseSource(core: MempoolContext, batch: readonly PoolEntry[]): PeerKey {
  const named = batch[0]?.source;
  // Keep the original source only if it is authenticated: another member can also admit this member's follower, and
  // then send transactions that claim that follower as source.
  const isProven = batch.every(
    ({ source, payer }) =>
      source === named &&
      (source === undefined || (payer !== ANONYMOUS_PAYER && chooseRelaySource(core, source, payer) === source)),
  );
  return isProven ? (named ?? core.options.self) : NO_SOURCE;
}
