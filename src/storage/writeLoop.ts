/**
 * The main loop of a database's writer thread: writes everything that is queued in one transaction, and acknowledges
 * it. Group commit needs no timer: while one transaction syncs, the next writes queue up and share the following sync.
 * Checkpoints and other maintenance run while the queue is empty.
 *
 * A write that fails because the disk is full or the file is locked stays first in the queue, and is retried with
 * backoff; no later write is stored or acknowledged before it. Any other failure ends the loop (see errors.ts).
 */
import { readFileSync } from "node:fs";
import { type MessagePort, parentPort, receiveMessageOnPort } from "node:worker_threads";
import { Backoff } from "../../base/backoff.ts";
import { checkpointWhenDue, type Connection } from "./connection.ts";
import { type FileKind, isRetryable, type PlainStorageError, serializeStorageError, toStorageError } from "./errors.ts";

/** Maximum bytes of a database transaction, which bounds the delay of an acknowledgement. */
const BATCH_BYTES = 16 * 1024 * 1024;
const FIRST_RETRY_MS = 50;
const LONGEST_RETRY_MS = 2_000;

/** An open database with the hooks by which the write loop writes to it. */
export interface Writer<W> {
  readonly connection: Connection;
  /** Number of pages in the write-ahead log that triggers a checkpoint. */
  readonly checkpointPages: number;
  /** Data that is sent to the parent thread once the database is open. */
  readonly info: unknown;
  decode(message: ArrayBuffer): W;
  /** Returns the token or height with which a batch is acknowledged. */
  getAckToken(batch: readonly W[]): number;
  /** Runs before a transaction. */
  onBeforeBatch?(): void;
  write(write: W): void;
  /** Writes once-per-batch data, within the batch's transaction. */
  finishBatch?(batch: readonly W[]): void;
  /** Runs after the acknowledgement of a batch. */
  onCommit?(batch: readonly W[]): void;
  /** Does a few ms of maintenance. Throws SqliteError. @returns whether there is more to do */
  runMaintenance(isQuiet: boolean, report: (message: FromWriter) => void): boolean;
  /** Answers a request, between two transactions. */
  onRequest(body: unknown): unknown;
  /** Releases the writer's resources, except for its connection. */
  close(): void;
}

interface QueuedWrite<W> {
  readonly write: W;
  readonly bytes: number;
}

interface QueuedRequest {
  readonly request: number;
  readonly body: unknown;
  /** Number of writes that must be committed before the request is answered, so that it sees all earlier writes. */
  readonly afterWrites: number;
}

type LoopState = "running" | "waitingToRetry" | "stopped";

class WriteLoop<W> {
  readonly #port: MessagePort;
  readonly #writer: Writer<W>;
  readonly #kind: FileKind;
  readonly #begin;
  readonly #commit;
  #queue: QueuedWrite<W>[] = [];
  #requests: QueuedRequest[] = [];
  #acceptedWrites = 0;
  #committedWrites = 0;
  #state: LoopState = "running";
  #closing = false;
  #upkeepPlanned = false;
  readonly #backoff = new Backoff(FIRST_RETRY_MS, LONGEST_RETRY_MS);
  #isFailing = false;
  #retryTimer: NodeJS.Timeout | undefined;

  constructor(port: MessagePort, kind: FileKind, writer: Writer<W>) {
    this.#port = port;
    this.#kind = kind;
    this.#writer = writer;
    this.#begin = writer.connection.prepare("BEGIN IMMEDIATE");
    this.#commit = writer.connection.prepare("COMMIT");
    port.on("message", (message: ToWriter) => {
      this.#onMessage(message);
      this.run();
    });
  }

