/** Checksums of the rows in chain.db. They detect bit rot and torn pages; hashes and signatures detect forgeries. */
import { createHash } from "node:crypto";
import { crc32 } from "node:zlib";

function encodeHeight(height: number): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeDoubleLE(height, 0);
  return bytes;
}

/** Computes the CRC-32 of a height (as a little-endian double) followed by the given byte arrays. */
export function computeRowChecksum(height: number, ...parts: readonly Uint8Array[]): number {
  return parts.reduce(extendChecksum, crc32(encodeHeight(height)));
}

export function extendChecksum(crc: number, part: Uint8Array): number {
  return crc32(part, crc);
}

export function computeEvidenceChecksum(producer: Uint8Array, kind: Uint8Array, bytes: Uint8Array): number {
  return [producer, kind, bytes].reduce(extendChecksum, 0);
}

/** SHA-256 of the vote record, because no hash or signature elsewhere covers it. */
export function hashVoteRecord(record: Uint8Array): Buffer {
  return createHash("sha256").update(record).digest();
}
