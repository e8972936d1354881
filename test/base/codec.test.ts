import * as fc from "fast-check";
import protobuf from "protobufjs";
import { describe, expect, it } from "vitest";
import { concatBytes, equalBytes, toHex } from "../../base/bytes.ts";
import {
  bool,
  bytes,
  type Decoded,
  fixedBytes,
  hash,
  type Message,
  message,
  nested,
  optional,
  repeated,
  text,
  uint,
} from "../../base/codec.ts";
import { cases } from "../fixtures/cases.ts";

const inner = message("Inner", { count: uint(1), label: text(2, 20), data: bytes(16, 40) });
const everything = message("Everything", {
  number: uint(1),
  flag: bool(2),
  data: bytes(3, 50),
  signature: fixedBytes(4, 8),
  id: hash(5),
  name: text(6, 30),
  inner: nested(7, inner),
  maybeNumber: optional(uint(8)),
  maybeData: optional(bytes(9, 10)),
  maybeInner: optional(nested(10, inner)),
  list: repeated(nested(15, inner), 4),
  hashes: repeated(fixedBytes(2000, 4), 3),
});
type Everything = Decoded<typeof everything>;

// Definition of the same messages for protobufjs, an independent implementation.
const reference = protobuf.parse(`
  syntax = "proto3";
  message Inner { uint64 count = 1; string label = 2; bytes data = 16; }
  message Everything {
    uint64 number = 1; bool flag = 2; bytes data = 3; bytes signature = 4; bytes id = 5; string name = 6;
    Inner inner = 7; optional uint64 maybeNumber = 8; optional bytes maybeData = 9; optional Inner maybeInner = 10;
    repeated Inner list = 15; repeated bytes hashes = 2000;
  }`).root;

const byteStrings = (maxLength: number, minLength = 0) => fc.uint8Array({ minLength, maxLength });
const texts = (maxLength: number) =>
  fc.string({ unit: "grapheme", maxLength }).filter((value) => fits(value, maxLength));
const fits = (value: string, maxBytes: number) => Buffer.byteLength(value) <= maxBytes;
const numbers = fc.oneof(fc.nat(300), fc.maxSafeInteger().map(Math.abs), fc.constant(Number.MAX_SAFE_INTEGER));
const innerValue = fc.record({ count: numbers, label: texts(20), data: byteStrings(40) });
const everythingValue: fc.Arbitrary<Everything> = fc.record(
  {
    number: numbers,
    flag: fc.boolean(),
    data: byteStrings(50),
    signature: byteStrings(8, 8),
    id: byteStrings(32, 32).map(toHex),
    name: texts(30),
    inner: innerValue,
    maybeNumber: numbers,
    maybeData: byteStrings(10),
    maybeInner: innerValue,
    list: fc.array(innerValue, { maxLength: 4 }),
    hashes: fc.array(byteStrings(4, 4), { maxLength: 3 }),
  },
  { requiredKeys: ["number", "flag", "data", "signature", "id", "name", "inner", "list", "hashes"] },
);

function decoded<T>(definition: Message<T>, encoding: Uint8Array): T {
  const result = definition.decode(encoding);
  if (!result.ok) throw new Error(result.error.detail);
  return result.value;
}
/** Converts bytes to hex, so that views and Buffers compare by content. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return toHex(value);
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, plain(item)]));
}
const hex = (text: string) => Uint8Array.from(Buffer.from(text.replaceAll(" ", ""), "hex"));
/** Throws if the decoder accepts an encoding that differs from the one valid encoding of the decoded value. */
function isStrict<T>(definition: Message<T>, encoding: Uint8Array): void {
  const result = definition.decode(encoding);
  if (result.ok && !equalBytes(definition.encode(result.value), encoding))
    throw new Error(`accepted ${toHex(encoding)}`);
}

