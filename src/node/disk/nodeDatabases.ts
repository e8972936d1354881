/** Opens the databases of a running node, and tracks their write progress and faults. */
import type { Logger } from "../../system/logging.ts";
import { readBlockTime } from "../../storage/chain/storedBlocks.ts";
import type { ChainReader } from "../../storage/chain/chainReader.ts";
import { findFirstIndexedBlock } from "../../storage/history/backfillWriter.ts";
import { ChainStore } from "../../storage/chain/chainStore.ts";
import { DerivedStore } from "../../storage/derived/derivedStore.ts";
import { describeWriteFault } from "../../storage/errors.ts";
import type { JournalFault } from "../../storage/chain/journalReplay.ts";
import { type CommitReport, StorageError, type WriterEvents } from "../../storage/types.ts";
import { Pruning, type PruningHost } from "../../../consensus/replica/pruning.ts";
import { Archive } from "../../storage/archive.ts";

export interface DiskEvents {
  readonly onPersisted?: (token: number) => void;
  readonly onStored?: (token: number, diskMs: number) => void;
  readonly onCommit?: (report: CommitReport) => void;
  /** Called when writes have moved from the journal into chain.db. */
  readonly onJournalApplied?: (durationMs: number) => void;
  /** Called when state.db has reached a height, unless a {@link NodeDatabases.waitForStateHeight} promise is pending. */
  readonly onStateApplied?: (height: number) => void;
  /** Called after a fatal write failure, which is not retried. */
  readonly onFatalError: (error: StorageError) => void;
}

const JOURNAL_FAULT_TEXTS: Readonly<Record<JournalFault, string>> = {
  missing: "is missing. It belongs to chain.db, and may be the only file with this node's last votes",
  foreign: "is outdated or belongs to another node, and is kept as chain.journal.unused",
  damaged: "has lost a write that this node had confirmed before it was killed, and is kept as chain.journal.unused",
};
const RECOVERY_ADVICE =
  "The node does not know its last votes, so it follows without voting. If you have the right file, stop the node, put it there and start again";
const REWRITING_MESSAGE = "is compacted once, to free the space of pruned blocks; this start takes as long as the copy";
/** Maximum number of damaged blocks that are named in the log. */
const DAMAGED_LOGGED_MAX = 1_000;

export class NodeDatabases {
  readonly archive: Archive;
  readonly #events: DiskEvents;
  readonly #log: Logger;
  #chain!: ChainStore;
  #derived!: DerivedStore;
  /** The current write failure message of each database, by file name. */
  readonly #faults = new Map<string, string>();
  readonly #damagedTold = new Set<string>();
  /** Promises of {@link waitForStateHeight}, with the heights that they wait for. */
  #waiters: { readonly height: number; readonly resolve: () => void }[] = [];

  private constructor(archive: Archive, events: DiskEvents, log: Logger) {
    this.archive = archive;
    this.#events = events;
    this.#log = log;
  }

