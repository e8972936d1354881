import { styleText } from "node:util";
import { expect, test } from "vitest";
import { isPrintable } from "../../base/printable.ts";
import {
  escapeKeepingColours,
  escapeMultiline,
  escapeForSingleLine,
  toPrintable,
} from "../../src/system/displayText.ts";

test.each(["می‌خواهم", "க்‌ஷ", "क्‍ष", "Zoë", "東京", "👩‍🚀", "a b"])("%s is a name", (name) => {
  expect(isPrintable(name)).toBe(true);
  expect(toPrintable(name)).toBe(name);
});

test.each(["\x1b[2J", "\u009b2J", "a\nb", "\u202egnp.exe", "\u2066a", "\u200fa", "\ud83d", "\x7f"])(
  "%j is not a name, and is shown without its effect",
  (text) => {
    expect(isPrintable(text)).toBe(false);
    for (const shown of [toPrintable(text), escapeForSingleLine(text)]) expect(isPrintable(shown)).toBe(true);
  },
);

test("JSON keeps its meaning when its harmful characters are escaped", () => {
  const value = { "a\u009b": "\u202e\u2028\x7f ok" };
  const shown = escapeKeepingColours(JSON.stringify(value, null, 2));
  expect(shown).toMatch(/^[\x20-\x7e\n]+$/);
  expect(JSON.parse(shown)).toEqual(value);
});

test("Colours, tabs and ends of lines stay", () => {
  const text = `${styleText(["bold", "red"], "red", { validateStream: false })}\tand\nmore`;
  expect(escapeKeepingColours(text)).toBe(text);
  expect(escapeKeepingColours("\x1b[2J\x1b]0;title\x07")).toBe("\\u001b[2J\\u001b]0;title\\u0007");
});

test("No output hides text, and text from elsewhere has no colours", () => {
  expect(escapeKeepingColours("a\x1b[8mb\x1b[30mc")).toBe("a\\u001b[8mb\\u001b[30mc");
  expect(escapeMultiline("\x1b[31mred\tand\nmore")).toBe("\\u001b[31mred\tand\nmore");
});
