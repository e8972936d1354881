/**
 * Strict protobuf codec for everything that is signed, hashed or received from a peer.
 *
 * A message is described once, with a bound on every field. The description gives its TypeScript type, its encoder and
 * its decoder. Each value has exactly one valid encoding: fields in order of their numbers, defaults left out, nothing
 * unknown, nothing trailing. `decode` accepts only the bytes that `encode` writes. `encode` throws a RangeError for a
 * value out of bounds, so that the bug shows where it is made and not at the peer who refuses the bytes.
 *
 * Generated protobuf code does not fit: it accepts unknown fields, any order of fields and padded numbers, so one value
 * would have many encodings and many hashes.
 *
 * The `.proto` files in `proto/` document the same messages; a test checks that they agree.
 *
 *     const ack = message("Ack", { view: uint(1), height: uint(2), id: hash(3) });
 *     type Ack = Decoded<typeof ack>;
 *     const bytes = ack.encode({ view: 1, height: 2, id });
 *     const result = ack.decode(bytes);
 */
import { utf8 } from "./bytes.ts";
import { SlabAllocator } from "./byteAllocators.ts";
import { err, ok, type Result } from "./result.ts";
import { Malformed, WireReader, WireWriter } from "./wire.ts";

/** The error of a failed decoding. `detail` is for logs. */
export interface DecodeError {
  readonly code: "UNDECODABLE";
  readonly message: string;
  readonly detail: string;
}

/** Type of a field in protobuf's terms, with its bounds. The `.proto` files state the same. */
export type FieldType =
  | { readonly kind: "uint64" | "bool" }
  | { readonly kind: "string"; readonly maxBytes: number }
  /** `hex`: the value is a string of lower-case hex in memory, and raw bytes on the wire. */
  | { readonly kind: "bytes"; readonly minBytes: number; readonly maxBytes: number; readonly hex: boolean }
  | { readonly kind: "message"; readonly message: Message<unknown> };

export interface Field<T> {
  readonly number: number;
  readonly type: FieldType;
  /** Field number and wire type, as they precede the value on the wire. */
  readonly tag: number;
  /** Value of an absent field. It is `undefined` for a `required` field, whose absence is an error. */
  readonly absent: T | undefined;
  readonly required: boolean;
  readonly repeated: boolean;
  readonly maxCount: number;
  write(writer: WireWriter, value: T): void;
  read(reader: WireReader): unknown;
  isDefault(value: T): boolean;
}

type Shape = Record<string, Field<unknown>>;
type ValueOf<F> = F extends Field<infer T> ? T : never;
type OptionalKeys<S extends Shape> = { [K in keyof S]: undefined extends ValueOf<S[K]> ? K : never }[keyof S];
type ShapeValue<S extends Shape> = {
  readonly [K in Exclude<keyof S, OptionalKeys<S>>]: ValueOf<S[K]>;
} & { readonly [K in OptionalKeys<S>]?: ValueOf<S[K]> };

export interface Message<T> {
  readonly name: string;
  /** Fields by name, in the order of their numbers. */
  readonly fields: Readonly<Record<string, Field<unknown>>>;
  /** @throws RangeError when the value is out of its bounds */
  encode(value: T): Uint8Array;
  /**
   * Encodes like {@link Message.encode}, prefixed with the byte `kind`. The result is a view of a large shared buffer
   * and keeps that buffer in memory, so use it only for short-lived messages.
   */
  encodeAs(kind: number, value: T): Uint8Array;
  decode(bytes: Uint8Array): Result<T, DecodeError>;
  /** Reads a nested message that ends at offset `end`. Throws {@link Malformed} for bad input. */
  readFrom(reader: WireReader, end: number): T;
  writeTo(writer: WireWriter, value: T): void;
}
export type Decoded<M> = M extends Message<infer T> ? T : never;

/** Protobuf's wire types. Only these two are used. */
const VARINT = 0;
const LENGTH_DELIMITED = 2;
/** Sentinel tag for the end of a message. */
const END_TAG = -1;

