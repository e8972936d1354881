/** Compression with zstd, and decompression with a size limit. */
// oxlint-disable-next-line no-restricted-imports -- Compressed files are binary.
import { closeSync, openSync, readSync } from "node:fs";
import { constants, zstdCompressSync, zstdDecompressSync } from "node:zlib";

/** Makes one frame with a checksum, at the default level. Higher levels gain little on hashes and signatures. */
export function compress(bytes: Uint8Array): Buffer {
  // The whole frame fits into one chunk, so that no further chunks are left to the garbage collector.
  const chunkSize = bytes.length + constants.Z_DEFAULT_CHUNK;
  return zstdCompressSync(bytes, { chunkSize, params: { [constants.ZSTD_c_checksumFlag]: 1 } });
}

/**
 * Unpacks a frame whose plain size is known.
 * @returns undefined if the frame is damaged, or unpacks to any other size
 */
export function decompress(frame: Uint8Array, plainBytes: number): Buffer | undefined {
  const plain = decompressUpTo(frame, plainBytes);
  return plain?.length === plainBytes ? plain : undefined;
}

/**
 * Decompresses a frame; the caller must verify the result by its hash.
 * @returns undefined if the frame is invalid or the result exceeds `maxBytes`
 */
export function decompressUpTo(frame: Uint8Array, maxBytes: number): Buffer | undefined {
  try {
    return zstdDecompressSync(frame, { maxOutputLength: Math.max(1, maxBytes), finishFlush: constants.ZSTD_e_flush });
  } catch {
    return undefined;
  }
}

/**
 * Reads the first 64 KiB of a compressed text file and decompresses them. For text, that covers the first zstd block of
 * 128 KiB. Throws a system error.
 */
export function decompressFileStart(file: string, maxBytes: number): Buffer | undefined {
  const [descriptor, start] = [openSync(file, "r"), Buffer.alloc(64 * 1024)];
  try {
    return decompressUpTo(start.subarray(0, readSync(descriptor, start)), maxBytes);
  } finally {
    closeSync(descriptor);
  }
}
