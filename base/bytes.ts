/** Functions for byte strings: hex, UTF-8, comparison, concatenation and 64-bit integers. */

const HEX = /^(?:[0-9a-f]{2})*$/;
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });
const exactDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const DIGITS = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

export const EMPTY_BYTES = new Uint8Array(0);

/**
 * Arrays up to this length are copied: V8 stores them in its heap, and reading their `buffer` moves them out, which
 * takes a microsecond.
 */
const HEAP_ARRAY_BYTES = 64;
const shortCopyBuffer = typeof Buffer === "undefined" ? undefined : Buffer.alloc(HEAP_ARRAY_BYTES);

function decodeWithBuffer(bytes: Uint8Array, encoding: "hex" | "latin1", short: Buffer): string {
  if (bytes.length > HEAP_ARRAY_BYTES)
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString(encoding);
  short.set(bytes);
  return short.toString(encoding, 0, bytes.length);
}

/** Lower-case hex of `bytes`. */
export function toHex(bytes: Uint8Array): string {
  if (shortCopyBuffer !== undefined) return decodeWithBuffer(bytes, "hex", shortCopyBuffer);
  let text = "";
  for (const byte of bytes) text += DIGITS[byte];
  return text;
}

/** Decodes lower-case hex; undefined for any other text. */
export function fromHex(text: string): Uint8Array | undefined {
  if (!HEX.test(text)) return undefined;
  const bytes = new Uint8Array(text.length / 2);
  for (let i = 0; i < bytes.length; i++) bytes[i] = 16 * readHexDigit(text, 2 * i) + readHexDigit(text, 2 * i + 1);
  return bytes;
}

function readHexDigit(hex: string, at: number): number {
  const code = hex.charCodeAt(at);
  return code - (code < 0x61 ? 0x30 : 0x61 - 10);
}

/** Decodes hex that this program has produced. Invalid hex is a bug, and throws. */
export function fromTrustedHex(text: string): Uint8Array {
  if (typeof Buffer !== "undefined") {
    const bytes = Buffer.from(text, "hex");
    if (bytes.length * 2 === text.length) return bytes;
  } else {
    const bytes = fromHex(text);
    if (bytes !== undefined) return bytes;
  }
  throw new Error(`not hex: ${text.slice(0, 80)}`);
}

export function utf8(text: string): Uint8Array {
  return encoder.encode(text);
}

/** Text of UTF-8 bytes without a leading byte order mark, or `undefined` when they are not well-formed. */
export function fromUtf8(bytes: Uint8Array): string | undefined {
  try {
    return decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

/** Decodes UTF-8 and keeps a byte order mark; undefined for malformed bytes. */
export function fromUtf8KeepingBom(bytes: Uint8Array): string | undefined {
  try {
    return exactDecoder.decode(bytes);
  } catch {
    return undefined;
  }
}

export function concatBytes(...parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const all = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Lexicographic order of unsigned bytes; a prefix comes first. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shorter = Math.min(a.length, b.length);
  for (let i = 0; i < shorter; i++) {
    const difference = (a[i] as number) - (b[i] as number);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

/**
 * Converts bytes to a string with one char code (0 to 255) per byte, for use as a map key. The string sorts like the
 * bytes under `<`, and uses a quarter of the heap of a `Uint8Array`.
 */
export function toBinaryString(bytes: Uint8Array): string {
  if (shortCopyBuffer !== undefined) return decodeWithBuffer(bytes, "latin1", shortCopyBuffer);
  let text = "";
  for (const byte of bytes) text += String.fromCharCode(byte);
  return text;
}

/** The reverse of {@link toBinaryString}. */
export function fromBinaryString(text: string): Uint8Array {
  if (typeof Buffer !== "undefined") return Buffer.from(text, "latin1");
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/** A buffer that reads and writes binary strings (see {@link toBinaryString}). */
export interface BinaryBuffer extends Uint8Array {
  write(text: string, at: number, encoding: "latin1"): number;
  toString(encoding?: "latin1", from?: number, to?: number): string;
  subarray(from?: number, to?: number): BinaryBuffer;
}

/** Implements {@link BinaryBuffer} where the Buffer of Node.js is missing. */
class BufferPolyfill extends Uint8Array implements BinaryBuffer {
  write(text: string, at: number): number {
    for (let i = 0; i < text.length; i++) this[at + i] = text.charCodeAt(i);
    return text.length;
  }
  // `subarray` returns an instance of the subclass, so only its type is narrowed.
  override subarray(from?: number, to?: number): BufferPolyfill {
    return super.subarray(from, to) as BufferPolyfill;
  }
  override toString(_?: "latin1", from = 0, to = this.length): string {
    let text = "";
    for (let i = from; i < to; i++) text += String.fromCharCode(this[i] as number);
    return text;
  }
}

export function makeBinaryBuffer(length: number): BinaryBuffer {
  return typeof Buffer === "undefined" ? new BufferPolyfill(length) : Buffer.alloc(length);
}

/** The number in 8 big-endian bytes at `offset`. Throws a RangeError past the end. */
export function readUint64(bytes: Uint8Array, offset = 0): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return view.getUint32(offset) * 0x1_0000_0000 + view.getUint32(offset + 4);
}

/** Writes a binary string (see {@link toBinaryString}) into `target` at `at`. */
export function writeBinaryString(target: Uint8Array, at: number, text: string): void {
  for (let i = 0; i < text.length; i++) target[at + i] = text.charCodeAt(i);
}
