/**
 * The nonce of a call with an idempotency key can name the newest block that its sender has seen. The chain then knows
 * whether the attempt was made before a failure of the same call. Such a nonce begins with "seen", followed by six bytes
 * of the height, big-endian. It is the height that applications see, so that it means the same after a recovery.
 */
const MARK = [0x73, 0x65, 0x65, 0x6e];
const HEIGHT_END = 10;

export function withSeenHeight(nonce: Uint8Array, height: number): Uint8Array {
  const digits = [5, 4, 3, 2, 1, 0].map((place) => Math.floor(height / 256 ** place) % 256);
  return Uint8Array.of(...MARK, ...digits, ...nonce.subarray(HEIGHT_END));
}

/** An attempt without the mark counts as made after every block. */
export function readSeenHeight(nonce: Uint8Array): number {
  if (MARK.some((byte, at) => nonce[at] !== byte)) return Number.POSITIVE_INFINITY;
  return nonce.subarray(MARK.length, HEIGHT_END).reduce((sum, byte) => 256 * sum + byte, 0);
}
