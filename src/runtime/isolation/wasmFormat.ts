/**
 * Reads and writes the subset of the WebAssembly binary format that `wasmMetering.ts` needs
 * (webassembly.github.io/spec/core/binary).
 */

/** Bytes, which may be grouped in lists of any depth. */
export type Code = number | Uint8Array | readonly Code[];

export const SECTION = { custom: 0, type: 1, import: 2, function: 3, memory: 5, global: 6, export: 7, code: 10 };
export const EXPORT = { function: 0, memory: 2, global: 3 };
export const TYPE = { i32: 0x7f, i64: 0x7e, f32: 0x7d, f64: 0x7c, function: 0x60, none: 0x40 };

/** WebAssembly opcodes. Arithmetic opcodes without a type in their name operate on i32. */
export const OP = {
  unreachable: 0x00,
  nop: 0x01,
  block: 0x02,
  loop: 0x03,
  if: 0x04,
  else: 0x05,
  end: 0x0b,
  br: 0x0c,
  brIf: 0x0d,
  brTable: 0x0e,
  return: 0x0f,
  call: 0x10,
  callIndirect: 0x11,
  drop: 0x1a,
  select: 0x1b,
  localGet: 0x20,
  localSet: 0x21,
  localTee: 0x22,
  globalGet: 0x23,
  globalSet: 0x24,
  firstLoad: 0x28,
  load8: 0x2d,
  lastLoad: 0x35,
  firstStore: 0x36,
  store8: 0x3a,
  lastStore: 0x3e,
  memorySize: 0x3f,
  memoryGrow: 0x40,
  i32Const: 0x41,
  i64Const: 0x42,
  f32Const: 0x43,
  f64Const: 0x44,
  firstNumeric: 0x45,
  lessSigned: 0x48,
  less: 0x49,
  greater: 0x4b,
  atMost: 0x4d,
  f32Equal: 0x5b,
  f64Equal: 0x61,
  add: 0x6a,
  subtract: 0x6b,
  and: 0x71,
  xor: 0x73,
  shiftLeft: 0x74,
  shiftRight: 0x76,
  f32Ceil: 0x8d,
  f32Max: 0x97,
  f64Ceil: 0x9b,
  f64Max: 0xa5,
  f32Demote: 0xb6,
  f64Promote: 0xbb,
  lastNumeric: 0xc4,
  miscellaneous: 0xfc,
  vector: 0xfd,
};
/** Instructions that follow `OP.miscellaneous`. */
export const MISCELLANEOUS = { lastTruncation: 7, memoryCopy: 10, memoryFill: 11 };
/** Instructions that follow `OP.vector`. */
export const VECTOR = { load: 0, store: 11, anyTrue: 83 };

/** Encodes a number as unsigned LEB128. */
export function encodeUnsignedLeb(value: number): Code {
  return value < 128 ? value : [(value & 127) | 128, encodeUnsignedLeb(value >>> 7)];
}

export function encodeSignedLeb(value: number): Code {
  return value >= -64 && value < 64 ? value & 127 : [(value & 127) | 128, encodeSignedLeb(value >> 7)];
}

export class WasmReader {
  readonly bytes: Uint8Array;
  at = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  get isDone(): boolean {
    return this.at >= this.bytes.length;
  }

  byte(): number {
    const byte = this.bytes[this.at++];
    if (byte === undefined) throw new RangeError("the WebAssembly module is cut short");
    return byte;
  }

  /** Reads an unsigned LEB128, or skips a signed one. */
  number(): number {
    for (let value = 0, factor = 1; ; factor *= 128) {
      const byte = this.byte();
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
  }

  take(length = this.number()): Uint8Array {
    return this.bytes.subarray(this.at, (this.at += length));
  }

  list<T>(read: (reader: WasmReader, index: number) => T): T[] {
    return Array.from({ length: this.number() }, (_, index) => read(this, index));
  }
}

export class WasmWriter {
  #bytes = new Uint8Array(256);
  #length = 0;

  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  write(code: Code): this {
    if (typeof code === "number") {
      this.#reserve(1);
      this.#bytes[this.#length++] = code;
    } else if (code instanceof Uint8Array) {
      this.#reserve(code.length);
      this.#bytes.set(code, this.#length);
      this.#length += code.length;
    } else for (let i = 0; i < code.length; i++) this.write(code[i] as Code);
    return this;
  }

  #reserve(more: number): void {
    if (this.#length + more <= this.#bytes.length) return;
    const larger = new Uint8Array(2 * (this.#length + more));
    larger.set(this.bytes);
    this.#bytes = larger;
  }
}

export function encodeCode(code: Code): Uint8Array {
  return new WasmWriter().write(code).bytes;
}

export function prefixWithSize(code: Code): Code {
  const bytes = code instanceof Uint8Array ? code : encodeCode(code);
  return [encodeUnsignedLeb(bytes.length), bytes];
}

const HEADER_BYTES = 8;

/** The sections of a module, without the custom ones. */
export class WasmSections {
  readonly #header: Uint8Array;
  readonly #byId = new Map<number, Uint8Array>();

  constructor(binary: Uint8Array) {
    const reader = new WasmReader(binary);
    this.#header = reader.take(HEADER_BYTES);
    while (!reader.isDone) this.#byId.set(reader.byte(), reader.take());
    this.#byId.delete(SECTION.custom);
  }

  read<T>(id: number, read: (reader: WasmReader, index: number) => T): T[] {
    return this.#openSection(id).list(read);
  }

  replace(id: number, items: readonly Code[]): void {
    this.#byId.set(id, encodeCode([encodeUnsignedLeb(items.length), items]));
  }

  /** @returns the index of the first new item in the section */
  append(id: number, items: readonly Code[]): number {
    const reader = this.#openSection(id);
    const count = reader.number();
    this.#byId.set(id, encodeCode([encodeUnsignedLeb(count + items.length), reader.bytes.subarray(reader.at), items]));
    return count;
  }

  encode(): Uint8Array {
    return encodeCode([this.#header, [...this.#byId].map(([id, bytes]) => [id, prefixWithSize(bytes)])]);
  }

  #openSection(id: number): WasmReader {
    const section = this.#byId.get(id);
    if (section === undefined) throw new RangeError(`the WebAssembly module has no section ${id}`);
    return new WasmReader(section);
  }
}
