/** Manages a running node's snapshots: creates them at the replica's request, and installs snapshots from peers. */
import { rmSync } from "node:fs";
import type { SnapshotRoot } from "../../../chain/snapshot.ts";
import type { Effect, StateFlush } from "../../../consensus/replica/types.ts";
import { SNAPSHOT_SYNC_LAG_BLOCKS } from "../../../consensus/sync/constants.ts";
import type { Config } from "../../directory/config.ts";
import type { DownloadedSnapshot } from "../../snapshot/buildDatabases.ts";
import {
  type JoinEffect,
  SnapshotDownloadStore,
  type SnapshotDownloadHost,
} from "../../snapshot/snapshotDownloadStore.ts";
import type { MakeSnapshotOptions } from "../../snapshot/makeSnapshot.ts";
import { SnapshotFolder } from "../../snapshot/snapshotFolder.ts";
import { logLongTask, SnapshotThread } from "../../snapshot/snapshotThread.ts";
import type { Logger } from "../../system/logging.ts";
import { getErrorMessage } from "../../system/systemError.ts";

export interface SnapshotManagerHost extends SnapshotDownloadHost {
  /** Greatest height that other nodes are known to have. */
  getSyncTargetHeight(): number;
}

type SnapshotChainInfo = Pick<MakeSnapshotOptions, "dir" | "chainId" | "genesisId" | "expiryAheadMs"> &
  Pick<DownloadedSnapshot, "genesis">;

const NO_PRUNING_MESSAGE =
  "no blocks are pruned, despite the settings: without snapshots (storage.snapshotSeconds = 0), a node " +
  "that was down can need any block";

/** A node that is more than this many blocks behind makes no snapshot. */
const LAG_MAX_BLOCKS = 1_000;

/** A node counts as being in its initial sync if it lacks at least this many times as many blocks as it stores. */
const INITIAL_SYNC_RATIO = 10;

/**
 * Computes the lag in blocks from which a node uses snapshot sync even if that saves little time.
 * @param held number of stored blocks
 * @param keepBlocks minimum number of blocks to retain; undefined means all
 */
export function computeSnapshotSyncThreshold(held: number, keepBlocks: number | undefined): number {
  return Math.max(
    SNAPSHOT_SYNC_LAG_BLOCKS,
    Math.min(INITIAL_SYNC_RATIO * held, keepBlocks ?? Number.POSITIVE_INFINITY),
  );
}

/** A snapshot that a worker thread is creating. */
interface SnapshotJob {
  readonly height: number;
  readonly thread: SnapshotThread;
  /**
   * Callback that resumes state writes. Set while the replica waits for the snapshot thread to open a read view of the
   * state.
   */
  goOn: (() => void) | undefined;
  readonly ended: Promise<void>;
}

export class SnapshotManager {
  readonly folder: SnapshotFolder;
  readonly #chain: SnapshotChainInfo;
  readonly #log: Logger;
  readonly #host: SnapshotManagerHost;
  readonly #download: SnapshotDownloadStore;
  /** Computes the lag in blocks from which snapshot sync is used (`joinBlocks`), given the irreversible height. */
  readonly #computeSyncLag: (height: number) => number;
  #work: SnapshotJob | undefined;
  #isStopped = false;

  private constructor(
    folder: SnapshotFolder,
    chain: SnapshotChainInfo,
    log: Logger,
    host: SnapshotManagerHost,
    joinBlocksAt: (height: number) => number,
  ) {
    this.#computeSyncLag = joinBlocksAt;
    this.folder = folder;
    this.#chain = chain;
    this.#log = log;
    this.#host = host;
    this.#download = new SnapshotDownloadStore(chain, log, host);
  }

