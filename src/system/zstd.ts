/** Compression with zstd, and a bound on what a frame unpacks to. */
import { constants, zstdCompressSync, zstdDecompressSync } from "node:zlib";

/** Makes one frame with a checksum, at the default level. Higher levels gain little on hashes and signatures. */
export function compress(bytes: Uint8Array): Buffer {
  return zstdCompressSync(bytes, { params: { [constants.ZSTD_c_checksumFlag]: 1 } });
}

/**
 * Unpacks a frame whose plain size is known.
 * @returns undefined if the frame is damaged, or unpacks to any other size
 */
export function decompress(frame: Uint8Array, plainBytes: number): Buffer | undefined {
  try {
    const plain = zstdDecompressSync(frame, { maxOutputLength: Math.max(1, plainBytes) });
    return plain.length === plainBytes ? plain : undefined;
  } catch {
    return undefined;
  }
}
