/** The node's handle on a thread that makes a snapshot, or builds databases from one. */
import type { SnapshotRoot } from "../../chain/snapshot.ts";
import { deserializeStorageError } from "../storage/errors.ts";
import { locateWorker, Thread } from "../system/thread.ts";
import type { FromSnapshotWorker, SnapshotTask, SnapshotWorkerData } from "./snapshotWorker.ts";

const WORKER = locateWorker("./snapshotWorker.js", import.meta.url);
/** Heap limits of the thread. Each task needs a few MB, whatever the size of the state. */
const WORKER_LIMITS = { maxYoungGenerationSizeMb: 4, maxOldGenerationSizeMb: 1_024 };

export interface SnapshotOutcome {
  /** False if the thread was stopped early. */
  readonly isWhole: boolean;
  readonly root: SnapshotRoot | undefined;
  /** Reason why the snapshot is invalid although the producers signed it; absent if no fault was found. */
  readonly falseBecause?: string;
}

export class SnapshotThread {
  readonly #worker: Thread;
  readonly #stop = new Int32Array(new SharedArrayBuffer(4));
  /** Resolves when the thread has ended. Rejects with a StorageError. */
  readonly outcome: Promise<SnapshotOutcome>;

  /**
   * Starts the thread, which waits for {@link begin}.
   * @param holds called once the thread has opened its read transaction on the state, and again when it exits
   */
  constructor(task: SnapshotTask, holds: () => void = () => undefined) {
    const workerData: SnapshotWorkerData = { task, stop: this.#stop };
    this.#worker = new Thread(WORKER, workerData, WORKER_LIMITS);
    let last: Exclude<FromSnapshotWorker, { kind: "holds" }> | undefined;
    this.#worker.on("message", (message: FromSnapshotWorker) =>
      message.kind === "holds" ? holds() : (last = message),
    );
    this.outcome = this.#worker.ended.then((error) => {
      holds();
      if (error !== undefined || last === undefined) throw error ?? new Error("a thread for snapshots ended early");
      if (last.kind === "done") return last;
      if (last.kind === "false") return { isWhole: false, root: undefined, falseBecause: last.why };
      throw deserializeStorageError(last.error);
    });
  }

  begin(): void {
    this.#worker.postMessage("begin");
  }

  /** Ends the thread soon, whether it has begun or not. */
  stop(): void {
    Atomics.store(this.#stop, 0, 1);
    this.begin();
  }
}
