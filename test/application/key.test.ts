import * as fc from "fast-check";
import { expect, it } from "vitest";
import { compareBytes, utf8 } from "../../base/bytes.ts";
import { decodeKey, encodeKey, encodeKeyParts, type Key, encodeTextPrefix } from "../../src/application/key.ts";
import { cases } from "../fixtures/cases.ts";

const part = fc.oneof(
  fc.string({ unit: "binary" }),
  fc.constantFrom("", "\0", "a\0", "a\0b", "\0\xff", "\ufeffa"),
  fc.double({ noNaN: true, noDefaultInfinity: true }),
  fc.boolean(),
);
const key = fc.oneof(part, fc.array(part, { minLength: 2, maxLength: 4 }));
const plain = (value: Key): Key =>
  typeof value === "object" ? value.map((each) => (each === 0 ? 0 : each)) : value === 0 ? 0 : value;

/** The order of keys in a collection. */
function compare(a: Key, b: Key): number {
  const [x, y] = [a, b].map((each) => (typeof each === "object" ? each : [each])) as [string[], string[]];
  for (let i = 0; i < Math.min(x.length, y.length); i++) {
    const [one, other] = [x[i], y[i]] as [unknown, unknown];
    const rank = (value: unknown) => ["string", "number", "boolean"].indexOf(typeof value);
    if (rank(one) !== rank(other)) return rank(one) - rank(other);
    if (one === other || (one === 0 && other === 0)) continue;
    if (typeof one === "string") return compareBytes(utf8(one), utf8(other as string));
    return Number(one) < Number(other) ? -1 : 1;
  }
  return x.length - y.length;
}

it("decodeKey reverses encodeKey, and encoded keys sort like their values", async () => {
  await fc.assert(
    fc.property(key, key, (a, b) => {
      expect(decodeKey(encodeKey(a))).toEqual(plain(a));
      const [x, y] = [encodeKey(a), encodeKey(b)];
      expect(Math.sign(x < y ? -1 : x > y ? 1 : 0)).toBe(Math.sign(compare(a, b)));
    }),
    { seed: 1, numRuns: cases(2_000) },
  );
});

it("The bytes of a list begin with those of its first elements, and no other list begins with them", () => {
  expect(encodeKey(["ann", "1"]).startsWith(encodeKeyParts(["ann"]))).toBe(true);
  expect(encodeKey(["anna", "1"]).startsWith(encodeKeyParts(["ann"]))).toBe(false);
});

it.each([
  [Number.NaN, "cannot be NaN"],
  [Number.POSITIVE_INFINITY, "cannot be Infinity"],
  ["\ud800", "not well-formed"],
  ["x".repeat(1_100), "at most 1024"],
  [["a"], "two elements"],
  [[], "two elements"],
  [undefined, "not undefined"],
  [["a", null], "not object"],
  [null, "not object"],
  [{ id: 1 }, "not object"],
])("%j is refused as a key", (value, why) => {
  expect(() => encodeKey(value as Key)).toThrow(why);
});

it("An application's last match of a regular expression outlasts the encoding and decoding of a key", () => {
  /^(\w+):/.exec("ann:7");
  decodeKey(encodeKey(["plain", "größe", 1]));
  const owner = RegExp.$1;
  expect(owner).toBe("ann");
});

it.each([[7], [["ann", "1"]]])("%j is refused as the start of a text", (value) => {
  expect(() => encodeTextPrefix(value as never)).toThrow(TypeError);
});
