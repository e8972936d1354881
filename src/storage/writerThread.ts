/** A store's handle on its writer thread, with a bounded queue, requests and a clean shutdown. */
import { scaleToMemoryLimit } from "../system/memoryLimits.ts";
import type { Thread } from "../system/thread.ts";
import { deserializeStorageError } from "./errors.ts";
import { startThread } from "./threadStart.ts";
import { StorageError, type WriterEvents } from "./types.ts";
import type { FromWriter, ToWriter } from "./writeLoop.ts";

/** Queued bytes above which the caller should accept no more work (`hasCapacity`). */
export const SOFT_LIMIT_BYTES = scaleToMemoryLimit(128 * 1024 * 1024);
/** Hard limit on queued bytes, above which writes are refused. Only a caller that ignores `hasCapacity` reaches it. */
const HARD_LIMIT_BYTES = 1024 * 1024 * 1024;
/** Maximum number of requests without an answer. */
const REQUEST_LIMIT = 4_096;

interface ThreadEvents extends WriterEvents {
  onIndexDamaged?(error: StorageError): void;
}

interface PendingRequest {
  resolve(body: unknown): void;
  reject(error: StorageError): void;
}

/**
 * State of the writer thread. In `failed`, its write loop has stopped permanently, and the thread waits for `close`.
 */
type ThreadState = "starting" | "open" | "failed" | "closing" | "ended";

export class WriterThread {
  readonly #worker: Thread;
  readonly #file: string;
  readonly #events: ThreadEvents;
  readonly #onCommitted: (through: number, diskMs: number) => void;
  readonly #requests = new Map<number, PendingRequest>();
  readonly #opened = Promise.withResolvers<unknown>();
  readonly #ended = Promise.withResolvers<void>();
  #nextRequest = 1;
  #queuedBytes = 0;
  #unwrittenBytes = 0;
  #lastError: StorageError | undefined;
  #state: ThreadState = "starting";

  /** @param onCommitted called with the token or height of the newest committed write, and the time that the disk took */
  constructor(
    module: URL,
    workerData: unknown,
    file: string,
    events: ThreadEvents,
    onCommitted: (through: number, diskMs: number) => void,
  ) {
    this.#file = file;
    this.#events = events;
    this.#onCommitted = onCommitted;
    this.#worker = startThread(module, workerData);
    this.#worker.on("message", (message: FromWriter) => this.#onMessage(message));
    this.#worker.on("error", (error) => this.#onWorkerError(error));
    this.#worker.on("exit", () => this.#onExit());
  }

  /** Resolves when the database is open, with the thread's `Writer.info`. Rejects with a StorageError. */
  get opened(): Promise<unknown> {
    return this.#opened.promise;
  }

  /** Bytes of writes that are not acknowledged yet. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  get hasCapacity(): boolean {
    return this.#queuedBytes < SOFT_LIMIT_BYTES;
  }

  get isOpen(): boolean {
    return this.#state === "open";
  }

  /** The error because of which writes are being retried or have failed. */
  get lastError(): StorageError | undefined {
    return this.#lastError;
  }

