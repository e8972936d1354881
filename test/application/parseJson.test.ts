import * as fc from "fast-check";
import { expect, test } from "vitest";
import { parseJson, parseJsonFile, parseStrictJson } from "../../src/application/parseJson.ts";

const nested = (levels: number): string => "[".repeat(levels) + "]".repeat(levels);

test("JSON of 101 levels is parsed, deeper JSON is refused", () => {
  expect(parseJson(nested(101))).toMatchObject({ ok: true });
  expect(parseJson(nested(102))).toEqual({ ok: false, error: "is nested deeper than 101 levels" });
  expect(parseJson(`{"a":`.repeat(102))).toMatchObject({ error: "is nested deeper than 101 levels" });
});

test("Brackets within strings, and those that were closed, do not count", () => {
  const values = ["[".repeat(500), '"'.repeat(300) + "{".repeat(300), "\\", "{".repeat(300), ...Array(300).fill([[]])];
  expect(parseJson(JSON.stringify(values))).toEqual({ ok: true, value: values });
});

test("Text that is not JSON is refused", () => {
  expect(parseJson(`["${"a".repeat(200)}`)).toEqual({ ok: false, error: "is not JSON" });
});

test.each([
  ["9007199254740993", false],
  ["-9007199254740993.0", false],
  ["9007199254740992", true],
  ["1152921504606846980", false],
  ["1152921504606847000", true],
  ["12345678901234567.89", false],
  ["1234567890123456.7", false],
  ["0.10000000000000001", true],
  ["0.3000000000000000444089209850062616169452667236328125", true],
  ["1.50", true],
  ["100000000000000000000000", true],
  ["1e400", false],
  ["1E-400", false],
  ["1e308", true],
  ["1.2345e-322", false],
  ["0e999", true],
  ["0.000", true],
])("The number %s is kept as it is written: %s", (number, isKept) => {
  for (const text of [number, `{"a":[1,{"b":${number}}]}`]) {
    const { error } = { error: undefined, ...parseJson(text) };
    expect(error).toEqual(isKept ? undefined : expect.stringContaining(number.replace(/^-/, "")));
  }
  expect(parseJson(`["${number}"]`).ok).toBe(true);
});

test("Every number is kept that a program writes with as many digits as it needs, or more", async () => {
  const digits = fc.integer({ min: 17, max: 60 });
  await fc.assert(
    fc.property(fc.double({ noNaN: true, noDefaultInfinity: true }), digits, (value, count) => {
      for (const text of [JSON.stringify(value), value.toPrecision(count), value.toExponential(count)])
        expect(parseJson(text)).toMatchObject({ ok: true });
    }),
  );
});

test("A whole number is refused exactly if it would become another one", async () => {
  await fc.assert(
    fc.property(fc.bigInt({ min: 0n, max: 2n ** 69n }), (value) => {
      const kept = Number(value);
      const isSame = BigInt(kept) === value || JSON.stringify(kept) === String(value);
      expect(parseJson(String(value)).ok).toBe(isSame);
    }),
  );
});

test("Texts and files give the value that they have, and are refused if any part would be misread", async () => {
  const misread = fc.constantFrom("9007199254740993", "1e999", '{"a":1,"\\u0061":2}');
  await fc.assert(
    fc.property(fc.json({ maxDepth: 4 }), misread, (text, part) => {
      expect(parseStrictJson(text)).toEqual({ ok: true, value: JSON.parse(text) });
      expect(parseJsonFile(text)).toEqual(JSON.parse(text));
      const wrong = `{"a":${text},"b":[${part}]}`;
      expect(parseStrictJson(wrong).ok).toBe(false);
      expect(() => parseJsonFile(wrong)).toThrow(/twice|exactly/);
    }),
  );
  expect(parseJsonFile(nested(110))).toHaveLength(1);
});
