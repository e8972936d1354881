/**
 * The thread pool for long queries and dry runs. It starts a new thread whenever all are busy, so callers must limit
 * concurrency.
 */
import { MessageChannel } from "node:worker_threads";
import type { IsolatedCallHandle } from "../../runtime/isolation/isolatedApplication.ts";
import type { Logger } from "../../system/logging.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { locateWorker, Thread } from "../../system/thread.ts";
import type { CallWithContext } from "./readOnlyCall.ts";
import type { ReaderReport, ReaderTask } from "./readerWorker.ts";
import { ReadInterrupted, type StatePin } from "./statePins.ts";

const WORKER = locateWorker("./readerWorker.js", import.meta.url);
const WORKER_LIMITS = { maxYoungGenerationSizeMb: 8, maxOldGenerationSizeMb: 1_024 };
/** Time after which an idle thread ends and gives its memory back. */
const IDLE_MS = 5 * 60_000;

export class QueryThreadPool {
  readonly #dir: string;
  readonly #log: Logger;
  readonly #threads = new Set<QueryThread>();

  constructor(dir: string, log: Logger) {
    this.#dir = dir;
    this.#log = log;
  }

  /** Runs a call in a free thread. Rejects with ReadInterrupted. */
  async run(isolate: IsolatedCallHandle, call: CallWithContext, pin: StatePin): Promise<ReaderReport> {
    const { port1: sender, port2: values } = new MessageChannel();
    try {
      pin.subscribe((saved) => sender.postMessage(saved));
      const thread = [...this.#threads].find(({ isFree }) => isFree) ?? this.#start();
      const report = await thread.run(isolate, { call, values });
      pin.assertStillPinned();
      return report;
    } finally {
      sender.close();
    }
  }

  /**
   * Ends the threads after their running calls, which have a step limit. Threads are not terminated, since they may be
   * inside SQLite.
   */
  async stop(): Promise<void> {
    for (const thread of this.#threads) thread.end();
    await Promise.all([...this.#threads].map(({ ended }) => ended));
  }

  #start(): QueryThread {
    const thread = new QueryThread(this.#dir, this.#log);
    this.#threads.add(thread);
    void thread.ended.then(() => this.#threads.delete(thread));
    return thread;
  }
}

class QueryThread {
  readonly ended: Promise<void>;
  readonly #worker: Thread;
  readonly #idle: NodeJS.Timeout;
  #running: { resolve(report: ReaderReport): void; reject(error: Error): void } | undefined;
  #loaded: IsolatedCallHandle | undefined;
  #isEnding = false;

  constructor(dir: string, log: Logger) {
    this.#worker = new Thread(WORKER, dir, WORKER_LIMITS);
    this.#idle = setTimeout(() => this.isFree && this.end(), IDLE_MS).unref();
    this.#worker.on("message", (report: ReaderReport) => {
      this.#running?.resolve(report);
      this.#running = undefined;
      this.#idle.refresh();
    });
    this.#worker.on("error", (error) =>
      log.write("warn", "application", "a thread for queries has failed", { why: getErrorMessage(error) }),
    );
    this.ended = this.#worker.ended.then(() => {
      clearTimeout(this.#idle);
      this.#running?.reject(new ReadInterrupted("its thread has failed, as the node's log says"));
    });
  }

  get isFree(): boolean {
    return this.#running === undefined && !this.#isEnding;
  }

  run(isolate: IsolatedCallHandle, task: Pick<ReaderTask, "call" | "values">): Promise<ReaderReport> {
    const code = this.#loaded === isolate ? undefined : isolate.code;
    this.#worker.postMessage({ ...task, code, tracesStops: isolate.tracesStops } satisfies ReaderTask, [task.values]);
    this.#loaded = isolate;
    return new Promise((resolve, reject) => (this.#running = { resolve, reject }));
  }

  end(): void {
    this.#isEnding = true;
    this.#worker.postMessage("end");
  }
}
