import { expect, it } from "vitest";
import { unwrapOrFail } from "../../../src/system/failure.ts";
import { FIRST_RUNTIME, NEWEST_RUNTIME } from "../../../chain/execution/runtimes.ts";
import { decodePackedFile, encodePackedFile, getRulesNeeded } from "../../../src/runtime/loading/packedFile.ts";

const decode = (format: string, more: object) =>
  decodePackedFile(
    Buffer.from(
      `//// cairn packed ${format} ${JSON.stringify({ name: "a", version: 1, ...more, entry: "a.js" })}\n//// cairn file "a.js" {}\n;\n`,
    ),
  );
const [first, newest] = [FIRST_RUNTIME.hash, NEWEST_RUNTIME.hash];

it.each([
  ["1", {}, { isIsolated: false }, 5],
  ["2", {}, { isIsolated: true }, 6],
  ["3", {}, { isIsolated: true, loadsDeeply: true }, 7],
  ["4", { runtime: first }, { isIsolated: true }, 9],
  ["4", { runtime: newest }, { isIsolated: true }, 9],
  ["4", { changesProducers: true, runtime: newest, loadsDeeply: true }, { isIsolated: true }, 9],
])("Format %s with %j means %j, needs rules %i, and is written as it was read", (format, more, implied, rules) => {
  const packed = unwrapOrFail(decode(format, more));
  const { bytes, code: _, modules: __, ...header } = packed;
  expect(header).toEqual({ name: "a", version: 1, entry: "a.js", ...more, ...implied });
  expect(getRulesNeeded(packed)).toBe(rules);
  expect(unwrapOrFail(encodePackedFile(packed)).bytes).toEqual(bytes);
});

it.each([
  ["5", { runtime: newest }, "a later release has packed it"],
  ["40", { runtime: newest }, "a later release has packed it"],
  ["4", { runtime: "ab".repeat(32) }, "a later release has packed it"],
  ["x", {}, "damaged"],
  ["", {}, "damaged"],
  ["4", {}, "damaged"],
  ["4", { runtime: newest.toUpperCase() }, "damaged"],
  ["2", { runtime: newest }, "damaged"],
  ["2", { loadsDeeply: true }, "damaged"],
  ["1", { runtime: newest }, "damaged"],
])("Format %s with %j is refused: %s", (format, more, why) => {
  expect(decode(format, more)).toEqual({ ok: false, error: expect.stringContaining(why) });
});