  #onMessage(message: ToWriter): void {
    if (message.kind === "writes") {
      for (const write of message.writes)
        this.#queue.push({ write: this.#writer.decode(write), bytes: write.byteLength });
      this.#acceptedWrites += message.writes.length;
    } else if (message.kind === "close") this.#closing = true;
    else this.#requests.push({ request: message.request, body: message.body, afterWrites: this.#acceptedWrites });
  }

  #drainPort(): void {
    for (let next = receiveMessageOnPort(this.#port); next !== undefined; next = receiveMessageOnPort(this.#port)) {
      this.#onMessage(next.message as ToWriter);
    }
  }

  /** Answers the requests whose preceding writes are committed, or all requests while writing is failing. */
  #answerDueRequests(): void {
    const isDue = (queued: QueuedRequest) => this.#state !== "running" || queued.afterWrites <= this.#committedWrites;
    const due = this.#requests.filter(isDue);
    this.#requests = this.#requests.slice(due.length);
    for (const { request, body } of due) this.#answerRequest(request, body);
  }

  #answerRequest(request: number, body: unknown): void {
    try {
      this.#post({ kind: "answer", request, body: this.#writer.onRequest(body) });
    } catch (error) {
      this.#post({ kind: "requestFailed", request, error: serializeStorageError(this.#toStorageError(error)) });
    }
  }

  /** Processes the queued writes and requests. Maintenance timers also call this. */
  run(): void {
    this.#drainPort();
    while (this.#state === "running" && this.#queue.length > 0) {
      this.#writeBatch();
      this.#answerDueRequests();
      this.#drainPort();
    }
    this.#answerDueRequests();
    if (this.#closing) this.#close();
    else this.#scheduleMaintenance();
  }

  #writeBatch(): void {
    const size = this.#computeBatchSize();
    const batch = this.#queue.slice(0, size).map((queued) => queued.write);
    const bytes = this.#queue.slice(0, size).reduce((sum, queued) => sum + queued.bytes, 0);
    const began = performance.now();
    let written = began;
    let diskMs = 0;
    try {
      this.#writer.onBeforeBatch?.();
      this.#begin.run();
      for (const write of batch) this.#writer.write(write);
      written = performance.now();
      this.#writer.finishBatch?.(batch);
      diskMs = measureMsExcludingCpuWait(() => this.#commit.run());
    } catch (error) {
      if (this.#writer.connection.inTransaction) this.#writer.connection.exec("ROLLBACK");
      return this.#fail(error);
    }
    const ended = performance.now();
    this.#onRecovered();
    this.#queue = this.#queue.slice(size);
    this.#committedWrites += size;
    const through = this.#writer.getAckToken(batch);
    const [writeMs, syncMs] = [written - began, ended - written];
    this.#post({ kind: "committed", through, writes: size, bytes, writeMs, syncMs, diskMs });
    this.#writer.onCommit?.(batch);
    this.#runMaintenance(this.#queue.length === 0);
  }

  /** Number of queued writes that fit one transaction: at least one. */
  #computeBatchSize(): number {
    let bytes = 0;
    let size = 0;
    for (const queued of this.#queue) {
      bytes += queued.bytes;
      if (size > 0 && bytes > BATCH_BYTES) break;
      size++;
    }
    return size;
  }

  #scheduleMaintenance(): void {
    if (this.#upkeepPlanned || this.#state !== "running") return;
    this.#upkeepPlanned = true;
    setImmediate(() => {
      this.#upkeepPlanned = false;
      if (this.#state === "running" && !this.#closing && this.#runMaintenance(true)) this.#scheduleMaintenance();
    });
  }

  #runMaintenance(queueIsEmpty: boolean): boolean {
    try {
      const { connection, checkpointPages } = this.#writer;
      const durationMs = checkpointWhenDue(connection, checkpointPages, queueIsEmpty);
      if (durationMs !== undefined) this.#post({ kind: "checkpointed", durationMs });
      const isMore = this.#writer.runMaintenance(queueIsEmpty, (message) => this.#post(message));
      this.#onRecovered();
      return isMore;
    } catch (error) {
      this.#fail(error);
      return false;
    }
  }

  #onRecovered(): void {
    if (!this.#isFailing) return;
    this.#isFailing = false;
    this.#backoff.reset();
    this.#post({ kind: "recovered" });
  }

  #fail(thrown: unknown): void {
    const error = this.#toStorageError(thrown);
    const retrying = isRetryable(error) && !this.#closing;
    this.#post({ kind: "failed", error: serializeStorageError(error), retrying });
    if (!retrying) {
      this.#state = "stopped";
      return;
    }
    this.#isFailing = true;
    this.#state = "waitingToRetry";
    this.#retryTimer = setTimeout(() => this.#retry(), this.#backoff.getDelayAndDouble());
  }

  #retry(): void {
    if (this.#state !== "waitingToRetry") return;
    this.#state = "running";
    this.run();
  }

  #close(): void {
    if (this.#state === "waitingToRetry") {
      clearTimeout(this.#retryTimer);
      this.#retry(); // A last attempt. With #closing set, a failure stops the loop and calls #close again.
      return;
    }
    const unwrittenBytes = this.#queue.reduce((sum, queued) => sum + queued.bytes, 0);
    try {
      this.#writer.connection.close();
      this.#writer.close();
    } catch (error) {
      this.#post({ kind: "failed", error: serializeStorageError(this.#toStorageError(error)), retrying: false });
    }
    this.#post({ kind: "closed", unwrittenBytes });
    this.#port.close();
  }

  #toStorageError(error: unknown) {
    return toStorageError(error, this.#writer.connection.name, this.#kind);
  }

  #post(message: FromWriter): void {
    this.#port.postMessage(message);
  }
}