  /** Opens chain.db and the derived databases. Rejects with a StorageError. */
  static async open(
    {
      dir,
      ...options
    }: {
      readonly dir: string;
      readonly chainId: string;
      readonly index: boolean;
      readonly collections?: readonly string[] | undefined;
    },
    events: DiskEvents,
    log: Logger,
  ): Promise<NodeDatabases> {
    const databases = new NodeDatabases(new Archive(dir, options.chainId), events, log);
    databases.#chain = await ChainStore.open(
      dir,
      {
        ...databases.#createFaultHandlers("chain.db"),
        ...(events.onStored && { onStored: events.onStored }),
        ...(events.onCommit && { onCommit: events.onCommit }),
        ...(events.onJournalApplied && { onJournalApplied: events.onJournalApplied }),
        onPersisted: events.onPersisted ?? (() => undefined),
        onJournalLost: (file, why) =>
          log.write("error", "storage", `${file} ${JOURNAL_FAULT_TEXTS[why]}. ${RECOVERY_ADVICE}`),
        onRewriting: (file) => log.write("info", "storage", `${file} ${REWRITING_MESSAGE}`),
        onRewriteFailed: (file, why) => log.write("warn", "storage", `${file} stays as large as it is: ${why}`),
      },
      { chainId: options.chainId },
    );
    const onIndexLost = (error: StorageError): void => log.write("error", "storage", error.message);
    try {
      const onApplied = (height: number): void => databases.#onStateApplied(height);
      databases.#derived = await DerivedStore.open(
        dir,
        { ...databases.#createFaultHandlers("state.db"), onStateApplied: onApplied, onIndexDamaged: onIndexLost },
        { ...options, indexFrom: findFirstIndexedBlock(databases.#chain.reader) },
      );
      await databases.#dropVoteRecordIfStale();
    } catch (error) {
      await databases.#chain.close();
      throw error;
    }
    return databases;
  }

  /**
   * Drops the vote record if chain.db is an outdated copy [S12]. This is detected by state.db being ahead: normally it
   * contains only blocks that are durable in chain.db.
   */
  async #dropVoteRecordIfStale(): Promise<void> {
    const { irreversible, record } = this.#chain.reader.readMeta();
    const height = irreversible?.height ?? 0;
    const applied = this.#derived.readAppliedHeight() ?? 0;
    if (applied <= height || record.verdict === "missing") return;
    await this.#chain.dropVoteRecord();
    const what = `${this.#chain.reader.file} ends at height ${height}, and state.db at ${applied}`;
    this.#log.write(
      "error",
      "storage",
      `${what}: it is an older copy. The node does not know its later votes, so it follows without voting`,
    );
  }

  /** The durable store of blocks, certificates and the vote record. */
  get chain(): ChainStore {
    return this.#chain;
  }

  /** The store of the state and the index, which can be rebuilt from the blocks. */
  get derived(): DerivedStore {
    return this.#derived;
  }

  /** Message that says why a database cannot be written; undefined if all are writable. */
  get fault(): string | undefined {
    return this.#faults.values().next().value;
  }

  waitForStateHeight(height: number): Promise<void> {
    return new Promise((resolve) => this.#waiters.push({ height, resolve }));
  }

  /** Logs once that a block cannot be read. */
  logDamagedBlock(error: StorageError): void {
    const name = `${error.code} ${error.id ?? error.height ?? ""}`;
    if (this.#damagedTold.has(name) || this.#damagedTold.size >= DAMAGED_LOGGED_MAX) return;
    this.#damagedTold.add(name);
    this.#log.write("error", "storage", error.message);
  }

  async close(): Promise<void> {
    this.archive.close();
    for (const end of await Promise.allSettled([this.#derived.close(), this.#chain.close()])) {
      if (end.status === "rejected") this.#log.write("error", "storage", String(end.reason));
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #onStateApplied(height: number): void {
    const waiting = this.#waiters;
    if (waiting.length === 0) return this.#events.onStateApplied?.(height);
    this.#waiters = waiting.filter((waiter) => waiter.height > height);
    for (const waiter of waiting) if (waiter.height <= height) waiter.resolve();
  }

  #createFaultHandlers(name: string): Pick<WriterEvents, "onError" | "onRecovered"> {
    return {
      onError: (error, retrying) => {
        const fault = describeWriteFault(error);
        const isTold = this.#faults.get(name) === fault;
        this.#faults.set(name, fault);
        if (!retrying) {
          this.#log.write("error", "storage", error.message);
          this.#events.onFatalError(error);
        } else if (!isTold) this.#log.write("error", "storage", `${error.message}; the node keeps retrying`);
      },
      onRecovered: () => {
        this.#faults.delete(name);
        this.#log.write("info", "storage", `${name} can be written again`);
      },
    };
  }
}

const PRUNE_INTERVAL_MS = 5_000;
/** Maximum number of blocks that one write deletes. */
const PRUNE_BATCH_BLOCKS = 200;

export function makePruning(
  chain: Pick<ChainReader, "readFirstHeight" | "readBlockAt" | "file" | "readProducerSets">,
  host: Omit<PruningHost, "getBlockTime" | "getFirstHeight" | "readProducerSets">,
): Pruning {
  const getBlockTime = (height: number): number | undefined => readBlockTime(chain, height);
  return new Pruning(
    {
      ...host,
      getBlockTime,
      readProducerSets: () => chain.readProducerSets(),
      getFirstHeight: () => chain.readFirstHeight() ?? 1,
    },
    PRUNE_BATCH_BLOCKS,
  );
}

/**
 * Deletes the archive segments that are outside the retention settings. A damaged segment has an unknown age, so it is
 * treated as recent.
 */
export async function pruneArchive(
  pruning: Pruning,
  archive: Pick<Archive, "ranges" | "readBlockAt" | "pruneBelow">,
): Promise<void> {
  const readTime = (height: number): number | undefined => {
    try {
      return readBlockTime({ file: "archive", readBlockAt: (at) => archive.readBlockAt(at) }, height);
    } catch (error) {
      if (error instanceof StorageError) return undefined;
      throw error;
    }
  };
  const old = archive.ranges.findLast(
    ({ to }) => !pruning.shouldRetain({ height: to, time: readTime(to) ?? Number.POSITIVE_INFINITY }),
  );
  if (old !== undefined) await archive.pruneBelow(old.to + 1);
}

/**
 * Recomputes the pruning target every few seconds. Blocks are deleted as part of regular writes, and `IncrementalVacuum` frees
 * their disk space.
 * @returns a function that stops the timer
 */
export function startPruningTimer(
  pruning: Pruning,
  derived: Pick<DerivedStore, "makeDurable" | "flushIndex">,
  log: Logger,
  archive?: Archive,
): () => void {
  const look = async (): Promise<void> => {
    // Flush the index before pruning, because pruned blocks could not be reindexed after a crash.
    await derived.flushIndex();
    const applied = await derived.makeDurable();
    if (applied !== undefined) pruning.updatePruneHeight(applied, Date.now());
    if (archive !== undefined) await pruneArchive(pruning, archive);
  };
  const timer = setInterval(() => {
    look().catch((error: unknown) => log.write("warn", "storage", `no blocks are deleted: ${String(error)}`));
  }, PRUNE_INTERVAL_MS);
  timer.unref();
  return () => clearInterval(timer);
}