/** Describes a message. Field numbers must ascend in the order written. */
export function message<S extends Shape>(name: string, shape: S): Message<ShapeValue<S>> {
  const entries = Object.entries(shape).map(([key, field]) => ({ key, field }));
  entries.reduce((last, { key, field }) => {
    if (field.number <= last) throw new Error(`${name}.${key}: field numbers must ascend`);
    return field.number;
  }, 0);

  const writeTo = (writer: WireWriter, value: Record<string, unknown>): void => {
    for (const { key, field } of entries) {
      const item = value[key];
      if (field.repeated) {
        const elements = item as unknown[];
        if (elements.length > field.maxCount) throw new RangeError(`${name}.${key}: ${elements.length} elements`);
        for (const element of elements) writeField(writer, field, element);
      } else if (item !== undefined && !field.isDefault(item)) writeField(writer, field, item);
    }
  };
  const unexpected = (tag: number): Malformed => {
    const known = entries.find(({ field }) => field.number === Math.floor(tag / 8));
    if (known === undefined) return new Malformed(`unknown field ${Math.floor(tag / 8)}`);
    return new Malformed(known.field.tag === tag ? "not the one valid encoding" : `${known.key}: wire type`);
  };
  const readFrom = (reader: WireReader, end: number): Record<string, unknown> => {
    const value: Record<string, unknown> = {};
    let tag = reader.at < end ? reader.readVarint() : END_TAG;
    // Fields are read in the order of their numbers, so a field that is left at the end is unknown or out of order.
    for (const { key, field } of entries) {
      if (field.repeated) {
        const elements: unknown[] = [];
        for (; tag === field.tag; tag = reader.at < end ? reader.readVarint() : END_TAG) {
          if (elements.push(field.read(reader)) > field.maxCount)
            throw new Malformed(`${key}: more than ${field.maxCount}`);
          if (reader.at > end) throw new Malformed(`${key}: past the end`);
        }
        value[key] = elements;
      } else if (tag === field.tag) {
        const item = field.read(reader);
        if (reader.at > end) throw new Malformed(`${key}: past the end`);
        if (field.isDefault(item)) throw new Malformed("not the one valid encoding");
        value[key] = item;
        tag = reader.at < end ? reader.readVarint() : END_TAG;
      } else if (field.required) throw new Malformed(`${key}: missing`);
      else if (field.absent !== undefined) value[key] = field.absent;
    }
    if (tag !== END_TAG) throw unexpected(tag);
    return value;
  };
  const encode = (value: Record<string, unknown>): Uint8Array => {
    SHARED_WRITER.reset();
    writeTo(SHARED_WRITER, value);
    return SHARED_WRITER.finish();
  };
  const encodeAs = (kind: number, value: Record<string, unknown>): Uint8Array => {
    SHARED_WRITER.reset();
    SHARED_WRITER.writeByte(kind);
    writeTo(SHARED_WRITER, value);
    return SHARED_WRITER.finishInto(SEND_SLABS.allocate(SHARED_WRITER.length));
  };
  const decode = (bytes: Uint8Array): Result<Record<string, unknown>, DecodeError> => {
    try {
      return ok(readFrom(new WireReader(bytes), bytes.length));
    } catch (error) {
      // The error is a `Malformed`, or a TypeError of the UTF-8 decoder.
      return err({
        code: "UNDECODABLE",
        message: name,
        detail: error instanceof Error ? error.message : String(error),
      });
    }
  };
  return { name, fields: shape, encode, encodeAs, decode, readFrom, writeTo } as unknown as Message<ShapeValue<S>>;
}

/** The writer that all messages share. Sharing is safe because calls of `encode` never nest. */
const SHARED_WRITER = new WireWriter();
/** Memory for messages that are about to be sent. */
const SEND_SLABS = new SlabAllocator();

function writeField(writer: WireWriter, field: Field<unknown>, value: unknown): void {
  writer.writeVarint(field.tag);
  field.write(writer, value);
}

function scalar<T>(
  number: number,
  type: FieldType,
  absent: T | undefined,
  codec: Pick<Field<T>, "write" | "isDefault"> & { read(reader: WireReader): T },
): Field<T> {
  const tag = number * 8 + (type.kind === "uint64" || type.kind === "bool" ? VARINT : LENGTH_DELIMITED);
  return { number, type, tag, absent, required: absent === undefined, repeated: false, maxCount: 1, ...codec };
}

