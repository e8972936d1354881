/**
 * Frees large buffers without waiting for the garbage collector. V8 lets about 64 MiB of dead buffers pile up in each
 * thread that creates few other objects, such as one that copies the state.
 */
import { isMarkedAsUntransferable } from "node:worker_threads";

/** Frees the memory behind a view, which makes all views of it empty. Node's shared pool of small buffers is spared. */
export function freeBytes({ buffer }: Uint8Array): void {
  if (buffer instanceof ArrayBuffer && !isMarkedAsUntransferable(buffer)) buffer.transfer(0);
}

/** Yields each buffer, and frees it when the next one is asked for. */
export function* freeEachAfterUse(buffers: Iterable<Uint8Array>): Generator<Uint8Array, void, undefined> {
  for (const bytes of buffers) {
    yield bytes;
    freeBytes(bytes);
  }
}