  /**
   * Transfers packed writes in one message, so that the thread wakes once and commits them together. Throws QUEUE_FULL, or
   * IO when the thread has ended.
   */
  post(writes: readonly ArrayBuffer[]): void {
    const queuedBytes = writes.reduce((sum, write) => sum + write.byteLength, this.#queuedBytes);
    this.requireCapacity(queuedBytes);
    this.#queuedBytes = queuedBytes;
    this.#worker.postMessage({ kind: "writes", writes } satisfies ToWriter, writes);
  }

  /** Throws QUEUE_FULL if `queuedBytes` exceeds the hard limit, or IO if the thread has ended. */
  requireCapacity(queuedBytes: number): void {
    this.#requireOpen();
    if (queuedBytes <= HARD_LIMIT_BYTES) return;
    throw new StorageError("QUEUE_FULL", this.#file, `${this.#file}: ${queuedBytes} bytes are waiting to be written`);
  }

  /** Sends a request to the thread. Rejects with QUEUE_FULL if too many requests are unanswered. */
  request(body: unknown): Promise<unknown> {
    this.#requireOpen();
    if (this.#requests.size >= REQUEST_LIMIT) {
      return Promise.reject(new StorageError("QUEUE_FULL", this.#file, `${this.#file}: too many requests at once`));
    }
    const request = this.#nextRequest++;
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    this.#requests.set(request, { resolve, reject });
    this.#postToWorker({ kind: "request", request, body });
    return promise;
  }

  /** Writes what is queued and ends the thread. Rejects when something could not be written. Idempotent. */
  async close(): Promise<void> {
    if (this.#state === "open" || this.#state === "failed") {
      this.#state = "closing";
      this.#postToWorker({ kind: "close" });
    }
    await this.#ended.promise;
    if (this.#unwrittenBytes > 0) {
      const why = this.#lastError?.message ?? "its thread ended early";
      const text = `${this.#file}: ${this.#unwrittenBytes} bytes could not be written before the end (${why})`;
      throw new StorageError(this.#lastError?.code ?? "IO", this.#file, text, { cause: this.#lastError });
    }
  }

  #requireOpen(): void {
    if (this.#state === "open") return;
    const why = this.#state === "failed" ? (this.#lastError?.message ?? "it failed") : "it is closed";
    throw new StorageError("IO", this.#file, `${this.#file} takes no more writes: ${why}`, { cause: this.#lastError });
  }

  #postToWorker(message: ToWriter): void {
    this.#worker.postMessage(message);
  }

  #onMessage(message: FromWriter): void {
    switch (message.kind) {
      case "ready":
        this.#state = "open";
        this.#opened.resolve(message.info);
        return;
      case "cannotOpen":
        this.#state = "closing"; // The thread exits by itself.
        this.#opened.reject(deserializeStorageError(message.error));
        return;
      case "committed": {
        const { writes, bytes, writeMs, syncMs } = message;
        this.#queuedBytes -= bytes;
        this.#events.onCommit?.({ writes, bytes, writeMs, syncMs });
        this.#onCommitted(message.through, message.diskMs);
        return;
      }
      case "checkpointed":
        this.#events.onCheckpoint?.(message.durationMs);
        return;
      case "failed":
        this.#lastError = deserializeStorageError(message.error);
        if (!message.retrying && this.#state === "open") this.#state = "failed";
        this.#events.onError(this.#lastError, message.retrying);
        return;
      case "recovered":
        this.#lastError = undefined;
        this.#events.onRecovered?.();
        return;
      case "partLost":
        this.#events.onIndexDamaged?.(deserializeStorageError(message.error));
        return;
      case "answer":
        this.#removeRequest(message.request)?.resolve(message.body);
        return;
      case "requestFailed":
        this.#removeRequest(message.request)?.reject(deserializeStorageError(message.error));
        return;
      case "closed":
        this.#state = "closing";
        this.#unwrittenBytes = message.unwrittenBytes;
        this.#queuedBytes = 0;
        return;
    }
  }

  #removeRequest(request: number): PendingRequest | undefined {
    const waiting = this.#requests.get(request);
    this.#requests.delete(request);
    return waiting;
  }

  /** Handles an uncaught error of the writer thread, which indicates a bug. */
  #onWorkerError(error: unknown): void {
    const text = `${this.#file}: the writer thread failed (${error instanceof Error ? error.message : String(error)})`;
    this.#lastError = new StorageError("IO", this.#file, text, { cause: error });
    this.#opened.reject(this.#lastError);
    if (this.#state !== "starting") this.#events.onError(this.#lastError, false);
  }

  #onExit(): void {
    const expected = this.#state === "closing";
    this.#state = "ended";
    this.#unwrittenBytes += this.#queuedBytes;
    const error = this.#lastError ?? new StorageError("IO", this.#file, `${this.#file}: the writer thread has ended`);
    for (const waiting of this.#requests.values()) waiting.reject(error);
    this.#requests.clear();
    this.#opened.reject(error);
    if (!expected && this.#lastError === undefined) this.#events.onError(error, false);
    this.#ended.resolve();
  }
}