/** A safe non-negative integer, `uint64` on the wire. */
export function uint(number: number): Field<number> {
  return scalar<number>(number, { kind: "uint64" }, 0, {
    write: (writer, value) => {
      if (!Number.isSafeInteger(value) || value < 0) throw new RangeError(`${value} is no unsigned integer`);
      writer.writeVarint(value);
    },
    read: (reader) => reader.readVarint(),
    isDefault: (value) => value === 0,
  });
}

export function bool(number: number): Field<boolean> {
  return scalar<boolean>(number, { kind: "bool" }, false, {
    write: (writer, value) => writer.writeVarint(value ? 1 : 0),
    read: (reader) => {
      const value = reader.readVarint();
      if (value > 1) throw new Malformed("neither true nor false");
      return value === 1;
    },
    isDefault: (value) => !value,
  });
}

/** Bytes of at most `maxBytes`. The decoded value is a view of the input. */
export function bytes(number: number, maxBytes: number): Field<Uint8Array> {
  return scalar<Uint8Array>(number, { kind: "bytes", minBytes: 0, maxBytes, hex: false }, new Uint8Array(0), {
    write: (writer, value) => writeBytes(writer, value, 0, maxBytes),
    read: (reader) => reader.readBytes(0, maxBytes),
    isDefault: (value) => value.length === 0,
  });
}

/** Exactly `length` bytes, always present. */
export function fixedBytes(number: number, length: number): Field<Uint8Array> {
  return scalar<Uint8Array>(number, { kind: "bytes", minBytes: length, maxBytes: length, hex: false }, undefined, {
    write: (writer, value) => writeBytes(writer, value, length, length),
    read: (reader) => reader.readBytes(length, length),
    isDefault: () => false,
  });
}

/** A 32-byte hash or key, lower-case hex in memory, always present. */
export function hash(number: number): Field<string> {
  return scalar<string>(number, { kind: "bytes", minBytes: 32, maxBytes: 32, hex: true }, undefined, {
    write: (writer, value) => writer.writeHex(value, 32),
    read: (reader) => reader.readHex(32),
    isDefault: () => false,
  });
}

// ignoreBOM keeps a byte order mark as an ordinary character.
const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** UTF-8 text of at most `maxBytes`. */
export function text(number: number, maxBytes: number): Field<string> {
  return scalar<string>(number, { kind: "string", maxBytes }, "", {
    write: (writer, value) => {
      // Rejects lone surrogates: UTF-8 encoding replaces them with U+FFFD, so the decoded text would differ.
      if (!value.isWellFormed()) throw new RangeError("not well-formed Unicode");
      writeBytes(writer, utf8(value), 0, maxBytes);
    },
    read: (reader) => strictUtf8.decode(reader.readBytes(0, maxBytes)),
    isDefault: (value) => value === "",
  });
}

/** A message inside a message, always present. */
export function nested<T>(number: number, inner: Message<T>): Field<T> {
  return scalar<T>(number, { kind: "message", message: inner }, undefined, {
    write: (writer, value) => writer.writeNested(() => inner.writeTo(writer, value)),
    read: (reader) => {
      const length = reader.readVarint();
      const end = reader.at + length;
      if (end > reader.length) throw new Malformed("past the end");
      return inner.readFrom(reader, end);
    },
    isDefault: () => false,
  });
}

/** Makes a field optional. A present value is always written, even if it is the default. */
export function optional<T>(field: Field<T>): Field<T | undefined> {
  return { ...field, absent: undefined, required: false, isDefault: () => false } as Field<T | undefined>;
}

/** A list of at most `maxCount` values. Numbers are not packed, because all repeated fields hold bytes or messages. */
export function repeated<T>(field: Field<T>, maxCount: number): Field<readonly T[]> {
  return { ...field, absent: undefined, required: false, repeated: true, maxCount } as unknown as Field<readonly T[]>;
}

function writeBytes(writer: WireWriter, value: Uint8Array, minBytes: number, maxBytes: number): void {
  if (value.length < minBytes || value.length > maxBytes) throw new RangeError(`${value.length} bytes`);
  writer.writeBytes(value);
}