  /**
   * Opens the snapshot folder; undefined if that fails. If snapshots are disabled, this node creates none, but a
   * producer may still need to download one.
   * @param held the height of the first stored block, and the number of stored blocks
   */
  static open(
    chain: SnapshotChainInfo,
    {
      snapshotEveryMs = Number.POSITIVE_INFINITY,
      keepBlocks,
      keepDays,
    }: Pick<Config, "snapshotEveryMs" | "keepDays" | "keepBlocks">,
    held: { readonly first: number; readonly count: number },
    log: Logger,
    host: SnapshotManagerHost,
  ): SnapshotManager | undefined {
    try {
      const folder = SnapshotFolder.open(chain.dir, snapshotEveryMs, log);
      const isOff = snapshotEveryMs === Number.POSITIVE_INFINITY;
      const joinBlocksAt = (height: number): number =>
        isOff ? snapshotEveryMs : computeSnapshotSyncThreshold(height - held.first + 1, keepBlocks);
      folder.joinBlocks = joinBlocksAt(held.first + held.count - 1);
      if (!isOff) folder.kept = { keepBlocks, keepDays, firstHeight: held.first };
      else if ((keepBlocks ?? keepDays) !== undefined) log.write("warn", "storage", NO_PRUNING_MESSAGE);
      folder.deleteBelow(held.first).catch((error: unknown) => {
        log.write("warn", "storage", `an old snapshot is not deleted: ${getErrorMessage(error)}`);
      });
      return new SnapshotManager(folder, chain, log, host, joinBlocksAt);
    } catch (error) {
      log.write("warn", "storage", `no snapshots are kept: ${getErrorMessage(error)}`);
      return undefined;
    }
  }

  /** Reason why the snapshot downloaded for snapshot sync cannot be written; undefined if there is no such failure. */
  get fault(): string | undefined {
    return this.#download.fault;
  }

  /**
   * Starts a snapshot thread if a snapshot is due and none is in progress. Call it before the state flush, so that the
   * thread is ready when the flush ends.
   */
  onBeforeFlush({ height, isSnapshotDue }: StateFlush): void {
    // Skip while catching up: the node would create snapshots constantly, and no peer requests old ones.
    if (this.#isStopped || this.#host.getSyncTargetHeight() - height > LAG_MAX_BLOCKS) return;
    this.folder.joinBlocks = this.#computeSyncLag(height);
    this.#download.deleteAbandonedDownload();
    if (isSnapshotDue !== true) return;
    if (this.#work !== undefined) {
      const doing = { height, madeIs: this.#work.height };
      return this.#log.write(
        "debug",
        "storage",
        "no snapshot is made: the previous snapshot is not complete yet",
        doing,
      );
    }
    const file = this.folder.getTemporaryPath(height);
    const making = { ...this.#chain, height, file, before: this.folder.newestFile };
    const onPart = logLongTask(this.#log, "makes a snapshot");
    const thread = new SnapshotThread({ kind: "make", making }, onPart, () => this.#resumeFlushes());
    this.#work = { height, thread, goOn: undefined, ended: this.#awaitSnapshot(thread, height, file) };
  }

  /**
   * Handles a completed state flush. Calls `goOn` to resume state writes, after the snapshot thread (if any) has opened
   * a read view at this height.
   */
  onFlushed(height: number, goOn: () => void): void {
    if (this.#work?.height !== height) return goOn();
    this.#work.goOn = goOn;
    this.#work.thread.begin();
  }

  onEffect(effect: Extract<Effect, { kind: "snapshotProven" }> | JoinEffect): void {
    if (effect.kind !== "snapshotProven") return this.#download.onEffect(effect);
    const { height, proof } = effect;
    this.folder.addProof(height, proof).catch((error: unknown) => {
      this.#log.write("warn", "storage", `the proof of a snapshot is not kept: ${getErrorMessage(error)}`, { height });
    });
  }

  /** Aborts an unfinished snapshot, and closes the folder. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#work?.thread.stop();
    await Promise.all([this.#work?.ended, this.#download.stop()]);
    this.folder.close();
  }

  async #awaitSnapshot(thread: SnapshotThread, height: number, file: string): Promise<void> {
    const began = performance.now();
    let root: SnapshotRoot | undefined;
    try {
      ({ root } = await thread.outcome);
      if (root !== undefined) await this.folder.add(file, height);
    } catch (error) {
      root = undefined;
      this.#log.write("warn", "storage", `no snapshot is made: ${getErrorMessage(error)}`, { height });
    }
    if (root === undefined) rmSync(file, { force: true });
    this.#work = undefined;
    if (root === undefined || this.#isStopped) return;
    const seconds = Math.round((performance.now() - began) / 100) / 10;
    this.#log.write("debug", "storage", "made a snapshot", { height, parts: root.parts, seconds });
    this.#host.step({ kind: "snapshotMade", root });
  }

  #resumeFlushes(): void {
    const goOn = this.#work?.goOn;
    if (this.#work !== undefined) this.#work.goOn = undefined;
    goOn?.();
  }
}
