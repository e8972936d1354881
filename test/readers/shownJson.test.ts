import { expect, test } from "vitest";
import { toBase64Url } from "../../base/base64url.ts";
import { utf8 } from "../../base/bytes.ts";
import { PLAIN_FORM } from "../../src/application/json.ts";
import { toDisplayPayload, toDisplayReceipt, toDisplayValue } from "../../src/application/displayJson.ts";

const nest = (depth: number): string => "[".repeat(depth) + "]".repeat(depth);

test("The deepest operation that an application takes is shown as JSON", () => {
  const text = `{"a":${nest(99)}}`;
  expect(toDisplayPayload(utf8(text), PLAIN_FORM)).toEqual({ operations: [JSON.parse(text)] });
});

test.each([
  ["nested deeper than 100 levels", nest(102)],
  ["a number is out of range", "[-1e999]"],
  ["not in the application's format", "["],
])("Payloads, receipts and values stay bytes for the reason: %s", (undecoded, json) => {
  expect(toDisplayPayload(utf8(`{"a":${json}}`), PLAIN_FORM)).toEqual({ undecoded });
  expect(toDisplayValue(utf8(json))).toEqual({ base64url: toBase64Url(utf8(json)), undecoded });
  const receipt = utf8(`{"ok":true,"result":${json}}`);
  expect(toDisplayReceipt(receipt, PLAIN_FORM)).toBe(toBase64Url(receipt));
});

test("A payload stays bytes if the application's own form throws", () => {
  const form = { operations: () => JSON.parse("[") };
  expect(toDisplayPayload(utf8("["), form)).toEqual({ undecoded: "not in the application's format" });
});
