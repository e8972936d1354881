/**
 * SHA-256, the only hash function of the project. This is the only file of the core that uses a `node:` module; a
 * browser build replaces it.
 */
import { createHash, hash } from "node:crypto";

export const HASH_BYTES = 32;

/**
 * SHA-256 of one buffer as a binary string, one char code per byte.
 *
 * The one-shot `hash` costs about half of a hash object for short inputs. A string instead of a Buffer halves it again
 * (0.26 against 0.60 us for 65 bytes, Node 24) and leaves no external memory to the garbage collector.
 */
export function sha256Binary(bytes: Uint8Array): string {
  return hash("sha256", bytes, "binary");
}

/** Returns the SHA-256 of one buffer as a plain `Uint8Array`, because `slice` on a Buffer would not copy. */
export function sha256(bytes: Uint8Array): Uint8Array {
  const digest = new Uint8Array(HASH_BYTES);
  sha256Into(bytes, digest, 0);
  return digest;
}

/** Writes the SHA-256 of `bytes` into `out` at offset `at`. `out` may overlap `bytes`. */
export function sha256Into(bytes: Uint8Array, out: Uint8Array, at: number): void {
  if (at < 0 || at + HASH_BYTES > out.length) throw new RangeError(`hash at ${at} of ${out.length} bytes`);
  const digest = sha256Binary(bytes);
  for (let i = 0; i < HASH_BYTES; i++) out[at + i] = digest.charCodeAt(i);
}

/** SHA-256 of one buffer as lower-case hex. */
export function sha256Hex(bytes: Uint8Array): string {
  return hash("sha256", bytes, "hex");
}

/** SHA-256 of several buffers in order, without joining them first. */
export function sha256Parts(parts: Iterable<Uint8Array>): Uint8Array {
  const hasher = createHash("sha256");
  for (const part of parts) hasher.update(part);
  return hasher.digest();
}