describe("the codec", () => {
  it("A decoded message equals the encoded one", async () => {
    await fc.assert(
      fc.property(everythingValue, (value) => {
        expect(plain(decoded(everything, everything.encode(value)))).toEqual(plain(value));
      }),
      { numRuns: cases(300) },
    );
  });

  it("The encoding is the same as that of protobufjs", async () => {
    const type = reference.lookupType("Everything");
    const withoutDefaults = (value: object): object =>
      Object.fromEntries(
        Object.entries(value).filter(([key, item]) => {
          if (key.startsWith("maybe")) return true;
          return !(item === 0 || item === false || item === "" || (item instanceof Uint8Array && item.length === 0));
        }),
      );
    await fc.assert(
      fc.property(everythingValue, (value) => {
        const theirs = type.create({
          ...withoutDefaults(value),
          id: Buffer.from(value.id, "hex"),
          inner: withoutDefaults(value.inner),
          ...(value.maybeInner === undefined ? {} : { maybeInner: withoutDefaults(value.maybeInner) }),
          list: value.list.map(withoutDefaults),
        });
        expect(toHex(everything.encode(value))).toBe(toHex(type.encode(theirs).finish()));
      }),
    );
  });

  it("Decoded bytes are a view of the input", () => {
    const small = message("Small", { data: bytes(1, 10) });
    const encoding = small.encode({ data: hex("010203") });
    expect(decoded(small, encoding).data.buffer).toBe(encoding.buffer);
  });

  it("A view into a larger buffer is decoded without the bytes behind its end", () => {
    const small = message("Small", { data: bytes(1, 10) });
    const buffer = hex("ffff 0a02 0102 0304");
    expect(plain(decoded(small, buffer.subarray(2, 6)))).toEqual({ data: "0102" });
    expect(small.decode(buffer.subarray(2, 5)).ok).toBe(false);
  });

  it("An absent field has its default, and an absent optional field is undefined", () => {
    const value = decoded(message("M", { a: uint(1), b: bool(2), c: bytes(3, 1), d: text(4, 1) }), new Uint8Array(0));
    expect(plain(value)).toEqual({ a: 0, b: false, c: "", d: "" });
    const optionals = message("O", { a: optional(uint(1)), b: optional(nested(2, inner)) });
    expect(Object.keys(decoded(optionals, new Uint8Array(0)))).toEqual([]);
    expect(plain(decoded(optionals, hex("0800 1200")))).toEqual({ a: 0, b: { count: 0, label: "", data: "" } });
  });
});

