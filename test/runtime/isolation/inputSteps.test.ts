/** The check of a scheduled call's input counts towards the call's steps, so it must leave room for the operation. */
import { expect, test } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { loadIsolatedApplication } from "../../../src/runtime/isolation/isolatedApplication.ts";
import { BLOCK, newState, packSource } from "./guests.ts";

const LINES = 200;
/** The fingerprint of an input that version 1 reads as it was sent. */
const FINGERPRINT = "   \t    ";

test.each([
  ["returns its input", "lines", 1_500],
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
