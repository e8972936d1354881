import * as fc from "fast-check";
import { expect, test } from "vitest";
import { type DiffLine, diffLines, formatHunks } from "../../src/system/lineDiff.ts";

const toText = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join("");
const keepSide = (lines: readonly DiffLine[], other: string): string[] =>
  lines.filter(([mark]) => mark !== other).map(([, text]) => text);

test("A diff has exactly the lines of both texts", async () => {
  const lines = fc.array(fc.constantFrom("a", "a,", "b", ""), { maxLength: 12 });
  await fc.assert(
    fc.property(lines, lines, (old, next) => {
      const diff = diffLines(toText(old), toText(next));
      expect([keepSide(diff, "+"), keepSide(diff, "-")]).toEqual([old, next]);
    }),
  );
});

test("Hunks have three lines of context, and the line numbers of both texts", () => {
  const old = Array.from({ length: 20 }, (_, index) => `${index + 1}`);
  const next = ["0", ...old.with(14, "x")];
  expect(formatHunks(diffLines(toText(old), toText(next))).join("|")).toBe(
    "@@ -1,3 +1,4 @@|+0| 1| 2| 3|@@ -12,7 +13,7 @@| 12| 13| 14|-15|+x| 16| 17| 18",
  );
  expect(formatHunks(diffLines("", "a\n"))).toEqual(["@@ -0,0 +1,1 @@", "+a"]);
});

test("Long texts that differ throughout replace each other", () => {
  const number = (prefix: string): string => toText(Array.from({ length: 100_000 }, (_, index) => prefix + index));
  expect(diffLines(number("a"), number("b"))).toHaveLength(200_000);
});

test.each([
  ["different", (index: number) => `code ${index}`],
  ["repeated", (index: number) => `rate ${index % 7}`],
])("Two changes far apart in a long text of %s lines are all that its diff marks", (_, toLine) => {
  const old = Array.from({ length: 50_000 }, (_, index) => toLine(index));
  const next = old.with(100, "first").with(49_000, "second");
  const diff = diffLines(toText(old), toText(next));
  expect(diff.filter(([mark]) => mark !== " ")).toHaveLength(4);
  expect([keepSide(diff, "+"), keepSide(diff, "-")]).toEqual([old, next]);
});
