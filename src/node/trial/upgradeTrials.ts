/**
 * Trials of a version of the application on a copy of the state, so that its faults show before the producers decide on it.
 * They run in a thread, one at a time.
 */
import { getHeapStatistics } from "node:v8";
import type { TrialProgress, TrialStep } from "../../api/upgrade.ts";
import { getAvailableMemoryBytes } from "../../system/memoryLimits.ts";
import { getErrorMessage, getSystemErrorCode } from "../../system/systemError.ts";
import { locateWorker, Thread } from "../../system/thread.ts";
import type { UpgradeReport } from "./runTrial.ts";
import type { UpgradeTask } from "./upgradeWorker.ts";

type TrialMessage = TrialStep | UpgradeReport;

const WORKER = locateWorker("./upgradeWorker.js", import.meta.url);

/**
 * Time after which a trial without progress fails, ms. It ends trusted code that never returns. Isolated code is bounded
 * by its steps, and reports progress at each `yield`.
 */
const TRIAL_MAX_MS = 240_000;
/** Time for which a trial goes on while nobody waits for it, so that a client can repeat its request, ms. */
const ABANDONED_MS = 10_000;
/** Bounds of the thread's heap. */
const HEAP_MIN_MB = 32;
const HEAP_MAX_MB = 2_048;
const MEMORY_POLL_MS = 5;
const MB = 2 ** 20;

interface TrialBounds {
  readonly maxMs?: number;
  /** Size of the thread's heap. */
  readonly memoryMb?: number;
  /** Returns the number of bytes by which the process can still grow. */
  readonly getFreeMemoryBytes?: () => number;
}

interface RunningTrial {
  readonly id: string;
  readonly worker: Thread;
  readonly report: Promise<UpgradeReport>;
  progress: TrialProgress;
  waiting: number;
  abandonment?: NodeJS.Timeout;
}

export class UpgradeTrials {
  readonly #maxMs: number;
  readonly #memoryMb: number | undefined;
  readonly #getFreeMemoryBytes: () => number;
  #running: RunningTrial | undefined;

  /**
   * Creates the trial runner. By default, a trial's memory limit is derived from the memory available to the process.
   */
  constructor({ maxMs = TRIAL_MAX_MS, memoryMb, getFreeMemoryBytes = getAvailableMemoryBytes }: TrialBounds = {}) {
    this.#getFreeMemoryBytes = getFreeMemoryBytes;
    this.#maxMs = maxMs;
    this.#memoryMb = memoryMb;
  }

  /**
   * Starts a trial, or joins the running trial of the same version. Returns undefined while another version is tried.
   * Never rejects.
   */
  run(task: UpgradeTask): Promise<UpgradeReport> | undefined {
    const id = `${task.tried.application} ${task.tried.rules} ${task.packed}`;
    if (this.#running === undefined) {
      // Allow half of the free memory: the real migration needs about twice as much, because it also writes the
      // changes.
      const growthMb = Math.floor(this.#getFreeMemoryBytes() / 2 / MB);
      const memoryMb = this.#memoryMb ?? computeTrialHeapMb(growthMb);
      const resourceLimits = { maxOldGenerationSizeMb: memoryMb, maxYoungGenerationSizeMb: 8 };
      const worker = new Thread(WORKER, task, resourceLimits);
      const report = this.#awaitReport(worker, memoryMb, growthMb).finally(() => (this.#running = undefined));
      const tried = { application: task.tried.application, ...(task.packed !== undefined && { code: task.packed }) };
      const progress = { ...tried, phase: "starting", done: 0, total: 0 };
      const running: RunningTrial = (this.#running = { id, worker, report, progress, waiting: 0 });
      worker.on("message", (message: TrialMessage) => {
        if ("phase" in message) running.progress = { ...tried, ...message };
      });
    }
    const running = this.#running;
    if (running?.id !== id) return undefined;
    running.waiting++;
    clearTimeout(running.abandonment);
    return running.report;
  }

  /** Says that one caller of {@link run} has stopped waiting for its report. */
  leave(report: Promise<UpgradeReport>): void {
    const running = this.#running;
    if (running?.report === report && --running.waiting === 0)
      running.abandonment = setTimeout(() => void running.worker.terminate(), ABANDONED_MS).unref();
  }

  get progress(): TrialProgress | undefined {
    return this.#running?.progress;
  }

  async stop(): Promise<void> {
    await this.#running?.worker.terminate();
  }

  #awaitReport(worker: Thread, memoryMb: number, growthMb: number): Promise<UpgradeReport> {
    return new Promise((resolve) => {
      const fail = (because: string): void => resolve({ state: "fails", because });
      const timer = setTimeout(() => {
        fail(`its trial has made no progress for ${this.#maxMs / 1000} s`);
        void worker.terminate();
      }, this.#maxMs);
      // Also poll the RSS, because the heap limit excludes buffers, and state values are buffers.
      const mostBytes = process.memoryUsage.rss() + growthMb * MB;
      const looking = setInterval(() => {
        if (process.memoryUsage.rss() <= mostBytes) return;
        fail(describeOutOfMemory(growthMb));
        void worker.terminate();
      }, MEMORY_POLL_MS);
      worker.on("message", (message: TrialMessage) => ("phase" in message ? timer.refresh() : resolve(message)));
      worker.on("error", (error) => {
        const isFull = getSystemErrorCode(error) === "ERR_WORKER_OUT_OF_MEMORY";
        const remedy =
          getSystemErrorCode(error) === "SQLITE_FULL" ? "; set the node's TMPDIR to a folder with more space" : "";
        fail(isFull ? describeOutOfMemory(memoryMb) : `the trial ended: ${getErrorMessage(error)}${remedy}`);
      });
      worker.on("exit", () => {
        clearTimeout(timer);
        clearInterval(looking);
        fail("the trial was stopped");
      });
    });
  }
}

/** Limits the trial's heap to the node's free heap, because the real migration must later fit in there. */
function computeTrialHeapMb(growthMb: number): number {
  const leftMb = Math.floor(getHeapStatistics().total_available_size / MB);
  return Math.max(HEAP_MIN_MB, Math.min(HEAP_MAX_MB, growthMb, leftMb));
}

function describeOutOfMemory(megabytes: number): string {
  return `its migration needs more than ${megabytes} MB of memory; give every node more memory, or convert fewer entries`;
}
