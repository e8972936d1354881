import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { readJsonLines, readJsonMembers } from "../../src/system/streamingJsonReader.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const file = join(scratchDirectory(), "state.json");

function cut(content: string | Uint8Array, how = readJsonMembers, maxLength = 1e6) {
  writeFileSync(file, content);
  return [...how(file, maxLength)];
}

test("The members of an object are those that JSON.parse finds, wherever a chunk ends", async () => {
  const objects = fc.dictionary(
    fc.string({ unit: fc.constantFrom("a", '"', "\\", ",", "{", "}", "[", "]", "\n", "🏔") }),
    fc.jsonValue(),
    {
      minKeys: 1,
    },
  );
  await fc.assert(
    fc.property(objects, fc.nat(60), fc.constantFrom("utf8", "utf16le"), (object, before, encoding) => {
      const text = JSON.stringify(object, null, 1);
      const padding = " ".repeat((encoding === "utf8" ? 256 : 128) * 1024 - before);
      const pieces = cut(Buffer.from(`\ufeff${padding}${text}`, encoding));
      expect(pieces.flatMap((each) => Object.entries(JSON.parse(each.text)))).toEqual(Object.entries(JSON.parse(text)));
    }),
    { numRuns: 50 },
  );
});

test("Pieces have the numbers of their lines", () => {
  expect(cut('{\n"a": [\n1],\n\n"b": 2}').map(({ line }) => line)).toEqual([2, 5]);
  expect(cut("1\r\n\n2", readJsonLines).map(({ line }) => line)).toEqual([1, 3]);
});

test.each([
  ['{"a": 1,\n}', "a comma too many (line 2)"],
  ['{"a": 1}\n{"b": 1}', "not one JSON object (line 2)"],
  ["[1]", "not one JSON object (line 1)"],
  ['{"a": "1}', "ends before its object does"],
  [`{\n"a": "${"x".repeat(1_400_000)}"}`, "more than 1000000 characters (line 2)"],
  [Buffer.from(`{${"\n".repeat(300_000)}"é": 1}`, "latin1"), "not UTF-8 (line 300001)"],
])("A file that is not one whole object is refused with its line (%#)", (content, why) => {
  expect(() => cut(content)).toThrow(why);
});
