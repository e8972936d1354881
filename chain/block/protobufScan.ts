/**
 * Reads and writes protobuf fields directly in a buffer. Blocks contain thousands of transactions, and most are only
 * hashed and copied, so a general decoder would be too slow for them. Only minimal varints are accepted.
 */

export interface ByteRange {
  readonly start: number;
  readonly end: number;
}

/**
 * Range of the content of a length-delimited field; undefined if the one-byte `tag` is not at `at`, or for invalid
 * bytes.
 */
export function scanLengthDelimited(buffer: Uint8Array, at: number, tag: number): ByteRange | undefined {
  if (buffer[at] !== tag) return undefined;
  let length = buffer[at + 1];
  if (length === undefined) return undefined;
  let start = at + 2;
  if (length >= 0x80) {
    const scanned = scanVarint(buffer, at + 1);
    if (scanned === undefined) return undefined;
    length = scanned.value;
    start = scanned.end;
  }
  const end = start + length;
  return end <= buffer.length ? { start, end } : undefined;
}

/** Reads a minimal varint of at most 2^53 - 1 at `at`; undefined for invalid bytes. */
export function scanVarint(buffer: Uint8Array, at: number): { value: number; end: number } | undefined {
  let value = 0;
  let scale = 1;
  for (let i = 0; i < 8; i++) {
    const byte = buffer[at + i];
    if (byte === undefined) return undefined;
    value += (byte & 0x7f) * scale;
    if (byte < 0x80) {
      if (byte === 0 && i > 0) return undefined;
      return value <= Number.MAX_SAFE_INTEGER ? { value, end: at + i + 1 } : undefined;
    }
    scale *= 128;
  }
  return undefined;
}

export function countVarintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest >= 128; rest = Math.floor(rest / 128)) bytes++;
  return bytes;
}

/** Size of a length-delimited field with a one-byte tag. */
export function countDelimitedBytes(length: number): number {
  return 1 + countVarintBytes(length) + length;
}

/** Writes a varint. @returns the offset after the varint */
export function writeVarint(buffer: Uint8Array, at: number, value: number): number {
  let rest = value;
  let offset = at;
  while (rest >= 128) {
    buffer[offset++] = (rest % 128) | 0x80;
    rest = Math.floor(rest / 128);
  }
  buffer[offset++] = rest;
  return offset;
}

/** Writes a one-byte tag and a length. @returns the offset where the content must be written */
export function writeLengthPrefix(buffer: Uint8Array, at: number, tag: number, length: number): number {
  buffer[at] = tag;
  return writeVarint(buffer, at + 1, length);
}
