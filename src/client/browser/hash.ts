/**
 * SHA-256 for web pages, because crypto.subtle is asynchronous and exists on secure pages
 * only. The browser build uses this file in place of base/hash.ts. Both have the same exports, and a test compares
 * their results.
 */
import { sha256 as nobleSha256 } from "@noble/hashes/sha2.js";
import { toBinaryString, toHex } from "../../../base/bytes.ts";

export const HASH_BYTES = 32;

export function sha256(bytes: Uint8Array): Uint8Array {
  return nobleSha256(bytes);
}

/** Writes SHA-256 of `bytes` to `out` from offset `at`. `out` may be the memory of `bytes`. */
export function sha256Into(bytes: Uint8Array, out: Uint8Array, at: number): void {
  if (at < 0 || at + HASH_BYTES > out.length) throw new RangeError(`hash at ${at} of ${out.length} bytes`);
  out.set(sha256(bytes), at);
}

export function sha256Hex(bytes: Uint8Array): string {
  return toHex(sha256(bytes));
}

export function sha256Binary(bytes: Uint8Array): string {
  return toBinaryString(sha256(bytes));
}

export function sha256Parts(parts: Iterable<Uint8Array>): Uint8Array {
  const hasher = nobleSha256.create();
  for (const part of parts) hasher.update(part);
  return hasher.digest();
}
