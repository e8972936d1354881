/** Parses the dates and times of ISO 8601 and RFC 3339. `Date.parse` refuses some of them, and guesses at others. */
import { UNIT_MS } from "./duration.ts";

/** The whole milliseconds in the smallest unit that a text names, such as its day or its minute. */
export interface TimeSpan {
  /** The named moment, rounded down, ms since the epoch. */
  readonly at: number;
  /** The first millisecond that is not before that moment, and the first one after the unit. */
  readonly from: number;
  readonly end: number;
  /** Whether the unit is a day, or the last of its day, hour or minute, as in 23:59:59. */
  readonly isLast: boolean;
  /** Whether the unit is the last minute of a day in its zone, or the end of that. */
  readonly endsDay?: boolean;
}

const DATE = String.raw`(\d{4}(?:-\d\d-\d\d|\d{4}(?=T)))`;
const TIME = String.raw`(\d\d)(?::?(\d\d)(?::?(\d\d)(?:[.,](\d{1,9}))?)?)?`;
const ZONE = String.raw`(Z|[+-]\d\d(?::?\d\d)?)`;
const ISO_TIME = new RegExp(`^${DATE}(?:[T ]${TIME} ?${ZONE})?$`, "i");

/** Parses a date in UTC, or a time with its zone. Returns undefined for any other text. */
export function parseIsoTime(text: string): TimeSpan | undefined {
  const match = ISO_TIME.exec(text);
  if (match === null) return undefined;
  const [, date, hour, minute, second, fraction = "", zone = "Z"] = match;
  const time = `${hour ?? "00"}:${minute ?? "00"}:${second ?? "00"}.${fraction || "0"}`;
  // The time 24:00, which Temporal refuses, is the end of its day, and no unit of the next one.
  const isEndOfDay = /^24:00:00\.0+$/.test(time);
  const at = parseInstantMs(`${date}T${isEndOfDay ? "00" : time}${zone}`);
  if (at === undefined) return undefined;
  if (isEndOfDay) return { at: at + UNIT_MS.d, from: at + UNIT_MS.d, end: at + UNIT_MS.d + 1, isLast: false };
  const from = /[1-9]/.test(fraction.slice(3)) ? at + 1 : at;
  if (hour === undefined) return { at, from, end: at + UNIT_MS.d, isLast: true };
  if (minute === undefined) return { at, from, end: at + UNIT_MS.h, isLast: hour === "23" };
  const endsDay = time.startsWith("23:59");
  if (second === undefined) return { at, from, end: at + UNIT_MS.m, isLast: minute === "59", endsDay };
  const end = at + 10 ** Math.max(0, 3 - fraction.length);
  const isLast = end % UNIT_MS.m === 0;
  return { at, from, end, isLast, endsDay: isLast && endsDay };
}

/** Returns undefined for a day or time that does not exist. A leap second counts as the second before it. */
function parseInstantMs(text: string): number | undefined {
  try {
    return Temporal.Instant.from(text).epochMilliseconds;
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}
