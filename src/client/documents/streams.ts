/**
 * Converts between streams and async generators of bytes, because Safari can neither iterate a stream nor create one
 * from a generator.
 */
import { untilAborted } from "../request/timeLimit.ts";
import { DocumentError, throwIfAborted } from "./errors.ts";

/** The bytes of a document. A `File` is a `Blob`, and a stream of Node.js is an `AsyncIterable`. */
export type DocumentContent = Blob | Uint8Array | ReadableStream<Uint8Array> | AsyncIterable<Uint8Array>;
export type Chunks = AsyncGenerator<Uint8Array, void, undefined>;

/** Maximum size of a chunk, because encrypting one blocks the event loop. */
const CHUNK_BYTES = 65_536;

export async function* readContentChunks(content: DocumentContent): Chunks {
  const source = content instanceof Blob ? content.stream() : content;
  const chunks = source instanceof ReadableStream ? readStream(source) : source;
  for await (const chunk of Symbol.asyncIterator in Object(chunks) ? (chunks as AsyncIterable<unknown>) : [chunks]) {
    if (!(chunk instanceof Uint8Array))
      throw new DocumentError(
        "INVALID_ARGUMENT",
        "the content must be a File, a Blob, a Uint8Array or a stream of bytes",
      );
    for (let at = 0; at < chunk.length; at += CHUNK_BYTES) yield chunk.subarray(at, at + CHUNK_BYTES);
  }
}

export async function* readStream(stream: ReadableStream<Uint8Array>, signal?: AbortSignal): Chunks {
  const reader = stream.getReader();
  try {
    for (;;) {
      const next = await untilAborted(reader.read(), signal);
      throwIfAborted(signal);
      if (next === undefined || next.done) return;
      yield next.value;
    }
  } finally {
    reader.cancel().catch(() => undefined);
  }
}

export function toReadableStream(chunks: Chunks): ReadableStream<Uint8Array> {
  return new ReadableStream(
    {
      async pull(controller) {
        const next = await chunks.next();
        if (next.done) controller.close();
        else controller.enqueue(next.value);
      },
      cancel: async () => {
        await chunks.return();
      },
    },
    { highWaterMark: 0 },
  );
}

/** Regroups chunks into parts of exactly `bytes`. The last part may be shorter. */
export async function* splitIntoParts(chunks: Chunks, bytes: number): Chunks {
  let [part, used] = [new Uint8Array(bytes), 0];
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length;) {
      const taken = chunk.subarray(at, at + bytes - used);
      part.set(taken, used);
      at += taken.length;
      used += taken.length;
      if (used < bytes) continue;
      yield part;
      [part, used] = [new Uint8Array(bytes), 0];
    }
  }
  if (used > 0) yield part.subarray(0, used);
}
