/** A date or time stands for the whole unit that it names. */
import { expect, test } from "vitest";
import { parseIsoTime } from "../../src/system/isoTime.ts";

test.each([
  ["2040-01-31", "00:00:00.000", 86_400_000],
  ["2040-01-31T18Z", "18:00:00.000", 3_600_000],
  ["2040-01-31T18:30+01:00", "17:30:00.000", 60_000],
  ["2040-01-31T18:30:15+0100", "17:30:15.000", 1_000],
  ["2040-01-31 18:30:15 -0230", "21:00:15.000", 1_000],
  ["2040-01-31 18:30:15+01", "17:30:15.000", 1_000],
  ["20400131T183015Z", "18:30:15.000", 1_000],
  ["2040-01-31t18:30:15,5z", "18:30:15.500", 100],
  ["2040-01-31T18:30:15.123Z", "18:30:15.123", 1],
  ["2040-01-31T18:30:15.123000Z", "18:30:15.123", 1],
  ["2040-01-31T18:30:15.123456789Z", "18:30:15.124", 0],
  ["2040-01-31T23:59:60Z", "23:59:59.000", 1_000],
  ["2040-01-30T24:00:00Z", "00:00:00.000", 1],
])("The text %s covers the milliseconds from %s UTC on, and they are %i", (text, start, count) => {
  const from = Date.parse(`2040-01-31T${start}Z`);
  expect(parseIsoTime(text)).toMatchObject({ from, end: from + count });
});

test("Only a date, and the last unit of a day, hour or minute, close a period", () => {
  const last = ["", "T23Z", "T18:59+05:30", "T18:14:59Z", "T23:59:60Z", "T18:14:59.9Z"];
  const others = ["T18Z", "T18:00Z", "T18:30Z", "T18:59:00Z", "T18:30:15Z", "T18:14:59.5Z", "T24:00Z"];
  expect([...last, ...others].filter((time) => parseIsoTime(`2040-01-31${time}`)?.isLast)).toEqual(last);
});

test.each(["20400131", "2040-02-30", "2040-01-31T18:30", "2040-01-31T24:01Z", "2040-01-31T18:60Z", "2040-01-31T18+25"])(
  "The text %s is no time",
  (text) => expect(parseIsoTime(text)).toBeUndefined(),
);
