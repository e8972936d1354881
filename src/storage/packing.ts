/**
 * Packs a write into one buffer, which is transferred to a worker thread. A structured clone would copy the whole
 * buffer behind each small view. Packing copies each byte once, and leaves the caller's buffers alone. Numbers are
 * little-endian: lengths have 32 bits, heights and tokens are doubles.
 */

const NONE_LENGTH = 0xffff_ffff;

export class Packer {
  readonly #bytes: Buffer;
  #offset = 0;

  /** @param capacityBytes exact total size of the data to be packed */
  constructor(capacityBytes: number) {
    this.#bytes = Buffer.allocUnsafeSlow(capacityBytes);
  }

  putNumber(value: number): void {
    this.#offset = this.#bytes.writeDoubleLE(value, this.#offset);
  }

  putLength(value: number): void {
    this.#offset = this.#bytes.writeUInt32LE(value, this.#offset);
  }

  putAbsentMarker(): void {
    this.putLength(NONE_LENGTH);
  }

  /** Puts hex digits as bytes. Throws when `hex` is not exactly `byteCount` bytes. */
  putHex(hex: string, byteCount: number): void {
    const written = this.#bytes.write(hex, this.#offset, byteCount, "hex");
    if (written !== byteCount || hex.length !== 2 * byteCount)
      throw new RangeError(`not ${byteCount} bytes of hex: ${hex}`);
    this.#offset += byteCount;
  }

  putBytes(source: Uint8Array): void {
    this.#bytes.set(source, this.#offset);
    this.#offset += source.length;
  }

  /** Puts a string with one char code for each byte. */
  putBinaryString(text: string): void {
    this.#offset += this.#bytes.write(text, this.#offset, "latin1");
  }

  /** Returns the packed buffer. Throws unless it is filled exactly. */
  finish(): ArrayBuffer {
    if (this.#offset !== this.#bytes.length)
      throw new RangeError(`packed ${this.#offset} of ${this.#bytes.length} bytes`);
    return this.#bytes.buffer as ArrayBuffer;
  }
}

export class Unpacker {
  readonly #bytes: Buffer;
  #offset: number;

  constructor(packed: ArrayBuffer | Buffer, offset = 0) {
    this.#bytes = packed instanceof ArrayBuffer ? Buffer.from(packed) : packed;
    this.#offset = offset;
  }

  get offset(): number {
    return this.#offset;
  }

  get isAtEnd(): boolean {
    return this.#offset === this.#bytes.length;
  }

  readNumber(): number {
    const value = this.#bytes.readDoubleLE(this.#offset);
    this.#offset += 8;
    return value;
  }

  readLength(): number {
    const value = this.#bytes.readUInt32LE(this.#offset);
    this.#offset += 4;
    return value;
  }

  /** Reads a length; undefined where `putAbsentMarker` was called. */
  readOptionalLength(): number | undefined {
    const value = this.readLength();
    return value === NONE_LENGTH ? undefined : value;
  }

  /** Reads bytes as a view into the buffer, without copying. */
  readBytes(length: number): Buffer {
    const end = this.#offset + length;
    if (end > this.#bytes.length) throw new RangeError("packed message is too short");
    const view = this.#bytes.subarray(this.#offset, end);
    this.#offset = end;
    return view;
  }
}
