/** Compresses and decompresses streams in the format of gzip. */
import { pipeline as pipe, Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGunzip, createGzip } from "node:zlib";
import type { Sink } from "./streamedFile.ts";

const CHUNK = { chunkSize: 256 * 1024 };

/** Runs `write` with a sink that compresses into `sink`. */
export async function withGzip<T>(sink: Sink, write: (sink: Sink) => Promise<T>): Promise<T> {
  const gzip = createGzip(CHUNK);
  const drained = pipeline(gzip, async (chunks: AsyncIterable<Uint8Array>) => {
    for await (const chunk of chunks) await sink(chunk);
  });
  const compress: Sink = async (chunk) => {
    await new Promise((resolve) => void gzip.write(chunk, resolve));
    // A failure of `sink` has ended the pipeline, and must end `write` too.
    if (gzip.destroyed) await drained;
  };
  const [result] = await Promise.all([write(compress).finally(() => gzip.end()), drained]);
  return result;
}

/** Yields the bytes of a stream, decompressed if they begin like gzip. Throws zlib's error if they are damaged. */
export async function* gunzipIfCompressed(
  source: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  const rest = source[Symbol.asyncIterator]();
  let start = Buffer.alloc(0);
  while (start.length < 2) {
    const next = await rest.next();
    if (next.done === true) break;
    start = Buffer.concat([start, next.value]);
  }
  const all = (async function* (): AsyncGenerator<Uint8Array, void, undefined> {
    yield start;
    yield* { [Symbol.asyncIterator]: () => rest };
  })();
  if (start[0] !== 0x1f || start[1] !== 0x8b) return yield* all;
  // The reader of the last stream gets every error, so the callback needs none.
  yield* pipe(
    Readable.from(all, { objectMode: false }),
    createGunzip(CHUNK),
    () => undefined,
  ) as AsyncIterable<Uint8Array>;
}

export function isGzipError(error: unknown): error is Error {
  return error instanceof Error && "code" in error && String(error.code).startsWith("Z_");
}