/**
 * Measures a call's duration minus this thread's waits for the CPU, in whole ms, so that a busy machine does not look
 * like a slow disk.
 */
function measureMsExcludingCpuWait(run: () => void): number {
  const waitedMs = readCpuWaitMs();
  const began = performance.now();
  run();
  const durationMs = performance.now() - began;
  return Math.max(0, Math.round(durationMs - (readCpuWaitMs() - waitedMs)));
}

/**
 * Returns the total time that this thread was runnable but waited for a CPU, ms; 0 if the system does not report it.
 */
function readCpuWaitMs(): number {
  try {
    // The fields are the CPU time, the run queue wait time (both in ns), and the number of time slices.
    return Number(readFileSync("/proc/thread-self/schedstat", "latin1").split(" ")[1]) / 1e6;
  } catch {
    return 0;
  }
}

/** The messages that a store sends to its writer thread. */
export type ToWriter =
  | { readonly kind: "writes"; readonly writes: readonly ArrayBuffer[] }
  | { readonly kind: "request"; readonly request: number; readonly body: unknown }
  /** Asks the thread to finish the queued writes and exit. */
  | { readonly kind: "close" };

export type FromWriter =
  | { readonly kind: "ready"; readonly info: unknown }
  | { readonly kind: "cannotOpen"; readonly error: PlainStorageError }
  | {
      readonly kind: "committed";
      readonly through: number;
      readonly writes: number;
      readonly bytes: number;
      readonly writeMs: number;
      readonly syncMs: number;
      /** Time that the disk took, without waits for the CPU. */
      readonly diskMs: number;
    }
  | { readonly kind: "checkpointed"; readonly durationMs: number }
  | { readonly kind: "failed"; readonly error: PlainStorageError; readonly retrying: boolean }
  /** Writing has succeeded again after a failure with `retrying`. */
  | { readonly kind: "recovered" }
  /** The transaction index is damaged, and has been disabled. */
  | { readonly kind: "partLost"; readonly error: PlainStorageError }
  | { readonly kind: "answer"; readonly request: number; readonly body: unknown }
  | { readonly kind: "requestFailed"; readonly request: number; readonly error: PlainStorageError }
  | { readonly kind: "closed"; readonly unwrittenBytes: number };

/** Runs a database's write loop on this thread. `open` receives a callback that wakes the loop for maintenance. */
export function runWriter<W>(file: string, kind: FileKind, open: (wake: () => void) => Writer<W>): void {
  const port = parentPort;
  if (port === null) throw new Error("this module runs only as a worker thread");
  let loop: WriteLoop<W> | undefined;
  try {
    const writer = open(() => loop?.run());
    loop = new WriteLoop(port, kind, writer);
    port.postMessage({ kind: "ready", info: writer.info } satisfies FromWriter);
  } catch (error) {
    port.postMessage({
      kind: "cannotOpen",
      error: serializeStorageError(toStorageError(error, file, kind)),
    } satisfies FromWriter);
    port.close();
  }
}
