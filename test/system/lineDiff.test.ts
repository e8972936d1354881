import { expect, test } from "vitest";
import { diffLines } from "../../src/system/lineDiff.ts";

const toText = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join("");

test("Hunks have three lines of context, and the line numbers of both texts", () => {
  const old = Array.from({ length: 20 }, (_, index) => `${index + 1}`);
  const next = ["0", ...old.with(14, "x")];
  expect(diffLines(toText(old), toText(next)).join("|")).toBe(
    "@@ -1,3 +1,4 @@|+0| 1| 2| 3|@@ -12,7 +13,7 @@| 12| 13| 14|-15|+x| 16| 17| 18",
  );
  expect(diffLines("", "a\n")).toEqual(["@@ -0,0 +1,1 @@", "+a"]);
  expect(diffLines("a\n", "a\n")).toEqual([]);
});

test("A change of white space or of a carriage return is a change", () => {
  expect(diffLines("a\nb\n", "a \nb\r\n")).toEqual(["@@ -1,2 +1,2 @@", "-a", "-b", "+a ", "+b\r"]);
});

test("Texts that differ in thousands of lines replace each other, also in the lines that they share", () => {
  const number = (prefix: string) => ["shared", ...Array.from({ length: 2_500 }, (_, index) => prefix + index)];
  const [old, next] = [number("a"), number("b")];
  const [removed, added] = [old.map((line) => `-${line}`), next.map((line) => `+${line}`)];
  expect(diffLines(toText(old), toText(next))).toEqual(["@@ -1,2501 +1,2501 @@", ...removed, ...added]);
  expect(diffLines("", toText([...old, ...next]))).toHaveLength(5_003);
});

test.each([
  ["different", (index: number) => `code ${index}`],
  ["repeated", (index: number) => `rate ${index % 7}`],
])("Two changes far apart in a long text of %s lines are all that its diff marks", (_, toLine) => {
  const old = Array.from({ length: 50_000 }, (_, index) => toLine(index));
  const diff = diffLines(toText(old), toText(old.with(100, "first").with(49_000, "second")));
  expect(diff.filter((line) => /^[-+]/.test(line))).toEqual([`-${old[100]}`, "+first", `-${old[49_000]}`, "+second"]);
});
