/** The node's handle on a thread that makes a snapshot, or builds databases from one. */
import type { SnapshotRoot } from "../../chain/snapshot.ts";
import { deserializeStorageError } from "../storage/errors.ts";
import { locateWorker, Thread } from "../system/thread.ts";
import type { FromSnapshotWorker, SnapshotTask, SnapshotWorkerData } from "./snapshotWorker.ts";
import type { Logger } from "../system/logging.ts";

const WORKER = locateWorker("./snapshotWorker.js", import.meta.url);
/** Heap limits of the thread. Each task needs a few MB, whatever the size of the state. */
const WORKER_LIMITS = { maxYoungGenerationSizeMb: 4, maxOldGenerationSizeMb: 1_024 };
/** Building a database keeps the entries of a part as objects, which a smaller young generation would copy again and again. */
const BUILDER_LIMITS = { ...WORKER_LIMITS, maxYoungGenerationSizeMb: 24 };
const LOG_INTERVAL_MS = 10_000;

/** Returns a listener for a thread's parts, which logs the progress of a long task. @param total its parts, if known */
export function logLongTask(log: Logger, doing: string, total?: number): (part: number) => void {
  let loggedAt = performance.now();
  return (part) => {
    if (performance.now() < loggedAt + LOG_INTERVAL_MS) return;
    loggedAt = performance.now();
    log.write("info", "storage", `${doing}: part ${part}${total === undefined ? "" : ` of ${total}`}`);
  };
}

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
   * @param onPart receives the number of each part that the thread begins, from 1. If it throws, the task fails
   * @param holds called once the thread has opened its read transaction on the state, and again when it exits
   */
  constructor(task: SnapshotTask, onPart: (part: number) => void, holds: () => void = () => undefined) {
    const workerData: SnapshotWorkerData = { task, stop: this.#stop };
    this.#worker = new Thread(WORKER, workerData, task.kind === "make" ? WORKER_LIMITS : BUILDER_LIMITS);
    let last: Exclude<FromSnapshotWorker, { kind: "holds" | "part" }> | undefined;
    let parts = 0;
    let thrown: Error | undefined;
    this.#worker.on("message", (message: FromSnapshotWorker) => {
      if (message.kind === "holds") return holds();
      if (message.kind !== "part") return void (last = message);
      try {
        onPart(++parts);
      } catch (error) {
        thrown = error as Error;
        this.stop();
      }
    });
    this.outcome = this.#worker.ended.then((error) => {
      holds();
      if (thrown !== undefined) throw thrown;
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