describe("strictness of the codec", () => {
  it("A message with a changed, inserted or removed byte is refused, or it is the encoding of another message", async () => {
    for (const value of await fc.sample(everythingValue, { numRuns: cases(12) })) {
      const encoding = everything.encode(value);
      for (let at = 0; at <= encoding.length; at++) {
        const before = encoding.subarray(0, at);
        const after = encoding.subarray(at);
        isStrict(everything, before);
        isStrict(everything, concatBytes(before, encoding.subarray(at + 1)));
        for (const byte of [0, 1, 2, 10, 18, 32, 127, 128, 129, 255]) {
          isStrict(everything, concatBytes(before, Uint8Array.of(byte), after));
          isStrict(everything, concatBytes(before, Uint8Array.of(byte), encoding.subarray(at + 1)));
        }
        for (let bit = 0; bit < 8 && at < encoding.length; bit++) {
          const changed = Uint8Array.from(encoding);
          changed[at] = (changed[at] as number) ^ (1 << bit);
          isStrict(everything, changed);
        }
      }
    }
  });

  it("Random bytes and random fields never throw, and never decode as a second encoding of a message", async () => {
    const field = fc
      .tuple(fc.constantFrom(0x08, 0x10, 0x1a, 0x22, 0x2a, 0x32, 0x3a, 0x40, 0x4a, 0x52, 0x7a), byteStrings(12))
      .map(([tag, content]) => concatBytes(Uint8Array.of(tag, content.length), content));
    const fields = fc.array(field, { maxLength: 6 }).map((parts) => concatBytes(...parts));
    const loose = message("Loose", {
      number: uint(1),
      flag: bool(2),
      data: bytes(3, 10),
      name: text(4, 10),
      inner: optional(nested(5, inner)),
      list: repeated(nested(6, inner), 2),
    });
    await fc.assert(
      fc.property(fc.oneof(byteStrings(60), fields), (encoding) => {
        isStrict(loose, encoding);
        isStrict(everything, encoding);
      }),
      { numRuns: cases(5_000) },
    );
  });

  const single = message("Single", { number: uint(1), data: bytes(2, 200), flag: bool(3) });
  it.each([
    ["an unknown field", "2001"],
    ["a field of another wire type", "0a0101"],
    ["fields in another order", "120101 0801"],
    ["a field twice", "0801 0801"],
    ["a default that is written", "0800"],
    ["an empty bytes field that is written", "1200"],
    ["false that is written", "1800"],
    ["a bool other than 0 and 1", "1802"],
    ["a number in more bytes than it needs", "088100"],
    ["a tag in more bytes than it needs", "888000 01"],
    ["a length in more bytes than it needs", "128100 05"],
    ["a number above 2^53 - 1", "088080808080808010"],
    ["a number of 2^64 or more", "08 81808080808080808002"],
    ["a number of eleven bytes", "08 8080808080808080808001"],
    ["a number cut short", "0880"],
    ["bytes cut short", "12050102"],
    ["a length of 2^32 - 1", "12ffffffff0f"],
    ["a length of 2^31", "128080808008"],
    ["field number 0", "0001"],
    ["a group", "0b0c"],
    ["trailing bytes", "0801 00"],
  ])("The decoder refuses %s", (_, encoding) => {
    const result = single.decode(hex(encoding));
    expect(result.ok ? plain(result.value) : result.error.code).toBe("UNDECODABLE");
    expect(!result.ok && result.error.message).toBe("Single");
  });

  // The final comparison would refuse these encodings too. A refusal while reading costs less, and its detail names the
  // fault.
  it.each([
    ["2001", "unknown field 4"],
    ["0a0101", "number: wire type"],
    ["0881808080808080 10", "integer above 2^53 - 1"],
    ["0800", "not the one valid encoding"],
  ])("The decoder refuses %s and says why: %s", (encoding, detail) => {
    expect(single.decode(hex(encoding))).toEqual({
      ok: false,
      error: { code: "UNDECODABLE", message: "Single", detail },
    });
  });

  it("The greatest number is 2^53 - 1", () => {
    const encoding = hex("08ffffffffffffff0f");
    expect(decoded(single, encoding).number).toBe(Number.MAX_SAFE_INTEGER);
    expect(toHex(single.encode({ number: Number.MAX_SAFE_INTEGER, data: hex(""), flag: false }))).toBe(toHex(encoding));
  });

  it("A nested message cannot reach past its own end or past the message around it", () => {
    const middle = message("Middle", { inner: nested(1, inner), tail: uint(2) });
    const outer = message("Outer", { middle: nested(1, middle), tail: bytes(2, 20) });
    const good = hex("0a06 0a02 0805 1003 12020102");
    expect(decoded(outer, good).middle).toEqual({ inner: { count: 5, label: "", data: new Uint8Array(0) }, tail: 3 });
    for (const bad of [
      "0a06 0a03 0805 1003 12020102", // inner takes a byte of middle's next field
      "0a06 0a04 0805 1003 12020102",
      "0a06 0a08 0805 1003 12020102", // inner ends behind middle
      "0a06 0a7f 0805 1003 12020102",
      "0a07 0a02 0805 1003 12020102", // middle takes a byte of outer's next field
      "0a05 0a02 0805 1003 12020102", // middle ends within its last field
      "0aff01 0a02 0805 1003 12020102",
      "0affffffff0f 0a02 0805",
    ]) {
      expect(outer.decode(hex(bad)).ok).toBe(false);
    }
  });

  it("A bytes field in a nested message cannot reach past the nested message", () => {
    const outer = message("Outer", { inner: nested(1, inner), tail: bytes(2, 20) });
    expect(outer.decode(hex("0a04 82010161 12010a")).ok).toBe(true);
    const past = outer.decode(hex("0a04 82010361 12010a"));
    expect(past).toMatchObject({ ok: false, error: { detail: "data: past the end" } });
    expect(outer.decode(hex("0a7f 0801"))).toMatchObject({ ok: false, error: { detail: "past the end" } });
  });

  it("Input that is nested deeper than the description contains an unknown field", () => {
    let encoding: Uint8Array = new Uint8Array(0);
    const lengthOf = (length: number) => (length < 128 ? [length] : [(length & 127) | 128, length >> 7]);
    for (let depth = 0; depth < 2_000; depth++) {
      encoding = concatBytes(Uint8Array.of(0x0a, ...lengthOf(encoding.length)), encoding);
      if (encoding.length > 16_000) break;
    }
    const shallow = message("A", { b: optional(nested(1, message("B", { c: optional(nested(1, inner)) }))) });
    expect(shallow.decode(encoding).ok).toBe(false);
  });

  it("Text must be well-formed UTF-8, and a byte order mark is an ordinary character", () => {
    const named = message("Named", { name: text(1, 10) });
    for (const bad of ["0a01ff", "0a02c080", "0a03eda080", "0a02e282", "0a04f5808080"]) {
      expect(named.decode(hex(bad)).ok).toBe(false);
    }
    for (const name of ["\ufeffa", "\u0000", "😀", "é"])
      expect(decoded(named, named.encode({ name }))).toEqual({ name });
    expect(() => named.encode({ name: "\ud800" })).toThrow(RangeError);
  });
});

