/**
 * Reader and writer of protobuf's wire format, as far as `codec.ts` uses it. The reader accepts only minimal varints,
 * so that every value has one encoding. The writer reuses one buffer, so encoding allocates only its result.
 */

/** Thrown for bytes that do not follow the wire format. */
export class Malformed extends Error {}

const HEX_DIGITS = "0123456789abcdef";
/** Value of each hex digit by char code; 255 for all other characters. */
const DIGIT_VALUES = Uint8Array.from({ length: 128 }, (_, code) => HEX_DIGITS.indexOf(String.fromCharCode(code)));

export class WireReader {
  at = 0;
  readonly #bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    // One Buffer wrapper serves all hex fields of the message.
    this.#bytes = typeof Buffer === "undefined" ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  get length(): number {
    return this.#bytes.length;
  }

  /** Reads a minimal varint of at most 2^53 - 1. */
  readVarint(): number {
    const bytes = this.#bytes;
    const first = bytes[this.at];
    if (first !== undefined && first < 0x80) {
      this.at++;
      return first;
    }
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 8; i++) {
      const byte = bytes[this.at++];
      if (byte === undefined) throw new Malformed("a varint is cut short");
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (byte === 0) throw new Malformed("a varint is not minimal");
        if (value > Number.MAX_SAFE_INTEGER) break;
        return value;
      }
      scale *= 128;
    }
    throw new Malformed("integer above 2^53 - 1");
  }

  /** Reads a length and returns a view of that many bytes. */
  readBytes(minBytes: number, maxBytes: number): Uint8Array {
    const start = this.#skipLengthDelimited(minBytes, maxBytes);
    // Returns a plain Uint8Array view, not a Buffer.
    const { buffer, byteOffset } = this.#bytes;
    return new Uint8Array(buffer, byteOffset + start, this.at - start);
  }

  /** Reads a length and returns that many bytes as lower-case hex. */
  readHex(length: number): string {
    const start = this.#skipLengthDelimited(length, length);
    const bytes = this.#bytes;
    if (typeof Buffer !== "undefined") return (bytes as Buffer).toString("hex", start, this.at);
    let text = "";
    for (let i = start; i < this.at; i++) {
      const byte = bytes[i] as number;
      text += HEX_DIGITS.charAt(byte >> 4) + HEX_DIGITS.charAt(byte & 15);
    }
    return text;
  }

  /** Reads a length and skips that many bytes. @returns the offset where they start */
  #skipLengthDelimited(minBytes: number, maxBytes: number): number {
    const length = this.readVarint();
    if (length < minBytes || length > maxBytes) throw new Malformed(`${length} bytes`);
    const start = this.at;
    this.at += length;
    if (this.at > this.#bytes.length) throw new Malformed("past the end");
    return start;
  }
}

export class WireWriter {
  #buffer = new Uint8Array(1024);
  #at = 0;

  /** Bytes written since the last {@link finish}. */
  get length(): number {
    return this.#at;
  }

  /** Returns a copy of what was written, and starts anew. */
  finish(): Uint8Array {
    const bytes = this.#buffer.slice(0, this.#at);
    this.#at = 0;
    return bytes;
  }

  /** Copies what was written into `target`, which has {@link length} bytes, and starts anew. */
  finishInto(target: Uint8Array): Uint8Array {
    target.set(this.#buffer.subarray(0, this.#at));
    this.#at = 0;
    return target;
  }

  /** Discards the partial output of a failed encoding. */
  reset(): void {
    this.#at = 0;
  }

  writeByte(value: number): void {
    this.#reserve(1);
    this.#buffer[this.#at++] = value;
  }

  writeVarint(value: number): void {
    this.#reserve(8);
    let rest = value;
    while (rest >= 128) {
      this.#buffer[this.#at++] = (rest % 128) | 0x80;
      rest = Math.floor(rest / 128);
    }
    this.#buffer[this.#at++] = rest;
  }

  writeBytes(value: Uint8Array): void {
    this.writeVarint(value.length);
    this.#reserve(value.length);
    this.#buffer.set(value, this.#at);
    this.#at += value.length;
  }

  /** Writes lower-case hex as raw bytes. Throws for other text, which is a bug and never bad input. */
  writeHex(text: string, length: number): void {
    if (text.length !== 2 * length) throw new RangeError(`${text.length} hex digits`);
    this.writeVarint(length);
    this.#reserve(length);
    const buffer = this.#buffer;
    for (let i = 0; i < text.length; i += 2) {
      const high = DIGIT_VALUES[text.charCodeAt(i)] ?? 255;
      const low = DIGIT_VALUES[text.charCodeAt(i + 1)] ?? 255;
      if ((high | low) > 15) throw new Error(`not hex: ${text.slice(0, 80)}`);
      buffer[this.#at++] = high * 16 + low;
    }
  }

  /** Writes the output of `content` with its length in front. */
  writeNested(content: () => void): void {
    this.#reserve(1);
    const start = ++this.#at;
    content();
    const length = this.#at - start;
    if (length < 128) this.#buffer[start - 1] = length;
    else {
      this.#at = start - 1;
      const more = length < 16_384 ? 1 : length < 2_097_152 ? 2 : 3;
      this.#reserve(1 + more + length);
      this.#buffer.copyWithin(start + more, start, start + length);
      this.writeVarint(length);
      this.#at = start + more + length;
    }
  }

  #reserve(bytes: number): void {
    const needed = this.#at + bytes;
    if (needed <= this.#buffer.length) return;
    const grown = new Uint8Array(Math.max(needed, 2 * this.#buffer.length));
    grown.set(this.#buffer);
    this.#buffer = grown;
  }
}
