/**
 * Starts a database's writer thread. Its parameters arrive by message, so that it can load its code before they are
 * known.
 */
import { type MessagePort, parentPort, receiveMessageOnPort, workerData } from "node:worker_threads";
import { Thread } from "../system/thread.ts";

/** Heap limits of a writer thread. Its data is in buffers outside the heap, so a small young generation is enough. */
const WORKER_LIMITS = { maxYoungGenerationSizeMb: 4, maxOldGenerationSizeMb: 512 };

interface PreparedThread {
  readonly worker: Thread;
  /** Shared flag that is set to 1 once the thread's parameters have been sent. */
  readonly signal: Int32Array;
}

/** Threads that were started ahead of time and wait for their parameters, by module URL. */
const preparedThreads = new Map<URL, PreparedThread>();

/**
 * Starts a thread in advance for the next {@link startThread}. A failure is ignored, since `startThread` tries again
 * and reports the error.
 */
export function prespawnThread(module: URL): void {
  try {
    const thread = spawnThread(module);
    thread.worker.on("error", () => preparedThreads.delete(module)).unref();
    preparedThreads.set(module, thread);
  } catch {
    // The system grants no thread.
  }
}

export function startThread(module: URL, data: unknown): Thread {
  const { worker, signal } = preparedThreads.get(module) ?? spawnThread(module);
  preparedThreads.delete(module);
  worker.ref();
  worker.postMessage(data);
  Atomics.store(signal, 0, 1);
  Atomics.notify(signal, 0);
  return worker;
}

/** Waits in the thread for the data that {@link startThread} sends. */
export function receiveThreadData(): unknown {
  Atomics.wait(workerData as PreparedThread["signal"], 0, 0);
  return receiveMessageOnPort(parentPort as MessagePort)?.message;
}

function spawnThread(module: URL): PreparedThread {
  const signal = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  return { worker: new Thread(module, signal, WORKER_LIMITS), signal };
}