describe("limits of the codec", () => {
  const bounded = message("Bounded", {
    data: bytes(1, 3),
    name: text(2, 3),
    key: optional(fixedBytes(3, 2)),
    list: repeated(bytes(4, 2), 3),
    id: optional(hash(5)),
  });
  const empty = { data: hex(""), name: "", list: [] };

  it.each([
    ["bytes", "0a03010203", "0a0401020304"],
    ["text (in bytes)", "1203616263", "1204 61c3a962"],
    ["fixed bytes, short", "1a020102", "1a0101"],
    ["fixed bytes, long", "1a020102", "1a03010203"],
    ["repeated elements", "220101 220102 220103", "220101 220102 220103 220104"],
    ["a repeated element", "22020102", "2203010203"],
    ["a hash, short", `2a20${"ab".repeat(32)}`, `2a1f${"ab".repeat(31)}`],
    ["a hash, long", `2a20${"ab".repeat(32)}`, `2a21${"ab".repeat(33)}`],
  ])("%s: the decoder accepts the limit and refuses one more", (_, good, bad) => {
    expect(bounded.decode(hex(good)).ok).toBe(true);
    expect(bounded.decode(hex(bad)).ok).toBe(false);
  });

  it("A repeated field with a million elements is refused before they are built", () => {
    const flood = new Uint8Array(4_000_000);
    for (let i = 0; i < flood.length; i += 2) flood[i] = 0x22;
    const before = process.memoryUsage().heapUsed;
    expect(bounded.decode(flood)).toMatchObject({ ok: false, error: { detail: "list: more than 3" } });
    expect(process.memoryUsage().heapUsed - before).toBeLessThan(20_000_000);
  });

  it.each([
    ["bytes", { ...empty, data: hex("01020304") }],
    ["text", { ...empty, name: "aéb" }],
    ["fixed bytes", { ...empty, key: hex("01") }],
    ["repeated elements", { ...empty, list: [hex(""), hex(""), hex(""), hex("")] }],
    ["a repeated element", { ...empty, list: [hex("010203")] }],
    ["a hash", { ...empty, id: "ab".repeat(31) }],
  ])("%s: the encoder throws beyond the limit", (_, value) => {
    expect(() => bounded.encode(value)).toThrow(RangeError);
  });

  it.each([-1, 0.5, 2 ** 53, Number.NaN, Number.POSITIVE_INFINITY])("The encoder refuses the number %d", (number) => {
    expect(() => message("N", { number: uint(1) }).encode({ number })).toThrow(RangeError);
  });

  it("The encoder throws when a required field is missing", () => {
    expect(message("K", { key: fixedBytes(1, 2) }).decode(new Uint8Array(0)).ok).toBe(false);
    expect(message("H", { id: hash(1) }).decode(new Uint8Array(0)).ok).toBe(false);
    expect(message("I", { inner: nested(1, inner) }).decode(new Uint8Array(0)).ok).toBe(false);
  });

  it("A description whose field numbers do not ascend is refused", () => {
    expect(() => message("Bad", { a: uint(2), b: uint(1) })).toThrow(/ascend/);
    expect(() => message("Bad", { a: uint(1), b: uint(1) })).toThrow(/ascend/);
    expect(() => message("Bad", { a: uint(0) })).toThrow(/ascend/);
  });
});
