/** The check of a scheduled call's input counts towards the call's steps, so it must leave room for the operation. */
import { expect, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { BLOCK, newState, packSource } from "./guests.ts";

const LINES = 200;
/** The fingerprint of an input that the schema returns as it is. */
const FINGERPRINT = " ";

test.each([
  ["copies its input", "lines.map((line) => ({ ...line }))", 1_500],
  ["fills in defaults", "lines.map((line) => ({ ...line, fee: 0 }))", 3_000],
])("The check of a list takes few steps for each element if the schema %s", async (_, output, stepsMax) => {
  const source = `const schema = { "~standard": { version: 1, vendor: "none", validate: (lines) => ({ value: ${output} }) } };
export default application("odd", {}).operation("pay", schema, () => {});`;
  const application = loadIsolatedApplication(await packSource(source));
  const call = JSON.stringify({ pay: Array.from({ length: LINES }, (_, cents) => ({ to: `m${cents}`, cents })) });
  const countSteps = (payload: string): number => {
    const before = application.usedSteps?.() ?? 0;
    application.execute(utf8(payload), newState(), { ...BLOCK, version: 1, isScheduled: true });
    return (application.usedSteps?.() ?? 0) - before;
  };
  expect((countSteps(call + FINGERPRINT) - countSteps(call)) / LINES).toBeLessThan(stepsMax);
});

test("The check and the operation share one validation", async () => {
  const source = `let count = 0;
const schema = { "~standard": { version: 1, vendor: "none", validate: (value) => (count++, { value }) } };
export default application("odd", {}).operation("pay", schema, () => count);`;
  const application = loadIsolatedApplication(await packSource(source));
  const run = (payload: string) =>
    application.execute(utf8(payload), newState(), { ...BLOCK, version: 1, isScheduled: true });
  expect(run(`{"pay":[1]}${FINGERPRINT}`)).toEqual(run('{"pay":[1]}'));
});

/** Schedules a call of `pay` on a chain with a limit for payloads, and returns its payload. */
async function schedule(input: string, bytesMax = Infinity): Promise<string | undefined> {
  const source = `export default application("odd", {}).operation("pay", any, () => {})
.operation("plan", any, (_, __, { schedule }) => schedule("key", 9, "pay", ${input}));`;
  let stored: string | undefined;
  const scheduler = {
    schedule: (_: string, __: number, payload: string) =>
      payload.length > bytesMax ? { code: "INVALID_SCHEDULE", message: "too long" } : void (stored = payload),
  } as never;
  const application = loadIsolatedApplication(await packSource(source));
  application.execute(utf8('{"plan":1}'), newState(), { ...BLOCK, version: 1, scheduler });
  return stored;
}

test("A call gets a fingerprint at any length, unless only the call itself fits into the limit", async () => {
  const call = `{"pay":"${"x".repeat(16_000)}"}`;
  expect(await schedule('"x".repeat(16000)', call.length + 1)).toBe(call + FINGERPRINT);
  expect(await schedule('"x".repeat(16000)', call.length)).toBe(call);
});

test.each([
  "{ a: [NaN] }",
  "{ a: new Map() }",
  "{ a() {} }",
  "new (class {})()",
  "JSON.parse('['.repeat(100) + ']'.repeat(100))",
])("The comparison refuses %s, which JSON cannot represent", async (input) => {
  await expect(schedule(input)).rejects.toThrow("a scheduled call: the input of");
});

test("Undefined values and objects without a prototype count as their JSON", async () => {
  const input = "{ a: undefined, b: [undefined], c: Object.create(null), constructor: 1 }";
  expect(await schedule(input)).toBe(`{"pay":{"b":[null],"c":{},"constructor":1}}${FINGERPRINT}`);
});
